/**
 * Scheduled proactive refresh of key shares. The task `keys`, a loop that runs only on the leader,
 * submits a background job of kind `refresh` for each key whose shares are older than
 * `BZZZ_KEY_REFRESH`. This file also holds the executor for these jobs and the check of who may
 * submit one.
 *
 * The job id is derived from the key, its epoch (the version number of its shares) and a time slot.
 * A new leader therefore never duplicates a refresh, and a failed refresh is retried in the next
 * slot.
 *
 * | job subject    | executor's action                              |
 * | -------------- | ---------------------------------------------- |
 * | KEYID@3        | refresh the key only if it is still in epoch 3 |
 * | key name or id | refresh the key                                |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Env } from '../../base/ports.ts';
import { LONGEST_SUBMIT_MS } from '../../election/jobs/ports.ts';
import type { Submission } from '../../election/jobs/table.ts';
import { type LeaderTask, sleepInTask } from '../../election/leader-task.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { dueKeys, type KeyAge } from '../../mpc/keys/key-age.ts';
import { checkRefresher, mayRefresh } from '../../mpc/protocols/dkg/machine/reshare-rules.ts';
import type { Party } from '../../mpc/service/party.ts';

export interface RefreshDeps extends Pick<Env, 'clock' | 'log'> {
  readonly keys: () => readonly KeyAge[];
  /** Submits a `refresh` job. Submitting the same id again has no effect. */
  readonly submit: (subject: string, id: string) => Promise<unknown>;
}

/** Maximum interval between checks of the keys' ages. */
const CHECK_INTERVAL_MS = 60_000;
/** Number of time slots per `BZZZ_KEY_REFRESH` period. */
const SLOTS = 4;

/** @param maxAgeMs returns the maximum age of a share, or undefined if refresh is disabled. */
export function refreshTask(maxAgeMs: () => number | undefined, deps: RefreshDeps): LeaderTask {
  const { clock } = deps;
  return {
    name: 'keys',
    async run(_term, signal, progress) {
      while (!signal.aborted) {
        const everyMs = maxAgeMs();
        if (everyMs !== undefined) {
          for (const key of dueKeys(deps.keys(), everyMs)) {
            if (signal.aborted) return;
            progress(LONGEST_SUBMIT_MS);
            await submitRefresh(key, everyMs, deps);
          }
        }
        const slotMs = Math.max(1_000, (everyMs ?? CHECK_INTERVAL_MS * SLOTS) / SLOTS);
        await sleepInTask(clock, Math.min(CHECK_INTERVAL_MS, slotMs), signal, progress);
      }
    },
  };
}

/** Matches the ids of the jobs that `submitRefresh` submits. */
const SCHEDULED_JOB_ID = /^refresh-[0-9a-f]{16}-\d+-\d+$/;

/**
 * Authorizes a job that another member submits to the leader.
 * @throws REFUSED_BY_POLICY for an id reserved for scheduled refreshes, since a member could block
 * a refresh by taking its id first; the errors of {@link checkRefreshJob}.
 */
export function checkSubmission(
  party: KeyLookup,
  from: PeerId,
  { id, kind, subject }: Submission,
): void {
  if (SCHEDULED_JOB_ID.test(id)) {
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `job ID ${id} is reserved for jobs that the leader schedules`,
      {
        hint: 'omit --id, or choose a different ID',
      },
    );
  }
  if (kind === 'refresh') checkRefreshJob(party, from, subject);
}

async function submitRefresh(key: KeyAge, everyMs: number, deps: RefreshDeps): Promise<void> {
  const { keyId, name, epoch, ageMs } = key;
  const slot = Math.floor((ageMs * SLOTS) / everyMs);
  try {
    await deps.submit(`${keyId}@${epoch}`, `refresh-${keyId.slice(0, 16)}-${epoch}-${slot}`);
  } catch (thrown) {
    // The next check submits it again.
    const { code, message } = toBzzzError(thrown);
    deps.log.info({ name, code }, `failed to schedule a key refresh: ${message}`);
  }
}

type KeyLookup = { findKey(name: string): Pick<KeyView, 'name' | 'parties' | 'requesters'> };

/**
 * Checks that `requester` may submit a refresh job.
 * @throws REFUSED_BY_POLICY; NOT_FOUND or CONFLICT if the subject names no single key.
 */
export function checkRefreshJob(party: KeyLookup, requester: PeerId, subject: string): void {
  checkRefresher(party.findKey(parseSubject(subject).name), requester);
}

/** Returns the members that should run a job. Holders would reject an observer's refresh. */
export function suitedOwners(
  party: KeyLookup,
  { kind, subject }: Pick<Submission, 'kind' | 'subject'>,
  members: readonly PeerId[],
): readonly PeerId[] {
  if (kind !== 'refresh') return members;
  try {
    const key = party.findKey(parseSubject(subject).name);
    return members.filter((peer) => mayRefresh(key, peer));
  } catch (thrown) {
    // The job's owner reports an unknown or ambiguous key.
    if (thrown instanceof BzzzError) return members;
    throw thrown;
  }
}

function parseSubject(subject: string): {
  readonly name: string;
  readonly epoch: string | undefined;
} {
  const [name = '', epoch] = subject.split('@');
  return { name, epoch };
}

/**
 * The executor of `refresh` jobs.
 * @throws the errors of `changeKey`.
 */
export async function refreshByJob(
  subject: string,
  party: Party,
  signal: AbortSignal,
): Promise<string> {
  const { name, epoch } = parseSubject(subject);
  const key = party.key(name);
  if (epoch !== undefined && key.epoch !== Number(epoch))
    return `already at key epoch ${key.epoch}`;
  return `refreshed to key epoch ${(await party.changeKey({ key: key.keyId }, signal)).epoch}`;
}
