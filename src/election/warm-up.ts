/**
 * JIT warm-up for the election code. Elections may be weeks apart, and an election that runs on
 * cold code spends half of its time compiling schemas and functions. Shortly after startup, the
 * node therefore simulates failovers among three in-memory voters. They use throwaway keys, but
 * real signatures, messages and rosters (membership logs). The simulation never touches the disk,
 * the network or the cluster's state.
 * @module
 */

import { generateKeyPair } from '@libp2p/crypto/keys';
import { type Millis, millis, type PeerId, type Term } from '../base/brands.ts';
import { createSigner } from '../base/envelope.ts';
import { BzzzError } from '../base/errors.ts';
import type { Random, Signer } from '../base/ports.ts';
import { type Chain, createChain, entriesFrom, extendChain } from '../roster/chain.ts';
import {
  assembleEntry,
  type Change,
  decodeEntry,
  type EntryBody,
  signBody,
} from '../roster/entry.ts';
import { createGenesis } from '../roster/genesis.ts';
import { beginElection, stepElection, wakeAt } from './machine/machine.ts';
import { nextEpoch } from './machine/rules.ts';
import { DEFAULT_TIMING } from './machine/settings.ts';
import type {
  ElectionContext,
  ElectionCrypto,
  ElectionEffect,
  ElectionInput,
  ElectionState,
  Message,
} from './machine/types.ts';
import { createElectionCrypto, rosterFacts } from './machine-adapters.ts';
import { certifyElection, verifyLeaderCertificate } from './record/certificate.ts';
import { INITIAL_HARD_STATE } from './store.ts';
import { decodeMessage, encodeMessage } from './wire.ts';

export interface WarmUpDeps {
  readonly random: Random;
  /** Awaited between inputs, so that the event loop is not blocked. */
  readonly nextTurn: () => Promise<void>;
  readonly isCancelled: () => boolean;
}

class SimulatedVoter {
  readonly id: PeerId;
  chain: Chain;
  state: ElectionState;
  readonly #crypto: ElectionCrypto;
  readonly #ranking: readonly PeerId[];
  readonly #facts = rosterFacts(() => this.chain);

  constructor(signer: Signer, chain: Chain) {
    this.id = signer.peerId;
    this.chain = chain;
    this.#crypto = createElectionCrypto(chain.genesis.clusterId, signer);
    this.#ranking = chain.view.voters;
    this.state = beginElection(INITIAL_HARD_STATE, this.context(millis(0))).state;
  }

  context(now: Millis): ElectionContext {
    const roster = this.#facts();
    const [crypto, ranking] = [this.#crypto, this.#ranking];
    return {
      self: this.id,
      now,
      timing: TIMING,
      crypto,
      ranking,
      roster,
      random: () => 0.5,
      roundTripMs: 0,
      graceMs: 0,
    };
  }

  get deadline(): Millis {
    return wakeAt(this.state);
  }

  /** Simulates a restart, and copies the roster from `newest`. */
  restart(newest: SimulatedVoter, now: Millis): void {
    this.chain = newest.chain;
    this.state = beginElection(this.state.hard, this.context(now)).state;
  }
}

const TIMING: ElectionContext['timing'] = {
  ...DEFAULT_TIMING,
  heartbeatMs: 50,
  timeoutMs: 500,
  staggerMs: 20,
  retryMs: 20,
  minTermMs: 1_000,
};
/** Maximum number of inputs per phase. A failover normally takes about 40. */
const MAX_INPUTS = 400;

/**
 * Simulates `times` failovers, each followed by two roster changes.
 * @throws INTERNAL if the simulation does not finish within the input limit.
 */
export async function warmUp(times: number, deps: WarmUpDeps): Promise<void> {
  const simulation = await Simulation.open(deps);
  for (let i = 0; i < times && !deps.isCancelled(); i++) await simulation.runFailover();
}

class Simulation {
  readonly #deps: WarmUpDeps;
  readonly #voters: readonly SimulatedVoter[];
  readonly #inputs: (readonly [SimulatedVoter, ElectionInput])[] = [];
  #now = millis(0);
  /** The voter that is currently disconnected. */
  #absent: PeerId | undefined;
  #done = 0;

  private constructor(voters: readonly SimulatedVoter[], deps: WarmUpDeps) {
    this.#voters = voters;
    this.#deps = deps;
  }

  static async open(deps: WarmUpDeps): Promise<Simulation> {
    const keys = await Promise.all([0, 1, 2].map(() => generateKeyPair('Ed25519')));
    const signers = keys.map(createSigner);
    const chain = threeVoters(signers, deps.random);
    return new Simulation(
      signers.map((signer) => new SimulatedVoter(signer, chain)),
      deps,
    );
  }

