/**
 * Storage refusals: why a member will not store a replica, and what the operator can do about it.
 * Unlike an offline member, a member that refuses does not catch up by itself. Pure.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { PutOutcome } from './store.ts';

/** The kinds of data that have their own quota. */
export const DATA_KINDS = ['records', 'small', 'large'] as const;
export type DataKind = (typeof DATA_KINDS)[number];

/**
 * - `quota`: the author has used its share of the member's capacity.
 * - `capacity`: the member's store is full.
 * - `count`: the author has used its share of the number of large contents.
 * - `limit`: one of those three. A refusal in the block protocol does not say which.
 * - `disk`: the member's disk is full or failing.
 */
export const REFUSAL_REASONS = ['quota', 'capacity', 'count', 'limit', 'disk'] as const;
export type RefusalReason = (typeof REFUSAL_REASONS)[number];

export interface Refusal<Peer extends string = PeerId> {
  readonly peerId: Peer;
  readonly kind: DataKind;
  readonly reason: RefusalReason;
}

/** The outcome of writing a file. `refusals` is absent if no member refused. */
export interface WriteOutcome extends PutOutcome {
  readonly refusals?: readonly Refusal[];
  /** Set if a member did not get large content, because it received it at only this rate. */
  readonly bytesPerSecond?: number;
}

const NOUNS: Readonly<Record<DataKind, string>> = {
  records: 'version records',
  small: 'small content',
  large: 'large content',
};

const DELETE_LARGE = 'delete content with `bzzz rm --list` and `bzzz rm HASH`';

function causeText({ kind, reason }: Refusal<string>, hosts: string): string {
  const noun = NOUNS[kind];
  return {
    quota: `the author's quota for ${noun} on ${hosts} is too small`,
    capacity: `the storage for ${noun} on ${hosts} is full`,
    count: `the author has reached the maximum number of large files on ${hosts}`,
    limit: `the storage or the author's quota for ${noun} on ${hosts} is full`,
    disk: `the disk of ${hosts} is full or failing`,
  }[reason];
}

function remedyText({ kind, reason }: Refusal<string>, hosts: string): string {
  const raise = `raise the setting storage.capacity on ${hosts}`;
  const orDelete = kind === 'large' ? `, or ${DELETE_LARGE}` : '';
  return {
    quota: `${raise}${orDelete}`,
    capacity: `${raise}${orDelete}`,
    count: DELETE_LARGE,
    limit: `${raise}${orDelete}`,
    disk: `free up disk space on ${hosts}, and run \`bzzz doctor\` there`,
  }[reason];
}

/** Describes refusals as the `why` and the `hint` of an error. Hosts are grouped by reason. */
export function describeRefusals<Peer extends string>(
  refusals: readonly Refusal<Peer>[],
  nameOf: (peer: Peer) => string,
): { readonly why: string; readonly hint: string } {
  const groups = new Map<string, { readonly refusal: Refusal<Peer>; readonly names: string[] }>();
  for (const refusal of refusals) {
    const key = `${refusal.kind} ${refusal.reason}`;
    const group = groups.get(key) ?? { refusal, names: [] };
    group.names.push(nameOf(refusal.peerId));
    groups.set(key, group);
  }
  const join = (text: typeof causeText): string =>
    [...groups.values()]
      .map(({ refusal, names }) => text(refusal, names.sort().join(', ')))
      .join('; ');
  return { why: join(causeText), hint: join(remedyText) };
}

export const refusalsField = (refusals: readonly Refusal[]): Pick<WriteOutcome, 'refusals'> =>
  refusals.length === 0 ? {} : { refusals };
