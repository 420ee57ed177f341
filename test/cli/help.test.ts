/** Help groups, aliases, and the next step that `init` and `join` print. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import type { Command } from 'commander';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { manualPage } from '../../scripts/package/manual.ts';
import { EVENT_ACTIONS } from '../../src/audit/event-mapping.ts';
import { ERRORS } from '../../src/base/errors.ts';
import { isNote, WARNING_IDS, WARNINGS } from '../../src/base/warning-ids.ts';
import { buildProgram } from '../../src/cli/run.ts';
import { pathOf } from '../../src/cli/terminal/examples.ts';
import { JSON_OUTPUT } from '../../src/cli/terminal/help-json.ts';
import { SETTING_LIST } from '../../src/config/config.ts';
import { SESSION_AUDIT_ACTIONS } from '../../src/mpc/proposal.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { allMetrics } from '../../src/status/metric-catalog.ts';
import { SESSION } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Ran } from './harness.ts';
import { invitationTo } from './invitation.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
});

const run = (...args: readonly string[]): Promise<Ran> =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
const program = await buildProgram(() => async () => undefined, io);
const visibleCommands = (command: Command): readonly Command[] =>
  command.createHelp().visibleCommands(command);
const allCommands = (command: Command): readonly Command[] =>
  visibleCommands(command).flatMap((child) =>
    child.name() === 'help' ? [] : [child, ...allCommands(child)],
  );

/** Parses the command lists of a help text into the names under each heading. */
function groupsIn(help: string): Record<string, string[]> {
  const sections = help.split('\n\n').flatMap((section) => {
    const heading = /^(\S.*):\n/.exec(section)?.[1];
    const names = [...section.matchAll(/^ {2}([a-z][\w-]*)/gm)].map(([, name = '']) => name);
    return heading === undefined || names.length === 0 ? [] : [[heading, names] as const];
  });
  return Object.fromEntries(sections);
}

const sorted = (names: readonly string[]): readonly string[] =>
  names.filter((name) => name !== 'help').toSorted();

describe('--help', () => {
  it.each([
    ['all', 'Get started', 'init'],
    ['key', 'Common commands', 'create'],
  ])('`bzzz help %s` lists every command once, in a group', async (path, heading, common) => {
    const command = program.commands.find((one) => one.name() === path) ?? program;
    const groups = groupsIn((await run('help', path)).stdout);
    expect(Object.keys(groups)[0]).toBe(heading);
    expect(groups[heading]).toContain(common);
    // Commander uses this heading for commands that were not added to a group.
    expect(groups).not.toHaveProperty('Commands');
    const names = visibleCommands(command).map((one) => one.name());
    expect(sorted(Object.values(groups).flat())).toEqual(sorted(names));
  });

  it('fits on one screen, and names only commands and topics that have help', async () => {
    const { stdout } = await run('--help');
    const lines = stdout.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(50);
    expect(lines.filter((line) => line.length > 100)).toEqual([]);
    const [, rows = ''] = /^Common commands:\n(.*?)\n\n/ms.exec(stdout) ?? [];
    const common = rows.split('\n').flatMap((row) => row.split(/ {2,}/).at(-1)?.split(', ') ?? []);
    expect(common).toEqual(expect.arrayContaining(['peers', 'dht', 'put', 'key', 'user']));
    expect(program.commands.map((one) => one.name())).toEqual(expect.arrayContaining(common));
    const topics = [...stdout.matchAll(/bzzz help ([a-z-]+)/g)].map(([, name = '']) => name);
    expect(topics).toEqual([
      'all',
      'network',
      'files',
      'recovery',
      'settings',
      'errors',
      'findings',
      'prometheus',
      'json',
      'session-events',
      'audit-actions',
    ]);
    for (const topic of topics) {
      const ran = await run('help', topic);
      expect(ran).toMatchObject({ code: 0, stderr: '' });
      expect(await run('--full', 'help', topic)).toEqual(ran);
    }
  });

  it('`bzzz help recovery` has both the command and the topic', async () => {
    const { stdout } = await run('help', 'recovery');
    expect(stdout).toMatch(/^Usage: bzzz recovery .*^ {2}keygen .*^ {2}roster replace /ms);
    expect((await run('help', 'recovery', 'set')).stdout).toMatch(/^Usage: bzzz recovery set /);
  });

  it("lists the global options only at the top, but a parent's options under its commands", async () => {
    expect((await run('--help')).stdout).toContain('--data-dir');
    const { stdout } = await run('audit', 'verify', '--help');
    expect(stdout).not.toContain('--data-dir');
    expect(stdout).toMatch(/^ {2}--since .*`bzzz --help` for the global options/ms);
  });

  it.each(['key create', 'key import', 'key rules', 'cert init'])(
    'of `%s` has the guard and approvals, but no removed rule',
    async (path) => {
      const { stdout } = await run('help', ...path.split(' '));
      const options = stdout.match(/(?<=^ {2})--(?:guard|approvals|named-tokens)/gm);
      expect(options).toEqual(['--guard', '--approvals']);
    },
  );

  it('of a command without groups has one list', async () => {
    expect(groupsIn((await run('job', '--help')).stdout)).toEqual({
      Commands: ['ls', 'submit', 'help'],
    });
  });

  it('shows aliases', async () => {
    expect((await run('help', 'all')).stdout).toMatch(/^ {2}ls, list +List/m);
    const { stdout } = await run('key', '--help');
    expect(stdout).toMatch(/^ {2}ls, list +List keys/m);
    expect(stdout).toMatch(/^ {2}refresh, rotate +Rotate/m);
    expect((await run('help', 'key', 'rotate')).stdout).toContain('bzzz key refresh|rotate');
  });
});

