/** Builds raw Ethereum requests, and parses, displays and checks them as a holder does. */
import {
  concat,
  getAddress,
  getTypesForEIP712Domain,
  type Hex,
  hashDomain,
  hashStruct,
  parseEther,
  parseGwei,
  serializeTransaction,
  type TransactionSerializable,
  toBytes,
} from 'viem';
import type { ClusterId, KeyId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import type { EcdsaHash } from '../../src/formats/types.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { hashRequest } from '../../src/mpc/policy/request.ts';
import { requestDetails } from '../../src/mpc/review/message.ts';
import type { KeyInfo } from '../../src/mpc/types.ts';

export const suite = 'ecdsa-secp256k1';
const GENERATOR = '0x0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798';
const keyId = '11'.repeat(32) as KeyId;
export const key = { suite, keyId, purpose: '', groupKey: toBytes(GENERATOR) } as KeyInfo;
export const TO = getAddress(`0x${'ab'.repeat(20)}`);
export const OTHER = getAddress(`0x${'cd'.repeat(20)}`);

export function request(
  message: Hex,
  shown?: string | Uint8Array,
  hash: EcdsaHash = 'keccak256',
  signer = key,
) {
  const content = {
    message: toBytes(message),
    shown: typeof shown === 'string' ? utf8Bytes(shown) : shown,
  };
  return hashRequest(signer, { ...content, options: { hash, path: [] } }, '22' as ClusterId);
}
export const parse = (...args: Parameters<typeof request>) => request(...args).parsed();
export const rows = (...args: Parameters<typeof request>) =>
  Object.fromEntries(requestDetails(request(...args)).map(({ name, values }) => [name, values]));
export const refusal = (rules: string, ...args: Parameters<typeof request>) =>
  whyNotAllowed(parseRules(rules.split(' ')), parse(...args), 0);

export const transfer = (change: object = {}): Hex =>
  serializeTransaction({
    ...{ chainId: 1, nonce: 7, to: TO, value: parseEther('0.5'), gas: 21_000n },
    ...{ maxFeePerGas: parseGwei('30'), maxPriorityFeePerGas: parseGwei('1'), ...change },
  } as TransactionSerializable);

/** @param text such as `address to,uint256 value`. */
export const members = (text: string) =>
  text.split(',').map((one) => ({ type: one.replace(/ .*/, ''), name: one.replace(/^\S+ /, '') }));

/** The message that viem signs for typed data. */
export function typedMessage({ domain = {}, types: own, primaryType, message }: TypedInput): Hex {
  const types = { EIP712Domain: getTypesForEIP712Domain({ domain }), ...own };
  const struct = hashStruct({ data: message, primaryType, types } as never);
  return concat(['0x1901', hashDomain({ domain, types } as never), struct]);
}

export interface TypedInput {
  readonly domain?: object;
  readonly types: object;
  readonly primaryType: string;
  readonly message: object;
}
