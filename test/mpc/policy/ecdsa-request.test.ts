/** How the hash and path of an ECDSA request are bound to its proposal, id and result. */
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId, SessionId } from '../../../src/base/brands.ts';
import { scalarBytes, utf8Bytes } from '../../../src/base/bytes.ts';
import { verifyAnyEncoding } from '../../../src/mpc/policy/ecdsa-request.ts';
import { checkProgram, type PolicyInput } from '../../../src/mpc/policy/policy-program.ts';
import {
  checkItems,
  checkProposalMatchesKey,
  hashRequest,
} from '../../../src/mpc/policy/request.ts';
import { parseOptions } from '../../../src/mpc/policy/request-options.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import {
  openResult,
  resultRecord,
  signResult,
  verifyResult,
} from '../../../src/mpc/protocols/sign/machine/result.ts';
import { requestIdOf, requestIdsOf } from '../../../src/mpc/request-id.ts';
import type { KeyInfo, SigningOptions, SignProposal } from '../../../src/mpc/types.ts';
import { encodeSignature, signatureToDer } from '../../../src/threshold/suites/ecdsa-encoding.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { asVersion1, peer, toyOpen, toySigner } from '../protocols/sign/net.ts';

const suite = 'ecdsa-secp256k1';
const { Fn } = secp256k1.Point;
const SECRET = 12_345n;
const clusterId = '22'.repeat(32) as ClusterId;
const signers = [peer(1), peer(2)];
const key = {
  ...{ suite, name: 'wallet', keyId: '11'.repeat(32) as KeyId, purpose: '', threshold: 2 },
  groupKey: secp256k1.getPublicKey(scalarBytes(SECRET)),
  parties: signers.map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' })),
} as unknown as KeyInfo;
const message = utf8Bytes('exactly thirty-two bytes of text');
const options: SigningOptions = { hash: 'keccak256', path: [0, 7] };
const requestFor = (chosen: SigningOptions, bytes = message) =>
  hashRequest(key, { message: bytes, options: chosen }, clusterId);
const request = requestFor(options);
const OTHERS: readonly SigningOptions[] = [
  { ...options, hash: 'sha256' },
  { ...options, hash: 'none' },
  ...[[], [0], [7, 0], [0, 7, 0]].map((path) => ({ ...options, path })),
];

function sign({ ecdsa } = request) {
  if (ecdsa === undefined) throw new Error('not an ECDSA request');
  const secret = scalarBytes(Fn.add(SECRET, ecdsa.tweak));
  const bytes = secp256k1.sign(ecdsa.digest, secret, { prehash: false, format: 'recovered' });
  const { r, s, recovery = 0 } = secp256k1.Signature.fromBytes(bytes, 'recovered');
  return { r, s, recovery, ecdsa };
}

/** The fields of an item, and of the proposal around it. */
interface Change {
  readonly suite?: string;
  readonly ecdsa?: object | undefined;
  readonly frost?: object;
  /** Only version 1 states it. */
  readonly requestId?: string | undefined;
}

function proposeIn(v: number, change: Change = {}) {
  const { ecdsa, frost, requestId, ...rest } = { ecdsa: options, ...change };
  const session = {
    ...{ v, kind: 'sign', clusterId, proposer: peer(1), rosterEpoch: 1 as Epoch, ttlMs: 1_000 },
    ...{ nonce: new Uint8Array(16), keyId: key.keyId, keyEpoch: 0, suite, threshold: 2 },
    ...{ purpose: '', fresh: false, ...rest },
  };
  const item = {
    messageHash: request.messageHash,
    ...(ecdsa && { ecdsa }),
    ...(frost && { frost }),
  };
  const listed = { ...session, items: [item], detailsHash: new Uint8Array(32) } as SignProposal;
  const proposal = v === 1 ? asVersion1(listed) : listed;
  return signProposal({ ...proposal, ...(requestId && { requestId }) }, toySigner(peer(1)));
}

it('every hash and path has its own request id', () => {
  const ids = [options, ...OTHERS].map((one) => requestFor(one).requestId);
  ids.push(requestIdOf({ ...key, clusterId, messageHash: request.messageHash }));
  expect(new Set(ids).size).toBe(OTHERS.length + 2);
});

it('a suite accepts only its own options', () => {
  const other = { name: 'release', suite: 'secp256k1' } as const;
  expect(parseOptions(key, {})).toEqual({ hash: 'sha256', path: [] });
  expect(parseOptions(other, {})).toEqual({ path: [] });
  expect(() => parseOptions(other, { hash: 'sha256' })).toThrow('cannot choose a hash');
  expect(() => parseOptions(other, { path: 'm' })).toThrow('do not support derivation');
  expect(() => requestFor({ path: [] })).toThrow('do not match the suite');
});

