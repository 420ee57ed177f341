/**
 * The election simulator's profile `--hardened`: a hardened cluster of one to six hosts, one of which is
 * faulty (faulty.ts). While the network and the processes fail, honest operators ask for random changes,
 * and judge.ts checks invariant M1. Then those faults end, though the faulty host carries on, and the
 * owners must be able to remove it and admit a new host (M2).
 */
import type { PeerId } from '../../../src/base/brands.ts';
import { isExhaustedTerm } from '../../../src/election/machine/term-ceiling.ts';
import { endorsersOf } from '../../../src/roster/endorsement.ts';
import type { Change } from '../../../src/roster/entry.ts';
import type { SimNode } from '../node.ts';
import type { Fault, Plan } from '../plan.ts';
import { createRng } from '../random.ts';
import { contains, type Link, majorityOf, type Toy } from '../toy.ts';
import type { Variant, World } from '../world.ts';
import { type Cast, castOf, endorsementBy, NEWCOMER, OBSERVER } from './cast.ts';
import { FaultyHost } from './faulty.ts';
import { admission, Hosts, removal } from './hosts.ts';
import { Judge } from './judge.ts';

const FAULTS: readonly (readonly [Fault, number])[] = [
  ['crash', 2],
  ['crash-leader', 3],
  ['pause', 1],
  ['pause-leader', 1],
  ['split', 1],
  ['isolate', 2],
  ['isolate-leader', 1],
  ['one-way', 1],
  ['loss', 1],
  ['transfer', 2],
];

/**
 * The owners' patience with each change, in election timeouts. A host that has begun to ignore another
 * voter needs 32 of them before it ignores the faulty one.
 */
const PATIENCE = 80;

export class HardenedRun implements Variant {
  readonly #cast: Cast;
  #world!: World;
  #judge!: Judge;
  #hosts!: Hosts;
  /** The honest hosts that outlive the faults. */
  #alive: readonly SimNode[] = [];
  #hasRecovered = false;

  constructor(seed: number) {
    this.#cast = castOf(createRng(seed + 2 ** 30));
  }

  plan(ordinary: Plan): Plan {
    const { peers, members, voters } = this.#cast;
    return {
      ...ordinary,
      peers,
      voters,
      members: members - voters,
      faults: FAULTS,
      everyMs: Math.max(ordinary.everyMs, 400),
      chaosMs: ordinary.chaosMs / 2,
      wild: false,
      skew: Math.min(ordinary.skew, 0.08),
    };
  }

  roster(toy: Toy): Link {
    const { peers, members, voters } = this.#cast;
    const changes: Change[] = [
      { kind: 'admit', peer: OBSERVER, role: 'observer', noVoter: true },
      ...peers.slice(1, members).map(admission),
      ...peers.slice(1, voters).map((peer) => ({ kind: 'promote', peer }) as const),
    ];
    const ordinary = changes.reduce((head, change) => toy.grow(head, change), toy.genesis);
    const proposal = { prev: ordinary.hash, change: { kind: 'harden' } } as const;
    const owners = endorsersOf(ordinary.membership).slice(0, 2);
    const head = toy.grow(
      ordinary,
      proposal.change,
      owners.map((peer) => endorsementBy(peer, proposal)),
    );
    this.#judge.trust(head);
    return head;
  }

  checker(world: World): Judge {
    this.#world = world;
    this.#judge = new Judge(world, this.#cast.faulty);
    this.#hosts = new Hosts(world, this.#cast, this.#judge);
    return this.#judge;
  }

