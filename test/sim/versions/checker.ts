/**
 * The version simulator's invariant checker. It checks safety during the run, and convergence after
 * the faults have stopped. src/INVARIANTS.md defines the invariants.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import { toHex } from '../../../src/base/bytes.ts';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import type { LatestEntry } from '../../../src/ucxl/versions/store/address-index.ts';
import { findVersion } from '../../../src/ucxl/versions/store/mainline.ts';
import { byRank, type Version } from '../../../src/ucxl/versions/store/version.ts';
import type { WriteResult } from '../../../src/ucxl/versions/writer.ts';
import { type Invariant, Violation } from '../violation.ts';
import { BallotChecker } from './ballots.ts';
import type { Host } from './host.ts';
import { type ExpectedState, expectedStateOf, purgedAmong } from './model.ts';
import { checkAppearsOnce } from './once.ts';
import type { Process, Service } from './process.ts';
import { numbered, type WriteRequest, writeTo } from './requests.ts';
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
  /** Versions that floors removed. */
  dropped: number;
  expired: number;
}

export const noStats = (): Stats => ({
  writes: 0,
  conflicts: 0,
  forks: 0,
  disks: 0,
  crashes: 0,
  dropped: 0,
  expired: 0,
});

interface Acknowledged {
  readonly version: Version;
  readonly holders: readonly Host[];
  /** When the write was requested. Each holder stored the version at some point after that. */
  readonly since: number;
}

/** How many version numbers per address are looked up on each host. */
const SAMPLED_NUMBERS = 3;
/** Long enough for a host to ask again for the contents that no peer had. */
export const CONTENT_SYNC_MS = 3_700_000;
/** How many requests are retried at the end. */
const SAMPLED_RETRIES = 3;

export class Checker {
  readonly stats: Stats = noStats();
  readonly ballots: BallotChecker;
  readonly #world: World;
  /** Versions that were acknowledged to clients. */
  readonly #acknowledged: Acknowledged[] = [];
  /** Writes that succeeded, oldest first. */
  readonly #succeeded: WriteRequest[] = [];
  /** Successful conditional writes, keyed by expected version and address. */
  readonly #successes = new Map<string, WriteRequest>();

  constructor(world: World) {
    this.#world = world;
    this.ballots = new BallotChecker(world);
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
    for (const at of host.latest.keys())
      this.#compare(host, at, await service?.store.latest(parseSeries(at)));
  }

  async watch(process: Process, at: string): Promise<void> {
    const { service, host } = process;
    this.#compare(host, at, await service?.store.latest(parseSeries(at)));
    if (this.#world.hasFloors) await this.#world.ledger.checkHeads(process, at);
  }

  #compare(host: Host, at: string, head: LatestEntry | undefined): void {
    const before = host.latest.get(at);
    if (before !== undefined && (head === undefined || byRank(before, head) < 0)) {
      this.fail('A2', `${host.name} regressed from version ${before.seq} to ${head?.seq} at ${at}`);
    }
    if (head !== undefined) host.latest.set(at, head);
  }

  /**
   * Handles a fork report, which is legitimate only if the author's disk was lost or rolled back.
   */
  checkFork(one: Version, other: Version): void {
    const host = this.#world.hosts.find(({ id }) => id === one.author);
    if (host?.isIntact === false || one.ttlMs !== undefined || other.ttlMs !== undefined) return;
    // The voters can complete a conditional write after its author has used the number again.
    if (this.#world.writes.some(({ at, ifVersion }) => at === one.at && ifVersion === one.seq - 1))
      return;
    this.fail(
      'A5',
      `${host?.name} was reported for a fork of ${one.seq} and ${other.seq} at ${one.at}`,
    );
  }

  checkAcknowledged(
    process: Process,
    write: WriteRequest,
    { version, holders }: WriteResult,
    since: number,
  ): void {
    const { host } = process;
    this.stats.writes++;
    if (version.at !== write.at || version.request !== write.request) {
      this.fail('A9', `${host.name} returned the wrong version for a write at ${write.at}`);
    }
    this.#checkConditional(write, version);
    const referenced = this.#world.hosts.filter(({ id }) => holders.includes(id));
    for (const { disk, lostAt, name } of referenced) {
      if (lostAt < since && !disk.isSynced(`i/${version.id}`)) {
        this.fail(
          'A8',
          `${name} acknowledged but has not fsynced version ${version.seq} of ${version.at}`,
        );
      }
    }
    this.#acknowledged.push({ version, holders: referenced, since });
    this.#succeeded.push(write);
  }

  /** At most one conditional write succeeds per version, unless a disk was lost or rolled back. */
  #checkConditional(write: WriteRequest, { seq }: Version): void {
    const { at, ifVersion } = write;
    if (ifVersion === undefined || this.stats.disks > 0) return;
    if (seq !== ifVersion + 1) this.fail('A1', `${seq} was written on ${ifVersion} at ${at}`);
    const key = `${ifVersion} at ${at}`;
    const before = this.#successes.get(key) ?? write;
    if (before !== write) this.fail('A1', `two writes succeeded on version ${key}`);
    this.#successes.set(key, write);
  }

