/**
 * Tests certificates that contain configuration changes, validated as self-contained chains the way
 * earlier releases do (chain.ts).
 */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { encode } from '../../../src/base/codec.ts';
import {
  certificateRank,
  type VerifiedCertificate,
  verifyCertificate,
} from '../../../src/mpc/certificate/certificate.ts';
import {
  type AgreedChange,
  createChange,
  signConsent,
} from '../../../src/mpc/certificate/consents.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { keyOfLink, openLink } from '../../../src/mpc/certificate/link.ts';
import { keyConfigOf, withKeyConfig } from '../../../src/mpc/key-config.ts';
import type { KeyConfig, KeygenProposal, KeyInfo } from '../../../src/mpc/types.ts';
import { amendCertificate, extendCertificate } from '../../support/certificates.ts';
import { CLUSTER, type Network, SIGNERS, toySigner } from '../protocols/dkg/network.ts';
import { certificateDeps, makeKey, reshareNetwork } from '../protocols/dkg/reshare/support.ts';

const held = makeKey(2, 3);
const made = held.certified.keyInfo;
const holders = made.parties.map(({ peerId }) => peerId);
const signerOf = (peer: PeerId) =>
  toySigner(SIGNERS.find(({ peerId }) => peerId === peer) ?? SIGNERS[0]!);
const outsider = SIGNERS.find(({ peerId }) => !holders.includes(peerId))!.peerId;

/** Builds a change with consents from the given hosts. */
function agreed(
  key: KeyInfo,
  number: number,
  config: KeyConfig | null,
  by: readonly PeerId[] = holders.slice(0, 2),
): AgreedChange {
  const { id, body } = createChange(key, number, config);
  const consents = by.map((peer) => signConsent(id, 1_000, CLUSTER, signerOf(peer)).envelope);
  return { body, consents };
}
const amend = (before: Uint8Array, change: AgreedChange): VerifiedCertificate =>
  verify(amendCertificate(before, change, CLUSTER, certificateDeps));
const verify = (bytes: Uint8Array): VerifiedCertificate =>
  verifyCertificate(bytes, CLUSTER, certificateDeps);
const linkOf = (net: Network): Uint8Array =>
  net.nodes.find(({ disk }) => disk.certificate !== undefined)!.disk.certificate!;
const approve: KeyConfig = { ...keyConfigOf(made), policy: 'approve' };

it('a certificate takes the allowed message formats from the key generation proposal', () => {
  const link = openLink(held.certificate, CLUSTER, certificateDeps);
  const { proposal } = link.signed;
  const allow = [{ form: 'release', limits: [['max', '1']] }] as const;
  const signed = { ...link.signed, proposal: { ...proposal, v: 2, allow } as KeygenProposal };
  const key = keyOfLink({ ...link, signed });
  expect(key.allow).toEqual(allow);
  expect(withKeyConfig(key, keyConfigOf(made))).toEqual(made);
});

