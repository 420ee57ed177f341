/**
 * Runs the threshold protocols with every holder in this process. They are the daemon's own FROST,
 * DKLs23 and threshold Diffie-Hellman, so no code ever computes a private key.
 * @module
 */
import type { RequestId } from '../../base/brands.ts';
import { assert } from '../../base/errors.ts';
import type { Random } from '../../base/ports.ts';
import type { EcdsaRequest } from '../../mpc/policy/ecdsa-request.ts';
import type { DhGroup } from '../../threshold/decrypt/groups.ts';
import { combinePartials, createOwnPartials } from '../../threshold/decrypt/partials.ts';
import { BaseOt } from '../../threshold/dkls/base-ot.ts';
import { CURVES } from '../../threshold/dkls/curves.ts';
import type { OtSetup } from '../../threshold/dkls/ot-setup.ts';
import {
  aggregateFragments,
  EcdsaSigner,
  type Messages,
  type SigningParameters,
} from '../../threshold/dkls/signer.ts';
import type { Work } from '../../threshold/dkls/work.ts';
import { verifyEcdsa } from '../../threshold/suites/ecdsa.ts';
import { encodeSignature } from '../../threshold/suites/ecdsa-encoding.ts';
import { frostSuiteOf } from '../../threshold/suites/index.ts';
import type { Derivation } from '../../threshold/types.ts';
import type { Quorum } from './quorum.ts';

/** Returns a FROST signature, after the suite's independent verifier has accepted it. */
export function signFrost(
  quorum: Quorum,
  derived: Derivation,
  message: Uint8Array,
  random: Random,
): Uint8Array {
  const suite = frostSuiteOf(quorum.key.suite);
  const key = suite.derivePublic(quorum.key, derived);
  using secrets = new DisposableStack();
  const shares = quorum.shares.map((share) =>
    secrets.adopt(suite.deriveShare(share, derived), ({ signingShare }) => signingShare.wipe()),
  );
  const signers = shares.map((share) => ({ share, ...suite.commit(share, random) }));
  try {
    const commitments = signers.map(({ commitment }) => commitment);
    const parts = new Map(
      signers.map(({ share, nonces }) => [
        share.index,
        suite.sign(key, share, nonces, commitments, message),
      ]),
    );
    const result = suite.aggregate(key, commitments, message, parts);
    assert(
      result.ok && suite.verify(key.groupKey, message, result.signature),
      'the signature must verify',
    );
    return result.signature;
  } finally {
    for (const { nonces } of signers) suite.wipeNonces(nonces);
  }
}

function complete<T>(work: Work<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}

/** Selects the messages for one signer from the output of a round, keyed by sender. */
const inboxOf = (index: number, sent: ReadonlyMap<number, Messages>): Messages =>
  new Map(
    [...sent].flatMap(([sender, messages]) => {
      const message = messages.get(index);
      return message === undefined ? [] : [[sender, message]];
    }),
  );

/** Returns a raw ECDSA signature, after the independent verifier has accepted it. */
export function signEcdsa(
  { key, shares }: Quorum,
  { suite, hash, digest, tweak, publicKey }: EcdsaRequest,
  message: Uint8Array,
  random: Random,
): Uint8Array {
  using secrets = new DisposableStack();
  const own = <T extends { wipe(): void }>(secret: T): T =>
    secrets.adopt(secret, () => secret.wipe());
  const curve = suite === 'ecdsa-p256' ? CURVES.p256 : CURVES.secp256k1;
  const parameters: SigningParameters = {
    curve,
    threshold: key.threshold,
    groupKey: curve.decode(key.groupKey),
    attemptId: random.bytes(32),
    signers: shares.map(({ index }) => index),
    digest,
    tweak,
  };
  const holders = shares.map((share) => ({ ...share, setups: new Map<number, OtSetup>() }));
  for (const [i, a] of holders.entries()) {
    for (const b of holders.slice(i + 1)) {
      const ofA = own(new BaseOt(`${a.index}`, `${b.index}`, random));
      const ofB = own(new BaseOt(`${b.index}`, `${a.index}`, random));
      const [fromA, fromB] = [complete(ofA.offer()), complete(ofB.offer())];
      a.setups.set(b.index, own(complete(ofA.accept(fromB))));
      b.setups.set(a.index, own(complete(ofB.accept(fromA))));
    }
  }
  const signers = holders.map(({ index, signingShare, setups }) => ({
    index,
    signer: own(new EcdsaSigner(parameters, index, signingShare, setups, random)),
  }));
  const round = <T>(run: (signer: EcdsaSigner, index: number) => Work<T>): Map<number, T> =>
    new Map(signers.map(({ index, signer }) => [index, complete(run(signer, index))]));
  const first = round((signer) => signer.round1());
  const second = round((signer, index) => signer.round2(inboxOf(index, first)));
  const fragments = round((signer, index) => signer.round3(inboxOf(index, second)));
  const signature = encodeSignature(suite, aggregateFragments(parameters, fragments));
  assert(verifyEcdsa(suite, publicKey, hash, message, signature), 'the signature must verify');
  return signature;
}

/**
 * Calls `use` with the product of the private key and a point, and then wipes the product.
 * @param point the caller must have checked that it is an element of `group`.
 */
export function withSharedSecret<T>(
  { key, shares }: Quorum,
  group: DhGroup,
  point: Uint8Array,
  use: (secret: Uint8Array) => T,
): T {
  // Only proofs use the request id, and verified shares need none.
  const request = { group, key, points: [point], requestId: '' as RequestId };
  const partials = new Map(
    shares.map((share) => [share.index, createOwnPartials(request, share).partials]),
  );
  const [secret] = combinePartials(request, partials);
  for (const { value } of [...partials.values()].flat()) value.fill(0);
  assert(secret !== undefined, 'every point must have a product');
  try {
    return use(secret);
  } finally {
    secret.fill(0);
  }
}
