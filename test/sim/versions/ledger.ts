/**
 * Remembers every version that any disk has had, so that the checks of floors do not depend on what
 * the hosts have kept. src/INVARIANTS.md defines A13 and A14.
 */
import type { VersionId } from '../../../src/base/brands.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { covers, mergeFloors } from '../../../src/ucxl/versions/store/floor.ts';
import { decodeFeedRow } from '../../../src/ucxl/versions/store/rows.ts';
import {
  areDuplicates,
  byRank,
  readStoredVersion,
  type Version,
} from '../../../src/ucxl/versions/store/version.ts';
import type { Host } from './host.ts';
import type { Process, Service } from './process.ts';
import type { World } from './world.ts';

const label = ({ seq, id, at }: Version): string => `version ${seq} (${id.slice(0, 8)}) of ${at}`;

export class Ledger {
  readonly #world: World;
  /** With compaction records, in the order in which they were first stored. */
  readonly #records = new Map<VersionId, Version>();
  readonly #storedAt = new Map<VersionId, number>();
  /** The versions that each host has had on any disk. */
  readonly #had = new Map<Host, Set<VersionId>>();
  /** For each compaction record, the versions that its author had. */
  readonly #seenBy = new Map<VersionId, readonly VersionId[]>();
  readonly #ancestors = new Map<VersionId, ReadonlySet<VersionId>>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Intercepts the writes to a host's feed. A write can reach the disk and never return. */
  observed(host: Host, kv: KeyValue): KeyValue {
    const { disk } = host;
    const batch: KeyValue['batch'] = (ops, options) => {
      const keys = ops.flatMap(({ type, key }) =>
        type === 'put' && key.startsWith('f/') ? key : [],
      );
      if (keys.length === 0) return kv.batch(ops, options);
      const note = (): void => {
        for (const row of keys.flatMap((key) => disk.contents.get(key) ?? []))
          this.#note(host, row);
      };
      host.onKill = note;
      return kv.batch(ops, options).then(note);
    };
    return { ...kv, batch };
  }

