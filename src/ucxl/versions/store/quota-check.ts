/**
 * Applies the quotas (quota.ts) to a version that is about to be added.
 * @module
 */
import type { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Room } from '../../../dht/peer-space.ts';
import type { ContentBatch, ContentStore } from './content-store.ts';
import type { Counters } from './counters.ts';
import type { History, HistoryChanges, Size } from './histories.ts';
import {
  contentRoom,
  fairUseError,
  isExempt,
  type Origin,
  type RecordLimits,
  recordQuotaError,
} from './quota.ts';
import { accountText, type Version } from './version.ts';

/** `used` and `histories` include the earlier versions of the same commit. */
export interface QuotaState {
  readonly contents: Pick<ContentStore, 'quotaError' | 'roomFor' | 'usage'>;
  readonly limits: RecordLimits;
  readonly used: Counters['used'];
  readonly histories: HistoryChanges;
}

export interface VersionWrite {
  readonly version: Version;
  readonly origin: Origin;
  readonly content: Uint8Array | undefined;
}

/** Returns the error for a local write whose small content exceeds its author's quota. */
export async function checkContentQuota(
  { version, origin, content }: VersionWrite,
  batch: ContentBatch,
  { contents, histories }: QuotaState,
): Promise<BzzzError | undefined> {
  const { at, pin, author } = version;
  if (origin !== 'own' || pin === null || content === undefined) return undefined;
  const exempt = isExempt(version, await histories.of(at));
  const isAccepted = await batch.accepts(pin, content, author, exempt);
  return isAccepted ? undefined : contents.quotaError(author);
}

/** Returns the error for a version that exceeds any other quota. */
export async function checkQuotas(
  version: Version,
  origin: Origin,
  { contents, limits, used, histories }: QuotaState,
): Promise<BzzzError | undefined> {
  const { at, author, account, size } = version;
  const history = origin === 'own' ? await histories.of(at) : undefined;
  const exempt = isExempt(version, history);
  const error = recordQuotaError(author, origin, used, limits, exempt);
  if (error !== undefined || exempt || history === undefined) return error;
  return checkFairUse(
    history,
    account,
    (name) => histories.ofUser(name),
    ({ records, small }) => {
      const ofRecords: Use = [records, contentRoom(author, used, limits.maxBytes)];
      if (size > LIMITS.contentBytes) return [ofRecords];
      return [ofRecords, [Math.min(small, contents.usage.bytes), contents.roomFor(author)]];
    },
  );
}

/** The bytes that an address or an account uses of one quota, and the room that is left in it. */
type Use = readonly [bytes: number, room: Room];

/**
 * Returns the error for a write whose address or account has used up its part of a quota.
 * @param usesOf selects the quotas that the write needs.
 */
export async function checkFairUse(
  history: Readonly<History>,
  account: Version['account'],
  sizeOf: (account: string) => Promise<Size>,
  usesOf: (size: Size) => readonly Use[],
): Promise<BzzzError | undefined> {
  const check = (kind: 'address' | 'user', who: string, size: Size): BzzzError | undefined =>
    usesOf(size)
      .map(([bytes, room]) => fairUseError(kind, who, bytes, room))
      .find((error) => error !== undefined);
  const error = check('address', history.at, history);
  if (error !== undefined || account === undefined) return error;
  return check('user', accountText(account), await sizeOf(account));
}
