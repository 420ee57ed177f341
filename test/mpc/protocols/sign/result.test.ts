/** Tests the validation of signature result records and the choice among several results. */
import { describe, expect, it } from 'vitest';
import type { ClusterId, KeyId, PeerId, RequestId } from '../../../../src/base/brands.ts';
import { sha256, toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { contentCid, encode } from '../../../../src/base/codec.ts';
import { hashRequest } from '../../../../src/mpc/policy/request.ts';
import { openSigning, stepSigning } from '../../../../src/mpc/protocols/sign/machine/machine.ts';
import {
  chooseResult,
  openResult,
  type ResultRecord,
  requestName,
  resultAddress,
  resultDomain,
  resultKind,
  signResult,
  toSignatureResult,
  verifyResult,
} from '../../../../src/mpc/protocols/sign/machine/result.ts';
import type { RequestParts } from '../../../../src/mpc/request-id.ts';
import { requestIdOf, requestIdsOf } from '../../../../src/mpc/request-id.ts';
import type { KeyInfo } from '../../../../src/mpc/types.ts';
import { parse } from '../../../../src/ucxl/parse.ts';
import { testSigner } from '../../../support/world.ts';
import { CLUSTER, Net, peer, toyOpen, toySigner } from './net.ts';

const message = utf8Bytes('a result');
const net = new Net({ threshold: 2, n: 3 });
const signed = net.proposal(peer(1), message);
net.beginAll(signed, message);
net.run();
const { record: envelope } = net.completion(peer(1), signed.sid);
const { record } = openResult(envelope, CLUSTER, toyOpen);
const context = { ...hashRequest(net.dealt.key, { message }, CLUSTER), suite: net.suite };
const badMessage = expect.objectContaining({ code: 'BAD_MESSAGE' });

const verify = (change: Partial<ResultRecord>, author: PeerId = peer(2)) =>
  verifyResult(openResult(seal(change, author), CLUSTER, toyOpen), context);

/** Signs a modified record. The request id is recomputed unless the test overrides it. */
function seal(change: Partial<ResultRecord>, author: PeerId = peer(2)): Uint8Array {
  const changed = { ...record, ...change };
  const requestId = change.requestId ?? requestIdOf(changed);
  return signResult({ ...changed, requestId }, toySigner(author));
}

describe('the request id', () => {
  const parts: RequestParts = {
    clusterId: 'a'.repeat(64) as ClusterId,
    keyId: 'b'.repeat(64) as KeyId,
    purpose: 'tests',
    messageHash: sha256(message),
  };

  it('is equal for identical requests and differs for all others', () => {
    const all = [
      parts,
      { ...parts, clusterId: 'c'.repeat(64) as ClusterId },
      { ...parts, keyId: 'c'.repeat(64) as KeyId },
      { ...parts, purpose: 'test' },
      { ...parts, messageHash: sha256(utf8Bytes('other')) },
    ].map(requestIdOf);
    expect(new Set(all).size).toBe(5);
    expect(requestIdOf({ ...parts })).toBe(all[0]);
    expect(all[0]).toMatch(/^[0-9a-f]{64}$/);
  });

  it('is encoded in an address as 52 characters', () => {
    const id = requestIdOf(parts);
    expect(requestName(id)).toMatch(/^[a-z2-7]{52}$/);
    const address = parse(resultAddress('lab', id));
    expect(address).toMatchObject({
      agent: 'mpc',
      role: 'sign',
      project: 'lab',
      task: requestName(id),
      path: 'result',
    });
    expect(() => requestName('xyz' as RequestId)).toThrow();
  });
});

describe('a result', () => {
  it('verifies for its key and message', () => {
    const result = verifyResult(openResult(envelope, CLUSTER, toyOpen), context);
    expect(toSignatureResult(result)).toEqual({
      keyId: context.key.keyId,
      requestId: requestIdsOf(signed.proposal)[0],
      sid: signed.sid,
      signature: record.signature,
      messageHash: sha256(message),
      signers: [peer(1), peer(2)],
    });
    expect(verify({}).author).toBe(peer(2));
  });

  it.each([
    ['another message', { messageHash: sha256(utf8Bytes('other')) }],
    ['another key', { keyId: 'c'.repeat(64) as KeyId }],
    ['another group key', { groupKey: new Uint8Array(32).fill(1) }],
    ['another purpose', { purpose: 'payments' }],
    ['another suite', { suite: 'secp256k1-tr' as const }],
    ['a wrong signature', { signature: new Uint8Array(64).fill(1) }],
    ['too few signers', { signers: [peer(1), peer(1)].slice(0, 1) }],
    ['a duplicate signer', { signers: [peer(1), peer(1)] }],
    ['unsorted signers', { signers: [peer(2), peer(1)] }],
    ['a signer without a share', { signers: [peer(1), peer(9)] }],
    ['too many signers', { signers: [peer(1), peer(2), peer(3)] }],
  ])('for %s is rejected', (_, change) => {
    expect(() => verify(change)).toThrowError(badMessage);
  });

  it('from a non-holder is rejected by readers', () => {
    expect(() => verify({}, peer(9))).toThrowError(badMessage);
  });

  it('from the new holders completes a session that began before the reshare', () => {
    const [, second, third] = context.key.parties;
    const fourth = { ...third!, peerId: peer(4), index: 4 };
    const later = { ...context.key, epoch: 1, parties: [second!, third!, fourth] };
    const record = seal({ signers: [peer(3), peer(4)] }, peer(4));
    const start = net.startOf(peer(1), signed, message);
    const end = (epochs: readonly KeyInfo[]) => {
      const deps = { ...net.deps(peer(1)), epochs: () => epochs };
      const { state } = stepSigning(openSigning(start, deps), { type: 'start' }, deps);
      return stepSigning(state, { type: 'result', records: [record] }, deps).state.phase;
    };
    expect(end([later, context.key])).toBe('completed');
    expect(end([context.key])).toBe('running');
  });

  it('with an invalid signature is verified only once, however many epochs match', () => {
    let verified = 0;
    const verify = () => ++verified < 0;
    const epochs = [2, 1, 0].map((epoch) => ({ ...context.key, epoch }));
    const opened = openResult(seal({ signature: new Uint8Array(64) }), CLUSTER, toyOpen);
    const suite = { ...net.suite, verify };
    const request = { requestId: context.requestId, message, messageHash: sha256(message), suite };
    expect(() => verifyResult(opened, { ...context, ...request, epochs })).toThrowError(badMessage);
    expect(verified).toBe(1);
  });

  it('from former holders does not satisfy a request for a fresh signature', () => {
    const [, second, third] = context.key.parties;
    const fourth = { ...third!, peerId: peer(4), index: 4 };
    const key = { ...context.key, epoch: 1, parties: [second!, third!, fourth] };
    const fresh = net.proposal(peer(2), message, { fresh: true, keyEpoch: 1 });
    const deps = { ...net.deps(peer(2)), epochs: () => [key, context.key] };
    const items = [hashRequest(key, { message }, CLUSTER)];
    const start = { ...net.startOf(peer(2), fresh, message), key, items };
    const { state } = stepSigning(openSigning(start, deps), { type: 'start' }, deps);
    const end = (change: Partial<ResultRecord>, author: PeerId) => {
      const signedAgain = seal({ sid: fresh.sid, ...change }, author);
      return stepSigning(state, { type: 'result', records: [signedAgain] }, deps).state.phase;
    };
    // Wrap the old signature in a new record that claims to be from this session.
    expect(end({}, peer(1))).toBe('running');
    expect(end({ signers: [peer(2), peer(3)] }, peer(3))).toBe('completed');
  });

  it('is rejected for a wrong request id, cluster or domain, or if malformed or too large', () => {
    const open = (bytes: Uint8Array) => () => openResult(bytes, CLUSTER, toyOpen);
    expect(open(seal({ requestId: 'd'.repeat(64) as RequestId }))).toThrowError(badMessage);
    expect(open(seal({ clusterId: 'd'.repeat(64) as ClusterId }))).toThrowError(badMessage);
    expect(open(toySigner(peer(1)).seal('another domain', encode(record)))).toThrowError(
      badMessage,
    );
    expect(open(utf8Bytes('garbage'))).toThrowError(badMessage);
    expect(open(new Uint8Array(4_097))).toThrowError(badMessage);
    const newer = { ...record, x: 1, must: ['x'] };
    expect(open(toySigner(peer(1)).seal(resultDomain(CLUSTER), encode(newer)))).toThrowError(
      badMessage,
    );
  });
});

describe('several results', () => {
  it('resolve to the valid one with the smallest CID in any order (S6)', () => {
    const good = [1, 2, 3].map((i) => seal({}, peer(i)));
    const bad = [seal({}, peer(9)), seal({ signature: new Uint8Array(64) }), utf8Bytes('x')];
    const byCid = (a: Uint8Array, b: Uint8Array) =>
      Buffer.compare(contentCid(a).bytes, contentCid(b).bytes);
    const smallest = [...good].sort(byCid)[0];
    const all = [...bad, ...good];
    for (let turn = 0; turn < all.length; turn++) {
      const order = [...all.slice(turn), ...all.slice(0, turn)];
      expect(chooseResult(order, CLUSTER, context, toyOpen)?.envelope).toEqual(smallest);
    }
    expect(chooseResult(bad, CLUSTER, context, toyOpen)).toBeUndefined();
  });
});

describe('the DHT record type', () => {
  it('accepts a result only at its own address and returns its author', async () => {
    const signer = await testSigner('holder');
    const real = signResult(record, signer);
    const kind = resultKind('lab', CLUSTER);
    const at = (text: string) => {
      const address = parse(text);
      if (address.form !== 'concrete') throw new Error('a pattern');
      return address;
    };
    const own = at(resultAddress('lab', record.requestId));
    expect(kind.matches(own)).toBe(true);
    expect(kind.verify(own, real)).toMatchObject({ writer: signer.peerId });
    const other = at(resultAddress('lab', toHex(sha256(message)) as RequestId));
    expect(() => kind.verify(other, real)).toThrowError(badMessage);
    expect(kind.matches(at(resultAddress('home', record.requestId)))).toBe(false);
    expect(kind.matches(at(`ucxl://mpc:sign@lab:${requestName(record.requestId)}/other`))).toBe(
      false,
    );
    expect(kind.cardinality).toBe('perAuthor');
    expect(real.length).toBeLessThanOrEqual(kind.maxBytes);
  });

  it('stays within the size limit with the largest signer set', async () => {
    const signers = Array.from({ length: 16 }, (_, i) => peer(i + 1));
    const purpose = 'p'.repeat(128);
    const requestId = requestIdOf({ ...record, purpose });
    const big = signResult({ ...record, requestId, purpose, signers }, await testSigner('holder'));
    expect(openResult(big, CLUSTER).record.signers).toHaveLength(16);
  });
});