describe('the reference tables', () => {
  /** Returns the heading and the unwrapped text of each term in a topic. */
  async function tableOf(topic: string): Promise<Map<string, { heading: string; text: string }>> {
    const sections = (await run('help', topic)).stdout.replaceAll(/\n {3,}/g, ' ').split('\n\n');
    return new Map(
      sections.flatMap((section) => {
        const [heading = ''] = section.split(':\n');
        const rows = [...section.matchAll(/^ {2}(\S+) +(\S.*)$/gm)];
        return rows.map(([, term = '', text = '']) => [term, { heading, text }] as const);
      }),
    );
  }

  it('have every error code, with its exit code and HTTP status', async () => {
    const table = await tableOf('errors');
    for (const [code, { exit, http }] of Object.entries(ERRORS)) {
      const text = expect.stringMatching(`^HTTP ${http}\\. \\w`);
      expect(table.get(code), code).toEqual({ heading: `Exit code ${exit}`, text });
    }
    expect(table.get('BUSY')?.text).toMatch(/too many requests\. Try again later\.$/);
  });

  it('have every finding under its severity, in brackets if it can be ignored', async () => {
    const table = await tableOf('findings');
    for (const id of WARNING_IDS) {
      const { severity, ignorable } = WARNINGS[id];
      const found = table.get(isNote(id) || ignorable ? `[${id}]` : id);
      expect(found?.heading.toLowerCase(), id).toBe(`${severity}s`);
    }
    expect(table.get('daemon-down')?.text).toBe('The daemon is not running.');
  });

  it('have every setting, with its variable, its default and how it can change', async () => {
    const table = await tableOf('settings');
    for (const [, { yaml, env, defaultText, live, shared, clientOnly }] of SETTING_LIST) {
      const { heading, text = '' } = table.get(yaml) ?? {};
      expect(heading, yaml).toBe(clientOnly ? 'Client library settings' : 'Daemon settings');
      expect(text).toContain(`${env}: `);
      expect(text).toContain(`Default: ${defaultText}.`);
      expect(text.includes('Needs no restart.'), yaml).toBe(live);
      expect(text.includes('Compared between hosts.'), yaml).toBe(shared);
    }
  });

  it('have the JSON output of existing commands only', () => {
    const paths = allCommands(program).map(pathOf);
    const terms = JSON_OUTPUT.sections.flatMap(([, rows]) => rows.map(([term]) => term));
    const named = terms.flatMap((term) => term.replace(/ (?:--|[A-Z]).*/, '').split(', '));
    expect(named.filter((path) => !paths.includes(path))).toEqual([]);
  });

  it('have the audit action of every route, node event and session', async () => {
    const listed = new Set(
      (await run('help', 'audit-actions')).stdout.match(/[\w-]+(?:\.[\w*-]+)?/g),
    );
    const actions = [
      ...ALL_ROUTES.flatMap(({ operation }) => [operation.audit?.action, operation.auditRead]),
      ...EVENT_ACTIONS,
      ...SESSION_AUDIT_ACTIONS,
    ].filter((action) => action !== undefined);
    expect(actions).toEqual(expect.arrayContaining(['key.sign', 'record.get', 'disk.older']));
    const isListed = (action: string): boolean =>
      listed.has(action) || listed.has(action.replace(/\..*/, '.*'));
    expect(actions.filter((action) => !isListed(action))).toEqual([]);
  });

  it('have every metric, with its labels', async () => {
    const terms = [...(await tableOf('prometheus')).keys()];
    expect(terms.map((term) => term.split('{')[0])).toEqual(allMetrics().map(({ name }) => name));
    expect(terms).toEqual(expect.arrayContaining(['bzzz_up', 'bzzz_sessions_total{kind,state}']));
  });
});

