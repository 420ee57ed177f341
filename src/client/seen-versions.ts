/**
 * Tracks the record versions that the client has seen, so that reads are monotonic and watch events
 * are not repeated after a failover to another daemon. Pure.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import type { BzzzError } from '../base/errors.ts';
import { canonicalAddress } from './addresses.ts';
import type { Base } from './outbox-policy.ts';
import type { Content } from './types.ts';

const MAX_ADDRESSES = 10_000;
const MAX_VERSIONS = 65_536;

export interface SeenVersion {
  readonly address: string;
  readonly version: number;
  readonly pin: string | null;
  readonly kind: 'put' | 'rm' | 'conflict';
  readonly writeId?: string;
  readonly repeated?: true;
  readonly lagged?: true;
}

/** The highest version that this program has seen at each address. */
export class SeenVersions {
  readonly #versions = new BoundedMap<string, Base>(MAX_ADDRESSES);

  /** Returns 0 if no version has been seen. */
  at(address: string): number {
    return this.baseAt(address).ifVersion;
  }

  /** Of two versions with the same number, returns the one that was seen last. */
  baseAt(address: string): Base {
    return this.#versions.get(canonicalAddress(address) ?? '') ?? { ifVersion: 0 };
  }

  /** @param pin is null for a deletion, and undefined if it is unknown. */
  note(address: string, version: number | null, pin: Base['ifPin']): void {
    const canonical = canonicalAddress(address);
    if (canonical === undefined || version === null || version < this.at(address)) return;
    this.#versions.set(canonical, { ifVersion: version, ifPin: pin });
  }
}

/** Deduplicates the events of one watch stream across hosts. */
export class VersionDeduplicator {
  readonly #newest = new BoundedMap<string, number>(MAX_ADDRESSES);
  readonly #versions = new BoundedMap<string, true>(MAX_VERSIONS);
  /** The write in the last delivered event of each address, unless that was a conflict. */
  readonly #current = new BoundedMap<string, string>(MAX_ADDRESSES);
  readonly #writes = new BoundedMap<string, true>(MAX_VERSIONS);
  /** By address, a number for which two hosts reported different versions as the latest. */
  readonly #disputed = new BoundedMap<string, number>(MAX_ADDRESSES);

  /** The versions of a listing, until their address has an event. The other maps could not hold all. */
  readonly #listed: Map<string, SeenVersion>;

  /** @param listed the versions that the program already has. */
  constructor(listed: readonly Pick<Content, 'address' | 'version' | 'pin'>[] = []) {
    this.#listed = new Map(
      listed.map(({ address, version, pin }) => [
        address,
        { address, version: version ?? 0, pin, kind: 'put' },
      ]),
    );
  }

  /**
   * Returns the event to deliver, if any. A second version with the newest number is a conflict,
   * even if its host does not have the first yet. That host's own `conflict` is delivered too,
   * because a read before it may have returned the loser.
   */
  accept<Event extends SeenVersion>(received: Event): Event | undefined {
    const { address, version, kind } = received;
    const listed = this.#listed.get(address);
    if (listed && this.#listed.delete(address)) this.isNew(listed);
    const newest = this.#newest.get(address);
    const event = withLag(received, newest);
    const isTie = version === newest;
    const isNew = this.isNew(event);
    if (kind === 'conflict')
      return isNew || (isTie && this.#disputed.get(address) === version) ? event : undefined;
    if (!isNew) return undefined;
    if (!isTie) return event;
    this.#disputed.set(address, version);
    this.#current.set(address, '');
    return { ...event, kind: 'conflict' };
  }

  /**
   * Returns true the first time that a write is seen, unless it is already superseded. Hosts can
   * give a retried write different numbers. It is new again only if it may have displaced another.
   */
  isNew({ address, version, pin, kind, writeId, repeated }: SeenVersion): boolean {
    const id = `${address} ${version} ${pin}`;
    const write = writeId === undefined ? id : `${address} ${writeId} ${pin}`;
    const newest = this.#newest.get(address) ?? 0;
    if (this.#versions.get(id) === true && repeated !== true) return false;
    // Drop versions older than the newest one. New conflicts are kept, because they are concurrent
    // with it rather than superseded.
    if (version < newest && (kind !== 'conflict' || this.#writes.get(write) === true)) return false;
    this.#versions.set(id, true);
    this.#writes.set(write, true);
    this.#newest.set(address, Math.max(newest, version));
    if (this.#current.get(address) === write) return false;
    this.#current.set(address, kind === 'conflict' ? '' : write);
    return true;
  }
}

/** A host can only suspect that versions were skipped. A client that has seen an earlier one knows. */
function withLag<Event extends SeenVersion>(event: Event, newest: number | undefined): Event {
  const { lagged, ...rest } = event;
  const isLagged = newest === undefined ? lagged && event.version > 1 : event.version > newest + 1;
  return (isLagged ? { ...rest, lagged: true } : rest) as Event;
}

/** Returns the version in a GONE error, or null for any other error or if there is none. */
export const goneVersion = ({ code, details }: BzzzError): number | null =>
  code === 'GONE' && typeof details.version === 'number' ? details.version : null;

/**
 * Returns the version that a write must replace if a read's error says that the file does not exist: 0,
 * or that of its deletion. Missing content causes the same error codes.
 */
export function absentVersion(error: BzzzError): number | undefined {
  const { code, details } = error;
  if (details.lost === true || 'time' in details) return undefined;
  if (code === 'NOT_FOUND') return details.version === undefined ? 0 : undefined;
  return goneVersion(error) ?? undefined;
}
