/**
 * Resolves the version selector of an address (its *temporal*), such as a number or a time, to a
 * version.
 *
 * Versions form a DAG, like Git commits. The *mainline* of an address is its first-parent history,
 * from the latest version back to the first that is kept, and contains each sequence number exactly once. When a
 * partition heals, a different branch can become the mainline, so a number may then refer to a
 * different version. A pin (content CID) always refers to the same bytes.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { type Address, type ConcreteAddress, format, series } from '../../address.ts';
import type { BaseVersion, Temporal } from '../../temporal.ts';
import { formatTemporal } from '../../temporal.ts';
import type { LatestEntry } from './address-index.ts';
import { covers, type Floor, firstKept } from './floor.ts';
import { missingVersion } from './rows.ts';
import type { Rank, Version } from './version.ts';

/** The reads of `VersionStore` that finding a version needs. */
export interface ReadableVersions {
  latest(address: Address): Promise<LatestEntry | undefined>;
  version(id: Version['id']): Promise<Version | undefined>;
  withNumber(at: string, seq: number): AsyncIterable<Version>;
  floorOf(at: string): Promise<Floor | undefined>;
}

/**
 * @param latestId saves a read if the caller has already looked up the latest version.
 * @returns undefined if the address has no versions.
 * @throws the error of `Mainline.notFound`.
 */
export async function findVersion(
  store: ReadableVersions,
  address: ConcreteAddress,
  nextTurn: NextTurn,
  latestId?: Version['id'],
): Promise<Version | undefined> {
  const latest = await (latestId ? required(store, latestId) : latestVersion(store, address));
  if (latest === undefined) return undefined;
  const mainline = new Mainline(store, latest, nextTurn);
  const found = await mainline.find(address.temporal, address.query.base);
  if (found === undefined) throw await mainline.notFound(address);
  return found;
}

/** Returns undefined if the address has no versions. */
export async function latestVersion(
  store: ReadableVersions,
  address: Address,
): Promise<Version | undefined> {
  const entry = await store.latest(address);
  return entry === undefined ? undefined : required(store, entry.id);
}

/** Yields to the event loop. */
type NextTurn = () => Promise<void>;
/** Versions read before yielding to the event loop. */
const YIELD_EVERY = 256;

/** Yields a version and its first-parent ancestors that are kept, in descending order. */
export async function* firstParents(
  store: Pick<ReadableVersions, 'version' | 'floorOf'>,
  latest: Version,
  nextTurn: NextTurn,
): AsyncGenerator<Version> {
  const floor = await store.floorOf(latest.at);
  let at: Version | undefined = latest;
  for (let n = 1; at !== undefined; n++) {
    yield at;
    if (n % YIELD_EVERY === 0) await nextTurn();
    const [parent]: readonly Version['id'][] = at.parents;
    if (parent === undefined) return;
    const { seq }: Version = at;
    at = await store.version(parent);
    // The floor may have risen since it was read.
    if (at === undefined && seq > firstKept(await store.floorOf(latest.at)))
      throw missingVersion(parent);
    if (at !== undefined && covers(floor, at)) return;
  }
}

async function required(
  store: Pick<ReadableVersions, 'version'>,
  id: Version['id'],
): Promise<Version> {
  const found = await store.version(id);
  if (found !== undefined) return found;
  throw missingVersion(id);
}

/** The first-parent history of an address. */
export class Mainline {
  readonly #store: ReadableVersions;
  readonly #latest: Version;
  readonly #nextTurn: NextTurn;
  /** The ids that `withNumber` has visited, so that many lookups walk a long fork only once. */
  readonly #visited = new Map<number, Version['id']>();

  constructor(store: ReadableVersions, latest: Version, nextTurn: NextTurn) {
    this.#store = store;
    this.#latest = latest;
    this.#nextTurn = nextTurn;
  }

  async find(temporal: Temporal, base: BaseVersion | undefined): Promise<Version | undefined> {
    switch (temporal.form) {
      case 'latest':
      case 'history':
        return this.#latest;
      case 'version':
        return this.withNumber(temporal.n);
      case 'back':
        return this.#relative(base, -temporal.n);
      case 'forward':
        return this.#relative(base, temporal.n);
      case 'asOf':
        return this.#first(({ timeMs }) => timeMs <= temporal.atMs);
      case 'pin':
        return this.#first(({ pin }) => pin === temporal.cid);
    }
  }

