/**
 * The events that the leader emits about background jobs, as shown by `bzzz events`.
 * @module
 */
import type { Term } from '../../base/brands.ts';
import type { JobDeps } from './ports.ts';
import type { JobChange } from './table.ts';
import type { Job } from './types.ts';

/**
 * Emits the event for a committed change: `job.assigned`, `job.adopted` (reassigned from a lost
 * owner), `job.done` or `job.failed`. Other changes have no event.
 */
export function emitJobEvent(
  emit: JobDeps['emit'],
  term: Term,
  change: JobChange,
  job: Job,
  orphaned: boolean,
): void {
  const { id, kind, attempt } = job;
  const facts = { id, kind, attempt, term };
  if (change.type === 'assign') {
    const from = job.past.at(-1)?.peer ?? null;
    if (orphaned) emit('job.adopted', { ...facts, owner: job.owner, from });
    else emit('job.assigned', { ...facts, owner: job.owner });
  } else if (job.state === 'done') {
    emit('job.done', { ...facts, by: job.doneBy });
  } else if (job.state === 'failed') {
    emit('job.failed', { ...facts, reason: job.result });
  }
}
