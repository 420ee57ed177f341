/**
 * Recognizes typed data that moves tokens like an ERC-20 call, but needs no transaction from the
 * account. The token is the domain's `verifyingContract`.
 *
 * Permit2 is not decoded. Its messages name their own tokens, so no rule could tie an amount to a
 * token.
 * @module
 */
import type { TypedData } from './typed-data.ts';

export interface TokenPermit {
  readonly name: 'permit' | 'transfer';
  readonly from: string;
  /** The recipient, or the spender for `permit`. */
  readonly to: string;
  readonly amount: bigint;
}

/** The allowance that tokens treat as unlimited. */
export const UNLIMITED = 2n ** 256n - 1n;

const ERC_2612 =
  'Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)';
/** DAI's older variant, which grants an unlimited allowance or none. */
const DAI = 'Permit(address holder,address spender,uint256 nonce,uint256 expiry,bool allowed)';
const ERC_3009 = ['Transfer', 'Receive'].map(
  (verb) =>
    `${verb}WithAuthorization(address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce)`,
);

/** Compares whole type encodings, because other contracts reuse names such as `Permit`. */
export function decodeTokenPermit({ signatures, message }: TypedData): TokenPermit | undefined {
  const type = signatures.join('');
  const get = (name: string): string => message.get(name) ?? '';
  if (type === ERC_2612)
    return { name: 'permit', from: get('owner'), to: get('spender'), amount: BigInt(get('value')) };
  if (type === DAI) {
    const amount = get('allowed') === 'true' ? UNLIMITED : 0n;
    return { name: 'permit', from: get('holder'), to: get('spender'), amount };
  }
  if (!ERC_3009.includes(type)) return undefined;
  return { name: 'transfer', from: get('from'), to: get('to'), amount: BigInt(get('value')) };
}
