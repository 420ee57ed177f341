/**
 * Finds keys that need maintenance: the shares are due for a refresh, this host's share is missing,
 * or a holder has left the cluster. Used by the refresh job, status warnings and the backup check.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import type { KeyEntry } from './keyring.ts';
import type { ShareStanding } from './share-book.ts';

/** The facts about a key that determine whether it needs maintenance. */
export interface KeyAge {
  readonly keyId: string;
  readonly name: string;
  readonly epoch: number;
  /** Age of the current shares, computed on each access. */
  readonly ageMs: number;
  /** Status of this host's share. */
  readonly standing: ShareStanding;
  /** Whether this host has the current share on disk, and therefore needs a backup. */
  readonly stored: boolean;
  /** Holders that are no longer cluster members. */
  readonly gone: readonly PeerId[];
  /** Number of removed holders that would have to rejoin before the key can sign again. */
  readonly lacks: number;
  /** Whether enough other holders are still members to repair this host's share. */
  readonly repairable: boolean;
  /** Whether all parties are persistent. Otherwise the key cannot be refreshed. */
  readonly durable: boolean;
}

/**
 * Computes the maintenance facts for one key.
 * @param isMember tests against the current roster.
 */
export const keyAge = (
  { key: { keyId, name, epoch, parties, threshold }, sinceMs }: KeyEntry,
  { self, standing }: { readonly self: PeerId; readonly standing: ShareStanding },
  wallMs: () => number,
  isMember: (peer: PeerId) => boolean,
): KeyAge => {
  const gone = parties.flatMap(({ peerId }) => (isMember(peerId) ? [] : peerId));
  const there = parties.length - gone.length;
  const own = parties.find(({ peerId }) => peerId === self);
  const others = own === undefined || gone.includes(self) ? there : there - 1;
  return {
    keyId,
    name,
    epoch,
    standing,
    get ageMs() {
      return Math.max(0, wallMs() - sinceMs);
    },
    lacks: Math.max(0, threshold - there),
    stored: standing === 'active' && own?.role === 'persistent',
    repairable: others >= threshold,
    gone,
    durable: parties.every(({ role }) => role === 'persistent'),
  };
};

/**
 * Returns the keys that are due for a refresh. A key with removed holders needs a reshare instead.
 */
export const dueKeys = (keys: readonly KeyAge[], everyMs: number): readonly KeyAge[] =>
  keys.filter(({ ageMs, gone, durable }) => durable && ageMs >= everyMs && gone.length === 0);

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

/** @param everyMs the refresh interval, or undefined if automatic refresh is off. */
export function validityOf(ageMs: number, everyMs = YEAR_MS): Validity {
  if (ageMs >= everyMs) return 'expired';
  return ageMs >= everyMs - Math.min(NOTICE_MS, everyMs / 4) ? 'expiring' : 'active';
}

/** The reshare command to suggest, with placeholders for the threshold and holders. */
export const reshareCommand = ({ name }: Pick<KeyAge, 'name'>): string =>
  `bzzz key reshare ${name} --threshold T --participants PEER,...`;

/** Advice for when too few other holders remain to repair a share. */
export const WITHOUT_REPAIR = 'restore a backup of that host that has the share, or make a new key';

/** Kinds of problem, worded to follow "N more keys". */
type Trouble =
  | 'have lost their share here'
  | 'have a share of an older epoch here'
  | 'cannot sign, because holders were removed'
  | 'have holders that were removed'
  | 'were not refreshed in time';

/**
 * Returns one message per problem, telling the operator what to do. If many keys have the same
 * problem, only the first few are named.
 * @param everyMs the refresh interval, or undefined if automatic refresh is off.
 * @param host this host's name, for use in the suggested commands.
 */
export function keyReminders(
  keys: readonly KeyAge[],
  everyMs: number | undefined,
  host: string,
): readonly string[] {
  const troubles = keys.flatMap((key) => troublesOf(key, everyMs, host));
  const found = Map.groupBy(troubles, ([trouble]) => trouble);
  return [...found].flatMap(([trouble, all]) => {
    const sentences = all.map(([, sentence]) => sentence);
    if (sentences.length <= MANY) return sentences;
    const more = counted(sentences.length - NAMED, 'more key', 'more keys');
    return [...sentences.slice(0, NAMED), `${more} ${trouble}: \`bzzz key ls\``];
  });
}

/** If more keys than this share a problem, only {@link NAMED_KEYS} of them are listed. */
const MANY = 8;
const NAMED = 3;

const NONE: readonly never[] = [];

function troublesOf(
  key: KeyAge,
  everyMs: number | undefined,
  host: string,
): readonly (readonly [Trouble, string])[] {
  const { name, standing, repairable, gone, lacks, durable } = key;
  // Fast path. An open web UI polls this for thousands of keys, most of them healthy.
  if (everyMs === undefined && standing === 'active' && gone.length === 0) return NONE;
  const out: (readonly [Trouble, string])[] = [];
  if (standing === 'lost' || standing === 'stale') {
    const what = standing === 'lost' ? 'lost' : 'of an older epoch';
    const remedy = repairable
      ? `: \`bzzz key repair ${name} ${host}\``
      : `, and the others are too few to rebuild it: ${WITHOUT_REPAIR}`;
    const trouble =
      standing === 'lost' ? 'have lost their share here' : 'have a share of an older epoch here';
    out.push([trouble, `the share of key ${name} here is ${what}${remedy}`]);
  }
  if (lacks > 0) {
    const who = `${lacks} of its removed holders`;
    const remedy = `invite ${who} again (\`bzzz invite\`), or make a new key`;
    out.push(['cannot sign, because holders were removed', `key ${name} cannot sign: ${remedy}`]);
  } else if (gone.length > 0) {
    const remedy = `\`${reshareCommand({ name })}\``;
    const sentence = `key ${name} has holders that were removed: ${remedy}`;
    out.push(['have holders that were removed', sentence]);
  }
  if (durable && everyMs !== undefined && key.ageMs >= everyMs) {
    const sentence = `key ${name} was not refreshed for ${days(key.ageMs)}`;
    out.push(['were not refreshed in time', `${sentence}: \`bzzz key refresh ${name}\``]);
  }
  return out;
}

const days = (ms: number): string =>
  ms < DAY_MS ? `${Math.floor(ms / 1_000)} s` : `${Math.floor(ms / DAY_MS)} days`;
