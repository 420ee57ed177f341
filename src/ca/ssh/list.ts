/**
 * The text of an SSH revocation list. It is a KRL specification for `ssh-keygen -k`, with the number
 * and the dates in comments. Dates are Unix seconds, so that a shell script can compare them.
 * `packaging/bzzz-ssh-revoked` reads the same grammar.
 * @module
 */
import type { ListContent, Serial } from '../types.ts';

const TITLE = '# bzzz SSH revocation list 1';
const HEADER = /^.*\n# number: (\d{1,32})\n# from: (\d{1,11})\n# until: (\d{1,11})\n/;
const ENTRY = /^serial: (\d{1,20}) # (\d{1,11})$/gm;

/** OpenSSH cannot revoke the serial 0. */
export const isSshSerial = (text: string): boolean =>
  /^[1-9]\d{0,19}$/.test(text) && BigInt(text) < 2n ** 64n;

const seconds = (ms: number): number => Math.floor(ms / 1_000);

export const listText = ({ number, from, until, entries }: ListContent): string =>
  [
    TITLE,
    `# number: ${number}`,
    `# from: ${seconds(from)}`,
    `# until: ${seconds(until)}`,
    ...Array.from(entries, ([serial, date]) => `serial: ${serial} # ${seconds(date)}`),
    '',
  ].join('\n');

/** Skips lines that it does not know, so the caller must encode the result again and compare. */
export function readListText(text: string): ListContent | undefined {
  const [, number, from, until] = HEADER.exec(text) ?? [];
  if (number === undefined) return undefined;
  const entries = new Map<Serial, number>();
  for (const [, serial = '', date] of text.matchAll(ENTRY))
    if (isSshSerial(serial)) entries.set(serial, Number(date) * 1_000);
  return {
    number: BigInt(number),
    from: Number(from) * 1_000,
    until: Number(until) * 1_000,
    entries,
  };
}
