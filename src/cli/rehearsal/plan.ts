/**
 * Decides which keys a rehearsal can recover, and how it may test each of them. Pure.
 * @module
 */

import { type SnapshotKey, usableSet } from '../../backup/snapshot/contents.ts';
import { planKeyRecovery } from '../../backup/snapshot/restore-keys.ts';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { counted, joinNames } from '../../base/counted.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import { needsConversion } from '../../mpc/policy/removed-rules.ts';
import type { KeyInfo } from '../../mpc/types.ts';

/** The only message that a rehearsal signs. It is valid in no format, and is not a hash. */
export const TEST_MESSAGE = utf8Bytes('bzzz snapshot rehearsal, ignore.');

export interface Verdict {
  /** `skipped` is for a key that no snapshot can contain. */
  readonly status: 'works' | 'failed' | 'retired' | 'skipped';
  readonly test: 'signature' | 'decryption' | 'possession' | null;
  /** Why the key does not work, or why the test was only a proof of possession. */
  readonly reason: string | null;
}

export const failure = (reason: string): Verdict => ({ status: 'failed', test: null, reason });

interface Restore {
  readonly clusterId: ClusterId;
  readonly hosts: readonly PeerId[];
  readonly nameOf: (peer: PeerId) => string;
}

/** Returns the verdict on a key that `snapshot restore --hosts` would not recover. */
export function verdictInAdvance(saved: SnapshotKey, restore: Restore): Verdict | undefined {
  const { clusterId, hosts } = restore;
  const plan = planKeyRecovery(saved, hosts, { clusterId });
  if (typeof plan === 'object') return undefined;
  if (plan === 'retired') return { status: 'retired', test: null, reason: null };
  if (plan === 'unconfirmed') {
    return failure(
      'too few holders had confirmed its latest change, so a restore needs `bzzz key recover`',
    );
  }
  const { key } = saved.entry;
  const set = usableSet(saved);
  if (set === undefined) {
    return persistentHolders(key).length < key.threshold
      ? { status: 'skipped', test: null, reason: 'too few holders are persistent' }
      : failure('the snapshot has too few of its shares');
  }
  const others = set.seals.filter(({ holder }) => !hosts.includes(holder));
  const lacking = set.entry.key.threshold - (set.seals.length - others.length);
  const names = others.map(({ holder }) => restore.nameOf(holder)).sort();
  const choice = joinNames(names, lacking < names.length ? 'or' : 'and');
  return failure(`needs ${counted(lacking, 'more recovery key')}, from ${choice}`);
}

type Rules = Pick<KeyInfo, 'ca' | 'guard' | 'policy' | 'allow' | 'limits' | 'requesters'>;

/** Returns the rule that forbids the holders to use a key for a test, if there is one. */
export function ruleAgainstTest(key: Rules, hosts: readonly PeerId[]): string | undefined {
  const { messageBytes = TEST_MESSAGE.length } = key.limits ?? {};
  if (key.ca !== undefined) return 'it is a certificate authority';
  if (key.guard !== undefined) return 'it is guarded';
  if (needsConversion(key)) return 'it must be converted';
  if (key.allow !== undefined || messageBytes < TEST_MESSAGE.length)
    return 'its rules forbid the test message';
  if (!key.requesters.some((peer) => hosts.includes(peer)))
    return 'none of its requesters is restored';
  return undefined;
}
