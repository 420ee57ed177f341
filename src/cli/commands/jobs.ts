/**
 * The `job ls` and `job submit` commands, for the background jobs that the leader assigns to
 * members.
 * @module
 */

import type { JobView } from '../../election/jobs/types.ts';
import type { Named } from '../../roster/reference.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import {
  idWithName,
  membersToShow,
  type NameLookup,
  namesOrIds,
  replaceIds,
} from '../terminal/host-names.ts';
import { fields, table, visible } from '../terminal/text.ts';

/** Lists the reasons for failed jobs, which are too long for a table column. */
const reasonsText = (jobs: readonly JobView[], nameOf: NameLookup): string =>
  jobs
    .filter(({ state, result }) => state === 'failed' && result !== null)
    .map(({ id, result }) =>
      visible(`${id.slice(0, 16)} failed: ${replaceIds(result ?? '', nameOf)}`),
    )
    .map((line, i) => `${i === 0 ? '\n' : ''}${line}\n`)
    .join('');

async function list(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const jobs = await client.invoke('GET /v1/jobs');
  const nameOf = await namesOrIds(context, client);
  context.result(
    jobs,
    (all) =>
      table(
        ['JOB', 'KIND', 'STATE', 'OWNER', 'TERM', 'ATTEMPT', 'CREATED', 'SUBJECT'],
        all.map((j) => [
          context.full ? j.id : j.id.slice(0, 16),
          j.kind,
          j.state,
          j.owner === null ? '' : nameOf(j.owner),
          String(j.term),
          String(j.attempt),
          j.createdAt,
          j.subject,
        ]),
        context.tableWidth,
      ) + reasonsText(all, nameOf),
    (all) => all.map(({ id }) => id),
  );
}

const jobText = (job: JobView, members: readonly Named[]): string =>
  fields([
    ['job', job.id],
    ['kind', job.kind],
    ['subject', job.subject],
    ['state', job.state],
    ['owner', job.owner === null ? 'unassigned' : idWithName(members, job.owner)],
    ['term', job.term],
    ['attempt', job.attempt],
    ['created', job.createdAt],
    ...(job.endedAt === null ? [] : [['ended', job.endedAt] as const]),
    ...(job.result === null ? [] : [['result', job.result] as const]),
  ]);

async function submit(
  context: Context,
  kind: string,
  subject: string,
  id: string | undefined,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  // The subject of a refresh is `KEY` or `KEY@EPOCH`. Check first that the key exists.
  const [key = ''] = subject.split('@');
  if (kind === 'refresh') await client.viewOfKey(key);
  const body = { kind, subject, ...(id === undefined ? {} : { id }) };
  const job = await client.invoke('POST /v1/jobs', { body });
  const members = await membersToShow(context, client);
  context.result(
    job,
    () => jobText(job, members),
    ({ id }) => [id],
  );
}

export function addJobs(program: Command, act: Act): void {
  const job = program.command('job').description('List and submit background jobs');
  job
    .command('ls')
    .alias('list')
    .description('List background jobs')
    .examples('bzzz job ls')
    .action(act((context) => list(context)));
  job
    .command('submit')
    .description('Submit a job to the leader')
    .examples('bzzz job submit refresh release')
    .argument('<kind>', 'Job type: repair, refresh or index')
    .argument('<subject>', 'Subject of the job, such as a key name')
    .option(
      '--id <id>',
      'Job ID; submitting the same ID twice creates only one job (default: a new ID)',
    )
    .action(
      act<{ id?: string }>((context, options, [kind = '', subject = '']) =>
        submit(context, kind, subject, options.id),
      ),
    );
}