describe('rule changes in a certificate', () => {
  it('take effect in order, each with a threshold of consents', () => {
    const first = amend(held.certificate, agreed(made, 0, approve));
    expect(first.keyInfo).toMatchObject({ policy: 'approve', epoch: 0, keyId: made.keyId });
    expect(first.chain.changes).toHaveLength(1);
    const back = amend(encodeParts(first.chain), agreed(first.keyInfo, 1, keyConfigOf(made)));
    expect(back.keyInfo.policy).toBe('auto');
    expect(certificateRank(back.chain)[1]).toBeGreaterThan(certificateRank(first.chain)[1]);
    // Consents cannot be replayed, even if the key returns to the same configuration.
    expect(() => amend(encodeParts(back.chain), agreed(made, 0, approve))).toThrow(
      /does not apply to the preceding configuration/,
    );
  });

  it.each([
    ['too few holders', holders.slice(0, 1)],
    ['one holder twice', [holders[0]!, holders[0]!]],
    ['a host that is not a holder', [holders[0]!, outsider]],
    ['nobody', []],
  ])('are rejected with consents from %s', (_what, by) => {
    expect(() => amend(held.certificate, agreed(made, 0, approve, by))).toThrow(
      expect.objectContaining({ code: 'BAD_MESSAGE' }),
    );
  });

  it('are rejected with forged consents or consents to another change', () => {
    const { body } = agreed(made, 0, approve);
    const { consents } = agreed(made, 0, null);
    expect(() => amend(held.certificate, { body, consents })).toThrow(/lacks the consent of/);
    const forged = consents.map((bytes) => bytes.map((byte, i) => (i === 40 ? byte ^ 1 : byte)));
    expect(() => amend(held.certificate, { body, consents: forged })).toThrow();
  });

  it('cannot change the holders, because that needs a link with new shares', () => {
    const parties = made.parties.slice(0, 2);
    const fewer = { ...keyConfigOf(made), parties, requesters: made.requesters };
    expect(() => amend(held.certificate, agreed(made, 0, fewer))).toThrow(
      /holders changed without a reshare/,
    );
  });

  it('are rejected after the key is retired', () => {
    const ended = amend(held.certificate, agreed(made, 0, null));
    expect(ended.chain.retired?.map(({ by }) => by)).toEqual(holders.slice(0, 2));
    expect(() => amend(encodeParts(ended.chain), agreed(made, 1, approve))).toThrow(
      expect.objectContaining({ code: 'BAD_MESSAGE' }),
    );
  });

  it('are ranked deterministically if two were agreed concurrently, and a retirement wins', () => {
    const rules = amend(held.certificate, agreed(made, 0, approve));
    const other = amend(
      held.certificate,
      agreed(made, 0, { ...keyConfigOf(made), limits: { perMinute: 1 } }, holders.slice(1)),
    );
    const end = amend(held.certificate, agreed(made, 0, null));
    expect(certificateRank(rules.chain)[1]).not.toBe(certificateRank(other.chain)[1]);
    expect(certificateRank(end.chain)[1]).toBeGreaterThan(
      Math.max(certificateRank(rules.chain)[1], certificateRank(other.chain)[1]),
    );
  });
});

describe('holder changes in a certificate', () => {
  const net = reshareNetwork(held, { threshold: 2, parties: [1, 2, 3] });
  const link = linkOf(net.start().run());
  const extend = (change?: AgreedChange): VerifiedCertificate =>
    verify(extendCertificate(held.certificate, link, CLUSTER, certificateDeps, change));
  const taken = extend();
  const { threshold, parties, requesters } = taken.keyInfo;
  const config = { ...keyConfigOf(made), threshold, parties, requesters };
  const outsider = 'somebody else' as PeerId;

  it('are accepted with consents from the old holders', () => {
    const given = extend(agreed(made, 0, config));
    expect([given.keyInfo.epoch, given.chain.changes.length]).toEqual([1, 1]);
  });

  it('are accepted without consents, because the first release made such reshares', () => {
    expect([taken.keyInfo.epoch, taken.chain.changes.length]).toEqual([1, 0]);
    expect(taken.chain.config.parties).not.toEqual(made.parties);
  });

  it('are rejected with consents to another configuration', () => {
    const others = { ...config, policy: 'approve' as const, requesters: [outsider] };
    expect(() => extend(agreed(made, 0, others))).toThrow();
  });
});

it('a version 3 certificate is rejected if it has unknown or missing fields', () => {
  const { chain } = amend(held.certificate, agreed(made, 0, approve));
  const links = chain.links.map((one) => one.bytes);
  const parts = { v: 3, links, changes: chain.changes };
  expect(encode(parts)).toEqual(encodeParts(chain));
  for (const bad of [
    { ...parts, more: 1 },
    { v: 3, links },
    { ...parts, links: [] },
  ]) {
    expect(() => verify(encode(bad))).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  }
});
