/**
 * An operator who adds, removes and replaces hosts by the steps of docs/how-to/manage-hosts.md and
 * replace-a-host.md, while the clients work and faults occur.
 *
 * - Add: invite, join, and approve on a second host. Clients use the host as soon as it is ready. Wait until it votes.
 * - Remove: reshare the keys, and take the host away from the clients. Repeat `leave` or
 *   `roster remove` on two hosts until no roster lists it. Send it a few consistent reads, and erase it.
 * - Replace a healthy host: add its successor, remove the host, and only then wait for three voters.
 * - Replace a lost host: kill and erase it, run `roster remove`, add its successor, run
 *   `roster replace` on both other holders, and wait for three voters and the replicas of large
 *   files. The next host is lost no sooner than a minute after the join.
 * - Remove hosts while others are behind: add two hosts, move the keys to them, and kill them. Write
 *   many files, start the two on a slow link, and remove the three old hosts without waiting.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Faults } from './faults.ts';
import type { Roster } from './harness/cluster.ts';
import type { Host } from './harness/host.ts';
import { type Goal, pollFor } from './harness/poll.ts';
import { mapOutput, must, now, ok } from './history.ts';
import type { Round } from './round.ts';
import { slowLink } from './slowdowns.ts';
import { HOLDERS, type StoredData, THRESHOLD } from './stored-data.ts';
import { newWrite, read, write, writesByAddress } from './work/file-client.ts';
import { requestChange } from './work/members.ts';

/** A step may have to copy the whole store. */
const STEP_MS = 600_000;
/** A slow operator would give the hosts more time to copy the data than the manual demands. */
const POLL_MS = 300;
/** The guide tells operators to wait this long, so that a new host gets the signing results. */
const REPAIR_MS = 60_000;

/** A step has timed out. The history says which. */
class StuckError extends Error {}

interface Status {
  readonly ready: boolean;
  readonly peers: number;
  readonly voters: number;
  readonly storage: { readonly underReplicated: number; readonly unchecked: number };
}

const statusOf = async (host: Host): Promise<Status> => must(await host.get<Status>('/v1/status'));

async function forAll<T>(items: readonly T[], test: (item: T) => Promise<boolean>) {
  return (await Promise.all(items.map(test))).every(Boolean);
}

export const CHANGES = {
  /** Grows from one host to three, and then alternates between five and three. */
  resize: (operator) => (operator.size < 5 ? operator.grow() : operator.shrink()),
  replace: (operator) => operator.replaceHealthyHosts(),
  'replace-lost': (operator) => operator.replaceLostHosts(),
  behind: (operator) => operator.removeWhileBehind(),
} as const satisfies Record<string, (operator: Operator) => Promise<void>>;

export type Change = keyof typeof CHANGES;

/** @returns whether every step was completed in time. */
export async function changeHosts(
  change: Change,
  round: Round,
  faults: Faults,
  data: StoredData,
  log: (text: string) => void,
): Promise<boolean> {
  try {
    await CHANGES[change](new Operator(round, faults, data, log));
    return true;
  } catch (thrown) {
    if (thrown instanceof StuckError) return false;
    throw thrown;
  }
}

class Operator {
  readonly #round: Round;
  /** The hosts that get requests and faults, from the oldest to the newest. */
  readonly #hosts: Host[];
  readonly #faults: Faults;
  readonly #data: StoredData;
  readonly #log: (text: string) => void;

  constructor(round: Round, faults: Faults, data: StoredData, log: (text: string) => void) {
    this.#round = round;
    this.#hosts = round.cluster.hosts;
    this.#faults = faults;
    this.#data = data;
    this.#log = log;
  }

  get size(): number {
    return this.#hosts.length;
  }

