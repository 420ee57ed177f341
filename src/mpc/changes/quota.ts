/**
 * Limits the number of proposed changes to key configurations that wait for the operators' votes.
 * Each open change prompts operators and takes a database row on every host, so one host may
 * propose only a limited number.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { persistentHolders } from '../certificate/consents.ts';
import type { KeyInfo } from '../types.ts';
import type { PendingChange } from './pending-change.ts';

/** Maximum number of open changes from one host: per key, and in total. */
const MAX_PER_HOST_AND_KEY = 4;
const MAX_PER_HOST = 64;
/**
 * Maximum number of open changes from all hosts together. A holder's first change to a key is
 * exempt, so that other members cannot block it.
 */
const MAX_TOTAL = 512;
/**
 * A denied change counts against the quota until it is this old. Otherwise its initiator could free
 * the quota by denying its own changes.
 */
export const DENIED_MS = 600_000;

/**
 * Checks that `initiator` may propose another change, given the open and the denied changes.
 * @throws BUSY.
 */
export function checkChangeQuota(
  { keyId, name, parties }: Pick<KeyInfo, 'keyId' | 'name' | 'parties'>,
  initiator: PeerId,
  {
    open,
    denied,
  }: { readonly open: readonly PendingChange[]; readonly denied: readonly PendingChange[] },
  nowMs: number,
): void {
  const recentlyDenied = denied.filter(({ sinceMs }) => nowMs - sinceMs < DENIED_MS);
  const own = [...open, ...recentlyDenied].filter((pending) => pending.initiator === initiator);
  const same = own.filter(({ change }) => change.keyId === keyId).length;
  const isReserved = same === 0 && persistentHolders({ parties }).includes(initiator);
  const hasRoom = isReserved || open.length < MAX_TOTAL;
  if (same < MAX_PER_HOST_AND_KEY && own.length < MAX_PER_HOST && hasRoom) return;
  const what =
    same >= MAX_PER_HOST_AND_KEY
      ? `${same} pending changes to key ${name} from the same host`
      : 'too many pending key changes';
  throw new BzzzError('BUSY', `cannot accept another change: ${what}`, {
    why: 'the number of pending changes is limited, and denied changes count for 10 minutes',
    hint: 'run `bzzz session ls` to list pending changes; each expires after 24 hours',
  });
}
