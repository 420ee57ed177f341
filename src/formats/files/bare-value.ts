/**
 * Parses a key or signature that has no container format: hex, base64, or a field in the text or
 * JSON output of `bzzz sign` or `bzzz key show`.
 * @module
 */
import { fromHex } from '../../base/bytes.ts';
import { trimmedLines } from '../../base/file-text.ts';
import { fromBase64 } from './armour.ts';

export interface BareValue {
  readonly bytes: Uint8Array;
  /** The ciphersuite. Known only if the input was the output of a bzzz command. */
  readonly suite: string | undefined;
}

const LABELS = { signature: 'signature', publicKey: 'public key', suite: 'suite' } as const;

/** @returns undefined if the text has no such value. The caller checks the length. */
export function readBareValue(
  text: string,
  name: 'signature' | 'publicKey',
): BareValue | undefined {
  const lines = trimmedLines(text);
  const joined = lines.join('');
  const json = parseObject(joined);
  const field = (key: keyof typeof LABELS): string | undefined => {
    const pattern = new RegExp(`^${LABELS[key]}:? +(\\S+)$`);
    const value = json?.[key] ?? lines.map((line) => pattern.exec(line)?.[1]).find(Boolean);
    return typeof value === 'string' ? value : undefined;
  };
  const bytes = decode(field(name) ?? joined);
  return bytes?.length ? { bytes, suite: field('suite') } : undefined;
}

function parseObject(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    return text.startsWith('{') ? JSON.parse(text) : undefined;
  } catch {
    // Not JSON. The caller reports the error if it finds no value.
    return undefined;
  }
}

function decode(text: string): Uint8Array | undefined {
  const base64 = text.replaceAll('-', '+').replaceAll('_', '/');
  return (
    fromHex(text.replace(/^0x|[ :]/g, '').toLowerCase()) ??
    fromBase64(base64.padEnd(Math.ceil(base64.length / 4) * 4, '='))
  );
}
