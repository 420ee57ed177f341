/**
 * Writes a tar archive in the format ustar, for a few small files. Pure.
 * @module
 */
import { utf8Bytes } from '../../base/bytes.ts';

export interface TarFile {
  /** At most 100 bytes of ASCII. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

const BLOCK = 512;
/** Where the fields of a header begin, and what they have; https://www.gnu.org/software/tar. */
const SUM = { at: 148, blank: '        ' } as const;

/** @param mtimeMs wall clock. */
export function tarOf(files: readonly TarFile[], mtimeMs: number): Uint8Array {
  const parts = files.flatMap(({ name, bytes }) => [
    headerOf(name, bytes.length, mtimeMs),
    bytes,
    new Uint8Array((BLOCK - (bytes.length % BLOCK)) % BLOCK),
  ]);
  return new Uint8Array(Buffer.concat([...parts, new Uint8Array(2 * BLOCK)]));
}

function headerOf(name: string, size: number, mtimeMs: number): Uint8Array {
  const header = new Uint8Array(BLOCK);
  const put = (at: number, text: string): void => header.set(utf8Bytes(text), at);
  const octal = (value: number, digits: number): string => value.toString(8).padStart(digits, '0');
  put(0, name);
  put(100, `${octal(0o600, 7)}\0${octal(0, 7)}\0${octal(0, 7)}\0`);
  put(124, `${octal(size, 11)}\0${octal(Math.floor(mtimeMs / 1_000), 11)}\0`);
  put(SUM.at, SUM.blank);
  put(156, '0');
  put(257, 'ustar\x0000');
  const sum = header.reduce((total, byte) => total + byte, 0);
  put(SUM.at, `${octal(sum, 6)}\0 `);
  return header;
}