  #note(host: Host, row: Uint8Array): void {
    const stored = decodeFeedRow(row);
    const had = this.#had.getOrInsertComputed(host, () => new Set());
    had.add(stored.id);
    const version = this.#records.getOrInsertComputed(stored.id, () =>
      readStoredVersion(this.#world.clusterId, stored),
    );
    this.#storedAt.getOrInsert(version.id, this.#world.now);
    if (version.isCompaction) this.#seenBy.getOrInsertComputed(version.id, () => [...had]);
    if (!this.#world.traces) return;
    const { at, seq, id, parents, floor, author, request, isPurge, isCompaction } = version;
    const fields = {
      parents: parents.map((one) => one.slice(0, 8)),
      floor,
      request,
      isPurge,
      isCompaction,
    };
    this.#world.trace(
      host,
      `stores ${at.split('/').at(-1)} ${seq} ${id.slice(0, 8)} by ${author.slice(-8)} ${JSON.stringify(fields)}`,
    );
  }

  versionsAt(at: string): readonly Version[] {
    return [...this.#records.values()].filter((one) => one.at === at && !one.isCompaction);
  }

  storedAt({ id }: Version): number {
    return this.#storedAt.get(id) ?? 0;
  }

  /** Includes the version itself. */
  #ancestorsOf(id: VersionId): ReadonlySet<VersionId> {
    return this.#ancestors.getOrInsertComputed(id, () => {
      const parents = this.#records.get(id)?.parents ?? [];
      return new Set([id, ...parents.flatMap((parent) => [...this.#ancestorsOf(parent)])]);
    });
  }

  /** Checks that no head of a host is an ancestor of another one. */
  async checkHeads({ service, host }: Process, at: string): Promise<void> {
    if (service === undefined) return;
    const { end } = service.store;
    const heads = await service.store.topHeads(at, 64);
    if (service.store.end !== end || this.#world.checker.stats.disks > 0) return;
    for (const head of heads) {
      const later = heads.find(({ id }) => id !== head.id && this.#ancestorsOf(id).has(head.id));
      if (later)
        this.#fail(`${host.name} has ${label(head)} as a head next to its descendant ${later.seq}`);
    }
  }

  async lacksContent(services: readonly Service[]): Promise<boolean> {
    for (const { store, contents, purges } of services) {
      for await (const { pin } of store.feed(0))
        if (pin !== null && !(await contents.has(pin)) && !(await purges.isRevoked(pin)))
          return true;
    }
    return false;
  }

  /** @param keptBy the least number of versions that the clients have asked an address to keep. */
  async checkConverged(
    services: readonly Service[],
    keptBy: (at: string) => number,
  ): Promise<void> {
    const [first] = services as [Service];
    const live = await Array.fromAsync(first.store.feed(0));
    const conflicts = new Map<object, number>();
    for (const [at, records] of Map.groupBy(this.#records.values(), ({ at }) => at)) {
      const kept = live.filter((version) => version.at === at);
      await this.#checkAgreement(services, at, kept, conflicts);
      if (this.#world.checker.stats.disks > 0) continue;
      this.#checkKept(records, kept, keptBy(at));
      const heads = await first.store.topHeads(at, 64);
      const versions = this.versionsAt(at);
      for (const version of versions) {
        const hasChild = versions.some(({ parents }) => parents.includes(version.id));
        const isHead = heads.some(({ id }) => id === version.id);
        const isCopy = versions.some((other) => other !== version && areDuplicates(other, version));
        if (hasChild && isHead) this.#fail(`${label(version)} has a child, but is a head`);
        if (!hasChild && !isHead && !isCopy) this.#fail(`${label(version)} is no longer a head`);
      }
    }
    for (const [i, service] of services.entries()) {
      const { total } = service.store;
      if (total.conflicts !== (conflicts.get(service.store) ?? 0))
        this.#fail(`h${i + 1} counts ${total.conflicts} addresses with conflicts`);
      await this.#checkContents(i, service, live);
    }
  }

  /** Describes the records that only some hosts have. */
  differences(): string {
    const { hosts } = this.#world;
    const lines = [...this.#records.values()].flatMap((one) => {
      const holders = hosts.filter(({ disk }) => disk.contents.has(`i/${one.id}`));
      if (holders.length % hosts.length === 0) return [];
      return `; ${one.isCompaction ? 'the compaction at ' : ''}${label(one)} is on ${holders.map(({ name }) => name)}`;
    });
    return lines.join('');
  }

  async #checkAgreement(
    services: readonly Service[],
    at: string,
    kept: readonly Version[],
    conflicts: Map<object, number>,
  ) {
    const states = await Promise.all(
      services.map(async ({ store }) => {
        const latest = await store.latest(parseSeries(at));
        const all = await store.topHeads(at, 64);
        conflicts.set(store, (conflicts.get(store) ?? 0) + Number(all.length > 1));
        const heads = all.map(({ seq, id }) => `${seq} ${id.slice(0, 8)}`);
        const { versions, floor } = await store.history(at);
        if (versions !== kept.length)
          this.#fail(`${at} counts ${versions} of ${kept.length} versions`);
        if (latest?.id !== kept.toSorted(byRank)[0]?.id)
          this.#fail(`${at} has the wrong latest version`);
        if ((latest?.open ?? 0) !== all.length)
          this.#fail(`${at} counts ${latest?.open} heads: ${heads}`);
        const covered = kept.find(
          (one) => !one.isPurge && one.seq < (latest?.seq ?? 0) && covers(floor, one),
        );
        if (covered) this.#fail(`${label(covered)} is covered, but not dropped`);
        return JSON.stringify({ heads, keep: floor?.keep ?? 0, addresses: store.total.addresses });
      }),
    );
    if (new Set(states).size > 1) this.#fail(`hosts disagree about ${at}: ${states.join(' ')}`);
  }

  /** Checks that exactly the covered versions are dropped, and that a floor's writer had seen each. */
  #checkKept(records: readonly Version[], kept: readonly Version[], keep: number): void {
    const versions = records.filter(({ isCompaction }) => !isCompaction).sort(byRank);
    const latestSeq = versions[0]?.seq ?? 0;
    const floor = records.map((one) => one.floor).reduce(mergeFloors, undefined);
    const dropped = versions.filter(({ id }) => !kept.some((one) => one.id === id));
    const seen = new Set(
      records.flatMap(({ id, floor }) => (floor ? (this.#seenBy.get(id) ?? id) : [])),
    );
    for (const id of seen) {
      const version = this.#records.get(id);
      // A child of one copy of a write supersedes all of them.
      const copies = versions.filter((one) => version && areDuplicates(one, version));
      for (const next of [...(version?.parents ?? []), ...copies.map(({ id }) => id)])
        seen.add(next);
    }
    this.#world.checker.stats.dropped += dropped.length;
    for (const version of dropped) {
      if (version.isPurge || version.seq > latestSeq - keep || !covers(floor, version))
        this.#fail(`${label(version)} is lost`);
      if (!seen.has(version.id))
        this.#fail(`${label(version)} was dropped, but no floor's writer had seen it`);
    }
  }

  /** Checks purges next to gaps, and that a dropped version leaves no rows. */
  async #checkContents(i: number, { purges, contents }: Service, live: readonly Version[]) {
    const { disk, name } = this.#world.hosts[i]!;
    const isIntact = this.#world.checker.stats.disks === 0;
    const needed = new Set<string>();
    for (const version of live) {
      const { id, at, pin } = version;
      if (pin === null) continue;
      const markers = live.filter((one) => one.isPurge && one.at === at);
      const isPurged = (await purges.markerOf(version)) !== undefined;
      const fail = (text: string) =>
        this.#world.checker.fail('A10', `${label(version)} ${text} on ${name}`);
      if (!isPurged) needed.add(pin);
      if (isIntact && !isPurged && markers.some((one) => this.#ancestorsOf(one.id).has(id)))
        fail('is not purged');
      if (!markers.every((one) => this.#ancestorsOf(id).has(one.id))) continue;
      if (isPurged) fail('follows all markers, but is purged');
      if (isIntact && !(await contents.has(pin))) fail('has lost its content');
    }
    const ids = new Set<string>(live.map(({ id }) => id));
    const pins = new Set<string | null>(live.map(({ pin }) => pin));
    const requests = new Set<string | undefined>(live.map(({ request }) => request));
    const none = new Set<string>();
    const allowed = { 'c/': needed, 'k/': needed, 'r/': requests, 'z/v/': ids, 'z/p/': pins };
    const empty = ['y/', 'd/', 'z/c/', 'z/t/', 'z/e/', 'z/s'].map(
      (prefix) => [prefix, none] as const,
    );
    for (const [prefix, names] of [...Object.entries(allowed), ...empty]) {
      // A crash between a deletion and `beforeDelete` leaves these.
      if (/^z.[vp]/.test(prefix) && this.#world.crashes > 0) continue;
      const key = disk.keys(prefix).find((one) => !names.has(one.slice(prefix.length)));
      if (key !== undefined) this.#fail(`${name} still has the row ${key}`);
    }
  }

  #fail(message: string): never {
    return this.#world.checker.fail('A13', message);
  }
}
