/**
 * FROST over an insecure toy group, fast enough for thousands of runs per second. Each element is
 * its own discrete logarithm modulo a prime, so the equations of RFC 9591 hold but nothing is
 * secret.
 *
 * `sign` deliberately accepts used nonces. Only the state machine then prevents nonce reuse,
 * and {@link ToySuite.violations} records any failure to do so.
 */

import { sha256, taggedHash, toHex } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Random } from '../../src/base/ports.ts';
import { challengeName } from '../../src/threshold/frost/hashed.ts';
import { reveal, Secret } from '../../src/threshold/secret.ts';
import type {
  FrostSuite,
  IncrementalHash,
  KeyShare,
  Message,
  NonceCommitment,
  SigningNonces,
} from '../../src/threshold/types.ts';

/** 2^127 - 1. */
const Q = (1n << 127n) - 1n;
const mod = (a: bigint): bigint => ((a % Q) + Q) % Q;

export function scalarBytes(n: bigint): Uint8Array {
  return new Uint8Array(Buffer.from(mod(n).toString(16).padStart(64, '0'), 'hex'));
}

function scalarOf(bytes: Uint8Array): bigint {
  const n = BigInt(`0x${toHex(bytes)}`);
  if (bytes.length !== 32 || n >= Q) throw new BzzzError('BAD_MESSAGE', 'toy scalar out of range');
  return n;
}

function elementOf(bytes: Uint8Array): bigint {
  const n = bytes.length === 32 ? scalarOf(bytes) : 0n;
  if (n === 0n) throw new BzzzError('BAD_MESSAGE', 'toy element is the identity');
  return n;
}

function checkCommitment({ hiding, binding }: NonceCommitment): void {
  elementOf(hiding);
  elementOf(binding);
}

/** The modular inverse, by Euclid's algorithm. It takes few steps for differences of indices. */
export function inverse(a: bigint): bigint {
  let [r, nextR, t, nextT] = [Q, mod(a), 0n, 1n];
  while (nextR !== 0n) {
    const quotient = r / nextR;
    [r, nextR, t, nextT] = [nextR, r - quotient * nextR, nextT, t - quotient * nextT];
  }
  return mod(t);
}

const hashScalar = (tag: string, ...parts: readonly Uint8Array[]): bigint =>
  mod(BigInt(`0x${toHex(taggedHash(tag, ...parts))}`));

const randomScalar = (random: Random): bigint => mod(BigInt(`0x${toHex(random.bytes(15))}`) + 1n);

const lambda = (index: number, indexes: readonly number[]): bigint =>
  indexes
    .filter((other) => other !== index)
    .reduce((l, other) => mod(l * BigInt(other) * inverse(BigInt(other - index))), 1n);

/** Returns a scalar or an element with a derivation's tweak added. */
export const addTweak = (bytes: Uint8Array, tweak: bigint): Uint8Array =>
  scalarBytes(scalarOf(bytes) + tweak);

/** Toy keys sign only at the empty path, unless test/sim/sessions/derive.ts derives them. */
export const TOY_DERIVATION: Pick<FrostSuite, 'deriveShare' | 'derivePublic'> = {
  deriveShare: ({ index, signingShare }, { tweak }) => ({
    index,
    signingShare:
      tweak === 0n ? signingShare.copy() : new Secret(addTweak(reveal(signingShare), tweak)),
  }),
  derivePublic(key, { tweak, publicKey }) {
    if (tweak === 0n) return key;
    const verifyingShares = key.verifyingShares.map((point) => addTweak(point, tweak));
    const commitments = key.commitments.with(0, publicKey);
    return { ...key, groupKey: publicKey, commitments, verifyingShares };
  },
};

/** Adapts a one-shot hash function to the incremental interface. */
const incrementalHash = (finish: (bytes: Uint8Array) => Uint8Array): IncrementalHash => {
  const parts: Uint8Array[] = [];
  return {
    update: (part) => void parts.push(part.slice()),
    digest: () => finish(new Uint8Array(Buffer.concat(parts))),
  };
};

