/** The errors that a requester gets for a mistake in an Ethereum request. */
import { concat, type Hex, keccak256, toHex, toPrefixedMessage, toRlp } from 'viem';
import { expect, it } from 'vitest';
import { toBzzzError } from '../../../src/base/errors.ts';
import { findNearMiss } from '../../../src/formats/ethereum/near-miss.ts';
import type { EcdsaHash } from '../../../src/formats/types.ts';
import { explainRefusal } from '../../../src/mpc/policy/ethereum-mistakes.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { checkMessage } from '../../../src/mpc/policy/policy.ts';
import { isPrivate } from '../../../src/mpc/policy/private-results.ts';
import { key, members, request, transfer, typedMessage } from '../../formats/ethereum-requests.ts';

const tx = transfer();
const typed = {
  domain: {},
  types: { Note: members('uint8 n') },
  primaryType: 'Note',
  message: { n: 1 },
};
const [hashes, json] = [typedMessage(typed), JSON.stringify(typed)];

/** Returns the error as `CODE: message; why; hint`. */
function errorOf(
  message: Hex,
  hash: EcdsaHash,
  shown?: string,
  rules = ['eth-tx:chain=1', 'eth-typed'],
) {
  const signer = { ...key, name: 'k', allow: parseRules(rules) };
  let hashed: ReturnType<typeof request> | undefined;
  try {
    hashed = request(message, shown, hash, signer);
    checkMessage(signer, hashed, 0, 'lab');
  } catch (thrown) {
    const error = toBzzzError(hashed === undefined ? thrown : explainRefusal(thrown, hashed));
    return `${error.code}: ${error.message}; ${error.why}; ${error.hint}`;
  }
  return 'allowed';
}

it.each<[string, Hex, string, string?]>([
  ['hex as text', toHex(`${tx}\r\n`), 'pass it with --hex;'],
  ['hex without 0x', toHex(tx.slice(2)), 'pass it with --hex;'],
  ['hex in UTF-16', toHex(Buffer.from(`\ufeff${tx}\r\n`, 'utf16le')), 'pass it with --hex;'],
  ['truncated hex as text', toHex(tx.slice(0, -3)), 'pass it with --hex;'],
  ['a line break after the bytes', concat([tx, '0x0a']), 'unexpected bytes at offset 50'],
  ['a truncated transaction', tx.slice(0, -2) as Hex, 'offset 1 is truncated'],
  ['a length in characters', toHex('\x19Ethereum Signed Message:\n3Zoë'), 'length at offset 26'],
  ['a transaction as JSON', toHex('{"chainId":1}'), 'serialize the unsigned transaction'],
  ['typed data as the message', toHex(json), `--shown, and sign --hex ${hashes}`],
  ['invalid JSON', hashes, 'line 2, column 1', json.replace('1}', '1,\n}')],
  ['a value out of range', hashes, 'message.n is not a valid uint8', json.replace('1}', '256}')],
])('%s is a bad request', (_, message, advice, shown) => {
  const error = errorOf(message, 'keccak256', shown);
  expect(error).toMatch(/^BAD_REQUEST/);
  expect(error).toContain(advice);
});

it.each<[string, Hex, EcdsaHash, string, string?]>([
  ['the default hash', tx, 'sha256', 'use --hash keccak256'],
  ['the default hash for typed data', hashes, 'sha256', 'use --hash keccak256', json],
  ['hex as text with the default hash', toHex(tx), 'sha256', '--hex and --hash keccak256'],
  ['a digest', `0x02${keccak256(tx).slice(4)}`, 'keccak256', 'complete Ethereum message'],
  ['no typed data', hashes, 'keccak256', 'attach its JSON with --shown'],
  [
    'an unsigned member',
    hashes,
    'keccak256',
    'message.memo is not in its type Note; remove',
    json.replace('1}', '1,"memo":""}'),
  ],
  ['no chain ID', toRlp(['0x', '0x', '0x', '0x', '0x', '0x']), 'keccak256', 'set the chain ID'],
  ['another chain', transfer({ chainId: 5 }), 'keccak256', 'does not allow chain 5'],
  ['a blob transaction', `0x03${tx.slice(4)}`, 'keccak256', 'type 0, 1 or 2'],
  ['a 32-byte text', toPrefixedMessage('x'.repeat(32)), 'keccak256', 'could be a hash'],
])('%s is refused by policy', (_, message, hash, advice, shown) => {
  const error = errorOf(message, hash, shown);
  expect(error).toMatch(/^REFUSED_BY_POLICY/);
  expect(error).toContain(advice);
});

it('a key without Ethereum rules refuses a malformed transaction by policy', () => {
  expect(errorOf(concat([tx, '0x0a']), 'keccak256', undefined, ['raw'])).toMatch(/^REFUSED/);
});

it('the hash `none` names the option that the input needs', () => {
  expect(errorOf(tx, 'none')).toMatch(/^BAD_REQUEST.*use --hash keccak256/);
  expect(errorOf(toHex(keccak256(tx)), 'none')).toMatch(/^BAD_REQUEST.*with --hex;/);
});

it.each<readonly [string, EcdsaHash]>([
  ['hello', 'keccak256'],
  ['cafe', 'keccak256'],
  [keccak256(tx), 'sha256'],
  [json, 'sha256'],
  ['', 'keccak256'],
])('the text %j with %s is no near miss', (text, hash) => {
  expect(findNearMiss({ message: Buffer.from(text) }, hash)).toBeUndefined();
});

it.each([
  ['typed data without its JSON', `0x1901${'ab'.repeat(64)}`, true],
  [
    'a text that is a bare hash',
    `0x19${Buffer.from('Ethereum Signed Message:\n32').toString('hex')}${'ab'.repeat(32)}`,
    true,
  ],
  ['a malformed transaction', '0x02ff', false],
] as const)('decides by its prefix whether %s is a credential', (_, message, expected) => {
  expect(isPrivate({ ...request(message, 'keccak256'), key: key as never })).toBe(expected);
});

it('adds no quotes to the description of a message, which may have its own', () => {
  expect(errorOf(toHex('x'), 'keccak256')).toContain('key k cannot sign undecoded');
});
