/**
 * Resolves the temporal part of an address, such as a version number or a time, to a version.
 *
 * The *mainline* of an address is its first-parent history, from the latest version back to version
 * 1. It contains each sequence number exactly once. When a partition heals, a number may therefore
 * refer to a different version than before. A pin (content CID) always refers to the same bytes.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { type Address, type ConcreteAddress, format, series } from '../address.ts';
import type { BaseVersion, Temporal } from '../temporal.ts';
import { formatTemporal } from '../temporal.ts';
import { missing, type VersionStore } from './store.ts';
import type { Version } from './version.ts';

export type ReadableVersions = Pick<VersionStore, 'head' | 'open' | 'version' | 'withNumber'>;

/**
 * @returns undefined if the address has no versions.
 * @throws TEMPORAL_OUT_OF_RANGE, with the range that exists.
 */
export async function findVersion(
  store: ReadableVersions,
  address: ConcreteAddress,
  nextTurn: NextTurn,
): Promise<Version | undefined> {
  const newest = await newestAt(store, address);
  if (newest === undefined) return undefined;
  const found = await new Line(store, newest, nextTurn).find(address.temporal, address.query.base);
  if (found === undefined) throw outOfRange(address, newest);
  return found;
}

/** Returns undefined if the address has no versions. */
export async function newestAt(
  store: ReadableVersions,
  address: Address,
): Promise<Version | undefined> {
  const head = await store.head(address);
  return head === undefined ? undefined : required(store, head.id);
}

/** Yields to the event loop. */
type NextTurn = () => Promise<void>;
/** Versions read before yielding to the event loop. */
const PER_TURN = 256;

/** Yields a version and its first-parent ancestors, in descending order. */
export async function* lineFrom(
  store: Pick<VersionStore, 'version'>,
  newest: Version,
  nextTurn: NextTurn,
): AsyncGenerator<Version> {
  let at: Version | undefined = newest;
  for (let n = 1; at !== undefined; n++) {
    yield at;
    if (n % PER_TURN === 0) await nextTurn();
    const [parent]: readonly Version['id'][] = at.parents;
    at = parent === undefined ? undefined : await required(store, parent);
  }
}

async function required(store: Pick<VersionStore, 'version'>, id: Version['id']): Promise<Version> {
  const found = await store.version(id);
  if (found !== undefined) return found;
  throw missing(id);
}

/** The first-parent history of an address. */
export class Line {
  readonly #store: ReadableVersions;
  readonly #newest: Version;
  readonly #nextTurn: NextTurn;

  constructor(store: ReadableVersions, newest: Version, nextTurn: NextTurn) {
    this.#store = store;
    this.#newest = newest;
    this.#nextTurn = nextTurn;
  }

  async find(temporal: Temporal, base: BaseVersion | undefined): Promise<Version | undefined> {
    switch (temporal.form) {
      case 'latest':
      case 'history':
        return this.#newest;
      case 'version':
        return this.withNumber(temporal.n);
      case 'back':
        return this.#beside(base, -temporal.n);
      case 'forward':
        return this.#beside(base, temporal.n);
      case 'asOf':
        return this.#first(({ timeMs }) => timeMs <= temporal.atMs);
      case 'pin':
        return this.#first(({ pin }) => pin === temporal.cid);
    }
  }

  async #beside(base: BaseVersion | undefined, distance: number): Promise<Version | undefined> {
    const from = base === undefined ? this.#newest : await this.find(base, undefined);
    return from === undefined ? undefined : this.withNumber(from.seq + distance);
  }

  /**
   * Finds the mainline version with sequence number `n`. A version whose number is unique must be
   * on the mainline, so the walk starts at the nearest such version instead of at the latest.
   */
  async withNumber(n: number): Promise<Version | undefined> {
    if (n < 1 || n > this.#newest.seq) return undefined;
    let from = this.#newest;
    for (let seq = n; seq < this.#newest.seq; seq++) {
      const only = await this.#only(seq);
      if (only === undefined) continue;
      from = only;
      break;
    }
    for await (const version of this.#from(from)) if (version.seq === n) return version;
    return undefined;
  }

  #from(version: Version): AsyncGenerator<Version> {
    return lineFrom(this.#store, version, this.#nextTurn);
  }

  async #only(seq: number): Promise<Version | undefined> {
    let found: Version | undefined;
    for await (const version of this.#store.withNumber(this.#newest.at, seq)) {
      if (found !== undefined) return undefined;
      found = version;
    }
    return found;
  }

  async #first(is: (version: Version) => boolean): Promise<Version | undefined> {
    for await (const version of this.#from(this.#newest)) {
      if (is(version)) return version;
    }
    return undefined;
  }
}

/** The error for an address that selects a version that does not exist. */
export function outOfRange(address: ConcreteAddress, { seq, timeMs }: Version): BzzzError {
  const { temporal } = address;
  const what = formatTemporal(temporal);
  const at = series(address);
  if (temporal.form === 'asOf') {
    return new BzzzError('TEMPORAL_OUT_OF_RANGE', `${at} has no version of that time`, {
      why: `its ${seq} versions are all younger than ${what}`,
      hint: `\`bzzz history '${at}'\` lists them with their times`,
      details: { first: 1, last: seq, newest: new Date(timeMs).toISOString() },
    });
  }
  return new BzzzError('TEMPORAL_OUT_OF_RANGE', `no version ${what} at ${format(address)}`, {
    why: seq === 1 ? 'there is one version, number 1' : `there are versions 1 to ${seq}`,
    hint: `\`bzzz history '${at}'\` lists them`,
    details: { first: 1, last: seq },
  });
}