  /** Adds two hosts. As soon as they vote, a minority of old hosts fails, so that they must count. */
  async grow(): Promise<void> {
    const old = [...this.#hosts];
    await this.#add(2);
    await this.#awaitVoters();
    await this.#faults.outage(this.#round, this.#round.random.shuffle(old));
    await this.#faults.next(this.#round);
  }

  /** Removes the two oldest hosts. */
  async shrink(): Promise<void> {
    await this.#reshare(this.#hosts.slice(2));
    for (const host of this.#hosts.slice(0, 2)) await this.#retire(host);
    await this.#awaitVoters();
    await this.#faults.outage(this.#round, [this.#round.anyHost()]);
  }

  /** Each old host leaves as soon as its successor is ready and holds the keys. */
  async replaceHealthyHosts(): Promise<void> {
    for (const old of [...this.#hosts]) {
      await this.#add(1);
      await this.#reshare(this.#hosts.filter((host) => host !== old));
      await this.#retire(old);
      await this.#awaitVoters();
    }
    await this.#faults.outage(this.#round, [this.#round.anyHost()]);
  }

  /** Each old host fails permanently, after the previous one has been replaced and repaired. */
  async replaceLostHosts(): Promise<void> {
    let repairedAt = now();
    for (const old of [...this.#hosts]) {
      await sleep(Math.max(0, repairedAt - now()));
      this.#hosts.splice(this.#hosts.indexOf(old), 1);
      const loss = { fault: 'loss', hosts: [old.name] };
      await this.#round.recorder.record('fault', old.name, loss, async () => {
        await this.#round.cluster.discard(old);
        return ok({});
      });
      await this.#step(`${old.name} is removed`, () => this.#remove(old, 'lost'));
      const remaining = [...this.#hosts];
      const unapproved = new Set(remaining);
      const [added] = await this.#add(1);
      repairedAt = now() + REPAIR_MS;
      await this.#duringFault(`the keys move from ${old.name} to ${added!.name}`, async () => {
        const approval = ['replace', old.name, added!.name, '--no-wait', '--yes', old.name];
        for (const host of unapproved) {
          must(await host.command('roster', ...approval));
          unapproved.delete(host);
        }
        return this.#areHolders(this.#hosts);
      });
      await this.#awaitVoters();
      await this.#step(`${added!.name} has the large files`, () =>
        forAll(remaining, async (host) => {
          const { underReplicated, unchecked } = (await statusOf(host)).storage;
          return underReplicated + unchecked === 0;
        }),
      );
    }
  }

