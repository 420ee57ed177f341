/**
 * Web UI component that shows a shell command, or another value, with a button to copy it.
 * @module
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { TextBlock } from './text.tsx';

/** A terminal acts on pasted control characters even between quotes. */
const CONTROL = /[^\P{Cc}\n]/u;

/** @param props.label names the value for screen readers. The default is the text itself. */
export function Command(props: { readonly text: string; readonly label?: string }): JSX.Element {
  const { text, label = text } = props;
  const [last, setLast] = useState<{ readonly text: string; readonly outcome: string }>();
  const outcome = last?.text === text ? last.outcome : undefined;
  const copy = (): void => {
    navigator.clipboard.writeText(text).then(
      () => setLast({ text, outcome: 'Copied' }),
      () => setLast({ text, outcome: 'Cannot copy' }),
    );
  };
  return (
    <div class="command">
      <TextBlock of={text.trimEnd()} />
      <span class="out" role="status">
        {outcome}
      </span>
      {/* The clipboard API is not available over plain HTTP from another host. */}
      {window.isSecureContext && !CONTROL.test(text) && (
        <button type="button" class="small" onClick={copy} onBlur={() => setLast(undefined)}>
          {outcome ?? 'Copy'}
          <span class="out"> {label}</span>
        </button>
      )}
    </div>
  );
}
