/**
 * The leader's duty `keys`: submits a `refresh` job for each key whose shares are older than
 * `BZZZ_KEY_REFRESH`. Also the executor of these jobs, and the check of who may submit one.
 *
 * The job's id consists of key, epoch and time slot. So a new leader never orders a refresh twice,
 * and a refresh that failed, for instance because a holder was away, is repeated in the next slot.
 *
 * | subject    | what the executor does                                    |
 * | ---------- | --------------------------------------------------------- |
 * | KEYID@3    | refreshes the key if it is in epoch 3, otherwise nothing  |
 * | name or id | refreshes the key                                         |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { type Duty, rest } from '../../election/duty.ts';
import { LONGEST_SUBMIT_MS } from '../../election/jobs/ports.ts';
import type { Submission } from '../../election/jobs/table.ts';
import type { KeyDocument } from '../../mpc/api/documents.ts';
import { dueKeys, type KeyAge } from '../../mpc/keys/key-age.ts';
import type { Party } from '../../mpc/service/party.ts';

export interface RefreshDeps {
  readonly keys: () => readonly KeyAge[];
  /** Submits a `refresh` job; submitting the same id again does nothing. */
  readonly submit: (subject: string, id: string) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Longest time between two looks at the ages of all keys. */
const LOOK_MS = 60_000;
/** Slots in the time of `BZZZ_KEY_REFRESH`; a failed refresh is repeated in the next one. */
const SLOTS = 4;

/** @param largestAge of a share, in ms; undefined while nothing is refreshed. */
export function refreshDuty(largestAge: () => number | undefined, deps: RefreshDeps): Duty {
  const { clock } = deps;
  return {
    name: 'keys',
    async run(_term, signal, progress) {
      while (!signal.aborted) {
        const everyMs = largestAge();
        if (everyMs !== undefined) {
          for (const key of dueKeys(deps.keys(), everyMs)) {
            if (signal.aborted) return;
            progress(LONGEST_SUBMIT_MS);
            await order(key, everyMs, deps);
          }
        }
        const soon = Math.max(1_000, (everyMs ?? LOOK_MS * SLOTS) / SLOTS);
        await rest(clock, Math.min(LOOK_MS, soon), signal, progress);
      }
    },
  };
}

/** Ids of the jobs that `order` submits. */
const ORDERED = /^refresh-[0-9a-f]{16}-\d+-\d+$/;

/**
 * Decides whether the leader accepts a job from another member.
 * @throws REFUSED_BY_POLICY also for ids of the leader's own jobs, because a member that used one
 * first would prevent that refresh; what `checkRefresher` throws.
 */
export function checkSubmission(
  party: Parameters<typeof checkRefresher>[0],
  from: PeerId,
  { id, kind, subject }: Submission,
): void {
  if (ORDERED.test(id)) {
    throw new BzzzError('REFUSED_BY_POLICY', `the leader itself gives out job ${id}`, {
      hint: 'leave --id away, or choose another one',
    });
  }
  if (kind === 'refresh') checkRefresher(party, from, subject);
}

async function order(key: KeyAge, everyMs: number, deps: RefreshDeps): Promise<void> {
  const { keyId, name, epoch, ageMs } = key;
  const slot = Math.floor((ageMs * SLOTS) / everyMs);
  try {
    await deps.submit(`${keyId}@${epoch}`, `refresh-${keyId.slice(0, 16)}-${epoch}-${slot}`);
  } catch (thrown) {
    // The next look orders it again.
    const { code, message } = toBzzzError(thrown);
    deps.logger.info({ name, code }, `a refresh could not be ordered: ${message}`);
  }
}

/**
 * A refresh is work for all holders of the key, so only its holders and requesters may ask for it.
 * @throws REFUSED_BY_POLICY; NOT_FOUND, CONFLICT for the key.
 */
export function checkRefresher(
  party: { key(name: string): Pick<KeyDocument, 'name' | 'parties' | 'requesters'> },
  asker: PeerId,
  subject: string,
): void {
  const { name, parties, requesters } = party.key(keyOf(subject).name);
  if (requesters.includes(asker) || parties.some(({ peerId }) => peerId === asker)) return;
  throw new BzzzError('REFUSED_BY_POLICY', `${asker} has no part in key ${name}`, {
    why: 'only its holders and requesters have it refreshed',
    details: { rule: 'requester' },
  });
}

function keyOf(subject: string): { readonly name: string; readonly epoch: string | undefined } {
  const [name = '', epoch] = subject.split('@');
  return { name, epoch };
}

/** The executor of `refresh` jobs. @throws what `Party.changeKey` throws. */
export async function refreshByJob(
  subject: string,
  party: Party,
  signal: AbortSignal,
): Promise<string> {
  const { name, epoch } = keyOf(subject);
  const key = party.key(name);
  if (epoch !== undefined && key.epoch !== Number(epoch)) return `epoch ${key.epoch} already`;
  return `epoch ${(await party.changeKey({ key: key.keyId }, signal)).epoch}`;
}