describe('aliases', () => {
  it.each([
    ['key list', 'key ls'],
    ['job list', 'job ls'],
    ['token list', 'token ls'],
    ['invite list', 'invite ls'],
    ['session list -q', 'session ls -q'],
    ['key rotate release', 'key refresh release'],
    [`approve ${SESSION.sessionId} --yes`, `session approve ${SESSION.sessionId} --yes`],
    [`deny ${SESSION.sessionId} --reason no`, `session deny ${SESSION.sessionId} --reason no`],
  ])('`%s` is the same as `%s`', async (alias, original) => {
    const expected = await run(...original.split(' '));
    const calls = h.node.calls.splice(0);
    expect(expected.code, expected.stderr).toBe(0);
    expect(await run(...alias.split(' '))).toEqual(expected);
    expect(JSON.stringify(h.node.calls)).toBe(JSON.stringify(calls));
  });

  it('every `ls` has the alias `list`', () => {
    const lists = allCommands(program).filter((command) => command.name() === 'ls');
    expect(lists.length).toBeGreaterThan(4);
    expect(lists.filter((command) => command.alias() !== 'list').map(pathOf)).toEqual([]);
  });

  it('get the usage line of their command, and are suggested for typos', async () => {
    expect((await run('key', 'rotate')).stderr).toContain('the syntax is bzzz key refresh <name>');
    expect((await run('key', 'rotaet')).stderr).toContain('did you mean rotate?');
  });

  it.each(['delete', 'remove', 'rm'])('`key %s` only suggests retire and forget', async (word) => {
    const ran = await run('key', word, 'release', '--yes', 'release');
    expect([ran.code, h.node.calls]).toEqual([2, []]);
    expect(ran.stderr).toMatch(/^try: .*`bzzz key retire NAME`.*`bzzz key forget NAME`/m);
  });

  it('are in the manual page', () => {
    const page = manualPage(program, '1.2.3');
    for (const alias of ['key list', 'key rotate']) {
      expect(page).toContain(`(alias: ${alias})`);
    }
    expect(page).toMatch(/^\.B approve <id>$/m);
  });
});

describe('completion', () => {
  it('covers every command', async () => {
    const { stdout } = await run('completion', 'bash');
    const paths = allCommands(program).map(pathOf);
    expect(paths.filter((path) => !stdout.includes(`"${path}") words=`))).toEqual([]);
  });

  it.each([
    ['key ro', 'rotate'],
    ['key li', 'list'],
    ['key rotate x', 'xkeys'],
    ['roster remove x', 'xhosts'],
    ['approve x', 'xsessions'],
    ['deny x', 'xsessions'],
  ])('in bash completes `%s` to %s', async (line, word) => {
    const script = [
      (await run('completion', 'bash')).stdout,
      'bzzz() { echo "x$2"; }',
      `COMP_WORDS=(bzzz ${line}); COMP_CWORD=${line.split(' ').length}`,
      `_bzzz; echo "\${COMPREPLY[@]}"`,
    ].join('\n');
    const ran = spawnSync('bash', ['-c', script], { encoding: 'utf8', timeout: 20_000 });
    expect([ran.stdout, ran.stderr]).toEqual([`${word}\n`, '']);
  });
});