const boundOf = (message: Message): Uint8Array =>
  message instanceof Uint8Array ? sha256(message) : message.h4;

function challengeOf(r: Uint8Array, groupKey: Uint8Array, message: Message): bigint {
  if (message instanceof Uint8Array) return hashScalar('challenge', r, groupKey, message);
  const digest = message.challenges.get(challengeName(r, groupKey));
  if (digest === undefined) throw new BzzzError('INTERNAL', 'an unknown challenge');
  return mod(BigInt(`0x${toHex(digest)}`));
}

interface SigningFactors {
  readonly r: bigint;
  readonly challenge: bigint;
  readonly rho: (index: number) => bigint;
}

function signingFactors(
  groupKey: Uint8Array,
  list: readonly NonceCommitment[],
  message: Message,
): SigningFactors {
  const { r, rho } = nonces(groupKey, list, boundOf(message));
  return { r, rho, challenge: challengeOf(scalarBytes(r), groupKey, message) };
}

function nonces(groupKey: Uint8Array, list: readonly NonceCommitment[], h4: Uint8Array) {
  const sorted = [...list].sort((a, b) => a.index - b.index);
  const bytes = encode(sorted.map(({ index, hiding, binding }) => [index, hiding, binding]));
  const rho = (index: number): bigint =>
    hashScalar('rho', groupKey, bytes, h4, Uint8Array.of(index));
  const r = sorted.reduce(
    (sum, one) => mod(sum + elementOf(one.hiding) + rho(one.index) * elementOf(one.binding)),
    0n,
  );
  return { r, rho };
}

const unsupported = (): never => {
  throw new BzzzError('INTERNAL', 'the toy suite deals keys and generates none');
};

/** Deals a key: the secret `f(0)` and the shares `f(1..n)` of a random polynomial. */
export function dealToyKey(threshold: number, parties: number, random: Random) {
  const coefficients = Array.from({ length: threshold }, () => randomScalar(random));
  const at = (x: number): bigint =>
    coefficients.reduceRight((sum, c) => mod(sum * BigInt(x) + c), 0n);
  const shares: KeyShare[] = Array.from({ length: parties }, (_, i) => ({
    index: i + 1,
    signingShare: new Secret(scalarBytes(at(i + 1))),
  }));
  return {
    groupKey: scalarBytes(at(0)),
    commitments: coefficients.map(scalarBytes),
    verifyingShares: shares.map(({ signingShare }) => reveal(signingShare).slice()),
    shares,
  };
}

export interface ToySuite extends FrostSuite {
  /** Nonce pairs that produced two different shares. Must stay empty (N1). */
  readonly violations: readonly string[];
  /** Nonce pairs that were neither used nor wiped. */
  liveNonces(): number;
}

