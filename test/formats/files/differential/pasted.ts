/** Derives test cases by saving keys and signatures the way editors and shells do. */
import type { Case, Content } from './case.ts';

const prefixed = (prefix: string) => (text: string) =>
  text.replace(/^.*\n/gm, (line) => (line === '\n' ? `${prefix.trimEnd()}\n` : prefix + line));
const crlf = (text: string): string => text.replaceAll('\n', '\r\n');
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

const SHAPES: Readonly<Record<string, (text: string) => Content>> = {
  'a byte order mark': (text) => `\ufeff${text}`,
  'CR LF': crlf,
  'UTF-16': (text) => utf16(`\ufeff${crlf(text)}`),
  'big-endian UTF-16': (text) => utf16(`\ufeff${text}`).swap16(),
  'no final newline': (text) => text.trimEnd(),
  'blank lines around it': (text) => `\n \n${text}\n\n`,
};

/** Only for detached signatures, because these would also alter an inline signed text. */
const DETACHED_SHAPES: typeof SHAPES = {
  indentation: prefixed('    '),
  tabs: prefixed('\t'),
  'double spacing': (text) => text.replaceAll('\n', '\n\n'),
  'no blank lines': (text) => text.replaceAll('\n\n', '\n'),
  'a code fence': (text) => `# Releases\n\n\`\`\`\n${text}\`\`\`\n`,
  'a surrounding email': (text) => `From: Ada\n\nHi Jörg,\n\n${text}\nRegards\n-- \nAda\n`,
};

/**
 * Applies every mangling to the key and to the signature, with both the original and a modified
 * message.
 */
export function pasted(base: Case & { key: string; signature: string }): readonly Case[] {
  const original = { key: base.key, signature: base.signature };
  const isInline = base.file === null;
  return Object.entries({ ...SHAPES, ...(isInline ? {} : DETACHED_SHAPES) }).flatMap(
    ([shape, change]): readonly Case[] => {
      const [key, signature] = [change(base.key), change(base.signature)];
      const changed = base.signature.replace('release', 'Release');
      const forged = isInline
        ? { signature: change(changed), original: { ...original, signature: changed } }
        : { signature, file: 'other', original };
      return [
        { ...base, name: `${base.name}, key with ${shape}`, key, original },
        { ...base, name: `${base.name}, signature with ${shape}`, signature, original },
        {
          ...base,
          name: `${base.name}, changed, with ${shape}`,
          key,
          ...forged,
          expected: 'invalid',
        },
      ];
    },
  );
}
