/**
 * Web UI components for text that users control, such as names, reasons and file contents.
 * @module
 */
import type { JSX } from 'preact';
import { splitInvisible, toAscii } from '../base/escape.ts';

/**
 * Isolates text from its neighbors' writing direction, and shows invisible characters as
 * highlighted escapes. The highlight distinguishes them from backslashes in the text.
 */
export function Text({ of }: { readonly of: string }): JSX.Element {
  return <bdi>{withEscapes(of)}</bdi>;
}

const withEscapes = (text: string): (string | JSX.Element)[] =>
  splitInvisible(text).map((part, i) => (i % 2 === 0 ? part : <mark>{toAscii(part)}</mark>));

/** Like {@link Text}, but keeps tabs and line breaks. */
export function TextBlock({ of }: { readonly of: string }): JSX.Element {
  const parts = of.split(/((?:\r?\n|\t)+)/);
  return <pre>{parts.flatMap((part, i) => (i % 2 === 0 ? withEscapes(part) : part))}</pre>;
}

/** Like {@link Text}, but shows the parts between backticks as code. */
export function TextWithCode({ of }: { readonly of: string }): JSX.Element {
  const parts = of.split('`').map((part, i) =>
    i % 2 === 0 ? (
      <Text of={part} />
    ) : (
      <code class="selectable">
        <Text of={part} />
      </code>
    ),
  );
  return <>{parts}</>;
}
