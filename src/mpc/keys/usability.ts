/**
 * Whether this host may use a key, and what its operator must do if it may not. The state is derived
 * from five stored facts, and the first row that applies wins:
 *
 * | state            | facts                                       |
 * | ---------------- | ------------------------------------------- |
 * | `retired`        | the key has a retirement                    |
 * | `needs-list`     | the key is marked, and the list is lost     |
 * | `needs-recovery` | the key is marked as restored and protected |
 * | `needs-start`    | the key is marked as restored               |
 * | `stopped`        | the operator has stopped the key here       |
 * | `usable`         | none of the above                           |
 *
 * The mark means that this host's rules may be outdated. A restore sets it, and so do a corrupt row,
 * a link that may be a replay, and a recovery list that protects an unconfirmed key.
 *
 * | state             | event                                        | next state        |
 * | ----------------- | -------------------------------------------- | ----------------- |
 * | `usable`          | `key stop`, or a proposal to retire the key  | `stopped`         |
 * | `stopped`         | `key start`                                  | `usable`          |
 * | any but `retired` | the key is marked, and is not protected      | `needs-start`     |
 * | any but `retired` | the key is marked, and is protected          | `needs-recovery`  |
 * | `needs-start`     | `key start`                                  | `usable`          |
 * | `needs-start`     | a threshold of other holders report the same | `usable` (1)      |
 * |                   | rules; `key trust`; `key recover`            |                   |
 * | `needs-start`     | `recovery set` lists every holder            | `needs-recovery`  |
 * | `needs-recovery`  | a threshold of other holders prove the same  | `usable` (1)      |
 * |                   | rules; `key recover`                         |                   |
 * | `needs-recovery`  | `recovery clear`                             | `needs-start`     |
 * | `needs-list`      | `recovery set` lists every holder            | `needs-recovery`  |
 * | `needs-list`      | any other `recovery set` or `recovery clear` | `needs-start`     |
 * | any               | a threshold of holders agree to retire it    | `retired`         |
 *
 * (1) `stopped`, if the operator has also stopped the key.
 *
 * The state says nothing about this host's share (share-store.ts), or about the other holders
 * (redundancy/assessment.ts).
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER, UNLOCK_COMMAND } from '../../base/hints.ts';
import { isoTime } from '../../base/iso-time.ts';
import { isDecryptionSuite } from '../../threshold/suite-names.ts';
import { LOST_LIST_HINT, type Protection } from '../protection/protection.ts';
import type { KeyEntry } from './key-entry.ts';
import type { StoppedKeys } from './stopped-keys.ts';

export type Usability =
  'usable' | 'stopped' | 'needs-start' | 'needs-recovery' | 'needs-list' | 'retired';

type Entry = Pick<KeyEntry, 'key' | 'retirement' | 'isRestored'>;

export interface UsabilityFacts {
  readonly stops: Pick<StoppedKeys, 'isStopped'>;
  readonly protection: Pick<Protection, 'isProtected' | 'isListLost'>;
}

export function usabilityOf(entry: Entry, { stops, protection }: UsabilityFacts): Usability {
  if (entry.retirement !== undefined) return 'retired';
  if (entry.isRestored && protection.isListLost) return 'needs-list';
  if (entry.isRestored) return protection.isProtected(entry.key) ? 'needs-recovery' : 'needs-start';
  return stops.isStopped(entry.key.keyId) ? 'stopped' : 'usable';
}

/** Whether the key is disabled until its rules are confirmed. */
export const needsConfirmation = (usability: Usability): boolean =>
  usability === 'needs-start' || usability === 'needs-recovery' || usability === 'needs-list';

/** The error for a request to use the key in this state. Its hint leads out of the state. */
export function refusalOf(usability: Exclude<Usability, 'usable'>, entry: Entry): BzzzError {
  const { name, threshold, parties, suite } = entry.key;
  const start = `run \`bzzz key start ${name}\``;
  const unconfirmed = (command: string): BzzzError =>
    new BzzzError('REFUSED_BY_POLICY', `key ${name} was restored from a backup on this host`, {
      why: `the backup may be out of date, so the key is disabled until ${threshold} other holders confirm its configuration`,
      hint:
        parties.length > threshold
          ? `start the other holders; if they are lost or were restored too, ${command}`
          : `the key has too few other holders, so ${command}`,
      details: { rule: 'stopped' },
    });
  switch (usability) {
    case 'stopped':
      return new BzzzError('REFUSED_BY_POLICY', `key ${name} is stopped on this host`, {
        why: 'an operator stopped the key or requested its retirement; other hosts may still use it',
        hint: `${start} on this host to enable the key again`,
        details: { rule: 'stopped' },
      });
    case 'needs-start':
      return unconfirmed(`review \`bzzz key show ${name}\` and then ${start}`);
    case 'needs-recovery':
      return unconfirmed(
        `run \`${UNLOCK_COMMAND}\` on each holder, and then \`bzzz key recover ${name} --participants HOST,... --dry-run\``,
      );
    case 'needs-list':
      return new BzzzError('REFUSED_BY_POLICY', `key ${name} is disabled on this host`, {
        why: 'the recovery list was lost when this host was salvaged, and the key may be protected',
        hint: LOST_LIST_HINT,
        details: { rule: 'stopped' },
      });
    case 'retired': {
      const { by, timeMs } = entry.retirement as NonNullable<Entry['retirement']>;
      return new BzzzError('REFUSED_BY_POLICY', `key ${name} was retired by ${by}`, {
        why: `the key was permanently retired at ${isoTime(timeMs)}`,
        hint: isDecryptionSuite(suite)
          ? `use another key; for data that is encrypted only to this one, run \`bzzz offline decrypt\` with an earlier snapshot ${OFF_CLUSTER}`
          : 'create a new key',
        details: { rule: 'retired', by },
      });
    }
  }
}

/**
 * Checks that a key may be used on this host.
 * @param allowed the other states in which the caller may continue.
 * @throws REFUSED_BY_POLICY.
 */
export function checkInUse(
  entry: Entry,
  facts: UsabilityFacts,
  allowed: readonly Usability[] = [],
): void {
  const usability = usabilityOf(entry, facts);
  if (usability !== 'usable' && !allowed.includes(usability)) throw refusalOf(usability, entry);
}

/**
 * Checks that this host's rules of a key can be relied on, even if the key is not in use. A retirement
 * does not confirm them, because it may itself be disputed.
 * @throws REFUSED_BY_POLICY.
 */
export const checkConfirmed = (entry: Entry, facts: UsabilityFacts): void =>
  checkInUse({ ...entry, retirement: undefined }, facts, ['stopped']);
