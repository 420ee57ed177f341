/**
 * The version simulator's invariant checker. It checks safety during the run, and convergence after
 * the faults have stopped. docs/invariants.md defines the invariants.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import { toHex } from '../../../src/base/bytes.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import type { LatestEntry } from '../../../src/ucxl/versions/admission.ts';
import { findVersion } from '../../../src/ucxl/versions/mainline.ts';
import { byRank, type Version } from '../../../src/ucxl/versions/version.ts';
import type { WriteResult } from '../../../src/ucxl/versions/writer.ts';
import { type Invariant, Violation } from '../violation.ts';
import type { Host } from './host.ts';
import { type Meaning, meaningOf } from './model.ts';
import type { Process, Service } from './process.ts';
import { numbered, type Wish, writeTo } from './requests.ts';
import type { World } from './world.ts';

export interface Stats {
  /** Writes that were acknowledged. */
  writes: number;
  /** Writes with `ifVersion` that were refused. */
  conflicts: number;
  /** Addresses with more than one head at the end. */
  forks: number;
  /** Disks that were lost or rolled back. */
  disks: number;
  crashes: number;
}

interface Promised {
  readonly version: Version;
  readonly holders: readonly Host[];
  /** When the write was requested. Each holder stored the version at some point after that. */
  readonly since: number;
}

/** How many version numbers per address are looked up on each host. */
const NUMBERS = 3;
/** How many requests are retried at the end. */
const REPEATED = 3;

export class Checker {
  readonly stats: Stats = { writes: 0, conflicts: 0, forks: 0, disks: 0, crashes: 0 };
  readonly #world: World;
  /** Versions that were acknowledged to clients. */
  readonly #promised: Promised[] = [];
  /** Writes that succeeded, oldest first. */
  readonly #answers: Wish[] = [];
  /** Successful conditional writes, keyed by expected version and address. */
  readonly #successes = new Map<string, Wish>();

  constructor(world: World) {
    this.#world = world;
  }

  fail(invariant: Invariant, message: string): never {
    const violation = new Violation(invariant, message);
    // Report it to the world too, because the caller may swallow the exception.
    this.#world.caught(violation);
    throw violation;
  }

  // -- checks during the run

  async started(process: Process): Promise<void> {
    const { service, host } = process;
    const heads = new Map<string, LatestEntry>();
    for await (const [, read] of service?.store.scanAddresses('a/') ?? [])
      heads.set(read().at, read());
    for (const at of host.newest.keys()) this.#compare(host, at, heads.get(at));
  }

  async watch({ service, host }: Process, at: string): Promise<void> {
    this.#compare(host, at, await service?.store.latest(parseSeries(at)));
  }

