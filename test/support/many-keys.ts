/** Generates key certificates and shares in bulk, for tests with many keys. */
import type { ClusterId, Epoch, PeerId } from '../../src/base/brands.ts';
import type { Random, Signer } from '../../src/base/ports.ts';
import { encodeCertificate, keyIdOf } from '../../src/mpc/certificate/certificate.ts';
import { initialHistory, openEvidence } from '../../src/mpc/certificate/history.ts';
import { createEntry } from '../../src/mpc/keys/key-entry.ts';
import { encodeState } from '../../src/mpc/keys/key-rows.ts';
import { signProposal } from '../../src/mpc/proposal.ts';
import { signMessage } from '../../src/mpc/protocols/dkg/machine/messages.ts';
import { suiteOf } from '../../src/threshold/suites/index.ts';
import type { DkgPublic, KeyShare } from '../../src/threshold/types.ts';
import { makeKey } from '../threshold/keys.ts';

const THRESHOLD = 2;

export interface Dealt {
  readonly outcome: DkgPublic;
  /** Indexed by participant identifier minus 1. */
  readonly shares: readonly KeyShare[];
}

/** Runs a complete key generation in this process. */
export function dealKey(parties: number, random: Random): Dealt {
  const { key, shares } = makeKey(suiteOf('ed25519'), THRESHOLD, parties, random);
  const { groupKey, commitments, verifyingShares } = key;
  return { outcome: { groupKey, commitments, verifyingShares }, shares };
}

interface Made {
  readonly outcome?: DkgPublic;
  readonly called?: (i: number, nonce: Uint8Array) => string;
}

/** Returns {@link manyCertificates} as key ring rows: pairs of store key and value. */
export function* manyKeys(
  ...args: Parameters<typeof manyCertificates>
): Generator<readonly [string, Uint8Array]> {
  for (const { certificate } of manyCertificates(...args)) yield keyRow(certificate, args[1]);
}

/** Returns the key ring row of a new key. Its certificate is not verified. */
export function keyRow(
  certificate: Uint8Array,
  clusterId: ClusterId,
  createdAtMs: number | null = null,
): readonly [string, Uint8Array] {
  const state = initialHistory(openEvidence(certificate, { clusterId, isVerified: true }));
  const entry = createEntry(state, {
    createdAtMs,
    sinceMs: createdAtMs ?? 0,
    knownSinceMs: createdAtMs ?? 0,
    reshareEpoch: null,
    isShadowed: false,
    isRestored: false,
    isPortable: true,
    retirement: undefined,
  });
  return [`h/${entry.key.keyId}`, encodeState(entry)];
}

/** Generates certificates that share one public key and differ only in their session. */
export function* manyCertificates(
  count: number,
  clusterId: ClusterId,
  holders: readonly Signer[],
  random: Random,
  {
    outcome = dealKey(holders.length, random).outcome,
    called = (_i, nonce) => `made-${Buffer.from(nonce).toString('hex')}`,
  }: Made = {},
): Generator<{ readonly keyId: string; readonly certificate: Uint8Array }> {
  const parties = holders.map(({ peerId }, i) => ({
    peerId,
    index: i + 1,
    role: 'persistent' as const,
  }));
  const [first] = holders;
  if (first === undefined) throw new Error('keys without holders');
  const requesters: PeerId[] = parties.map(({ peerId }) => peerId).sort();
  for (let i = 0; i < count; i++) {
    const nonce = new Uint8Array(random.bytes(16));
    const { sid, envelope } = signProposal(
      {
        v: 1,
        kind: 'keygen',
        clusterId,
        proposer: first.peerId,
        rosterEpoch: 0 as Epoch,
        ttlMs: 30_000,
        nonce,
        suite: 'ed25519',
        threshold: THRESHOLD,
        parties,
        requesters,
        name: called(i, nonce),
        purpose: '',
        policy: 'auto',
      },
      first,
    );
    const keyId = keyIdOf(sid, outcome.groupKey);
    const statement = { v: 1 as const, sid, keyId, transcript: new Uint8Array(32), ...outcome };
    const words = holders.map((holder) => signMessage(clusterId, holder, 'statement', statement));
    yield { keyId, certificate: encodeCertificate(envelope, words) };
  }
}
