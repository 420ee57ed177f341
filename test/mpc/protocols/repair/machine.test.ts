/**
 * Tests the share repair state machine, including malicious and silent helpers and disk failures.
 */
import { describe, expect, it } from 'vitest';
import type { ClusterId, Epoch, KeyId, SessionId } from '../../../../src/base/brands.ts';
import { equalBytes, sha256, toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { openEnvelope } from '../../../../src/base/envelope.ts';
import { BzzzError } from '../../../../src/base/errors.ts';
import { signProposal } from '../../../../src/mpc/proposal.ts';
import { createRepair, stepRepair } from '../../../../src/mpc/protocols/repair/machine/machine.ts';
import {
  openRepair,
  type Payloads,
  type RepairKind,
  signRepair,
  unpackRepair,
} from '../../../../src/mpc/protocols/repair/machine/messages.ts';
import type {
  RepairDeps,
  RepairOutcome,
  RepairStart,
  RepairState,
} from '../../../../src/mpc/protocols/repair/machine/types.ts';
import type { KeyInfo, RepairProposal, SessionInput } from '../../../../src/mpc/types.ts';
import { reveal, Secret } from '../../../../src/threshold/secret.ts';
import { suiteOf } from '../../../../src/threshold/suites/index.ts';
import type { KeyShare } from '../../../../src/threshold/types.ts';
import { testRandom, testSigner } from '../../../support/world.ts';

const clusterId = toHex(sha256(utf8Bytes('a cluster'))) as ClusterId;
const suite = suiteOf('ed25519');
const random = testRandom('repair');
const signers = await Promise.all([1, 2, 3, 4].map((i) => testSigner(`mender ${i}`)));

/** Creates a 2-of-4 key. */
function dealKey(): { readonly key: KeyInfo; readonly shares: readonly KeyShare[] } {
  const dealt = signers.map((_, i) => suite.dkgRound1(i + 1, 2, 4, random));
  const rounds = new Map(dealt.map(({ round1 }, i) => [i + 1, round1]));
  const others = (index: number) => new Map([...rounds].filter(([i]) => i !== index));
  const parts = dealt.map(({ secret }, i) => suite.dkgRound2(secret, others(i + 1)));
  const shares = dealt.map(({ secret }, i) => {
    const mine = new Map(
      parts.flatMap((part, from) => (from === i ? [] : [[from + 1, part.get(i + 1)!] as const])),
    );
    return suite.dkgFinish(secret, others(i + 1), mine).share;
  });
  const outcome = suite.dkgPublic(2, [...rounds.values()]);
  const parties = signers.map(({ peerId }, i) => ({
    peerId,
    index: i + 1,
    role: 'persistent' as const,
  }));
  const names = { keyId: 'ab'.repeat(32) as KeyId, sid: 'cd'.repeat(32) as SessionId };
  const rules = { name: 'release', purpose: '', policy: 'auto' as const };
  const requesters = parties.map(({ peerId }) => peerId).sort();
  const suiteName = 'ed25519' as const;
  return {
    key: {
      ...names,
      ...rules,
      ...outcome,
      suite: suiteName,
      threshold: 2,
      parties,
      requesters,
      epoch: 3,
    },
    shares,
  };
}

interface Member {
  readonly deps: RepairDeps;
  state: RepairState;
  outcome: RepairOutcome | undefined;
  stored: KeyShare | undefined;
  broken: boolean;
  /** Rewrites outgoing packets. Returning undefined drops the packet. */
  tamper: ((kind: RepairKind, packet: Uint8Array) => Uint8Array | undefined) | undefined;
}

/** Sets up a session, proposed by party 1, in which helpers 1 and 3 repair party 4's share. */
function session(
  startOf: (index: number, start: RepairStart) => RepairStart = (_, start) => start,
) {
  const { key, shares } = dealKey();
  const [proposer] = signers as [(typeof signers)[0]];
  const signed = signProposal<RepairProposal>(
    {
      v: 1,
      kind: 'repair',
      clusterId,
      proposer: proposer.peerId,
      rosterEpoch: 1 as Epoch,
      ttlMs: 10_000,
      nonce: new Uint8Array(16),
      keyId: key.keyId,
      keyEpoch: key.epoch,
      suite: 'ed25519',
      threshold: 2,
      lost: 4,
      helpers: [1, 3],
    },
    proposer,
  );
  const members = new Map<number, Member>();
  for (const index of [1, 3, 4]) {
    const signer = signers[index - 1]!;
    const deps: RepairDeps = {
      self: signer.peerId,
      clusterId,
      random,
      signer,
      open: openEnvelope,
      suite,
    };
    const { signingShare } = shares[index - 1]!;
    const share = { index, signingShare: signingShare.copy() };
    const start = { signed, key, ...(index === 4 ? {} : { share }) };
    const state = createRepair(startOf(index, start), deps);
    const rest = { outcome: undefined, stored: undefined, broken: false, tamper: undefined };
    members.set(index, { deps, state, ...rest });
  }
  const frames: { readonly to: number; readonly packet: Uint8Array }[] = [];
  const feed = (index: number, input: SessionInput): void => {
    const member = members.get(index)!;
    const { state, effects } = stepRepair(member.state, input, member.deps);
    member.state = state;
    for (const effect of effects) {
      if (effect.type === 'done') member.outcome = effect.outcome;
      if (effect.type === 'store') {
        const error = new BzzzError('DISK_FAILED', 'no space').toShape();
        const { index: at, signingShare } = effect.share;
        if (!member.broken) member.stored = { index: at, signingShare: signingShare.copy() };
        feed(
          index,
          member.broken
            ? { type: 'storeFailed', name: 'share', error }
            : { type: 'stored', name: 'share' },
        );
      }
      if (effect.type !== 'send') continue;
      const { kind } = unpackRepair(effect.envelope);
      const packet =
        member.tamper === undefined ? effect.envelope : member.tamper(kind, effect.envelope);
      if (packet === undefined) continue;
      for (const peer of effect.to) {
        frames.push({ to: signers.findIndex(({ peerId }) => peerId === peer) + 1, packet });
      }
    }
  };
  const deliver = (): void => {
    for (let frame = frames.shift(); frame !== undefined; frame = frames.shift()) {
      if (!members.has(frame.to)) continue;
      feed(frame.to, { type: 'message', from: signers[0]!.peerId, envelope: frame.packet });
    }
  };
  const run = () => {
    for (const index of members.keys()) feed(index, { type: 'start' });
    deliver();
    return api;
  };
  const member = (index: number): Member => members.get(index)!;
  const api = { key, shares, sealed: signed, run, feed, deliver, member, members };
  return api;
}

type Session = ReturnType<typeof session>;

/** Rewrites one participant's messages of one kind. */
function alterMessages<K extends RepairKind>(
  { member, sealed: signed }: Session,
  index: number,
  kind: K,
  change: (payload: Payloads[K]) => Payloads[K],
): void {
  const { deps } = member(index);
  member(index).tamper = (said, packet) => {
    if (said !== kind) return packet;
    const { payload } = openRepair(deps, signed.sid, kind, unpackRepair(packet).body);
    return signRepair(deps, kind, change(payload));
  };
}

const NO_SCALAR = new Uint8Array(32).fill(0xff);

describe('a repair', () => {
  it('reconstructs the lost share exactly, and only on the host that lost it', () => {
    const net = session().run();
    for (const { outcome } of net.members.values()) expect(outcome?.state).toBe('completed');
    expect(
      equalBytes(reveal(net.member(4).stored!.signingShare), reveal(net.shares[3]!.signingShare)),
    ).toBe(true);
    expect(net.member(1).stored).toBeUndefined();
    expect(net.member(3).stored).toBeUndefined();
  });

  it.each(['delta', 'sigma'] as const)('S5: blames the author of a malformed %s', (kind) => {
    const net = session();
    alterMessages(net, 3, kind, (payload) => ({ ...payload, part: new Secret(NO_SCALAR) }));
    net.run();
    const culprit = signers[2]!.peerId;
    for (const index of [1, 4]) {
      expect(net.member(index).outcome).toMatchObject({ state: 'failed', culprits: [culprit] });
    }
    expect(net.member(4).stored).toBeUndefined();
  });

  it.each(['delta', 'sigma'] as const)(
    'S5: fails with a reason but without blame after a wrong %s',
    (kind) => {
      const net = session();
      alterMessages(net, 3, kind, (payload) => ({
        ...payload,
        part: new Secret(new Uint8Array(32).fill(0).with(0, 7)),
      }));
      net.run();
      for (const { outcome } of net.members.values()) {
        expect(outcome).toMatchObject({ state: 'failed', culprits: [] });
      }
      expect(net.member(4).stored).toBeUndefined();
    },
  );

  it('S5: ignores an accusation whose evidence proves nothing', () => {
    const net = session();
    let honest: Uint8Array | undefined;
    net.member(1).tamper = (kind, packet) => {
      if (kind === 'delta') honest = unpackRepair(packet).body;
      return packet;
    };
    net.member(3).tamper = (kind, packet) => {
      if (kind !== 'sigma' || honest === undefined) return packet;
      const payload = { v: 1 as const, sid: net.sealed.sid, reason: 'bad-part' as const };
      return signRepair(net.member(3).deps, 'refusal', { ...payload, evidence: honest });
    };
    net.run();
    expect(net.member(4).outcome).toMatchObject({ state: 'failed', culprits: [] });
  });

  it('S4: expires if a helper is silent, and lists that helper without blaming it', () => {
    const net = session();
    net.member(3).tamper = () => undefined;
    net.run();
    net.feed(1, { type: 'timer', name: 'phase' });
    net.deliver();
    const silent = [signers[2]!.peerId];
    expect(net.member(1).outcome).toMatchObject({ state: 'expired', culprits: [], silent });
    expect(net.member(4).outcome).toMatchObject({ state: 'expired', culprits: [] });
  });

  it('reports a disk error if the share cannot be stored', () => {
    const net = session();
    net.member(4).broken = true;
    net.run();
    expect(net.member(4).outcome).toMatchObject({
      state: 'failed',
      error: { code: 'DISK_FAILED' },
    });
    expect(net.member(1).outcome).toMatchObject({ state: 'failed', culprits: [] });
  });

  it('sends no sigma if the helpers hold shares from rival certificates', () => {
    const rival = 'ef'.repeat(32) as SessionId;
    const net = session((index, start) =>
      index === 3 ? { ...start, key: { ...start.key, sid: rival } } : start,
    );
    const sent: RepairKind[] = [];
    for (const member of net.members.values()) {
      member.tamper = (kind, packet) => {
        sent.push(kind);
        return packet;
      };
    }
    net.run();
    expect(sent).not.toContain('sigma');
    for (const { outcome } of net.members.values()) {
      expect(outcome).toMatchObject({ state: 'failed', culprits: [] });
    }
  });

  it('sends no sigma if a helper omits its link', () => {
    const net = session();
    alterMessages(net, 3, 'delta', ({ link: _, ...delta }) => delta);
    expect(net.run().member(1).outcome).toMatchObject({
      error: { message: expect.stringContaining('a different set of shares') },
    });
  });

  it('ignores messages from another session', () => {
    const first = session();
    const taken: Uint8Array[] = [];
    first.member(3).tamper = (_kind, packet) => {
      taken.push(packet);
      return packet;
    };
    first.run();
    const second = session();
    second.member(3).tamper = () => undefined;
    second.run();
    const other = { ...second.sealed.proposal, nonce: new Uint8Array(16).fill(9) };
    expect(signProposal<RepairProposal>(other, signers[0]!).sid).not.toBe(first.sealed.sid);
    const third = session();
    const signed = signProposal<RepairProposal>(other, signers[0]!);
    const receiver = third.member(4);
    let state = createRepair({ signed, key: third.key }, receiver.deps);
    for (const envelope of taken) {
      const from = signers[2]!.peerId;
      state = stepRepair(state, { type: 'message', from, envelope }, receiver.deps).state;
    }
    expect([state.phase, state.sigmas.size, state.ended]).toEqual(['sigmas', 0, undefined]);
  });
});
