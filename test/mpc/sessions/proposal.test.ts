/** Tests the signing, validation and session ids of proposals. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId, PeerId } from '../../../src/base/brands.ts';
import { compareText } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { openProposal, proposalDomain, signProposal } from '../../../src/mpc/proposal.ts';
import { requestIdsOf } from '../../../src/mpc/request-id.ts';
import type { KeygenProposal, SignProposal } from '../../../src/mpc/types.ts';
import { testSigner } from '../../support/world.ts';
import { asVersion1 } from '../protocols/sign/net.ts';

const cluster = 'ab'.repeat(32) as ClusterId;
let signers: Signer[];
let peers: PeerId[];
let keygen: KeygenProposal;
let sign: SignProposal;

beforeAll(async () => {
  signers = await Promise.all(['a', 'b', 'c'].map(testSigner));
  peers = signers.map((s) => s.peerId);
  const base = {
    v: 1 as const,
    clusterId: cluster,
    proposer: peers[0]!,
    rosterEpoch: 3 as Epoch,
    ttlMs: 60_000,
    nonce: new Uint8Array(16),
  };
  keygen = {
    ...base,
    kind: 'keygen',
    suite: 'ed25519',
    name: 'release',
    threshold: 2,
    parties: peers.map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' as const })),
    purpose: 'releases',
    requesters: [...peers].sort(compareText),
    policy: 'auto',
  };
  sign = {
    ...base,
    v: 2,
    kind: 'sign',
    keyId: '01'.repeat(32) as KeyId,
    keyEpoch: 0,
    suite: 'ed25519',
    threshold: 2,
    purpose: 'releases',
    items: [item(0)],
    detailsHash: new Uint8Array(32),
    fresh: false,
  };
});

const item = (n: number) => ({ messageHash: new Uint8Array(32).fill(n) });

describe('a proposal', () => {
  it('keeps its session id when decoded', () => {
    for (const proposal of [keygen, sign, { ...sign, items: [item(0), item(1)] }]) {
      const signed = signProposal(proposal, signers[0]!);
      const opened = openProposal(signed.envelope, cluster);
      expect(opened.sid).toBe(signed.sid);
      expect(opened.proposal).toEqual(proposal);
    }
  });

  it('S2: binds every field in the session id', () => {
    const changed: SignProposal[] = [
      { ...sign, threshold: 3 },
      { ...sign, suite: 'secp256k1-tr' },
      { ...sign, purpose: 'other' },
      { ...sign, items: [item(1)] },
      { ...sign, keyId: '03'.repeat(32) as KeyId },
      { ...sign, nonce: new Uint8Array(16).fill(1) },
      { ...sign, fresh: true },
    ];
    const lists: SignProposal[] = [
      { ...sign, items: [item(0), item(1)] },
      { ...sign, items: [item(1), item(0)] },
      { ...sign, detailsHash: new Uint8Array(32).fill(1) },
    ];
    const all = [sign, ...changed].flatMap((one) => [one, asVersion1(one)]);
    const sids = [...all, ...lists].map((one) => signProposal(one, signers[0]!).sid);
    expect(new Set(sids).size).toBe(sids.length);
  });

  it('S2: of version 1 is rejected if its request id is for another cluster, key, purpose or message', () => {
    const others: Partial<SignProposal>[] = [
      { clusterId: 'cd'.repeat(32) as ClusterId },
      { keyId: '03'.repeat(32) as KeyId },
      { purpose: 'other' },
      { items: [item(1)] },
    ];
    for (const other of others) {
      const lure = { ...asVersion1(sign), requestId: requestIdsOf({ ...sign, ...other })[0] };
      const envelope = signers[0]!.seal(proposalDomain(cluster), encode(lure));
      expect(() => openProposal(envelope, cluster)).toThrow(/request ID does not match/);
    }
  });

  it('of version 1 is read as a list of one item, with the ids of the first release', () => {
    const envelope = signers[0]!.seal(proposalDomain(cluster), encode(asVersion1(sign)));
    const { sid, proposal } = openProposal(envelope, cluster);
    expect(proposal).toEqual({ ...sign, v: 1, detailsHash: undefined });
    expect([sid, ...requestIdsOf(proposal as SignProposal)]).toEqual([
      'e6e95ef017654cf1e3b4833a1a6a81132aa77431fa151fd070b5f82b6ae0824f',
      'd48f67a02cfdf1814273fedf4da701302f141ca1504a5addb121c3706afeb63c',
    ]);
  });

  it.each([
    ['ed25519', 2, 64],
    ['ed25519', 16, 8],
    ['ecdsa-p256', 2, LIMITS.ecdsaItemsPerSession],
  ] as const)('for a %s key with threshold %i has 1 to %i items', (suite, threshold, most) => {
    const options = suite === 'ed25519' ? {} : { ecdsa: { hash: 'sha256', path: [] } as const };
    const withItems = (length: number) => () => {
      const items = Array.from({ length }, (_, i) => ({ ...item(i), ...options }));
      return signProposal({ ...sign, suite, threshold, items }, signers[0]!);
    };
    expect(withItems(most)).not.toThrow();
    for (const length of [0, most + 1])
      expect(withItems(length)).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  });

  it('is rejected if another peer signed it or it is for another cluster', () => {
    const stolen = signers[1]!.seal(proposalDomain(cluster), encode(sign));
    expect(() => openProposal(stolen, cluster)).toThrow(/signed by/);
    const { envelope } = signProposal(sign, signers[0]!);
    expect(() => openProposal(envelope, 'cd'.repeat(32) as ClusterId)).toThrow(
      /invalid message signature/,
    );
    const foreign = { ...sign, clusterId: 'cd'.repeat(32) as ClusterId };
    const crossed = signers[0]!.seal(proposalDomain(cluster), encode(foreign));
    expect(() => openProposal(crossed, cluster)).toThrow(/for a different cluster/);
    expect(() => signProposal(sign, signers[1]!)).toThrow(/cannot sign a proposal on behalf of/);
  });

  it('with invalid key parameters can be neither signed nor decoded', () => {
    const [a, b, c] = keygen.parties;
    const unsorted = [...keygen.requesters].reverse();
    const broken: Record<string, object> = {
      't < 2': { threshold: 1 },
      't > n': { threshold: 4 },
      fractional: { threshold: 2.5 },
      'index 0': { parties: [{ ...a, index: 0 }, b, c] },
      'swapped indices': { parties: [b, a, c] },
      'same party twice': { parties: [a, { ...a, index: 2 }, c] },
      observer: { parties: [a, b, { ...c, role: 'observer' }] },
      'unsorted requesters': { requesters: unsorted },
      'repeated requesters': { requesters: [peers[0], peers[0]] },
      'no requesters': { requesters: [] },
      'upper-case name': { name: 'Release' },
      'long name': { name: 'a'.repeat(64) },
      'dash first': { name: '-a' },
      'path in the name': { name: 'a/b' },
      'purpose with a line feed': { purpose: 'a\nb' },
      'purpose of 129 bytes': { purpose: 'ä'.repeat(65) },
      'unknown field': { extra: 1 },
      'no life': { ttlMs: 0 },
      'endless life': { ttlMs: 1e12 },
      'short nonce': { nonce: new Uint8Array(15) },
    };
    for (const [what, change] of Object.entries(broken)) {
      const bad = { ...keygen, ...change } as KeygenProposal;
      expect(() => signProposal(bad, signers[0]!), what).toThrow();
      const envelope = signers[0]!.seal(proposalDomain(cluster), encode(bad));
      expect(() => openProposal(envelope, cluster), what).toThrow(
        expect.objectContaining({ code: 'BAD_MESSAGE' }),
      );
    }
  });

  it('is rejected if it is malformed or too large', () => {
    expect(() => openProposal(new Uint8Array(70_000), cluster)).toThrow(/70000 bytes/);
    expect(() => openProposal(Uint8Array.of(1, 2, 3), cluster)).toThrow(/envelope/);
  });
});