export function toySuite(): ToySuite {
  const live = new Map<SigningNonces, { hiding: bigint; binding: bigint }>();
  const known = new WeakMap<SigningNonces, { hiding: bigint; binding: bigint }>();
  const used = new Map<string, string>();
  const violations: string[] = [];
  const verify: FrostSuite['verify'] = (groupKey, message, signature) => {
    try {
      const r = scalarOf(signature.slice(0, 32));
      const z = scalarOf(signature.slice(32));
      const challenge = challengeOf(scalarBytes(r), groupKey, message);
      return signature.length === 64 && z === mod(r + challenge * elementOf(groupKey));
    } catch {
      return false;
    }
  };
  const verifySignatureShare: FrostSuite['verifySignatureShare'] = (
    key,
    commitments,
    message,
    index,
    share,
  ) => {
    commitments.forEach(checkCommitment);
    try {
      const { challenge, rho } = signingFactors(key.groupKey, commitments, message);
      const one = commitments.find((c) => c.index === index);
      const verifyingShare = key.verifyingShares[index - 1];
      if (one === undefined || verifyingShare === undefined) return false;
      const nonce = elementOf(one.hiding) + rho(index) * elementOf(one.binding);
      const l = lambda(
        index,
        commitments.map((c) => c.index),
      );
      return scalarOf(share) === mod(nonce + challenge * l * elementOf(verifyingShare));
    } catch {
      return false;
    }
  };
  return {
    use: 'frost',
    name: 'ed25519',
    pointBytes: 32,
    streaming: {
      h4: () => incrementalHash(sha256),
      challenge: (r, groupKey) =>
        incrementalHash((message) => taggedHash('challenge', r, groupKey, message)),
      groupCommitment: ({ groupKey }, list, h4) => scalarBytes(nonces(groupKey, list, h4).r),
    },
    violations,
    liveNonces: () => live.size,
    dkgRound1: unsupported,
    checkRound1: unsupported,
    dkgRound2: unsupported,
    verifySubshare: unsupported,
    dkgFinish: unsupported,
    dkgPublic: unsupported,
    wipeDkg: unsupported,
    checkPublic: unsupported,
    ...toyShareProofs,
    verifyingShareOf: ({ signingShare }) => reveal(signingShare).slice(),
    ...TOY_DERIVATION,
    commit(share, random) {
      const nonces: SigningNonces = { secret: 'nonces' };
      const pair = { hiding: randomScalar(random), binding: randomScalar(random) };
      live.set(nonces, pair);
      known.set(nonces, pair);
      const hiding = scalarBytes(pair.hiding);
      return {
        nonces,
        commitment: { index: share.index, hiding, binding: scalarBytes(pair.binding) },
      };
    },
    checkCommitment,
    wipeNonces: (nonces) => void live.delete(nonces),
    sign(key, share, nonces, commitments, message) {
      const pair = known.get(nonces);
      if (pair === undefined) throw new BzzzError('INTERNAL', 'unknown nonces');
      live.delete(nonces);
      const { challenge, rho } = signingFactors(key.groupKey, commitments, message);
      const l = lambda(
        share.index,
        commitments.map((c) => c.index),
      );
      const secret = challenge * l * scalarOf(reveal(share.signingShare));
      const bytes = scalarBytes(pair.hiding + rho(share.index) * pair.binding + secret);
      const name = `${share.index}/${pair.hiding}/${pair.binding}`;
      const before = used.get(name);
      if (before !== undefined && before !== toHex(bytes)) violations.push(name);
      used.set(name, toHex(bytes));
      return bytes;
    },
    verifySignatureShare,
    aggregate(key, commitments, message, shares) {
      const { r } = signingFactors(key.groupKey, commitments, message);
      const readable = (bytes: Uint8Array): bigint => {
        try {
          return scalarOf(bytes);
        } catch {
          return 0n;
        }
      };
      const z = [...shares.values()].reduce((sum, share) => sum + readable(share), 0n);
      const signature = new Uint8Array([...scalarBytes(r), ...scalarBytes(z)]);
      if (verify(key.groupKey, message, signature)) return { ok: true, signature };
      const culprits = [...shares]
        .filter(([index, share]) => !verifySignatureShare(key, commitments, message, index, share))
        .map(([index]) => index);
      return { ok: false, culprits };
    },
    verify,
    publicKeyBytes: (groupKey) => groupKey,
    deal: unsupported,
    checkDeal: unsupported,
    reshareFinish: unsupported,
    resharePublic: unsupported,
    repairDeltas: unsupported,
    repairSigma: unsupported,
    repairFinish: unsupported,
    publicOfShares: unsupported,
  };
}

/** A toy share equals its verifying share, so a hash of the share can stand in for a proof. */
export const toyShareProofs: Pick<FrostSuite, 'proveShare' | 'verifyShareProof'> = {
  proveShare: ({ signingShare }, message) => taggedHash('toy proof', reveal(signingShare), message),
  verifyShareProof: (point, message, proof) =>
    toHex(proof) === toHex(taggedHash('toy proof', point, message)),
};
