/** What common tools have signed; `make.ts` beside this file makes it. */
import { readFileSync } from 'node:fs';
import type { Question } from '../../../../src/mpc/formats/types.ts';

/** A message with the signature that the tool accepted. */
export interface Signed extends Question {
  readonly name: string;
  readonly signature: Uint8Array;
}

const bytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
const file = readFileSync(new URL('signed.json', import.meta.url), 'utf8');

/** In the order in which they were made. */
export const SIGNED: readonly Signed[] = JSON.parse(file).map((one: Record<string, string>) => ({
  name: one.name ?? '',
  message: bytes(one.message ?? ''),
  ...(one.shown === undefined ? {} : { shown: bytes(one.shown) }),
  groupKey: bytes(one.groupKey ?? ''),
  signature: bytes(one.signature ?? ''),
}));

/** @throws for a name that no vector has. */
export function signed(name: string): Signed {
  const found = SIGNED.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no vector "${name}"`);
  return found;
}
