/**
 * Finds the keys whose shares are due for a refresh. Used by the refresh job, status warnings and
 * the snapshot check.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import { run, type Warning, warning } from '../../base/warning.ts';
import type { PartySettings } from '../settings.ts';
import { isRefreshable } from './delegates.ts';
import type { KeyEntry } from './keyring.ts';
import type { ShareStatus } from './share-store.ts';

/** The facts about a key that determine whether it needs maintenance. */
export interface KeyAge {
  readonly keyId: string;
  /** The key's ID if commands would not find the key by name. */
  readonly name: string;
  readonly epoch: number;
  /** Age of the current shares, computed on each access. */
  readonly ageMs: number;
  /** Status of this host's share. */
  readonly status: ShareStatus;
  /** Whether this host has the current share on disk. */
  readonly stored: boolean;
  /** Set if a current snapshot covers the key. */
  readonly isInSnapshot?: true;
  /** Holders that are no longer cluster members. */
  readonly removedHolders: readonly PeerId[];
  /** Whether all holders store their share on disk. Otherwise the key cannot be refreshed. */
  readonly isRefreshable: boolean;
}

/**
 * Computes the maintenance facts for one key.
 * @param isMember whether a peer is currently a member of the cluster.
 */
export const keyAge = (
  { key: { keyId, epoch, parties }, sinceMs }: KeyEntry,
  { self, status, name }: { readonly self: PeerId } & Pick<KeyAge, 'status' | 'name'>,
  wallMs: () => number,
  isMember: (peer: PeerId) => boolean,
  isInSnapshot = false,
): KeyAge => {
  const removedHolders = parties.flatMap(({ peerId }) => (isMember(peerId) ? [] : peerId));
  const own = parties.find(({ peerId }) => peerId === self);
  return {
    keyId,
    name,
    epoch,
    status,
    get ageMs() {
      return Math.max(0, wallMs() - sinceMs);
    },
    stored: status === 'active' && own?.role === 'persistent',
    ...(isInSnapshot && { isInSnapshot }),
    removedHolders,
    isRefreshable: isRefreshable({ parties }),
  };
};

/** The names of the keys whose share on this host no snapshot has in its current state. Memoized. */
export const keysWithoutSnapshot = memoizeWeak((keys: readonly KeyAge[]): readonly string[] =>
  keys.flatMap(({ name, stored, isInSnapshot }) => (stored && !isInSnapshot ? name : [])),
);

const oldestOf = memoizeWeak((keys: readonly KeyAge[]): KeyAge | undefined =>
  keys.reduce((oldest, key) => (oldest && oldest.ageMs >= key.ageMs ? oldest : key), keys[0]),
);

/** The age of the oldest shares, or 0. Takes constant time for a list that it has seen before. */
export const oldestAgeMs = (keys: readonly KeyAge[]): number => oldestOf(keys)?.ageMs ?? 0;

/** Returns the keys whose shares have reached an age. It does not scan the list if none has. */
export const olderThan = (keys: readonly KeyAge[], ageMs = Infinity): readonly KeyAge[] =>
  oldestAgeMs(keys) < ageMs ? [] : keys.filter((key) => key.ageMs >= ageMs);

/**
 * Returns the keys that are due for a refresh. A key with removed holders needs a reshare instead.
 */
export const dueKeys = (keys: readonly KeyAge[], intervalMs: number): readonly KeyAge[] =>
  olderThan(keys, intervalMs).filter(
    ({ removedHolders, isRefreshable }) => isRefreshable && removedHolders.length === 0,
  );

/** Classifies a key by the age of its shares. The key itself never expires. */
export const VALIDITIES = ['active', 'expiring', 'expired'] as const;
export type Validity = (typeof VALIDITIES)[number];

const DAY_MS = 24 * 3_600_000;
/** Age at which shares count as expired if no refresh interval is configured. */
const YEAR_MS = 365 * DAY_MS;
/**
 * Shares are `expiring` during the last week or last quarter of the interval, whichever is shorter.
 */
const NOTICE_MS = 7 * DAY_MS;

const AUTO_REFRESH_MS = 30 * DAY_MS;

/**
 * Returns the interval of the automatic refresh, or undefined if it is off. With `auto`, the time for
 * a retry remains before a key reaches its maximum age.
 * @param isOnByDefault whether `auto` turns it on.
 */
export function refreshInterval(
  { keyRefresh, keyMaxAge = Infinity }: Pick<PartySettings, 'keyRefresh' | 'keyMaxAge'>,
  isOnByDefault: boolean,
): number | undefined {
  if (typeof keyRefresh === 'number') return keyRefresh;
  if (keyRefresh === 'off' || !isOnByDefault) return undefined;
  return Math.min(AUTO_REFRESH_MS, Math.floor((keyMaxAge * 2) / 3));
}

/** @param intervalMs the refresh interval, or undefined if automatic refresh is off. */
export function validityOf(ageMs: number, intervalMs = YEAR_MS): Validity {
  if (ageMs >= intervalMs) return 'expired';
  return ageMs >= intervalMs - Math.min(NOTICE_MS, intervalMs / 4) ? 'expiring' : 'active';
}

/** If more keys than this are overdue, only {@link NAMED_KEYS} of them are listed. */
const MAX_LISTED_KEYS = 8;
const NAMED_KEYS = 3;

/**
 * Returns warnings about the keys that the automatic refresh has missed.
 * @param intervalMs the refresh interval, or undefined if automatic refresh is off.
 */
export function refreshReminders(
  keys: readonly KeyAge[],
  intervalMs = Infinity,
): readonly Warning[] {
  const due = dueKeys(keys, intervalMs);
  const named =
    due.length <= MAX_LISTED_KEYS
      ? due
      : due.toSorted((a, b) => b.ageMs - a.ageMs).slice(0, NAMED_KEYS);
  const messages = named.map(({ name, ageMs }) =>
    warning(
      'key-refresh-due',
      `key ${name} has not been refreshed for ${formatAge(ageMs)}`,
      run(`bzzz key refresh ${name}`),
    ),
  );
  if (named === due) return messages;
  const more = counted(due.length - NAMED_KEYS, 'more key');
  return [
    ...messages,
    warning('key-refresh-due', `${more} are overdue for a refresh`, run('bzzz key ls')),
  ];
}

const formatAge = (ms: number): string =>
  ms < DAY_MS ? `${Math.floor(ms / 1_000)} s` : counted(Math.floor(ms / DAY_MS), 'day');
