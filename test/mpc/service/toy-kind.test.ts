/**
 * A complete protocol that exists only in this file. It shows that the session runtime needs no
 * change for a new kind of session, and is the smallest example of one.
 *
 * In a `sum` session, every participant sends a number to the others, and all compute the total.
 */
import { afterEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Step } from '../../../src/base/machine-runner.ts';
import { parties } from '../../../src/mpc/key-config.ts';
import { checkCommon } from '../../../src/mpc/policy/policy.ts';
import { proposalFields, registerProposalType } from '../../../src/mpc/proposal.ts';
import type { ProtocolContext } from '../../../src/mpc/protocols/context.ts';
import { checkSender, ownParticipant, redeemJoinToken } from '../../../src/mpc/runtime/admit.ts';
import type {
  Participants,
  SessionDescription,
  SessionKind,
} from '../../../src/mpc/runtime/kind.ts';
import type { Plan } from '../../../src/mpc/runtime/plan.ts';
import { proposalHeader, signPlan } from '../../../src/mpc/runtime/plan.ts';
import { proposeToAll, waitOrCancel } from '../../../src/mpc/runtime/propose.ts';
import type { MachineTypesOf } from '../../../src/mpc/runtime/session.ts';
import { Session } from '../../../src/mpc/runtime/session.ts';
import { failureError } from '../../../src/mpc/runtime/wait.ts';
import type { ProposeBody } from '../../../src/mpc/runtime/wire.ts';
import type {
  CommonEffect,
  Failure,
  Party,
  Proposal,
  SessionInput,
  SignedProposal,
} from '../../../src/mpc/types.ts';
import { SUITES } from '../../../src/threshold/suite-names.ts';
import { forever, TestCluster, until } from './cluster.ts';

interface SumProposal extends Proposal {
  readonly kind: 'sum';
  readonly parties: readonly Party[];
}

registerProposalType('sum', {
  schema: z.strictObject({
    ...proposalFields,
    kind: z.literal('sum'),
    suite: z.enum(SUITES),
    parties,
  }),
  auditAction: 'session.sum',
});

const peersOf = (proposal: SumProposal) => proposal.parties.map(({ peerId }) => peerId);

type Numbers = ReadonlyMap<PeerId, number>;
type Outcome = { readonly state: 'completed'; readonly total: number } | Failure;
type Effect = CommonEffect | { readonly type: 'done'; readonly outcome: Outcome };
type Sum = MachineTypesOf<
  SumProposal,
  { readonly numbers: Numbers; readonly done: boolean },
  SessionInput,
  Effect,
  Outcome
>;

/** The pure state machine of one participant. */
function stepSum(
  proposal: SumProposal,
  own: number,
  state: Sum['state'],
  input: SessionInput,
): Step<Sum['state'], Effect> {
  const peers = peersOf(proposal);
  const end = (outcome: Outcome): Step<Sum['state'], Effect> => ({
    state: { ...state, done: true },
    effects: [
      { type: 'clearTimer', name: 'deadline' },
      { type: 'done', outcome },
    ],
  });
  const silent = peers.filter((peer) => !state.numbers.has(peer));
  if (state.done) return { state, effects: [] };
  switch (input.type) {
    case 'start':
      return {
        state,
        effects: [
          { type: 'timer', name: 'deadline', ms: proposal.ttlMs },
          { type: 'send', to: peers, envelope: Uint8Array.of(own) },
        ],
      };
    case 'message': {
      if (!silent.includes(input.from)) return { state, effects: [] };
      const numbers = new Map(state.numbers).set(input.from, input.envelope[0] ?? 0);
      if (numbers.size < peers.length) return { state: { numbers, done: false }, effects: [] };
      return end({ state: 'completed', total: [...numbers.values()].reduce((a, b) => a + b) });
    }
    case 'cancel':
      return end({
        state: 'cancelled',
        error: { code: 'CANCELLED', message: input.reason },
        culprits: [],
        silent,
      });
    default:
      return end({
        state: 'expired',
        error: { code: 'SESSION_EXPIRED', message: 'timeout' },
        culprits: [],
        silent,
      });
  }
}

class SumSession extends Session<Sum> {
  constructor(context: ProtocolContext, { signed, body }: Plan<SumProposal>, own: number) {
    super(context, {
      signed,
      body,
      parties: peersOf(signed.proposal),
      state: { numbers: new Map([[context.self, own]]), done: false },
      step: (state, input) => stepSum(signed.proposal, own, state, input),
    });
  }

