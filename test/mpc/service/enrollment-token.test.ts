/**
 * Tests enrollment, in which a new key waits for its parties to join by token: the token format and
 * the state machine that admits parties.
 */
import { describe, expect, it } from 'vitest';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import {
  countEnrolled,
  type EnrollmentInput,
  newEnrollment,
  stepEnrollment,
} from '../../../src/mpc/protocols/dkg/enrollment.ts';
import {
  openEnrollmentToken,
  signEnrollmentToken,
} from '../../../src/mpc/protocols/dkg/enrollment-token.ts';
import { testSigner } from '../../support/world.ts';
import { TestCluster } from './cluster.ts';

const here = 'c1'.repeat(32) as ClusterId;
const PARAMETERS = {
  jti: new Uint8Array(16).fill(5),
  name: 'late',
  suite: 'ed25519',
  threshold: 2,
  parties: 3,
  ttlMs: 60_000,
  addresses: ['/ip4/10.0.0.1/tcp/4750'],
};
const signer = await testSigner('proposer');
const text = signEnrollmentToken(here, PARAMETERS, signer);

const codeOf = (work: () => unknown): unknown => {
  try {
    return work();
  } catch (error) {
    return (error as { code: string }).code;
  }
};

describe('an enrollment token', () => {
  it('contains the waiting host, its addresses and the key parameters', () => {
    expect(openEnrollmentToken(text, here)).toEqual({ ...PARAMETERS, proposer: signer.peerId });
  });

  it('from another cluster fails with UNAUTHORISED', () => {
    const there = 'd2'.repeat(32) as ClusterId;
    expect(codeOf(() => openEnrollmentToken(text, there))).toBe('UNAUTHORISED');
  });

  it('that is altered, truncated or too long fails with BAD_MESSAGE', () => {
    for (let at = 0; at < text.length; at++) {
      const other = text[at] === 'a' ? 'b' : 'a';
      const altered = text.slice(0, at) + other + text.slice(at + 1);
      expect(
        codeOf(() => openEnrollmentToken(altered, here)),
        `letter ${at}`,
      ).toBe('BAD_MESSAGE');
    }
    for (const bad of ['', 'bzzz-join1', text.slice(0, -1), `${text}aa`, text.repeat(20)]) {
      expect(codeOf(() => openEnrollmentToken(bad, here))).toBe('BAD_MESSAGE');
    }
  });

  it('signed by a non-member or by this host is rejected before dialling', async () => {
    const cluster = await TestCluster.start(2);
    const sighted: unknown[] = [];
    cluster.sighted = (...seen) => void sighted.push(seen);
    const { party, signer: own } = cluster.node(0);
    const join = (token: string) =>
      party.enroll(token, new AbortController().signal).catch((e: { code: string }) => e.code);
    expect(await join(text)).toBe('NOT_A_MEMBER');
    expect(await join(signEnrollmentToken(here, PARAMETERS, own))).toBe('CONFLICT');
    const unknown = signEnrollmentToken(
      here,
      { ...PARAMETERS, suite: 'rot13' },
      cluster.node(1).signer,
    );
    expect(await join(unknown)).toBe('UNSUPPORTED_SUITE');
    expect(sighted).toEqual([]);
    const closed = signEnrollmentToken(here, PARAMETERS, cluster.node(1).signer);
    expect(await join(closed)).toBe('SESSION_EXPIRED');
    expect(sighted).toHaveLength(1);
    await cluster.stop();
  });
});

describe('the enrollment state machine', () => {
  const [a, b, c, d] = ['a', 'b', 'c', 'd'] as PeerId[] as [PeerId, PeerId, PeerId, PeerId];
  const open = newEnrollment(
    new Map([
      ['persistent', 2],
      ['delegate', 1],
    ]),
    new Map([[c, 'persistent']]),
  );
  const summarize = (inputs: readonly EnrollmentInput[]): readonly string[] => {
    let state = open;
    return inputs.flatMap((input) => {
      const step = stepEnrollment(state, input);
      state = step.state;
      return step.effects.map((e) => (e.type === 'refuse' ? e.error.code : e.type));
    });
  };
  const near = (persistent: readonly PeerId[], delegate: readonly PeerId[]): EnrollmentInput => ({
    type: 'look',
    eligible: new Map([
      ['persistent', persistent],
      ['delegate', delegate],
    ]),
  });

  it('admits each peer once, accepts spares and rejects other roles', () => {
    expect(
      summarize([
        { type: 'join', peer: a, role: 'persistent' },
        { type: 'join', peer: a, role: 'persistent' },
        { type: 'join', peer: b, role: 'persistent' },
        { type: 'join', peer: d, role: 'observer' },
        { type: 'join', peer: d, role: undefined },
        { type: 'join', peer: d, role: 'delegate' },
      ]),
    ).toEqual(['seated', 'seated', 'seated', 'INVALID_COMPOSITION', 'NOT_A_MEMBER', 'seated']);
  });

  it('completes once and prefers peers that have joined', () => {
    const joined = stepEnrollment(open, { type: 'join', peer: b, role: 'persistent' }).state;
    const few = stepEnrollment(joined, near([a, b, c], []));
    expect(few.effects).toEqual([]);
    const { effects, state } = stepEnrollment(joined, near([a, b, c], [d]));
    expect(effects).toEqual([{ type: 'complete', parties: new Set([b, c, d]) }]);
    expect(stepEnrollment(state, near([a, b, c], [d])).effects).toEqual([]);
    const late = (peer: PeerId) =>
      stepEnrollment(state, { type: 'join', peer, role: 'persistent' });
    expect(late(d).effects).toEqual([{ type: 'seated' }]);
    expect(late(a).effects).toMatchObject([{ type: 'refuse', error: { code: 'SESSION_EXPIRED' } }]);
  });

  it('admits nobody after it has ended, and ends only once', () => {
    const end: EnrollmentInput = { type: 'end', reason: 'deadline' };
    expect(
      summarize([end, end, near([a, b], [c]), { type: 'join', peer: a, role: 'persistent' }]),
    ).toEqual(['ended', 'SESSION_EXPIRED']);
  });

  it('does not substitute one role for another', () => {
    const eligible = new Map([['persistent', [a, b, c]]] as const);
    expect(countEnrolled(open.byRole, eligible)).toEqual({ need: 3, have: 2 });
  });
});
