/**
 * The simulator of access lists: concurrent edits, outages, restores, new hosts, removed
 * administrators and one faulty host. `runCommand` defines the options.
 *
 * AUTHORIZED: no honest host serves the intruder, or a user whose removal all hosts confirmed. A
 * host that missed the removal refuses the user too, if it reaches an honest host when it starts,
 * or an honest majority later.
 *
 * LIVENESS: once the faulty host is quiet, one merge brings all hosts to the same list. Owners must
 * act only on hosts that are suspended or that adopted a forgery.
 */
import { nextList, type SignedList } from '../../../src/access/list.ts';
import type { User } from '../../../src/access/types.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { createRng, pickWeighted } from '../random.ts';
import { runCommand } from '../seeds.ts';
import { Violation } from '../violation.ts';
import { Adversary } from './adversary.ts';
import { type Host, NO_STATS, succeeds, World } from './world.ts';

const STEPS = 30;
const ROOTS = ['root1', 'root2'];

const isForged = ({ list }: SignedList) => list.users.some(({ name }) => name === 'intruder');

class Scenario {
  readonly world: World;
  readonly #adversary: Adversary;
  /** What the administrators signed, oldest first. */
  readonly #history: SignedList[] = [];
  readonly #backups: { host: Host; disk: Host['disk']; hash: string }[] = [];

  constructor(seed: number) {
    const world = new World(createRng(seed));
    this.world = world;
    world.hosts = Array.from({ length: 3 + world.rng.below(3) }, () => world.newHost());
    if (world.rng.chance(0.75)) world.faulty = world.hosts.pop();
    this.#adversary = new Adversary(world);
  }

