/**
 * The `doctor` command. It prints the problems that were found with their remedies, any notes,
 * and a table of each member's reachability.
 * @module
 */

import { MAX_RETENTION_MS } from '../../audit/schemas.ts';
import { counted } from '../../base/counted.ts';
import { durationText } from '../../base/duration-text.ts';
import { sizeText } from '../../base/size-text.ts';
import { traitsOf } from '../../base/warning-ids.ts';
import type { Reach } from '../../net/diagnostics/types.ts';
import { isClientPackage } from '../../system/version.ts';
import type { Diagnosis } from '../doctor/examine-hosts.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { fields, table, visible } from '../terminal/text.ts';

const CONNECTION_RESULTS: Readonly<Record<Reach, string>> = {
  open: 'open',
  narrow: 'drops large packets',
  mute: 'daemon not responding',
  foreign: 'not bzzz',
  refused: 'refused',
  silent: 'timed out',
  'no-route': 'no route',
  'no-name': 'unknown host name',
};

const SILENCE = 'add its ID to the setting node.ignore_warnings on every host\n';

const resultText = (reach: Reach | null): string =>
  reach === null ? 'not tested' : CONNECTION_RESULTS[reach];

/** Shows the ID of an entry that `node.ignore_warnings` accepts. */
const withId = <T extends { readonly id: string; readonly text: string }>(entry: T): T => ({
  ...entry,
  text: `${entry.text} [${entry.id}]`,
});

function retentionText({
  host,
  retentionMs,
  capacityBytes,
}: NonNullable<Diagnosis['auditLog']>): string {
  const log = `the audit log${host === undefined ? '' : ` of ${visible(host)}`}`;
  const time =
    retentionMs < MAX_RETENTION_MS ? `about ${durationText(retentionMs)}` : 'over a year';
  return `${log} keeps entries for ${time} at the present rate (audit.capacity is ${sizeText(capacityBytes)})\n`;
}

function diagnosisText(
  { findings, notes = [], ways, hosts, auditLog }: Diagnosis,
  { io, tableWidth }: Context,
): string {
  // Scripts expect "no problems found" and no warning whenever the exit code is 0.
  const warnings = io.out.isTTY === true ? notes.filter(({ level }) => level === 'warning') : [];
  const entries = [
    ...findings.map((one) => (traitsOf(one.id)?.ignorable ? withId(one) : one)),
    ...warnings.map((note) => ({ ...withId(note), level: 'warning' })),
    ...notes
      .filter((note) => !warnings.includes(note))
      .map((note) => ({ ...withId(note), level: 'note' })),
  ];
  const rows = entries.flatMap(({ level, text, remedy }, i) => [
    [level, text] as const,
    ['', `fix: ${remedy === entries[i - 1]?.remedy ? 'same as above' : remedy}`] as const,
  ]);
  const apply =
    notes.length === 0 ? '' : `, but ${counted(notes.length, 'note applies', 'notes apply')}`;
  const found = [
    findings.length + warnings.length === 0 ? `no problems found${apply}\n` : '',
    fields(rows),
    notes.length === 0
      ? ''
      : `to silence a note${warnings.length > 0 ? ' or warning' : ''}, ${SILENCE}`,
    auditLog === undefined ? '' : retentionText(auditLog),
  ].join('');
  if (ways.length === 0) return found;
  const title = hosts === undefined ? '' : `connections of ${visible(hosts[0] ?? '')}:\n`;
  const all = ways.map(({ name, there, back, detour, rttMs }) => [
    name,
    detour ? 'relayed' : resultText(there),
    resultText(back),
    rttMs === null ? '' : `${rttMs.toFixed(1)}ms`,
  ]);
  return `${found}\n${title}${table(['HOST', 'OUTBOUND', 'INBOUND', 'RTT'], all, tableWidth)}`;
}

/** The local findings of a machine that is no host, or on which this user is no operator. */
const NOT_A_HOST = ['no-cluster', 'no-access'];
const WITHOUT_DAEMON = [...NOT_A_HOST, 'daemon-down'];

/** Examines this machine if it is a host, and otherwise the hosts of the login. */
async function diagnose(context: Context): Promise<Diagnosis> {
  const examineHosts = async () =>
    (await import('../doctor/examine-hosts.ts')).examineHosts(context);
  const isRemote = isClientPackage()
    ? await context.isRemote()
    : // The local examination reports invalid settings and tokens.
      await context
        .onThisHost()
        .login()
        .then(Boolean, () => false);
  if (isRemote) return examineHosts();
  // Without a local daemon, this asks the user to log in, as every other command does.
  if (isClientPackage())
    await (await context.client({ waitForStart: false })).invoke('GET /v1/status');
  const local = await (await import('../doctor/examine.ts')).examine(context);
  const isHost = !local.findings.some(({ id }) => NOT_A_HOST.includes(id));
  return isHost || !(await context.usesSavedLogin()) ? local : examineHosts();
}

export function addDoctor(program: Command, act: Act): void {
  program
    .command('doctor')
    .description('Diagnose problems and suggest fixes (exit code 1 if any are found)')
    .examples('bzzz doctor')
    .action(
      act(async (context) => {
        const diagnosis = await diagnose(context);
        context.result(diagnosis, (d) => context.advice(diagnosisText(d, context)));
        if (diagnosis.findings.some(({ id }) => WITHOUT_DAEMON.includes(id)))
          await (await import('../terminal/caller-hints.ts')).mentionUnusedLogin(context);
        return diagnosis.findings.length === 0 ? 0 : 1;
      }),
    );
}
