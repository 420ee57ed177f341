/** Loads the test vectors: messages that common tools signed. make.ts generates them. */
import { readFileSync } from 'node:fs';
import type { MessageInput } from '../../../src/formats/types.ts';

/** A message with the signature that the tool made or accepted. */
export interface Signed extends MessageInput {
  readonly name: string;
  readonly signature: Uint8Array;
}

const bytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
const file = readFileSync(new URL('signed.json', import.meta.url), 'utf8');

/** All vectors, in the order of their generation. */
export const SIGNED: readonly Signed[] = JSON.parse(file).map((one: Record<string, string>) => ({
  name: one.name ?? '',
  message: bytes(one.message ?? ''),
  ...(one.shown === undefined ? {} : { preimage: bytes(one.shown) }),
  groupKey: bytes(one.groupKey ?? ''),
  signature: bytes(one.signature ?? ''),
}));

/**
 * Returns a vector by name.
 * @throws if there is none.
 */
export function signed(name: string): Signed {
  const found = SIGNED.find((one) => one.name === name);
  if (found === undefined) throw new Error(`no vector "${name}"`);
  return found;
}