  // -- checks after the faults have stopped

  /**
   * Returns the ids that must survive: those on any disk, and acknowledged ones with an intact
   * holder.
   */
  durableIds(): ReadonlySet<string> {
    const { hosts } = this.#world;
    const durable = new Set(
      hosts.flatMap(({ disk }) => disk.keys('i/')).map((key) => key.slice(2)),
    );
    for (const { version, holders, since } of this.#acknowledged) {
      if (holders.some(({ lostAt }) => lostAt < since)) durable.add(version.id);
    }
    return durable;
  }

  areEqual(): boolean {
    const hashes = this.services().map(({ store }) => toHex(store.hash));
    return new Set(hashes).size === 1;
  }

  services(): readonly Service[] {
    return this.#world.hosts.map(({ process, name }) => {
      if (process?.service !== undefined) return process.service;
      return this.fail('A5', `${name} does not start`);
    });
  }

  /** @param durable the result of `durableIds` when the faults stopped. */
  async checkConverged(durable: ReadonlySet<string>): Promise<void> {
    const services = this.services();
    const [first] = services as [Service];
    const versions: Version[] = [];
    for await (const version of first.store.feed(0)) versions.push(version);
    const ids = versions.map(({ id }) => id).sort();
    const lost = [...durable].filter((id) => !ids.includes(id as VersionId));
    if (lost.length > 0) this.fail('A8', `${lost.length} versions are lost: ${lost[0]}`);
    for (const [i, { store }] of services.entries()) {
      const others = (await store.page(0, versions.length + 1)).ids.sort();
      if (others.join() !== ids.join()) this.fail('A5', `h${i + 1} and h1 have different versions`);
    }
    for (const [at, here] of Map.groupBy(versions, (version) => version.at)) {
      const expected = expectedStateOf(here);
      if (expected.heads.length > 1) this.stats.forks++;
      const gap = expected.mainline.findIndex(({ seq }, n) => seq !== n + 1);
      if (gap >= 0) this.fail('A8', `no version has the number ${gap + 1} at ${at}`);
      for (const [i, service] of services.entries())
        await this.#checkAddress(`h${i + 1}`, service, expected);
      const owner = this.#world.hosts.find(({ privateAddress }) => privateAddress === at);
      if (owner?.isIntact === true && expected.mainline.length !== here.length) {
        this.fail('A1', `${owner.name} forked its own history at ${at}`);
      }
    }
    if (this.#world.hasPurges) await this.#checkPurges(services, versions);
    await checkAppearsOnce(services, (message) => this.fail('A9', message));
    await this.#checkRetries(services, versions);
  }

  /** Checks that all hosts have erased exactly the contents whose versions are all purged. */
  async #checkPurges(services: readonly Service[], versions: readonly Version[]): Promise<void> {
    await this.#world.run(CONTENT_SYNC_MS);
    const purged = purgedAmong(versions);
    const live = new Set(versions.filter((one) => !purged.has(one)).map(({ pin }) => pin));
    for (const [i, { purges, contents }] of services.entries()) {
      for (const version of versions) {
        const { at, seq, pin } = version;
        if (pin === null) continue;
        const what = `version ${seq} of ${at} on h${i + 1}`;
        if (((await purges.markerOf(version)) !== undefined) !== purged.has(version))
          this.fail('A10', `${what} is ${purged.has(version) ? 'not ' : ''}purged`);
        const isStored = (await contents.get(pin)) !== undefined;
        if (!live.has(pin) && (isStored || !(await purges.isErased(pin))))
          this.fail('A10', `the content of ${what} is not erased`);
        const isLost = !isStored && this.stats.disks === 0;
        if (live.has(pin) && (isLost || (await purges.isRevoked(pin))))
          this.fail('A10', `the content of ${what} is lost`);
      }
    }
  }

  async #checkAddress(
    name: string,
    { store }: Service,
    { latest, heads, mainline }: ExpectedState,
  ): Promise<void> {
    const { at } = latest;
    const head = await store.latest(parseSeries(at));
    if (head?.id !== latest.id) this.fail('A2', `${name} has ${head?.seq} as newest of ${at}`);
    const localHeads: VersionId[] = [];
    for await (const { id } of store.heads(at)) localHeads.push(id);
    if (localHeads.join() !== heads.join() || head.open !== heads.length) {
      this.fail('A1', `${name} has ${localHeads.length} of ${heads.length} heads of ${at}`);
    }
    const { rng } = this.#world;
    for (const { seq, id } of rng.shuffled(mainline).slice(0, SAMPLED_NUMBERS)) {
      const found = await findVersion(
        store,
        parseConcrete(numbered(at, `*~${seq}`)),
        async () => {},
      );
      if (found?.id !== id) this.fail('A5', `${name} has another version ${seq} at ${at}`);
    }
    const { timeMs } = rng.pick(mainline);
    const time = new Date(timeMs).toISOString().replaceAll(/[-:]/g, '');
    const then = await findVersion(store, parseConcrete(numbered(at, `*@${time}`)), async () => {});
    if (then?.id !== mainline.findLast((version) => version.timeMs <= timeMs)?.id) {
      this.fail('A5', `${name} answers ${then?.seq} for ${time} at ${at}`);
    }
  }

  /**
   * Checks that all hosts map each request id to the same version, and that a retry writes nothing.
   */
  async #checkRetries(services: readonly Service[], versions: readonly Version[]): Promise<void> {
    const requests = new Map(
      versions.flatMap(({ request, at }) => (request ? [[request, at]] : [])),
    );
    for (const [request, at] of requests) {
      const responses = await Promise.all(
        services.map(({ store }) => store.ofRequest(request, at)),
      );
      if (new Set(responses.map((response) => response?.id)).size === 1) continue;
      const numbers = responses.map((response) => response?.seq).join();
      this.fail('A9', `one request id maps to versions ${numbers} at ${responses[0]?.at}`);
    }
    const purgedAt = new Set(versions.filter(({ isPurge }) => isPurge).map(({ at }) => at));
    const { rng, sharedAddresses: pages } = this.#world;
    // A lost disk silently takes with it the versions that no other host had.
    const writes = this.#succeeded.filter(({ at, request = '', ifVersion }) => {
      const isKnown = pages.includes(at) && requests.has(request) && !purgedAt.has(at);
      return isKnown && (ifVersion === undefined || this.stats.disks === 0);
    });
    for (const write of rng.shuffled(writes).slice(0, SAMPLED_RETRIES)) {
      await this.#retry(rng.pick(services), write);
    }
  }

  async #retry({ store, writer }: Service, write: WriteRequest): Promise<void> {
    const { end } = store;
    const response = writeTo({ writer }, write);
    response.catch(() => {});
    await this.#world.run(10_000);
    const { id } = (await response).version;
    const before = await store.ofRequest(write.request ?? '', write.at);
    // The voters may meanwhile complete another client's undecided write.
    const added = await Array.fromAsync(store.feed(end));
    if (added.some(({ request }) => request === write.request) || before?.id !== id) {
      this.fail('A9', `a retried request created another version at ${write.at}`);
    }
  }
}
