/**
 * Decodes the ERC-20 calls that move tokens, as leniently as any contract does. A stricter decoder
 * would let a requester hide a transfer that still executes. All contracts ignore extra bytes.
 * Those built with older Solidity compilers also ignore the upper 12 bytes of an address, and read
 * missing bytes as zeros.
 *
 * ERC-721 has `approve` and `transferFrom` with the same selectors. Their last argument is then the
 * ID of an NFT, and the call data alone cannot tell the two standards apart.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { checksumAddress } from './address.ts';

/** Call data starts with a selector, which identifies the function to call. */
export const SELECTOR_BYTES = 4;
const WORD_BYTES = 32;
const ADDRESS_PADDING = 12;

/** The functions, by selector. */
export const TOKEN_FUNCTIONS: ReadonlyMap<string, TokenCall['name']> = new Map([
  ['0xa9059cbb', 'transfer'],
  ['0x095ea7b3', 'approve'],
  ['0x23b872dd', 'transferFrom'],
] as const);

export interface TokenCall {
  readonly name: 'transfer' | 'approve' | 'transferFrom';
  /** The owner of the tokens, for `transferFrom`. */
  readonly from: string | undefined;
  /** The recipient, or the spender for `approve`. */
  readonly to: string;
  /** In the token's smallest unit. */
  readonly amount: bigint;
  /** The number of bytes after the arguments. */
  readonly extraBytes: number;
  /** Why some contracts would reject the arguments, or read other values. */
  readonly problem: string | undefined;
}

export const selectorOf = (data: Uint8Array): string =>
  `0x${toHex(data.subarray(0, SELECTOR_BYTES))}`;

/** @returns undefined if the data calls another function. */
export function decodeTokenCall(data: Uint8Array): TokenCall | undefined {
  const name = TOKEN_FUNCTIONS.get(selectorOf(data));
  if (name === undefined) return undefined;
  const addresses = name === 'transferFrom' ? 2 : 1;
  const given = data.subarray(SELECTOR_BYTES);
  const args = Buffer.concat([given], (addresses + 1) * WORD_BYTES);
  const word = (i: number): Uint8Array => args.subarray(i * WORD_BYTES, (i + 1) * WORD_BYTES);
  const address = (i: number): string => checksumAddress(word(i).subarray(ADDRESS_PADDING));
  const isDirty = (i: number): boolean => word(i).subarray(0, ADDRESS_PADDING).some(Boolean);
  const missing = args.length - given.length;
  const problems = [
    ...(missing > 0 ? [`${counted(missing, 'byte')} missing`] : []),
    ...(isDirty(0) || isDirty(addresses - 1) ? ['nonzero address padding'] : []),
  ];
  return {
    name,
    from: addresses === 2 ? address(0) : undefined,
    to: address(addresses - 1),
    amount: BigInt(`0x${toHex(word(addresses))}`),
    extraBytes: Math.max(0, -missing),
    problem: problems.length === 0 ? undefined : problems.join(' and '),
  };
}
