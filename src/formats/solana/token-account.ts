/**
 * Associated token accounts. Each owner has one for each token, at a program derived address.
 * @module
 */
import { pow } from '@noble/curves/abstract/modular.js';
import { bytesToNumberLE } from '@noble/curves/utils.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { concatBytes, utf8ToBytes } from '@noble/hashes/utils.js';
import { base58 } from '@scure/base';
import { BoundedMap } from '../../base/bounded-map.ts';
import { ASSOCIATED_TOKEN } from './outflow.ts';

/** The field and the constant of edwards25519 (RFC 8032 §5.1). */
const P = 2n ** 255n - 19n;
const D = 37095705934669439343138083508754565189542113879843219016388785533085940283555n;

/** Whether x² = (y² − 1) / (d·y² + 1) has a solution, by Euler's criterion. */
function isOnCurve(encoded: Uint8Array): boolean {
  const yy = BigInt.asUintN(255, bytesToNumberLE(encoded)) ** 2n;
  return pow(((yy + P - 1n) * (D * yy + 1n)) % P, (P - 1n) / 2n, P) !== P - 1n;
}

export const isAddress = (text: string): boolean =>
  /^[1-9A-HJ-NP-Za-km-z]{32,44}$/.test(text) && base58.decode(text).length === 32;

/** Returns the first hash that is not a public key, counting the bump seed down from 255. */
function programAddress(seeds: readonly string[], program: string): string {
  const prefix = concatBytes(...seeds.map((seed) => base58.decode(seed)));
  const suffix = concatBytes(base58.decode(program), utf8ToBytes('ProgramDerivedAddress'));
  for (let bump = 255; ; bump--) {
    const hash = sha256(concatBytes(prefix, Uint8Array.of(bump), suffix));
    if (!isOnCurve(hash)) return base58.encode(hash);
  }
}

/** A rule's recipients are compared with every transfer. */
const accounts = new BoundedMap<string, string>(4_096);

/** All arguments must pass {@link isAddress}. */
export function associatedTokenAccount(owner: string, tokenProgram: string, mint: string): string {
  const seeds = [owner, tokenProgram, mint];
  const account = accounts.get(seeds.join()) ?? programAddress(seeds, ASSOCIATED_TOKEN);
  accounts.set(seeds.join(), account);
  return account;
}
