/**
 * Replay protection for the changes that `key recover` or `key trust` removed from a key's history.
 * A change names only its number and the configuration before it, and confirmations never expire.
 * If a shortened history reaches that configuration again, any member could replay the change.
 * @module
 */
import { z } from 'zod';
import type { ChangeId } from '../../base/brands.ts';
import { field } from '../../base/codec.ts';
import { CLOCK_TOLERANCE_MS, type Consent, decodeChange, openConsent } from './consents.ts';
import { MAX_CHANGES } from './encoding.ts';
import { type ChangeStep, configHash, type HistoryDeps, type KeyHistory } from './history.ts';

const MAX_DISCARDED = 4 * MAX_CHANGES;

export const discardedSchema = z.object({
  /** Oldest first. */
  changes: z.array(field.hash<ChangeId>()).max(MAX_DISCARDED),
  /** When the history was last replaced, and the configuration hash that resulted. */
  atMs: field.uint,
  configHash: field.hash<string>(),
});
export type Discarded = z.infer<typeof discardedSchema>;

const idsOf = ({ changes }: KeyHistory): readonly ChangeId[] =>
  changes.map(({ body }) => decodeChange(body).id);

/** Adds the changes that `next` lacks to the record. Returns undefined if there are none. */
export function discard(
  earlier: Discarded | undefined,
  known: KeyHistory,
  next: KeyHistory,
  nowMs: number,
  { clusterId, open }: HistoryDeps,
): Discarded | undefined {
  const kept = new Set(idsOf(next));
  const dropped = idsOf(known).filter((id) => !kept.has(id));
  if (dropped.length === 0) return undefined;
  const others = (earlier?.changes ?? []).filter((id) => !dropped.includes(id));
  const changes = [...others, ...dropped].slice(-MAX_DISCARDED);
  // A consent has its author's time, which may be ahead of this host's clock, or false.
  const signedBefore = known.changes
    .filter(({ body }) => !kept.has(decodeChange(body).id))
    .flatMap(({ consents }) => consents.map((one) => openConsent(one, clusterId, open).timeMs + 1))
    .filter((timeMs) => timeMs <= nowMs + CLOCK_TOLERANCE_MS);
  const atMs = Math.floor(Math.max(nowMs, earlier?.atMs ?? 0, ...signedBefore));
  return { changes, atMs, configHash: configHash(next) };
}

/** Whether a consent was given to a change before that change was discarded. */
export const isSpent = ({ change, timeMs }: Consent, discarded: Discarded | undefined): boolean =>
  discarded !== undefined && timeMs < discarded.atMs && discarded.changes.includes(change);

/**
 * Whether a step repeats a discarded change without new consents. Until its configuration changes
 * again, a host may return to the end of the history that it left, where other hosts may still be.
 * @param current this host's configuration hash.
 */
export function isReplay(
  { change, consents }: ChangeStep,
  discarded: Discarded | undefined,
  current: string | undefined,
): boolean {
  if (change.id === discarded?.changes.at(-1) && current === discarded.configHash) return false;
  return consents.some((consent) => isSpent(consent, discarded));
}