  /** In the end, only hosts that missed the writes remain. */
  async removeWhileBehind(): Promise<void> {
    const { cluster, recorder, name } = this.#round;
    const old = [...this.#hosts];
    const behind = await this.#add(2);
    await this.#reshare(behind);
    await this.#awaitVoters();
    const hosts = behind.map((host) => host.name);
    const fault = { fault: 'behind', hosts };
    let isRemoved = Promise.resolve();
    await recorder.record('fault', hosts.join(), fault, async () => {
      this.#hosts.splice(old.length);
      await Promise.all(behind.map((host) => host.stop('SIGKILL')));
      await this.#data.addBacklog(name);
      for (const host of behind) host.start();
      const repairs = await Promise.all(behind.map((host) => slowLink(host, cluster.network)));
      this.#hosts.push(...behind);
      isRemoved = (async () => {
        for (const host of old) await this.#retire(host, false);
      })();
      await Promise.allSettled([isRemoved]);
      await Promise.all(repairs.map((repair) => repair()));
      return ok({});
    });
    await isRemoved;
    await this.#add(1);
    await this.#reshare(this.#hosts);
    await this.#awaitVoters();
  }

  async #step(goal: string, isReached: Goal): Promise<void> {
    const begin = now();
    const { result } = await this.#round.recorder.record('recovery', 'all', { goal }, () =>
      pollFor(STEP_MS, isReached, POLL_MS),
    );
    this.#log(`  waited ${((now() - begin) / 1_000).toFixed(1)} s until ${goal}`);
    if (result !== 'ok') throw new StuckError(goal);
  }

  /** Performs a step, every other time during a fault. */
  async #duringFault(
    goal: string,
    isReached: Goal,
    inject = () => this.#faults.next(this.#round),
  ): Promise<void> {
    const fault = this.size >= 3 && this.#faults.chance(0.5) ? inject() : undefined;
    await Promise.all([fault, this.#step(goal, isReached).finally(() => fault)]);
  }

  /** Clients use the new hosts as soon as they are ready, which is before they have the data. */
  async #add(count: number): Promise<Host[]> {
    const { cluster, recorder } = this.#round;
    const added: Host[] = [];
    while (added.length < count) added.push(await cluster.newHost());
    const inviter = this.#round.anyHost();
    await this.#duringFault(`${added.map(({ name }) => name)} can serve requests`, () =>
      forAll(added, async (host) => {
        if (host.peerId === '') await cluster.join(host, inviter);
        if ((await statusOf(host)).ready) return true;
        // A cluster of one host has no second approver until the first new host has joined.
        const others = [...this.#hosts, ...added].filter((one) => one !== inviter && one !== host);
        await cluster.approve(host, others[0]!);
        return false;
      }),
    );
    for (const { name } of added) recorder.observe('new-host', name, {});
    this.#hosts.push(...added);
    return added;
  }

  #awaitVoters(): Promise<void> {
    return this.#duringFault(`all ${this.size} hosts vote`, () =>
      forAll(this.#hosts, async (host) => (await statusOf(host)).voters === this.size),
    );
  }

  #areHolders(holders: readonly Host[], keys = this.#data.keys): Promise<boolean> {
    type Key = { status: string; parties: { peerId: string }[] };
    return forAll(keys, (name) =>
      forAll(holders, async (host) => {
        const outcome = await host.get<Key>(`/v1/keys/${name}`);
        if (outcome.result !== 'ok' || outcome.output.status !== 'active') return false;
        const { parties } = outcome.output;
        return parties.every((party) => holders.some(({ peerId }) => peerId === party.peerId));
      }),
    );
  }

  /** The holders consent by making the same request. The other hosts refuse it. */
  #reshare(staying: readonly Host[]): Promise<void> {
    const holders = staying.slice(0, HOLDERS);
    const change = { threshold: THRESHOLD, participants: holders.map(({ peerId }) => peerId) };
    return this.#duringFault(`the keys move to ${holders.map(({ name }) => name)}`, async () => {
      for (const name of this.#data.keys) {
        if (await this.#areHolders(holders, [name])) continue;
        const outcomes = await Promise.all(
          this.#hosts.map((host) => host.post(`/v1/keys/${name}/reshare`, change)),
        );
        must(outcomes.find(({ result }) => result === 'ok') ?? outcomes[0]!);
      }
      return this.#areHolders(holders);
    });
  }

  /** Takes a healthy host away from the clients, removes it, and erases it. */
  async #retire(old: Host, leaves = this.#faults.chance(0.5)): Promise<void> {
    const round = this.#round;
    this.#hosts.splice(this.#hosts.indexOf(old), 1);
    await this.#step(`${old.name} has answered its clients`, () => old.isIdle);
    if (leaves) {
      await this.#duringFault(
        `${old.name} leaves`,
        () => this.#remove(old, 'leave'),
        () => this.#faults.outage(round, [old]),
      );
    } else {
      // A host that seems dead is removed at once, with the writes that only it has. So no fault
      // may overlap this step.
      const all = [old, ...this.#hosts];
      await this.#step(`${old.name} is connected`, () =>
        forAll(all, async (host) => (await statusOf(host)).peers >= all.length - 1),
      );
      // No write that it acknowledges by itself may be lost with it.
      let isRemoving = true;
      const writing = (async () => {
        for (const address = `${round.name}/leaving-${old.name}`; isRemoving; await sleep(POLL_MS))
          await write(round, old, newWrite(round, address, { ack: 'local' }));
      })();
      await this.#step(`${old.name} is removed`, () => this.#remove(old, 'remove')).finally(() => {
        isRemoving = false;
        return writing;
      });
    }
    // A former member must not answer from its outdated copy.
    for (const address of [...writesByAddress(round).keys()].slice(0, 4)) {
      await round.waitAtMost(500, read(round, old, address));
    }
    await round.cluster.discard(old);
  }

  /**
   * Requests a removal, which may fail while data is being copied. That of a lost host is forced if
   * it is refused. @returns whether it is done.
   */
  async #remove(old: Host, change: 'leave' | 'remove' | 'lost'): Promise<boolean> {
    const isGone = (): Promise<boolean> =>
      forAll(this.#hosts, async (host) =>
        must(await host.get<Roster>('/v1/roster')).members.every(
          ({ peerId }) => peerId !== old.peerId,
        ),
      );
    if (await isGone()) return true;
    if (change !== 'leave') {
      await requestChange(this.#round, 'remove', old, change === 'lost');
      return isGone();
    }
    const input = { change, member: old.name };
    must(
      await this.#round.recorder.record('change-member', old.name, input, async () =>
        mapOutput(await old.post<{ epoch: number }>('/v1/leave', {}), ({ epoch }) => ({ epoch })),
      ),
    );
    return isGone();
  }
}