  async #relative(base: BaseVersion | undefined, distance: number): Promise<Version | undefined> {
    const from = base === undefined ? this.#latest : await this.find(base, undefined);
    return from === undefined ? undefined : this.withNumber(from.seq + distance);
  }

  /**
   * Finds the mainline version with sequence number `n`. A version whose number is unique must be
   * on the mainline. To save reads, this finds the lowest unique number that is at least `n`, and
   * walks back from that version instead of from the latest.
   */
  async withNumber(n: number): Promise<Version | undefined> {
    if (n > this.#latest.seq || n < (await this.first())) return undefined;
    let from = this.#latest;
    for (let seq = n; seq < this.#latest.seq; seq++) {
      const id = this.#visited.get(seq);
      const only = await (id === undefined ? this.#only(seq) : required(this.#store, id));
      if (only === undefined) continue;
      from = only;
      break;
    }
    for await (const version of this.#from(from)) {
      this.#visited.set(version.seq, version.id);
      if (version.seq === n) return version;
    }
    return undefined;
  }

  /** The oldest number that is kept. */
  async first(): Promise<number> {
    const { at, seq } = this.#latest;
    return Math.min(seq, firstKept(await this.#store.floorOf(at)));
  }

  /** The error for a selector that `find` did not find: GONE if it may mean a dropped version. */
  async notFound(address: ConcreteAddress): Promise<BzzzError> {
    const { temporal, query } = address;
    const first = await this.first();
    const base = query.base?.form === 'version' ? query.base.n : this.#latest.seq;
    const distance = 'n' in temporal ? temporal.n : 0;
    const wanted = { version: distance, back: base - distance, forward: base + distance };
    const seq = temporal.form in wanted ? wanted[temporal.form as keyof typeof wanted] : 1;
    if (seq < 1 || Math.min(seq, base) >= first) return outOfRange(address, this.#latest, first);
    return droppedError(address, first, this.#latest.seq);
  }

  async includes({ seq, id }: Rank): Promise<boolean> {
    return id === (this.#visited.get(seq) ?? (await this.withNumber(seq))?.id);
  }

  #from(version: Version): AsyncGenerator<Version> {
    return firstParents(this.#store, version, this.#nextTurn);
  }

  async #only(seq: number): Promise<Version | undefined> {
    let found: Version | undefined;
    for await (const version of this.#store.withNumber(this.#latest.at, seq)) {
      if (found !== undefined) return undefined;
      found = version;
    }
    return found;
  }

  async #first(matches: (version: Version) => boolean): Promise<Version | undefined> {
    for await (const version of this.#from(this.#latest)) {
      if (matches(version)) return version;
    }
    return undefined;
  }
}

/** The error for an address that selects a version before `first`, or may do so. */
export const droppedError = (address: ConcreteAddress, first: number, last: number): BzzzError =>
  new BzzzError(
    'GONE',
    `version ${formatTemporal(address.temporal)} of ${series(address)} is not kept`,
    {
      why: `the versions before ${first} were dropped`,
      hint: `run \`bzzz history '${series(address)}'\` to list the versions`,
      details: { dropped: true, first, last },
    },
  );

/** The error for an address that selects a version that does not exist. */
function outOfRange(address: ConcreteAddress, { seq, timeMs }: Version, first: number): BzzzError {
  const { temporal } = address;
  const selector = formatTemporal(temporal);
  const at = series(address);
  if (temporal.form === 'asOf') {
    return new BzzzError('TEMPORAL_OUT_OF_RANGE', `${at} did not exist at the specified time`, {
      why: `${seq === 1 ? 'the only version is' : `all ${seq} versions are`} newer than ${selector}`,
      hint: `run \`bzzz history '${at}'\` to list the versions and their timestamps`,
      details: { first, last: seq, newest: new Date(timeMs).toISOString() },
    });
  }
  return new BzzzError(
    'TEMPORAL_OUT_OF_RANGE',
    `version ${selector} not found at ${format(address)}`,
    {
      why:
        seq === first
          ? `only version ${seq} exists`
          : `the available versions are ${first} to ${seq}`,
      hint: `run \`bzzz history '${at}'\` to list the versions`,
      details: { first, last: seq },
    },
  );
}
