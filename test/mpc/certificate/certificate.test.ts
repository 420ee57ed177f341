/**
 * Tests that a key generation certificate verifies on its own, and that tampered ones are rejected.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ClusterId, KeyId } from '../../../src/base/brands.ts';
import { sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { isBadMessage } from '../../../src/base/errors.ts';
import {
  certificateAddress,
  certificateKind,
  encodeCertificate,
  keyIdOf,
  verifyCertificate,
} from '../../../src/mpc/certificate/certificate.ts';
import {
  openMessage,
  type Payloads,
  signMessage,
} from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { keyAgent } from '../../../src/ucxl/agents.ts';
import { toyDkg } from '../../support/toy-dkg.ts';
import { CLUSTER, keyInfoOf, Network, SIGNERS, TTL_MS, toyOpen } from '../protocols/dkg/network.ts';

const suite = toyDkg();
const deps = { open: toyOpen, suites: new Map([[suite.name, suite]]) };
const net = new Network({ threshold: 2, parties: 3, suite }).start().run(TTL_MS);
const other = new Network({ threshold: 2, parties: 3, suite, nonce: 2 }).start().run(TTL_MS);
const info = keyInfoOf(net.node(1));
const certificate = net.node(1).disk.certificate!;
const proposal = net.signed.envelope;

const statements = (network: Network): Uint8Array[] =>
  [1, 2, 3].map((i) => network.node(i).state!.statements.get(i)!.envelope);
const mine = statements(net);

/** Applies the same modification to all three statements and signs them again. */
const restated = (change: (payload: Payloads['statement']) => object): Uint8Array[] =>
  mine.map((envelope, i) => {
    const { payload } = openMessage(CLUSTER, toyOpen, 'statement', envelope);
    const { signer } = net.node(i + 1).deps;
    return signMessage(CLUSTER, signer, 'statement', { ...payload, ...change(payload) });
  });

const why = (bytes: Uint8Array, cluster = CLUSTER): string => {
  try {
    verifyCertificate(bytes, cluster, deps);
    return 'valid';
  } catch (error) {
    if (isBadMessage(error)) return error.message;
    throw error;
  }
};

describe('a key certificate', () => {
  it('yields the key and its rules without any other data', () => {
    const { keyInfo, proposal: signed } = verifyCertificate(certificate, CLUSTER, deps);
    expect(keyInfo).toEqual(info);
    expect(signed.sid).toBe(net.signed.sid);
    expect(keyInfo).toMatchObject({ name: 'release', threshold: 2, epoch: 0, policy: 'auto' });
    expect(keyInfo.parties.map(({ index }) => index)).toEqual([1, 2, 3]);
    expect(keyInfo.keyId).toBe(keyIdOf(net.signed.sid, keyInfo.groupKey));
    expect(why(encodeCertificate(proposal, mine))).toBe('valid');
  });

  it.each([
    ['a statement is missing', () => encodeCertificate(proposal, mine.slice(1))],
    [
      'a statement is duplicated',
      () => encodeCertificate(proposal, [mine[0]!, mine[0]!, mine[2]!]),
    ],
    ['statements are swapped', () => encodeCertificate(proposal, mine.toReversed())],
    ['it has an extra statement', () => encodeCertificate(proposal, [...mine, mine[0]!])],
    [
      'one statement differs',
      () =>
        encodeCertificate(
          proposal,
          mine.with(1, restated(() => ({ transcript: new Uint8Array(32) }))[1]!),
        ),
    ],
    [
      'the statements are from another session',
      () => encodeCertificate(proposal, statements(other)),
    ],
    ['the proposal is from another session', () => encodeCertificate(other.signed.envelope, mine)],
    [
      'the key id is wrong',
      () =>
        encodeCertificate(
          proposal,
          restated(() => ({ keyId: '0'.repeat(64) as KeyId })),
        ),
    ],
    [
      'the session id is wrong',
      () =>
        encodeCertificate(
          proposal,
          restated(() => ({ sid: other.signed.sid })),
        ),
    ],
    [
      'a verifying share is off the polynomial',
      () =>
        encodeCertificate(
          proposal,
          restated(({ verifyingShares }) => ({ verifyingShares: verifyingShares.toReversed() })),
        ),
    ],
    [
      'the polynomial has another degree',
      () =>
        encodeCertificate(
          proposal,
          restated((p) => ({ commitments: p.commitments.slice(1) })),
        ),
    ],
    ['it has an unknown field', () => encode({ v: 1, proposal, statements: mine, more: 1 })],
    ['it has another version', () => encode({ v: 2, proposal, statements: mine })],
    ['it is empty', () => new Uint8Array()],
    ['it is huge', () => new Uint8Array(200_000)],
  ])('is rejected when %s', (_what, make) => {
    expect(why(make())).not.toBe('valid');
  });

  it('is rejected in another cluster', () => {
    expect(why(certificate, toHex(sha256(utf8Bytes('b'))) as ClusterId)).not.toBe('valid');
  });

  it('is rejected if any bit is flipped', async () => {
    await fc.assert(
      fc.property(fc.nat(certificate.length - 1), fc.nat(7), (at, bit) => {
        const bytes = certificate.with(at, certificate[at]! ^ (1 << bit));
        expect(why(bytes)).not.toBe('valid');
      }),
      { numRuns: 150 },
    );
  });

  it("is accepted as a record only at its key's address", () => {
    const kind = certificateKind(CLUSTER, 'lab', deps);
    const at = { agent: keyAgent(info.keyId), role: 'group', project: 'lab' };
    const address = { ...at, task: 'key', path: 'public' };
    expect(certificateAddress(info.keyId, 'lab')).toBe(
      `ucxl://${address.agent}:group@lab:key/public`,
    );
    expect(kind.matches(address)).toBe(true);
    expect(kind.verify(address, certificate).writer).toBe(SIGNERS[0]!.peerId);
    const foreign = { ...address, agent: keyAgent(keyInfoOf(other.node(1)).keyId) };
    expect(kind.matches(foreign)).toBe(true);
    expect(() => kind.verify(foreign, certificate)).toThrow(/is not the address of/);
    for (const change of [{ agent: 'shared' }, { role: 'x' }, { project: 'x' }, { path: 'x' }]) {
      expect(kind.matches({ ...address, ...change })).toBe(false);
    }
  });

  it('with 16 parties fits in a record and in a packet', () => {
    const { threshold, parties } = { threshold: 16, parties: 16 };
    const round1 = Array.from({ length: parties }, (_, i) =>
      suiteOf('ed25519').dkgRound1(i + 1, threshold, parties, net.node(1).deps.random),
    );
    const outcome = suiteOf('ed25519').dkgPublic(
      threshold,
      round1.map(({ round1: r }) => r),
    );
    const statement = SIGNERS[0]!.seal(
      'x',
      encode({
        v: 1,
        sid: net.signed.sid,
        keyId: info.keyId,
        transcript: sha256(mine[0]!),
        ...outcome,
      }),
    );
    const bytes = encodeCertificate(new Uint8Array(8_000), Array(16).fill(statement));
    expect(bytes.length).toBeLessThan(60_000);
  });
});