  /** Starts the operators and the faulty host. */
  start(): void {
    const [world, hosts, cast] = [this.#world, this.#hosts, this.#cast];
    const { timeoutMs } = world.plan.timing;
    let faulty: FaultyHost | undefined;
    world.trace(undefined, JSON.stringify(cast));
    world.intercept = (from, to, message) =>
      hosts.ousts(to, from) ? undefined : (faulty?.intercept(from, to, message) ?? message);
    const tick = (): void => {
      world.at(world.rng.between(0.5, 1.5) * timeoutMs, tick);
      const { members } = world.nodes.get(cast.faulty)!.head.facts;
      const missing = [cast.keeper, cast.faulty].find((peer) => !members.has(peer));
      if (faulty === undefined && missing === undefined) {
        faulty = new FaultyHost(world, cast, hosts);
        hosts.faulty = faulty;
      }
      if (faulty === undefined && missing && hosts.joins.length === 0)
        hosts.invite(world.list[0]!, missing);
      if (faulty !== undefined && !world.peaceful && world.rng.chance(0.5)) this.#operate();
      hosts.tick();
    };
    tick();
    // A cluster of one host first admits its second.
    world.run(PATIENCE * timeoutMs, () => faulty !== undefined);
  }

  /** Lets one or two honest operators ask for a random change. */
  #operate(): void {
    const { rng, nodes } = this.#world;
    const hosts = this.#hosts;
    const [first, second] = rng.shuffled(hosts.honest.filter((host) => host.runs));
    if (first === undefined) return;
    const { members, voters } = first.head.facts;
    const operators = second && rng.chance(0.6) ? [first, second] : [first];
    const peer = rng.pick(this.#cast.peers);
    if (!members.has(peer)) {
      hosts.invite(nodes.get(rng.pick(voters))!, peer);
      for (const host of operators) if (rng.chance(0.7)) hosts.approve(host, admission(peer));
      return;
    }
    // The owners remove the faulty host at the end.
    const mayGo = peer !== this.#cast.keeper && peer !== this.#cast.faulty && rng.chance(0.4);
    const kind = voters.includes(peer) ? 'demote' : 'promote';
    if (mayGo && peer === first.id) hosts.leave(first);
    else for (const host of operators) hosts.approve(host, mayGo ? removal(peer) : { kind, peer });
  }

  /** Chooses the hosts that outlive the faults, which include the faulty one. */
  survivors(): readonly SimNode[] {
    const { list, rng } = this.#world;
    const { keeper, faulty } = this.#cast;
    const alive = list.filter(({ id }) => id === keeper || id === faulty || rng.chance(0.9));
    this.#alive = alive.filter(({ id }) => id !== faulty);
    return alive;
  }

  /** M2: the owners remove the faulty host, and admit a new one. */
  checkLiveness(): void {
    const [hosts, { faulty }] = [this.#hosts, this.#cast];
    hosts.withdrawAll();
    // A faulty founder can hide the first admission. The cluster then has no honest owner.
    if (!this.#alive.some(({ id }) => this.#alive.some(({ head }) => head.facts.members.has(id))))
      return;
    const isReplaced = ({ facts: { members } }: Link): boolean =>
      !members.has(faulty) && members.has(NEWCOMER);
    const { timeoutMs } = this.#world.plan.timing;
    for (let round = 0; round < PATIENCE; round++) {
      const head = this.#agreedRoster();
      const members = this.#alive.filter(({ id }) => head.facts.members.has(id));
      if (members.every((host) => isReplaced(host.head))) {
        const isOusted = head.chain.links.some(
          ({
            entry: {
              body: { change },
            },
          }) => change.kind === 'remove' && change.peer === faulty && change.reason === 'removed',
        );
        const { stats } = this.#judge;
        if (isOusted && !this.#hasRecovered) {
          stats.removals++;
          if (stats.falseCertificates > 0) stats.foundersRemoved++;
        }
        return;
      }
      this.#askForNextChange(head);
      // The daemons notice a newer roster in each other's pings.
      const ahead = this.#alive.find((host) => host.head === head);
      for (const host of members)
        if (ahead && host.head !== head) this.#world.syncRosters(host.index, ahead.index);
      this.#world.run(timeoutMs);
    }
    const { members } = this.#agreedRoster().facts;
    const what = members.has(faulty) ? 'remove the faulty host' : 'admit a new host';
    this.#judge.fail('M2', `the owners cannot ${what}`);
  }

  /** Does what docs/concepts/membership.md tells the owners to do, with as few of them as it allows. */
  #askForNextChange(head: Link): void {
    const [hosts, { faulty }] = [this.#hosts, this.#cast];
    const { members, voters } = head.facts;
    if (!members.has(faulty) && members.has(NEWCOMER)) return;
    const among = (peers: readonly PeerId[]): readonly SimNode[] =>
      this.#alive.filter(({ id }) => peers.includes(id));
    const endorsers = endorsersOf(head.membership);
    const need = Math.min(endorsers.length, 2);
    const owners = among(endorsers).slice(0, need);
    // Only an entry that the faulty host certified alone excuses a rollback.
    const isExhausted = head.chain.links.some(
      (link) =>
        link.voters.join() === faulty &&
        isExhaustedTerm(link.entry.body.term, this.#alive[0]!.wallMs),
    );
    if (isExhausted && !this.#hasRecovered) {
      this.#judge.stats.termRollbacks++;
      this.#recover(head, true);
    } else if (owners.length < need || among(voters).length < majorityOf(voters.length)) {
      this.#judge.stats.recoveries++;
      this.#recover(head);
    } else if (members.has(faulty)) {
      for (const host of owners) hosts.approve(host, removal(faulty));
    } else {
      if (!hosts.joins.some(({ issuer }) => voters.includes(issuer)))
        hosts.invite(among(voters)[0]!, NEWCOMER);
      for (const host of owners) hosts.approve(host, admission(NEWCOMER));
    }
  }

  /** Returns the newest roster of the honest hosts. If it has forked, the owners first roll back. */
  #agreedRoster(): Link {
    // The roster of a host that no honest host lists as a member does not matter.
    const heads = this.#alive
      .filter(({ id }) => this.#alive.some(({ head }) => head.facts.members.has(id)))
      .map(({ head }) => head)
      .sort((a, b) => b.epoch - a.epoch);
    const newest = heads[0]!;
    if (heads.every((head) => contains(newest, head))) return newest;
    let common = newest;
    while (!heads.every((head) => this.#judge.compare(head, common))) common = common.parent!;
    this.#judge.stats.rollbacks++;
    return this.#recover(common, true);
  }

  /**
   * Appends a recovery to `base` on all hosts, undoing any later entries. The faulty host follows, in
   * order to stay in the cluster. test/sim/roster checks the rules of a rollback.
   */
  #recover(base: Link, isRollback = false): Link {
    const world = this.#world;
    const { keeper, faulty } = this.#cast;
    if (this.#hasRecovered) this.#judge.fail('M2', 'the owners need a second recovery');
    this.#hasRecovered = true;
    const members = this.#alive.map(({ id }) => id).filter((id) => base.facts.members.has(id));
    const head = world.toy.recover(base, world.rng.chance(0.3) ? [keeper] : members, isRollback);
    this.#judge.trust(head);
    world.trace(undefined, `recovery after epoch ${base.epoch}: ${head.facts.voters}`);
    this.#hosts.withdrawAll();
    for (const host of [...this.#alive, world.nodes.get(faulty)!]) {
      if (contains(head, host.head)) {
        host.adopt(head);
        continue;
      }
      host.crash();
      host.head = head;
      host.hard = { ...host.hard, accepted: null };
      world.restart(host);
    }
    // The owners need a moment to type their next command.
    world.run(4 * world.plan.timing.timeoutMs);
    return head;
  }
}
