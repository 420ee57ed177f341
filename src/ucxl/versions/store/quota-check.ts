/**
 * Applies the quotas (quota.ts) to a version that is about to be added.
 * @module
 */
import type { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { ContentBatch, ContentStore } from './content-store.ts';
import type { Counters } from './counters.ts';
import type { HistoryChanges, Size } from './histories.ts';
import {
  contentRoom,
  fairUseError,
  isExempt,
  type Origin,
  type RecordLimits,
  recordQuotaError,
} from './quota.ts';
import type { Version } from './version.ts';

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
  const { at, author, by, size } = version;
  const history = origin === 'own' ? await histories.of(at) : undefined;
  const exempt = isExempt(version, history);
  const error = recordQuotaError(author, origin, used, limits, exempt);
  if (error !== undefined || exempt || history === undefined) return error;
  const room = contentRoom(author, used, limits.maxBytes);
  const check = (kind: 'address' | 'user', who: string, { records, small }: Size) =>
    fairUseError(kind, who, records, room) ??
    (size > LIMITS.contentBytes
      ? undefined
      : fairUseError(kind, who, Math.min(small, contents.usage.bytes), contents.roomFor(author)));
  return (
    check('address', at, history) ??
    (by === undefined ? undefined : check('user', `user ${by}`, await histories.ofUser(by)))
  );
}
