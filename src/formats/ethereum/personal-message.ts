/**
 * Strict decoder for the bytes that `personal_sign` signs (EIP-191, version 0x45): a fixed prefix,
 * the length of the text in decimal, and the text.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { ensure, ensureSyntax } from './undecodable.ts';

const PREFIX = '\x19Ethereum Signed Message:\n';
const HASH_BYTES = 32;

/** @throws Undecodable. */
export function decodePersonalMessage(message: Uint8Array): string {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length);
  ensure(bytes.toString('latin1', 0, PREFIX.length) === PREFIX, 'invalid EIP-191 prefix');
  // The text may start with digits too, but only one length fits the size of the message.
  const rest = bytes.length - PREFIX.length;
  const length = [1, 2, 3, 4, 5, 6, 7]
    .map((digits) => rest - digits)
    .find((one) => one >= 0 && one + String(one).length === rest);
  const head = `${PREFIX}${length}`;
  const hasHead = length !== undefined && bytes.toString('latin1', 0, head.length) === head;
  ensureSyntax(
    hasHead,
    `invalid EIP-191 length at offset ${PREFIX.length}: it must count the bytes of the text`,
  );
  // Contract wallets accept such a signature as approval of the operation with that hash.
  ensure(length !== HASH_BYTES, 'a message of exactly 32 bytes could be a hash');
  const body = bytes.subarray(head.length);
  const text = body.toString();
  ensure(isUtf8(body) && !/(?![\t\n\r])\p{Cc}/u.test(text), 'the message is not printable text');
  return text;
}
