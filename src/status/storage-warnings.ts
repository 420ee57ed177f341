/**
 * Warnings about full stores, missing replicas, and losses in the audit log and the daemon's log. Pure.
 * @module
 */

import type { AuditState } from '../audit/audit-log.ts';
import type { PeerId } from '../base/brands.ts';
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import type { BzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import { type Fix, quoting, run, type Warning, warning } from '../base/warning.ts';
import type { Blocks } from '../dht/blocks/blocks.ts';
import type { ReplicaCounts } from '../dht/blocks/replica-ledger.ts';
import type { ValidatingDatastore } from '../dht/storage/validating-datastore.ts';
import { FIRST_REJECTION, type Forecast } from '../node/records/growth.ts';
import type { LogLosses } from '../system/log/buffer.ts';
import { largestText } from '../ucxl/versions/largest-addresses.ts';
import { NEARLY_FULL } from '../ucxl/versions/store/quota.ts';
import type { AddressSize } from '../ucxl/versions/store/store.ts';
import type { VersionStats } from '../ucxl/versions/versions.ts';

/** Warns when the record store is 80 % full, before records are evicted or rejected. */
export function recordStoreWarnings(
  usage: Pick<ValidatingDatastore['space'], 'fullness' | 'isNearlyFull'>,
): readonly Warning[] {
  if (!usage.isNearlyFull) return [];
  const { part, largest } = usage.fullness;
  const full = `the record store is ${Math.floor(100 * part)}% full`;
  if (largest === undefined)
    return [
      warning(
        'record-store-full',
        `${full} and will reject new content at 100%`,
        'write fewer records until older ones have expired',
      ),
    ];
  const { writer, records } = largest;
  return [
    warning(
      'record-store-full',
      `${full} and will evict the oldest results at 100% (${writer} wrote the most records, ${records})`,
      'raise dht.capacity, save any old results that you still need, or add record-store-full to node.ignore_warnings',
    ),
  ];
}

/** @param refusal why the disk reserve declines replicas, if it does. */
export function reserveWarnings(refusal: BzzzError | undefined): readonly Warning[] {
  if (refusal === undefined) return [];
  return [
    warning(
      'storage-full',
      `the disk of the data directory is too full for new replicas (${refusal.why})`,
      quoting('free up disk space, or run', 'bzzz rm --purge PATH', ' to erase unneeded files'),
    ),
  ];
}

const percent = (part: number): string => `${Math.floor(100 * part)}%`;
const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 1_048_576)} MiB`;

/** A store that will be full within this time gets a warning. */
const FORECAST_MS = 7 * 86_400_000;

const STORE_NAMES = {
  records: 'version records',
  contents: 'small content',
  large: 'large content',
} as const;

function compactFix(largest: readonly AddressSize[]): Fix {
  const which = largest.length === 0 ? '' : `; the largest files are ${largestText(largest)}`;
  return run(
    'bzzz compact PATH --keep N',
    ` to drop old versions, or raise storage.capacity on every host${which}`,
  );
}

/** Whether a store has a warning that names the largest addresses. */
export const namesAddresses = ({ store, part, fullInMs }: Forecast): boolean =>
  store !== 'large' && (part >= NEARLY_FULL || fullInMs <= FORECAST_MS);

/** Warns days before a store is full. From 80 %, the other warnings take over. */
export function growthWarnings(
  forecasts: readonly Forecast[],
  addresses: readonly AddressSize[],
): readonly Warning[] {
  return forecasts.flatMap(({ store, part, fullInMs }) => {
    if (part >= NEARLY_FULL || fullInMs > FORECAST_MS) return [];
    return warning(
      'storage-filling',
      `the storage for ${STORE_NAMES[store]} is ${percent(part)} full, and can reject writes in ${durationText(fullInMs)} at the current rate`,
      compactFix(store === 'large' ? [] : addresses),
    );
  });
}

/**
 * Warns when the space for version records, or for the small contents of versions, is nearly full.
 * Names the author that uses the most space.
 */
export function versionWarnings(
  usage: VersionStats['usage'],
  nameOf: (peer: PeerId) => string,
  addresses: readonly AddressSize[],
): readonly Warning[] {
  const remedy = compactFix(addresses);
  return (['records', 'contents'] as const).flatMap((store) => {
    const { part, bytes, largest } = usage[store];
    const what = STORE_NAMES[store];
    if (part < NEARLY_FULL || largest === undefined) return [];
    const name = nameOf(largest.author);
    const taken = mebibytes(largest.bytes);
    const isShare = 2 * largest.bytes > bytes;
    const found = isShare
      ? `${name} has used ${percent(part)} (${taken}) of its quota for ${what}`
      : `the storage for ${what} is ${percent(part)} full (${name} uses the most, ${taken})`;
    return warning(
      'storage-full',
      `${found}, and new writes can be rejected from ${percent(FIRST_REJECTION)}`,
      remedy,
    );
  });
}

/**
 * Warns when this host's store for large content is nearly full, or when this host has nearly used
 * up the space that another host grants it.
 */
export function contentWarnings(
  self: PeerId,
  {
    usage,
    own,
  }: {
    readonly usage: Blocks['usage'];
    readonly own: Pick<Blocks['own'], 'bytesByHolder' | 'listOrphaned'>;
  },
  shareOn: (peer: PeerId) => number | undefined,
  nameOf: (peer: PeerId) => string,
): readonly Warning[] {
  const out: Warning[] = [];
  const { part, largest } = usage;
  if (part >= NEARLY_FULL && largest !== undefined) {
    const left = own.listOrphaned();
    const leftBytes = left.reduce((sum, { size }) => sum + size, 0);
    const isLeft = leftBytes >= largest.bytes;
    const { bytes, contents } = isLeft ? { bytes: leftBytes, contents: left.length } : largest;
    const by = isLeft ? 'former members' : nameOf(largest.owner);
    const where = isLeft || largest.owner === self ? 'on this host' : `on ${nameOf(largest.owner)}`;
    out.push(
      warning(
        'storage-full',
        `the storage for large content is ${percent(part)} full and will reject new content at 100%. ` +
          `The largest part (${counted(contents, 'item')}, ${mebibytes(bytes)}) was written by ${by}`,
        quoting(
          'raise storage.capacity, or run',
          'bzzz rm --list',
          ` ${where} to list the content and \`bzzz rm HASH\` to delete it`,
        ),
      ),
    );
  }
  for (const [peer, bytes] of own.bytesByHolder()) {
    const taken = bytes / (shareOn(peer) ?? Number.POSITIVE_INFINITY);
    if (taken < NEARLY_FULL) continue;
    out.push(
      warning(
        'quota-full',
        `this host has used ${percent(taken)} of its large-content quota on ${nameOf(peer)}, which refuses new content at 100%`,
        quoting(
          'raise storage.capacity there, or run',
          'bzzz rm --list',
          ' and `bzzz rm HASH` here to delete content',
        ),
      ),
    );
  }
  return out;
}