  #compare(host: Host, at: string, head: LatestEntry | undefined): void {
    const before = host.newest.get(at);
    if (before !== undefined && (head === undefined || byRank(before, head) < 0)) {
      this.fail('A2', `${host.name} regressed from version ${before.seq} to ${head?.seq} at ${at}`);
    }
    if (head !== undefined) host.newest.set(at, head);
  }

  /**
   * Handles a fork report, which is legitimate only if the author's disk was lost or rolled back.
   */
  accused(one: Version, other: Version): void {
    const host = this.#world.hosts.find(({ id }) => id === one.author);
    if (host?.isIntact === false) return;
    this.fail(
      'A5',
      `${host?.name} was reported for a fork of ${one.seq} and ${other.seq} at ${one.at}`,
    );
  }

  answered(process: Process, wish: Wish, { version, holders }: WriteResult, since: number): void {
    const { host } = process;
    this.stats.writes++;
    if (version.at !== wish.at || version.request !== wish.request) {
      this.fail('A9', `${host.name} returned the wrong version for a write at ${wish.at}`);
    }
    this.#conditional(wish, version);
    const named = this.#world.hosts.filter(({ id }) => holders.includes(id));
    for (const { disk, lostAt, name } of named) {
      if (lostAt < since && !disk.isSynced(`i/${version.id}`)) {
        this.fail(
          'A8',
          `${name} acknowledged but has not fsynced version ${version.seq} of ${version.at}`,
        );
      }
    }
    this.#promised.push({ version, holders: named, since });
    this.#answers.push(wish);
  }

  /** At most one conditional write succeeds per version, unless a disk was lost or rolled back. */
  #conditional(wish: Wish, { seq }: Version): void {
    const { at, ifVersion } = wish;
    if (ifVersion === undefined || this.stats.disks > 0) return;
    if (seq !== ifVersion + 1) this.fail('A1', `${seq} was written on ${ifVersion} at ${at}`);
    const key = `${ifVersion} at ${at}`;
    const before = this.#successes.get(key) ?? wish;
    if (before !== wish) this.fail('A1', `two writes succeeded on version ${key}`);
    this.#successes.set(key, wish);
  }

  // -- checks after the faults have stopped

  /**
   * Returns the ids that must survive: those on any disk, and acknowledged ones with an intact
   * holder.
   */
  kept(): ReadonlySet<string> {
    const { hosts } = this.#world;
    const kept = new Set(hosts.flatMap(({ disk }) => disk.keys('i/')).map((key) => key.slice(2)));
    for (const { version, holders, since } of this.#promised) {
      if (holders.some(({ lostAt }) => lostAt < since)) kept.add(version.id);
    }
    return kept;
  }

  areEqual(): boolean {
    const hashes = this.#services().map(({ store }) => toHex(store.hash));
    return new Set(hashes).size === 1;
  }

  #services(): readonly Service[] {
    return this.#world.hosts.map(({ process, name }) => {
      if (process?.service !== undefined) return process.service;
      return this.fail('A5', `${name} does not start`);
    });
  }

  /** @param durable the result of `durableIds` when the faults stopped. */
  async agreed(kept: ReadonlySet<string>): Promise<void> {
    const services = this.#services();
    const [first] = services as [Service];
    const versions: Version[] = [];
    for await (const version of first.store.feed(0)) versions.push(version);
    const ids = versions.map(({ id }) => id).sort();
    const lost = [...kept].filter((id) => !ids.includes(id as VersionId));
    if (lost.length > 0) this.fail('A8', `${lost.length} versions are lost: ${lost[0]}`);
    for (const [i, { store }] of services.entries()) {
      const others = (await store.ids(0, versions.length + 1)).sort();
      if (others.join() !== ids.join()) this.fail('A5', `h${i + 1} and h1 have different versions`);
    }
    for (const [at, here] of Map.groupBy(versions, (version) => version.at)) {
      const meaning = meaningOf(here);
      if (meaning.open.length > 1) this.stats.forks++;
      const gap = meaning.line.findIndex(({ seq }, n) => seq !== n + 1);
      if (gap >= 0) this.fail('A8', `no version has the number ${gap + 1} at ${at}`);
      for (const [i, service] of services.entries())
        await this.#means(`h${i + 1}`, service, meaning);
      const owner = this.#world.hosts.find(({ page }) => page === at);
      if (owner?.isIntact === true && meaning.line.length !== here.length) {
        this.fail('A1', `${owner.name} forked its own history at ${at}`);
      }
    }
    await this.#repeated(services, versions);
  }

  async #means(name: string, { store }: Service, { newest, open, line }: Meaning): Promise<void> {
    const { at } = newest;
    const head = await store.latest(parseSeries(at));
    if (head?.id !== newest.id) this.fail('A2', `${name} has ${head?.seq} as newest of ${at}`);
    const openHere: VersionId[] = [];
    for await (const { id } of store.heads(at)) openHere.push(id);
    if (openHere.join() !== open.join() || head.open !== open.length) {
      this.fail('A1', `${name} has ${openHere.length} of ${open.length} heads of ${at}`);
    }
    const { rng } = this.#world;
    for (const { seq, id } of rng.shuffled(line).slice(0, NUMBERS)) {
      const found = await findVersion(
        store,
        parseConcrete(numbered(at, `*~${seq}`)),
        async () => {},
      );
      if (found?.id !== id) this.fail('A5', `${name} has another version ${seq} at ${at}`);
    }
    const { timeMs } = rng.pick(line);
    const time = new Date(timeMs).toISOString().replaceAll(/[-:]/g, '');
    const then = await findVersion(store, parseConcrete(numbered(at, `*@${time}`)), async () => {});
    if (then?.id !== line.findLast((version) => version.timeMs <= timeMs)?.id) {
      this.fail('A5', `${name} answers ${then?.seq} for ${time} at ${at}`);
    }
  }

  /**
   * Checks that all hosts map each request id to the same version, and that a retry writes nothing.
   */
  async #repeated(services: readonly Service[], versions: readonly Version[]): Promise<void> {
    const requests = new Map(
      versions.flatMap(({ request, at }) => (request ? [[request, at]] : [])),
    );
    for (const [request, at] of requests) {
      const answers = await Promise.all(services.map(({ store }) => store.ofRequest(request, at)));
      if (new Set(answers.map((answer) => answer?.id)).size === 1) continue;
      const numbers = answers.map((answer) => answer?.seq).join();
      this.fail('A9', `one request id maps to versions ${numbers} at ${answers[0]?.at}`);
    }
    const { rng, pages } = this.#world;
    // A lost disk silently takes with it the versions that no other host had.
    const wishes = this.#answers.filter(({ at, request = '', ifVersion }) => {
      const isKnown = pages.includes(at) && requests.has(request);
      return isKnown && (ifVersion === undefined || this.stats.disks === 0);
    });
    for (const wish of rng.shuffled(wishes).slice(0, REPEATED)) {
      await this.#repeat(rng.pick(services), wish);
    }
  }

  async #repeat({ store, writer }: Service, wish: Wish): Promise<void> {
    const { end } = store;
    const answer = writeTo({ writer }, wish);
    answer.catch(() => {});
    await this.#world.run(10_000);
    const { id } = (await answer).version;
    const before = await store.ofRequest(wish.request ?? '', wish.at);
    if (store.end !== end || before?.id !== id) {
      this.fail('A9', `a retried request created another version at ${wish.at}`);
    }
  }
}