describe('the next step', () => {
  const INIT = ['init', '--cluster', 'lab'];
  const INVITE = 'next: run `bzzz invite` to add another host';
  const lastLine = ({ stdout }: Ran): string | undefined => stdout.trimEnd().split('\n').at(-1);
  const peerIdOf = ({ stdout }: Ran): string => /^peer id +(\S+)$/m.exec(stdout)?.[1] ?? '';
  /** Runs a command without a daemon. */
  const offline = (dir: string, ...args: readonly string[]): Promise<Ran> =>
    inProcess(args, { home: h.dir, env: { BZZZ_DATA_DIR: join(h.dir, dir) } });
  /** Runs a command while the daemon of that data directory is running. */
  const online = (dir: string, ...args: readonly string[]): Promise<Ran> =>
    inProcess(args, {
      home: h.dir,
      env: { BZZZ_DATA_DIR: join(h.dir, dir), BZZZ_CONTROL_SOCKET: h.path },
    });
  /** Makes the daemon report these changes to its status, one per request and then the last. */
  const report = async (...changes: readonly object[]): Promise<void> => {
    const { status } = h.node;
    const base = await status();
    let n = 0;
    h.node.set(
      'status',
      async () => ({ ...base, ...changes[Math.min(n++, changes.length - 1)] }) as StatusResponse,
    );
    onTestFinished(() => h.node.set('status', status));
  };

  it('after init is to start the daemon, unless it is running', async () => {
    const START =
      'next: start the daemon with `bzzz daemon`, then run `bzzz invite` to add another host';
    const first = await offline('a', ...INIT);
    expect([lastLine(first), first.stderr]).toEqual([START, '']);
    expect(lastLine(await offline('a', ...INIT))).toBe(START);
    await report({ peerId: peerIdOf(first) });
    expect(lastLine(await online('a', ...INIT))).toBe(INVITE);
  });

  it('after init by a waiting daemon is to invite', async () => {
    await report({ peerId: null });
    expect(lastLine(await online('b', ...INIT))).toBe(INVITE);
    expect(h.node.calls).toMatchObject([['init', { cluster: 'lab' }]]);
  });

  it('after join depends on the state of the daemon', async () => {
    const JOIN = ['join', await invitationTo('lab')];
    const first = await offline('c', ...JOIN);
    expect(lastLine(first)).toMatch(
      /^next: start the daemon with `bzzz daemon` .* has been admitted; from the third host on, .*roster approve 12D3/,
    );
    const peerId = peerIdOf(first);
    await report({ peerId, role: null }, { peerId });
    expect(lastLine(await online('c', ...JOIN))).toMatch(/^next: run `bzzz status` to check/);
    expect(lastLine(await online('c', ...JOIN))).toMatch(/^next: run `bzzz roster`/);
  });

  it('after a waiting daemon has joined is to list the members', async () => {
    await report({ peerId: null }, {});
    const ran = await online('d', 'join', await invitationTo('lab'));
    expect(lastLine(ran)).toMatch(/^next: run `bzzz roster`/);
  });

  it('after keygen and invite has the recovery list', async () => {
    const onTerminal = async (...args: readonly string[]): Promise<string> => {
      const env = { BZZZ_CONTROL_SOCKET: h.path };
      return (await inProcess(args, { home: h.dir, env, terminal: true })).stderr;
    };
    expect(await onTerminal('recovery', 'keygen', 'a', 'b', '--out-dir', h.dir)).toMatch(
      /^next: .*bzzz init .*--recovery LIST/m,
    );
    expect(await onTerminal('invite')).toContain('`bzzz join INVITATION`');
    const { invite } = h.node;
    h.node.set('invite', async (request) => ({
      ...(await invite(request)),
      hasRecoveryList: true,
    }));
    onTestFinished(() => h.node.set('invite', invite));
    expect(await onTerminal('invite')).toContain('`sudo bzzz join INVITATION --recovery LIST`');
  });

  it('repeats --data-dir', async () => {
    const dir = join(h.dir, 'my data');
    const ran = await offline('unused', ...INIT, '--data-dir', dir);
    expect(lastLine(ran)).toContain(`\`bzzz daemon --data-dir '${dir}'\``);
  });

  it.each(['--json', '--quiet'])('is omitted with %s', async (option) => {
    const init = await offline(`init${option}`, ...INIT, option);
    const joined = await offline(`join${option}`, 'join', await invitationTo('lab'), option);
    for (const { code, stdout, stderr } of [init, joined]) {
      expect([code, stdout.trimEnd().split('\n').length, stderr]).toEqual([0, 1, '']);
    }
  });
});

it('says where to run each command that takes recovery keys or several backups', async () => {
  const takers = allCommands(program).filter(({ options }) =>
    options.some(({ flags }) => flags === '-i, --identity <file>'),
  );
  expect(takers.length).toBeGreaterThan(7);
  for (const path of [...takers.map(pathOf), 'backup verify']) {
    const isOnHost = ['recovery unlock', 'snapshot restore', 'key recover'].includes(path);
    const { stdout } = await run(...path.split(' '), '--help');
    expect(stdout, path).toContain(
      isOnHost ? "This host's recovery key" : 'on a trusted machine outside the cluster',
    );
  }
});