  protected perform({ outcome }: Sum['effect']): undefined {
    this.finish(outcome);
  }
}

class SumKind implements SessionKind<SumProposal> {
  readonly names = ['sum'] as const;
  readonly #context: ProtocolContext;
  /** This host's number. Without one, it refuses to take part. */
  own: number | undefined;
  readonly totals: number[] = [];

  constructor(context: ProtocolContext) {
    this.#context = context;
  }

  participants(proposal: SumProposal): Participants {
    return { parties: peersOf(proposal), needed: proposal.parties.length };
  }

  async admit(from: PeerId, signed: SignedProposal<SumProposal>, body: ProposeBody): Promise<void> {
    const { proposal } = signed;
    checkCommon(proposal, this.#context.registry.policy);
    checkSender(from, proposal.proposer, proposal.parties);
    redeemJoinToken(
      signed,
      body,
      ownParticipant(this.#context.self, proposal.parties),
      this.#context,
    );
    await this.#open({ signed, body });
  }

  describe({ proposal }: SignedProposal<SumProposal>): SessionDescription {
    return { parties: proposal.parties };
  }

  async sum(peers: readonly PeerId[]): Promise<number> {
    const { options, deps } = this.#context;
    const parties = peers.map((peerId, i): Party => ({ peerId, index: i + 1, role: 'persistent' }));
    const proposal: SumProposal = {
      ...proposalHeader(undefined, options, deps),
      kind: 'sum',
      suite: 'ed25519',
      parties,
    };
    const plan = signPlan(proposal, parties, deps);
    const session = await this.#open(plan);
    proposeToAll(session, plan.body, this.#context);
    const outcome = await waitOrCancel<Outcome>(session, forever(), this.#context);
    if (outcome.state !== 'completed') throw failureError(outcome, session.sid);
    return outcome.total;
  }

  async #open(plan: Plan<SumProposal>): Promise<SumSession> {
    if (this.own === undefined) throw new BzzzError('NOT_FOUND', 'this host has no number');
    const session = new SumSession(this.#context, plan, this.own);
    session.onEnd((end) => {
      if (end.state === 'completed') this.totals.push(end.total);
    });
    await this.#context.registry.open(session, session.parties.length, {
      participating: true,
      sync: true,
    });
    return session;
  }
}

describe('a session kind that is defined outside src', () => {
  let cluster: TestCluster;
  const kinds = new Map<PeerId, SumKind>();
  afterEach(() => cluster.stop());

  function kindAt(i: number): SumKind {
    const kind = kinds.get(cluster.node(i).peerId);
    if (kind === undefined) throw new Error(`node ${i} has not started`);
    return kind;
  }

  /** Starts four hosts. The first three take part with these numbers, and the last one observes. */
  async function start(...numbers: readonly (number | undefined)[]): Promise<readonly PeerId[]> {
    cluster = await TestCluster.start(4, {
      kinds(context) {
        const kind = new SumKind(context);
        kinds.set(context.self, kind);
        return [kind];
      },
    });
    for (const [i, own] of numbers.entries()) kindAt(i).own = own;
    return cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
  }

  const listed = (i: number) => cluster.node(i).party.sessions.list();

  it('runs on three hosts, is gossiped to a fourth, and is still listed after a restart', async () => {
    const peers = await start(1, 20, 200);
    expect(await kindAt(0).sum(peers)).toBe(221);
    await until('all hosts see the end', () =>
      [0, 1, 2, 3].every((i) => listed(i)[0]?.state === 'completed'),
    );
    expect([0, 1, 2, 3].map((i) => kindAt(i).totals)).toEqual([[221], [221], [221], []]);
    await until('no timer is left', () => cluster.nodes.every(({ party }) => party.timers === 0));

    await cluster.kill(cluster.node(1));
    await cluster.boot(cluster.node(1));
    expect(listed(1)).toMatchObject([
      {
        kind: 'sum',
        state: 'completed',
        initiator: peers[0],
        parties: peers.map((peerId) => ({ peerId })),
      },
    ]);
  });

  it('fails with the error of a participant that refuses', async () => {
    const peers = await start(1, 20, undefined);
    await expect(kindAt(0).sum(peers)).rejects.toMatchObject({
      code: 'NOT_FOUND',
      details: { party: peers[2] },
    });
    expect([0, 1].flatMap((i) => kindAt(i).totals)).toEqual([]);
  });
});
