/**
 * Runs several election services in one process, with real signatures, an in-memory network and
 * virtual time. The clock advances by 1 ms per event loop iteration, so runs are deterministic.
 */

import type { PeerId, Term } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { pause } from '../../src/base/pause.ts';
import type { KeyValue, Logger, Signer } from '../../src/base/ports.ts';
import { DEFAULT_TIMING, type Timing } from '../../src/election/machine/settings.ts';
import { type ElectionDeps, ElectionService } from '../../src/election/service.ts';
import { entriesFrom } from '../../src/roster/chain.ts';
import type { Change } from '../../src/roster/entry.ts';
import { RosterService } from '../../src/roster/service.ts';

import * as paper from '../roster/support.ts';
import { MemoryNet } from '../support/memory-net.ts';

import { memoryKeyValue, quietLogger, testClock, testRandom } from '../support/world.ts';

const ms = (n: number) => n as Timing['timeoutMs'];
export const TIMING: Timing = {
  ...DEFAULT_TIMING,
  heartbeatMs: ms(25),
  timeoutMs: ms(400),
  staggerMs: ms(60),
  retryMs: ms(20),
  minTermMs: ms(0),
};

export const SIGNERS = [paper.ada, paper.ben, paper.cyd, paper.dov, paper.eve] as const;

/** The clock of the current lab. */
let clock = testClock();

export const now = (): number => clock.now();
export const sleep = (ms: number): Promise<void> => pause(clock, ms);

export async function until(what: string, holds: () => boolean, limitMs = 60_000): Promise<void> {
  const end = now() + limitMs;
  while (!holds()) {
    if (now() > end) throw new Error(`not within ${limitMs} ms: ${what}`);
    await sleep(5);
  }
}

export interface LabNode {
  readonly signer: Signer;
  readonly peerId: PeerId;
  readonly roster: RosterService;
  readonly election: ElectionService;
  readonly events: { readonly kind: string; readonly data: Readonly<Record<string, unknown>> }[];
  /** The calls of the leadership hooks, in order, as `start TERM` and `stop TERM`. */
  readonly hookCalls: string[];
  alive: boolean;
}

export interface LabSettings {
  readonly timing?: Partial<Timing>;
  /** False stands for explicit timing settings. @default true */
  readonly mayRest?: boolean;
  readonly changeTimeoutMs?: number;
  readonly store?: (store: KeyValue) => KeyValue;
  readonly log?: Logger;
  readonly isOusted?: (voter: PeerId) => boolean;
}

export const admit = (signer: Signer): Change => paper.admit(signer);

/** Call `stop` after each test. */
export class ElectionLab {
  readonly net = new MemoryNet();
  readonly nodes: LabNode[] = [];
  readonly #disks = new Map<PeerId, Map<string, Uint8Array>>();
  readonly #entries: readonly Uint8Array[];
  #ticker: NodeJS.Immediate;

  /**
   * @param voters how many of `SIGNERS` are voters.
   * @param members how many are members.
   */
  constructor(voters: number, members = voters, ownClock = testClock()) {
    const others = SIGNERS.slice(1);
    const chain = paper.chainWith([
      ...others.slice(0, members - 1).map((signer) => paper.admit(signer)),
      ...others.slice(0, voters - 1).map((signer) => paper.promote(signer)),
    ]);
    this.#entries = paper.bytesOf(chain);
    clock = ownClock;
    const tick = (): void => {
      this.#ticker = setImmediate(tick);
      clock.advance(1);
    };
    this.#ticker = setImmediate(tick);
  }

  /** Starts the first `count` members. */
  async start(count: number, settings: LabSettings = {}): Promise<readonly LabNode[]> {
    for (const signer of SIGNERS.slice(0, count)) await this.make(signer, settings);
    await Promise.all(this.nodes.map((node) => node.election.start()));
    return this.nodes;
  }