describe.each([2, 1])('a proposal of version %i', (v) => {
  const propose = (change?: Change) => proposeIn(v, change);

  it.each([
    { ecdsa: undefined },
    { suite: 'secp256k1' },
    { suite: 'ecdsa-p256' },
    { ecdsa: { ...options, path: [2 ** 31] } },
    { ecdsa: { ...options, path: new Array(9).fill(0) } },
    { ecdsa: { ...options, digest: message } },
    { ecdsa: OTHERS[0], requestId: request.requestId },
  ])('is rejected with %o', (change) => {
    expect(() => propose(change)).toThrow(expect.objectContaining({ code: 'BAD_MESSAGE' }));
  });

  it('has one encoding of a FROST path, which its request id covers', () => {
    const frost = { suite: 'ed25519', ecdsa: undefined, frost: { path: [0, 7] } };
    const [requestId] = requestIdsOf(propose(frost).proposal);
    const sibling = propose({ ...frost, frost: { path: [0, 8] } });
    expect(requestIdsOf(sibling.proposal)).not.toEqual([requestId]);
    for (const change of [
      { frost: { path: [0, 8] }, requestId },
      { frost: { path: [] } },
      { frost: { path: [2 ** 31] } },
      { frost: { path: [0, 7], tweak: message } },
      { suite: 'secp256k1' },
      { suite: 'ecdsa-secp256k1', ecdsa: options },
    ])
      expect(() => propose({ ...frost, ...change })).toThrow(
        expect.objectContaining({ code: 'BAD_MESSAGE' }),
      );
  });

  it('S2: matches only the message, hash and path that the holder processed itself (rule 18)', () => {
    const { proposal } = propose();
    checkItems(proposal, [request]);
    for (const other of [
      requestFor(options, message.toReversed()),
      ...OTHERS.map((one) => requestFor(one)),
    ])
      expect(() => checkItems(proposal, [other])).toThrow('does not match');
    const misstated = {
      ...proposal,
      items: [{ ...proposal.items[0], messageHash: new Uint8Array(32) }],
    };
    expect(() => checkItems(misstated, [request])).toThrow('does not match');
  });

  it('matches only a key of its own suite (rule 2)', () => {
    const { proposal } = propose();
    const current = { ...key, epoch: 0 };
    checkProposalMatchesKey(proposal, current);
    expect(() => checkProposalMatchesKey(proposal, { ...current, suite: 'secp256k1' })).toThrow(
      'wrong suite',
    );
  });

  it('reaches the policy program with its hash and path', async () => {
    const inputs: PolicyInput[] = [];
    const program = async (input: PolicyInput) => {
      inputs.push(input);
      return { ok: true } as const;
    };
    await checkProgram(program, propose(), request);
    expect(inputs).toMatchObject([{ hash: 'keccak256', path: 'm/0/7' }]);
  });
});

describe('a result', () => {
  const good = sign();
  const high = { ...good, s: Fn.neg(good.s), recovery: good.recovery ^ 1 };
  function verify(values: typeof good, recorded = request) {
    const made = {
      sid: '33'.repeat(32) as SessionId,
      signature: encodeSignature(suite, values),
      signers,
    };
    const envelope = signResult(resultRecord(recorded, clusterId, made), toySigner(peer(1)));
    return verifyResult(openResult(envelope, clusterId, toyOpen), {
      ...request,
      suite: suiteOf(suite),
    });
  }

  it('needs a low s and the right recovery id (rule 17)', () => {
    expect(verify(good).record.ecdsa).toEqual(options);
    for (const bad of [high, { ...good, recovery: high.recovery }])
      expect(() => verify(bad)).toThrow('verification failed');
  });

  it.each(OTHERS)('is rejected if it was made or recorded for %o', (other) => {
    expect(() => verify(sign(requestFor(other)))).toThrow('verification failed');
    expect(() => verify(good, requestFor(other))).toThrow('different hash or path');
  });

  it('is accepted by `verify` in the encodings that users have', () => {
    const accepts = (bytes: Uint8Array) => verifyAnyEncoding(good.ecdsa, message, bytes);
    const [raw, flipped] = [encodeSignature(suite, good), encodeSignature(suite, high)];
    const withV = raw.with(64, 27 + good.recovery);
    const valid = [raw, raw.slice(0, 64), withV, signatureToDer(raw), signatureToDer(flipped)];
    expect(valid.map(accepts)).not.toContain(false);
    const invalid = [
      flipped,
      raw.with(64, high.recovery),
      raw.slice(1),
      new Uint8Array(64),
      message,
    ];
    expect(invalid.map(accepts)).not.toContain(true);
  });
});
