/**
 * Finds out whether any member has the content of a version. Content is *lost* only if every member
 * has responded without a complete copy. Until then it is *unreachable*.
 *
 * A member stores content before the version that refers to it, and keeps it while others copy it.
 * Content that is still being replicated is therefore found at its source.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Blocks } from '../../dht/blocks/blocks.ts';
import type { Exchange } from './exchange.ts';
import type { ContentStore } from './store/content-store.ts';

export interface LocateDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly contents: Pick<ContentStore, 'has'>;
  readonly exchange: Pick<Exchange, 'fetcher' | 'syncPeers'>;
  readonly blocks?: Pick<Blocks, 'has' | 'survey'>;
}

export interface ContentRef {
  readonly pin: string;
  readonly size: number;
}

export interface LocateOptions {
  /** Members whose copies do not count, which may include this host. */
  readonly without?: readonly PeerId[];
  /** Members that have failed to respond, and are not asked again. The search adds to this set. */
  readonly silent?: Set<PeerId>;
  readonly signal: AbortSignal;
}

export type Absence = 'lost' | 'unreachable';

/** The most contents for one call. Members respond with the small ones, which then take 8 MiB. */
export const LOCATE_BATCH = 256;

/**
 * Asks the members about the contents that this host lacks, all in one request of each kind.
 * @returns the contents that no member has confirmed, by pin.
 * @throws DISK_FAILED; the reason of `signal`.
 */
export async function findAbsent(
  { self, members, contents, exchange, blocks }: LocateDeps,
  wanted: readonly ContentRef[],
  { without = [], silent = new Set(), signal }: LocateOptions,
): Promise<ReadonlyMap<string, Absence>> {
  const isHere = async ({ pin }: ContentRef): Promise<boolean> =>
    !without.includes(self) && (blocks?.has(pin) === true || contents.has(pin));
  const here = await Promise.all(wanted.map(isHere));
  const lacking = wanted.filter((_, i) => !here[i]);
  if (lacking.length === 0) return new Map();
  const peers = members().filter((peer) => peer !== self && !without.includes(peer));
  const online = exchange.syncPeers();
  for (const peer of peers) if (!online.includes(peer)) silent.add(peer);

  const small = lacking.filter(({ size }) => size <= LIMITS.contentBytes).map(({ pin }) => pin);
  const skipped = new Set([...without, ...silent]);
  const fetched = await exchange.fetcher.findAll(new Set(small), skipped, signal);
  for (const peer of peers) if (skipped.has(peer)) silent.add(peer);

  // Small content that parses as a block list is stored as blocks too.
  const rest = lacking.map(({ pin }) => pin).filter((pin) => !fetched.has(pin));
  const asked = peers.filter((peer) => !silent.has(peer));
  const survey = await blocks?.survey(rest, asked, signal);
  signal.throwIfAborted();
  for (const peer of survey?.silent ?? []) silent.add(peer);
  const absence = peers.some((peer) => silent.has(peer)) ? 'unreachable' : 'lost';
  return new Map(rest.filter((pin) => !survey?.held.has(pin)).map((pin) => [pin, absence]));
}