  /** Creates a node with its old disk, if any, without starting it. */
  async make(signer: Signer, settings: LabSettings = {}): Promise<LabNode> {
    const { peerId } = signer;
    const disk = this.#disks.get(peerId) ?? new Map<string, Uint8Array>();
    this.#disks.set(peerId, disk);
    const root = memoryKeyValue(disk);
    const rosterDeps = { store: root.sub('roster'), clock, log: quietLogger };
    const { bytes: genesis } = paper.genesisOf();
    const roster = await RosterService.open({ genesis }, { ...rosterDeps, signer });
    await roster.extend(this.#entries);
    const events: LabNode['events'] = [];
    const hookCalls: string[] = [];
    const { direct } = this.net.join(peerId);
    const deps: ElectionDeps = {
      roster,
      direct,
      signer,
      tags: { supports: () => true },
      clock,
      random: testRandom(peerId),
      log: settings.log ?? quietLogger,
      store: (settings.store ?? ((store) => store))(root.sub('election')),
      nextTurn: () => new Promise((resolve) => setImmediate(resolve)),
      timing: { ...TIMING, ...settings.timing },
      mayRest: settings.mayRest ?? true,
      ranking: () => roster.view.voters,
      roundTripMs: () => 0,
      rttOf: () => null,
      isOusted: settings.isOusted ?? (() => false),
      exchange: (peer) => this.#exchange(peerId, peer),
      emit: (kind, data) => void events.push({ kind, data }),
      ...(settings.changeTimeoutMs === undefined
        ? {}
        : { changeTimeoutMs: settings.changeTimeoutMs }),
    };
    const election = await ElectionService.open(deps);
    roster.useCertifier(election);
    election.addLeadershipHooks({
      start: (term: Term) => void hookCalls.push(`start ${term}`),
      stop: (term: Term) => void hookCalls.push(`stop ${term}`),
    });
    const node: LabNode = { signer, peerId, roster, election, events, hookCalls, alive: true };
    const at = this.nodes.findIndex((old) => old.peerId === peerId);
    if (at < 0) this.nodes.push(node);
    else this.nodes[at] = node;
    return node;
  }

  async #exchange(from: PeerId, to: PeerId): Promise<void> {
    const [a, b] = [from, to].map((peer) => this.nodes.find((node) => node.peerId === peer));
    if (a === undefined || b?.alive !== true || !a.alive) throw new Error(`${to} is away`);
    await sleep(2);
    await a.roster.extend(entriesFrom(b.roster.chain, 1));
    await b.roster.extend(entriesFrom(a.roster.chain, 1));
  }

  get living(): readonly LabNode[] {
    return this.nodes.filter((node) => node.alive);
  }

  /** Simulates SIGKILL: the node's messages are lost, and the others see its streams close. */
  async kill(node: LabNode): Promise<void> {
    node.alive = false;
    this.net.leave(node.peerId);
    await node.election.stop();
  }

  /** Resolves when all running nodes know the same running leader. */
  async leader(among: readonly LabNode[] = this.living, above = 0): Promise<LabNode> {
    let found: LabNode | undefined;
    await until('one leader', () => {
      const [first, ...others] = among.map((node) => node.election.leader());
      if (first === undefined || first.term <= above) return false;
      found = among.find((node) => node.peerId === first.peerId);
      return (
        found?.election.isLeader === true &&
        others.every((o) => o?.term === first.term && o.peerId === first.peerId)
      );
    });
    if (found === undefined) throw new Error('no leader');
    return found;
  }

  async follower(): Promise<LabNode> {
    const leader = await this.leader();
    const other = this.living.find((node) => node !== leader);
    if (other === undefined) throw new Error('no follower');
    return other;
  }

  /** Resolves when all running nodes have the same roster. */
  async agreed(): Promise<void> {
    await until('one chain', () => {
      const heads = new Set(this.living.map((node) => toHex(node.roster.view.head)));
      return heads.size === 1;
    });
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) {
      await node.election.stop();
      await node.roster.close();
    }
    clearImmediate(this.#ticker);
  }
}
