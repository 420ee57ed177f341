/**
 * Generates docs/reference/errors.md from the source: `npm run generate messages`. test/structure/messages.test.ts
 * checks that the page is up to date.
 */
import { ERRORS, type ErrorCode } from '../../../src/base/errors.ts';
import type { Logged, Thrown } from './collect.ts';
import { collect, isOpen } from './collect.ts';
import { sources } from './source.ts';

export const PAGE = 'docs/reference/errors.md';

const HEAD = `# Errors and log messages

This page lists the errors that bzzz reports and the warnings and errors that the daemon logs. To
find a message, search for its error code or for a few of its words. An ellipsis (\`…\`) marks a
variable part of the message, such as a name, number or path.

- [Errors](#errors), grouped by error code
- [Log messages](#log-messages), sorted by component

This page is generated from the source code by \`npm run generate messages\`.
`;

const ERRORS_INTRO = `## Errors

The command line prints each error as a message (\`error:\`), a reason (\`why:\`) and a hint
(\`try:\`). The error code appears in parentheses after the reason. In the daemon log, the error code
is in the \`code\` field.

Each error code has a default reason and a default hint. An empty table cell means that the message
does not define its own reason or hint.
`;

const LOG_INTRO = `## Log messages

The daemon logs these messages at the \`warn\` or \`error\` level. If bzzz runs as a systemd service,
read the log with \`journalctl -u bzzz\`. The Fields column lists the structured fields that are
logged with each message.
`;

/** The log component of each path prefix, as assigned in src/node/assembly.ts. First match wins. */
const COMPONENTS: readonly (readonly [folder: string, component: string])[] = [
  ['bootstrap/', 'bootstrap'],
  ['src/roster/', 'roster'],
  ['src/node/backup/abstention', 'roster'],
  ['src/dht/', 'dht'],
  ['src/ucxl/', 'dht'],
  ['src/node/records/', 'dht'],
  ['src/node/leader-tasks/repairs', 'dht'],
  ['src/election/jobs/', 'jobs'],
  ['src/election/', 'election'],
  ['src/node/leader-tasks/', 'election'],
  ['src/mpc/keys/', 'keys'],
  ['src/storage/shares', 'keys'],
  ['src/mpc/sessions/store', 'sessions'],
  ['src/mpc/', 'mpc'],
  ['src/net/diagnostics/', ''],
  ['src/net/', 'network'],
  ['src/frontends/ssh-agent/', 'agent'],
  ['src/api/', 'control'],
  ['src/frontends/http/', 'control'],
  ['src/node/control-socket/', 'control'],
  ['src/node/readiness/', 'fitness'],
  ['src/system/policy', 'policy'],
];

const componentOf = (file: string): string =>
  COMPONENTS.find(([folder]) => file.startsWith(folder))?.[1] ?? '';

const cell = (text: string): string =>
  text.replaceAll('\n', ' ').replaceAll('|', '\\|').replaceAll('<', '&lt;').trim();

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string => {
  const lines = rows.map((row) => `| ${row.map(cell).join(' | ')} |`);
  const all = [`| ${head.join(' | ')} |`, `|${' --- |'.repeat(head.length)}`];
  return [...all, ...new Set(lines.sort())].join('\n');
};

function logPart(logged: readonly Logged[]): string {
  const rows = logged
    .filter(({ text }) => !isOpen(text))
    .map(({ file, text, hint, fields }) => {
      const known = fields.filter((name) => name !== 'hint' && name !== '');
      return [componentOf(file), text, hint, known.join(', ')];
    });
  return `${LOG_INTRO}\n${table(['Component', 'Message', 'Hint', 'Fields'], rows)}\n`;
}

function codePart(code: ErrorCode, thrown: readonly Thrown[]): string {
  const { exit, means, hint } = ERRORS[code];
  const own = thrown.filter((one) => one.code === code && !isOpen(one.message));
  const rows = own.map(({ message, why, hint: ownHint }) => [message, why, ownHint]);
  const advice = hint === '' ? '' : `- Default hint: ${hint}\n`;
  const summary = `- Exit code: ${exit}\n- Default reason: ${means}\n${advice}`;
  const list = rows.length === 0 ? '' : `\n${table(['Message', 'Reason', 'Hint'], rows)}\n`;
  return `### ${code}\n\n${summary}${list}`;
}

/** Returns the expected content of the page. */
export function messagesPage(): string {
  const { thrown, logged } = collect(sources());
  const codes = (Object.keys(ERRORS) as ErrorCode[]).sort();
  const errors = codes.map((code) => codePart(code, thrown)).join('\n');
  return `${HEAD}\n${ERRORS_INTRO}\n${errors}\n${logPart(logged)}`;
}