/** Warns about large content with too few replicas. Each content is counted in one warning. */
export function replicaWarnings({
  underReplicated,
  belowQuorum,
}: Pick<ReplicaCounts, 'underReplicated' | 'belowQuorum'>): readonly Warning[] {
  const states = [
    [belowQuorum, 'below quorum', 'files-below-quorum'],
    [underReplicated - belowQuorum, 'under-replicated', 'files-under-replicated'],
  ] as const;
  return states
    .filter(([count]) => count > 0)
    .map(([count, state, id]) =>
      warning(
        id,
        `${counted(count, 'large file is', 'large files are')} ${state}`,
        run('bzzz ls --under-replicated'),
      ),
    );
}

/** The remedy for warnings that count losses since the daemon started. */
const CLEAR = 'fix the cause, then restart the daemon to clear this warning';

/** Warns when the audit log is nearly full, cannot be written, or has lost rows. */
export function auditWarnings({
  used,
  waiting,
  lost,
  dropped,
}: Pick<AuditState, 'used' | 'waiting' | 'lost' | 'dropped'>): readonly Warning[] {
  const out: Warning[] = [];
  const archive = run('bzzz audit archive --before TIME FILE', ', or raise audit.capacity');
  if (used >= NEARLY_FULL) {
    const then = 'and its oldest entries will be dropped at 100%';
    out.push(
      warning(
        'audit-full',
        `the audit log is ${percent(Math.min(1, used))} full, ${then}`,
        archive,
      ),
    );
  }
  if (dropped > 0) {
    out.push(
      warning(
        'audit-dropped',
        `the audit log was full and dropped ${counted(dropped, 'entry', 'entries')}`,
        archive,
      ),
    );
  }
  if (lost > 0) {
    out.push(
      warning(
        'audit-lost',
        `disk errors caused the loss of ${counted(lost, 'audit log entry', 'audit log entries')} since startup`,
        CLEAR,
      ),
    );
  }
  if (waiting > 0)
    out.push(
      warning(
        'audit-unwritable',
        `${counted(waiting, 'audit log entry', 'audit log entries')} cannot be written yet because of disk errors`,
        CHECK_DISK,
      ),
    );
  return out;
}

/** Warns about lost log lines, which the log itself may be unable to report. */
export function logWarnings({ lines, reason }: LogLosses): readonly Warning[] {
  if (lines === 0) return [];
  return [
    warning(
      'log-lost',
      `lost ${counted(lines, 'log line')} since startup: ${reason ?? 'cannot write to the log'}`,
      CLEAR,
    ),
  ];
}