  /**
   * Disconnects the leader and lets the others elect a successor. The successor demotes and then
   * promotes the old leader, which finally reconnects.
   */
  async runFailover(): Promise<void> {
    const leader = this.#leader();
    const others = this.#voters.filter((voter) => voter !== leader);
    this.#absent = leader?.id;
    this.#now = millis(this.#now + TIMING.timeoutMs);
    if (leader !== undefined) {
      const input = { type: 'link', peer: leader.id, live: false } as const;
      for (const voter of others) this.#inputs.push([voter, input]);
    }
    await this.#until(() => this.#leader() !== undefined);
    const peer = leader?.id ?? others.find((voter) => voter !== this.#leader())?.id;
    if (peer === undefined) return;
    for (const kind of ['demote', 'promote'] as const) await this.#change({ kind, peer });
    const newest = this.#leader();
    if (newest !== undefined) leader?.restart(newest, this.#now);
    this.#absent = undefined;
  }

  async #change(change: Change): Promise<void> {
    const leader = this.#leader();
    if (leader === undefined) return;
    const done = this.#done;
    this.#inputs.push([leader, { type: 'propose', id: change.kind, change, time: 0 }]);
    await this.#until(() => this.#done > done);
  }

  #leader(): SimulatedVoter | undefined {
    return this.#voters.find(({ id, state }) => state.role === 'leader' && id !== this.#absent);
  }

  async #until(condition: () => boolean): Promise<void> {
    for (let i = 0; i < MAX_INPUTS; i++) {
      if (condition() || this.#deps.isCancelled()) return;
      const next = this.#inputs.shift();
      if (next === undefined) this.#wait();
      else this.#feed(...next);
      await this.#deps.nextTurn();
    }
    throw new BzzzError('INTERNAL', 'the warm-up election did not finish');
  }

  /** Advances the clock to the next timer of the connected voters. */
  #wait(): void {
    const connected = this.#voters.filter((voter) => voter.id !== this.#absent);
    this.#now = Math.min(...connected.map((voter) => voter.deadline)) as Millis;
    for (const voter of connected) {
      if (voter.deadline <= this.#now) this.#inputs.push([voter, { type: 'tick' }]);
    }
  }

  #feed(voter: SimulatedVoter, input: ElectionInput): void {
    if (voter.id === this.#absent) return;
    const { state, effects } = stepElection(voter.state, input, voter.context(this.#now));
    voter.state = state;
    for (const effect of effects) this.#perform(voter, effect);
  }

  #perform(voter: SimulatedVoter, effect: ElectionEffect): void {
    switch (effect.type) {
      case 'send':
        this.#send(voter, effect.to, effect.message);
        break;
      case 'append':
        this.#append(voter, effect.entry);
        break;
      case 'offer':
        for (const entry of entriesFrom(voter.chain, effect.epoch)) {
          this.#send(voter, effect.to, { type: 'entry', term: effect.term, entry });
        }
        break;
      case 'elected':
        prove(voter, effect);
        break;
      case 'done':
        this.#done++;
        break;
      case 'refused':
        throw effect.error;
    }
  }

  #send(from: SimulatedVoter, to: PeerId, message: Message): void {
    const receiver = this.#voters.find((voter) => voter.id === to);
    if (receiver === undefined || to === this.#absent) return;
    const decoded = decodeMessage(encodeMessage(message));
    this.#inputs.push([receiver, { type: 'message', from: from.id, message: decoded }]);
  }

  #append(voter: SimulatedVoter, bytes: Uint8Array): void {
    const entry = decodeEntry(voter.chain.genesis.clusterId, bytes);
    voter.chain = extendChain(voter.chain, [entry]).chain;
    this.#inputs.unshift([voter, { type: 'roster' }]);
  }
}

/**
 * Creates the leader's certificate (the signed votes that elected it) and verifies the certificate,
 * as nodes do after an election.
 */
function prove(
  { id, chain }: SimulatedVoter,
  { term, epoch, votes }: Extract<ElectionEffect, { type: 'elected' }>,
): void {
  verifyLeaderCertificate(certifyElection(chain, { term, epoch, leader: id, votes }), chain);
}

/** Builds a roster in which all signers are voters. */
function threeVoters(signers: readonly Signer[], random: Random): Chain {
  const [founder, ...others] = signers;
  if (founder === undefined) throw new BzzzError('INTERNAL', 'the warm-up election has no voters');
  const salt = random.bytes(16);
  let chain = createChain(createGenesis({ name: 'rehearsal', salt, founder: founder.peerId }));
  for (const { peerId: peer } of others) {
    const admit = { kind: 'admit', peer, role: 'persistent', noVoter: false } as const;
    chain = withChange(chain, signers, admit);
  }
  for (const { peerId: peer } of others)
    chain = withChange(chain, signers, { kind: 'promote', peer });
  return chain;
}

function withChange(chain: Chain, signers: readonly Signer[], change: Change): Chain {
  const { genesis, view } = chain;
  const term = 1 as Term;
  const body: EntryBody = {
    v: 1,
    epoch: nextEpoch(view.epoch),
    term,
    prev: view.head,
    change,
    time: 0,
  };
  const signatures = signers
    .filter(({ peerId }) => view.voters.includes(peerId))
    .map((signer) => signBody(genesis.clusterId, signer, body, term));
  const entry = assembleEntry(genesis.clusterId, body, term, signatures);
  return extendChain(chain, [entry]).chain;
}