  async run(): Promise<void> {
    const { world } = this;
    const { rng } = world;
    const quorum = rng.chance(0.3) ? 2 : 1;
    if (quorum === 2) this.#adversary.keys.push('root3');
    const admins = [...ROOTS, 'root3', 'admin1', 'admin2'].map((name) => admin(name));
    const first = this.#sign(firstList([...admins, user('user0'), user('user1')], { quorum }));
    for (const host of world.hosts) {
      await world.start(host);
      await this.#install(host, first);
      this.#backUp(host);
    }
    for (let i = 0; i < STEPS; i++) {
      const host = rng.pick(world.hosts);
      await pickWeighted<() => unknown>(rng, [
        [() => this.#add(host, user(`user${i + 2}`)), 4],
        [() => this.#remove(host, world.hosts), 4],
        [() => this.#adversary.submit(host), 2],
        [() => world.faulty && world.announce(world.faulty, `${i}`), 2],
        [() => world.stop(host), 1],
        [() => world.start(host), 1],
        [() => Object.assign(host, { isIsolated: true }), 1.5],
        [() => world.wait(), 2],
        [() => world.heal(), 2],
        [() => this.#backUp(host), 1],
        [() => this.#restore(), 1.5],
        [() => this.#join(), 0.7],
        [() => this.#removeWhileDown(host), 0.6],
        [() => this.#removeWhileIsolated(host), 0.4],
        [() => this.#converge(), 0.5],
      ])();
      await world.deliver(rng.below(20));
    }
    await this.#converge();
  }

  #sign(list: SignedList): SignedList {
    const signed = signedBy(list, ...ROOTS.slice(0, list.list.quorum));
    this.#adversary.known.set(signed.hash, signed);
    this.#history.push(signed);
    return signed;
  }

  async #install({ lists }: Host, list: SignedList): Promise<void> {
    await Promise.all([lists!.install(list), this.world.deliver().then(() => this.world.wait())]);
  }

  /** Returns whether all the hosts confirmed. */
  async #submit(list: SignedList, hosts: readonly Host[]): Promise<boolean> {
    let confirmed = 0;
    for (const { lists } of hosts) {
      if (lists && lists.mode !== 'starting' && (await succeeds(lists.submit(list)))) confirmed++;
    }
    this.world.lines.push(`${confirmed} of ${hosts.length} confirm ${list.hash.slice(0, 6)}`);
    return confirmed === hosts.length;
  }

  /** The administrator reaches only one host, so concurrent changes fork the list. */
  async #add(host: Host, added: User): Promise<void> {
    if (host.lists?.mode !== 'serving') return;
    const base = host.lists.current!;
    await this.#submit(this.#sign(nextList([base], { users: [...base.list.users, added] })), [
      host,
    ]);
  }

  async #remove({ lists }: Host, hosts: readonly Host[]): Promise<void> {
    const { world } = this;
    if (lists?.mode !== 'serving') return;
    const { users } = lists.serving();
    const removable = users.filter(({ name }) => !name.startsWith('root'));
    if (removable.length === 0) return;
    const removed = world.rng.pick(removable);
    const list = nextList([lists.current!], { users: users.filter((one) => one !== removed) });
    if (!(await this.#submit(this.#sign(list), hosts))) return;
    world.lines.push(`${removed.name} is removed`);
    world.stats.removals++;
    world.banned.add(removed.name);
    if (removed.admin) this.#adversary.keys.push(removed.name);
  }

  async #removeWhileDown(host: Host): Promise<void> {
    const { world } = this;
    const others = world.hosts.filter((other) => other !== host);
    await this.#converge();
    await world.stop(host);
    await this.#remove(others[0]!, others);
    await world.start(host);
    this.#adversary.submit(host, true);
    await world.deliver();
    await this.#converge();
  }

  async #removeWhileIsolated(host: Host): Promise<void> {
    const { world } = this;
    const others = world.hosts.filter((other) => other !== host);
    if (2 * others.length <= world.members.length) return;
    await this.#converge();
    host.isIsolated = true;
    world.excused = host;
    await this.#remove(others[0]!, others);
    this.#adversary.submit(host, true);
    await world.heal();
    world.excused = undefined;
    await world.deliver();
    await this.#converge();
  }

  #backUp(host: Host): void {
    if (host.lists?.mode !== 'serving') return;
    this.#backups.push({ host, disk: new Map(host.disk), hash: host.lists.current!.hash });
  }

  async #restore(): Promise<void> {
    const { world } = this;
    const backups = world.rng.shuffled(this.#backups);
    const hosts = world.rng.chance(0.25) ? world.hosts : [backups[0]!.host];
    for (const host of hosts) {
      const backup = backups.find((one) => one.host === host);
      if (backup) await world.restore(host, backup.disk);
    }
  }

  /** The invitation is as old as some backup. */
  async #join(): Promise<void> {
    const { world } = this;
    if (world.members.length >= 6) return;
    const { host: inviter, hash } = world.rng.pick(this.#backups);
    const host = { ...world.newHost(), isIsolated: world.rng.chance(0.5) };
    world.stats.joins++;
    world.hosts.push(host);
    world.membersChanged();
    await world.start(host, { hash, inviter: inviter.id });
  }

  /** Follows the manual: stop the faulty host's lies, resume restored hosts, and merge. */
  async #converge(): Promise<void> {
    const { world } = this;
    const { faulty, hosts } = world;
    world.lines.push('the operators clean up');
    this.#adversary.isQuiet = true;
    await world.heal();
    // Removing a member discards its offer. Another host is compromised in its place.
    for (const member of [undefined, faulty]) {
      world.faulty = member;
      world.membersChanged();
      await world.deliver();
    }
    const needsOwner = ({ lists }: Host) =>
      lists!.mode === 'suspended' || isForged(lists!.current!);
    const intact = hosts.filter((host) => !needsOwner(host));
    const heads = new Map(intact.map(({ lists }) => [lists!.current!.hash, lists!.current!]));
    const [head = this.#history.at(-1)!, ...rivals] = heads.values();
    if (rivals.length > 0) world.stats.merges++;
    const users = head.list.users.filter(({ name }) => !world.banned.has(name));
    const marker = user(`marker${this.#history.length}`);
    const merged = this.#sign(nextList([head, ...rivals], { users: [...users, marker] }));
    await this.#submit(merged, intact);
    await world.deliver();
    for (const host of hosts.filter(needsOwner)) {
      await this.#install(host, merged);
      await host.lists!.resume(merged.hash);
    }
    await world.heal();
    for (const { name, lists } of hosts) {
      if (lists!.mode !== 'serving' || lists!.current!.hash !== merged.hash)
        throw new Violation('LIVENESS', `host ${name} is ${lists!.mode} without the merged list`);
    }
    this.#adversary.isQuiet = false;
  }
}

await runCommand({
  name: 'access',
  none: NO_STATS,
  async runSeed(seed) {
    const scenario = new Scenario(seed);
    const violation = await scenario.run().then(
      () => undefined,
      (error: unknown) =>
        error instanceof Violation ? error : new Violation('ANSWER', `${error}`),
    );
    const { lines, stats, clock } = scenario.world;
    return { seed, violation, events: lines.length, ms: clock.now(), stats, lines };
  },
  summarize: ({ stats }) =>
    Object.entries(stats)
      .map(([what, count]) => `${count} ${what}`)
      .join(', '),
});
