/** `top` and `edit` on a pseudo-terminal, and the layout of `top` and `status`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { stepWarnings } from '../../src/base/step-text.ts';
import { sentenceOf, warning } from '../../src/base/warning.ts';
import { waitForAdmission } from '../../src/cli/commands/admission.ts';
import { overviewScreen, overviewText } from '../../src/cli/commands/texts/overview-text.ts';
import { statusText, summaryText } from '../../src/cli/commands/texts/status-text.ts';
import { clip, fold, widthOf } from '../../src/cli/terminal/text.ts';
import type { OverviewResponse } from '../../src/schemas/overview-schemas.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { PEER_A, SESSION } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { PAGE } from '../ucxl/versions/support.ts';
import { serveVersions } from './versioned-node.ts';

const WAIT = { timeout: 30_000 };
const BZZZ = join(import.meta.dirname, '../../bin/bzzz');
const ENTER = '\u001b[?1049h';
const LEAVE = '\u001b[?1049l';
const CLEAR = '\u001b[H\u001b[J';

let h: Harness;
let empty: OverviewResponse;
beforeAll(async () => {
  h = await Harness.start();
  empty = await h.node.overview('owner');
  h.node.set('overview', async () => overviewWith(2));
  await serveVersions(h);
});
afterAll(() => h.stop());

const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));
const idOf = (i: number): string => `${i}`.padStart(16, 'a');

function overviewWith(approvals: number, keys = 30): OverviewResponse {
  const { at } = empty;
  return {
    ...empty,
    warnings: times(3, (i) => ({
      id: 'backup',
      severity: 'warning',
      text: `warning ${i} ${'word '.repeat(30)}`,
      command: null,
    })),
    questions: times(approvals, (i) => ({
      sessionId: idOf(i).repeat(4),
      key: 'release',
      asker: PEER_A,
      purpose: '署名🙂'.repeat(30),
      since: at,
      until: at,
      command: `bzzz session approve ${idOf(i)}`,
      details: [{ name: 'lines', values: ['first', '界'.repeat(50), 'last'] }],
      needs: 1,
    })),
    keys: {
      total: keys,
      decrypting: 0,
      cannot: 0,
      found: keys,
      rows: times(keys, (i) => ({
        name: `key-${i}`,
        keyId: 'ab'.repeat(32),
        suite: 'ed25519',
        policy: 'auto',
        threshold: 2,
        spare: 1,
        holders: times(9, () => ({ peerId: PEER_A, state: 'signs' })),
        own: null,
      })),
    },
    hosts: times(3, (i) => ({
      peerId: PEER_A,
      name: `host-${i}`,
      self: i === 0,
      role: 'persistent',
      voter: true,
      state: 'ready',
      address: null,
      version: '0.3.0',
      rttMs: 1,
      lastSeen: at,
      neededFor: { count: 0, names: [] },
    })),
  };
}

describe('the layout of top', () => {
  const screen = (overview: OverviewResponse, columns: number, rows: number) =>
    overviewScreen(overview, new Map(), { columns, rows });

  it.each([
    [80, 24],
    [60, 10],
    [132, 50],
    [200, 3],
  ])('at %ix%i starts with the header and the commands that approve', (columns, rows) => {
    for (const approvals of [0, 1, 2, rows - 1]) {
      const lines = screen(overviewWith(approvals), columns, rows);
      expect(lines.length).toBeLessThanOrEqual(rows);
      expect(Math.max(...lines.map(widthOf))).toBeLessThanOrEqual(columns);
      expect(lines[0]).toMatch(/^lab: 3 hosts/);
      const ids = lines.flatMap((line) => /^\? .*approve (\w+)$/.exec(line)?.[1] ?? []);
      expect(ids).toEqual(times(approvals, idOf));
    }
  });

  it('fits every small size', () => {
    for (const rows of times(30, (i) => i + 1)) {
      for (const columns of [1, 2, 7, 12, 40]) {
        expect(screen(overviewWith(2, 5), columns, rows).length).toBeLessThanOrEqual(rows);
      }
    }
  });

  it('counts the approvals that do not fit', () => {
    expect(screen(overviewWith(40), 80, 24).at(-1)).toBe('... 18 more lines: bzzz session ls');
  });

  it('shows all details of an approval, or the command that shows them', () => {
    const text = screen(overviewWith(3), 80, 24).join('\n');
    expect(text.match(/界/g)).toHaveLength(50 * (text.match(/first/g)?.length ?? 0));
    expect(text).toMatch(/first.*last.*details: bzzz session show a{15}2/s);
  });

  it('shares the rest between keys and hosts', () => {
    expect(screen(overviewWith(0), 80, 24).join('\n')).toMatch(/key-0.*more lines.*HOST.*host-2/s);
  });

  it('says that a decryption key can decrypt, and keeps its rules on a wide row', () => {
    const plain = overviewWith(0, 1);
    const rows = plain.keys.rows.map((row) => ({
      ...row,
      decrypts: true as const,
      policy: 'auto',
    }));
    const overview = { ...plain, keys: { ...plain.keys, rows } };
    const keyLine = (columns: number) =>
      screen(overview, columns, 40).find((line) => line.startsWith('key-0'));
    expect(keyLine(400)).toMatch(/ can decrypt, 1 spare holder .* decrypts any ciphertext$/);
    expect(keyLine(80)).toMatch(/^(?=.{80}$).* decrypts/);
    expect(overviewText(overview, new Map(), 80, 80)).toMatch(/RULES\n.*any ciphertext\n/);
  });

  it("shows users their own pending approvals, and only counts the operator's", () => {
    const sessionId = 'c'.repeat(40);
    const approval = {
      ...({
        state: 'waiting',
        key: 'two',
        what: { form: 'raw', text: 'x', fields: {} },
        requester: PEER_A,
      } as const),
      ...{ requestedBy: 'login bob', messageHash: 'ab', messageSize: 5 },
    };
    const userApprovals = { sessions: [{ ...SESSION, sessionId, approval }], skipped: ['shed'] };
    const text = overviewText({ ...overviewWith(2), userApprovals }, new Map(), 100, 100);
    expect(text.match(/^\? .*/gm)).toEqual([
      expect.stringMatching(`two, requested by bob \\(reported\\) on .*approve ${sessionId}$`),
    ]);
    expect(text).toMatch(/2 requests are waiting for the operator.*\n.*approvals of shed\n/);
  });

  it('tells an operator how many requests wait for users', () => {
    expect(overviewText({ ...empty, userRequests: 1 }, new Map(), 100, 100)).toContain(
      '1 request is waiting for approval by users',
    );
  });

  it('marks whether the user of a signature is verified', () => {
    const row = { time: empty.at, key: 'k', asker: PEER_A, purpose: '', what: null, reason: null };
    const signatures = ([{ attribution: 'verified' }, {}] as const).map(
      (one) => ({ ...row, ...one, outcome: 'ok', user: 'ada' }) as const,
    );
    expect(overviewText({ ...empty, signatures }, new Map(), 100, 100)).toMatch(
      /by ada \(verified\) via .*\n.*by ada \(reported\) via/,
    );
  });

  it('cuts and folds between characters, of which wide ones take two columns', () => {
    expect(clip('a界🙂🙂b', 6)).toBe('a界..');
    expect(clip('a界🙂b', 6)).toBe('a界🙂b');
    expect(fold('🙂'.repeat(8), 9, '+ ')).toEqual(['🙂🙂🙂🙂', '+ 🙂🙂🙂', '+ 🙂']);
  });
});

describe('the summary of status', () => {
  const election = { component: 'election', backend: 'real', status: 'healthy' };
  const healthy = { cluster: 'lab', ready: true, components: [election], warningDetails: [] };
  const away = { id: 'member-away', text: 'shed is offline', remedy: 'start it' };
  const attention = 'Cluster lab needs attention. This host is ready.\n';

  it.each<[string, object, string]>([
    ['no problem', {}, 'Cluster lab is healthy.\n\npeer id'],
    ['a warning', { warningDetails: [away] }, `${attention}warning  shed is offline: start it\n`],
    [
      'a failed component',
      { components: [{ ...election, status: 'failed', reason: 'no quorum' }] },
      `${attention}failed  election: no quorum\n`,
    ],
    [
      'an approval',
      { pendingApprovals: { users: 0, operator: 0, keys: 1, replacements: 0, members: 0 } },
      `${attention}to approve  1 key change\n`,
    ],
    [
      'a remaining step',
      { steps: [{ hosts: ['attic'], text: 'wait', command: null }] },
      `${attention}\nRemaining steps:`,
    ],
    ['an unready host', { ready: false }, 'This host of cluster lab is not ready.'],
    ['a shutdown', { ready: false, draining: true }, 'This host of cluster lab is shutting down.'],
    ['a non-member', { ready: false, role: null }, 'This host is not a member of cluster lab.'],
    ['hidden health', { components: [] }, 'This host is ready. You need the permission `read`'],
  ])('starts with the answer for %s', async (_, more, start) => {
    const status: object = { ...(await h.node.status()), ...healthy, ...more };
    expect(summaryText(status as StatusResponse, []).slice(0, start.length)).toBe(start);
  });
});

describe('the text of status', () => {
  const textWith = async (more: Partial<StatusResponse>): Promise<string> =>
    statusText({ ...(await h.node.status()), ...more } as StatusResponse, []);

  it('reports the newest snapshot, or that shares are in none', async () => {
    const backup = { missing: [], snapshotAt: '2026-03-01' };
    expect(await textWith({ backup })).toMatch(/^snapshot +2026-03-01$/m);
    expect(await textWith({ backup: { missing: ['ca'] } })).toMatch(/^snapshot +none$/m);
    expect(await textWith({ backup: { missing: [] } })).not.toContain('snapshot');
  });

  it('counts the pending approvals of each kind', async () => {
    const pendingApprovals = { users: 2, operator: 0, keys: 0, replacements: 0, members: 1 };
    expect(await textWith({ pendingApprovals })).toMatch(
      /^to approve +2 requests for users, 1 membership change$/m,
    );
  });

  it("prints a remedy once, although a component's reason repeats it", async () => {
    const waiting = warning('awaiting-approval', 'it waits', 'approve it');
    const components = [
      { component: 'roster', status: 'degraded', reason: sentenceOf(waiting) },
    ] as never;
    const text = await textWith({ components, warningDetails: [waiting] });
    expect(text.match(/it waits.*/g)).toEqual(['it waits: approve it', 'it waits']);
  });

  it('prints a remaining step once, although the warnings repeat it', async () => {
    const steps = [{ hosts: ['attic'], text: 'unlock it', command: null }];
    const warningDetails = [...stepWarnings(steps), warning('no-snapshot', 'sad', 'smile')];
    const warnings = warningDetails.map(sentenceOf);
    expect(warnings[0]).toBe('step 1 of 1, on attic: unlock it');
    const text = await textWith({ steps, warnings, warningDetails });
    expect(text.match(/unlock it|sad/g)).toEqual(['sad', 'unlock it']);
  });
});

describe('the wait for admission', () => {
  const waiting = warning('awaiting-approval', 'waiting', 'approve it');
  async function outcome(fields: object) {
    const status = { role: null, components: [], warnings: [sentenceOf(waiting)], ...fields };
    using now = vi.spyOn(performance, 'now').mockReturnValue(0);
    const invoke = async () => {
      now.mockReturnValue(60_000);
      return status;
    };
    const printed: string[] = [];
    const { signal } = new AbortController();
    return [
      await waitForAdmission({ invoke } as never, signal, (text) => printed.push(text)),
      printed,
    ];
  }

  it('recognizes a missing approval by its ID', async () => {
    expect(await outcome({ warningDetails: [waiting] })).toEqual(['approval', []]);
  });

  it('fails with the difference if this host refuses the cluster', async () => {
    const warningDetails = [warning('cluster-mismatch', 'another key', 'start again')];
    await expect(outcome({ warningDetails })).rejects.toMatchObject({
      message: 'another key',
      hint: 'start again',
    });
  });
});

/** Runs `bzzz` on a pseudo-terminal of 80x24, and prints the terminal's settings around it. */
function atTerminal(args: string, env: NodeJS.ProcessEnv = {}) {
  const command = `stty cols 80 rows 24; tty > tty; stty -g
    sh -c 'echo $$ > pid; exec "$0" "$@"' "$PROGRAM" ${args}; echo "exit $?"; stty -g`;
  const child = spawn('script', ['-qec', command, '/dev/null'], {
    cwd: h.dir,
    env: {
      PATH: process.env.PATH,
      HOME: h.dir,
      TMPDIR: h.dir,
      SHELL: '/bin/sh',
      PROGRAM: BZZZ,
      BZZZ_CONTROL_SOCKET: h.path,
      ...env,
    },
  });
  onTestFinished(() => void child.kill());
  let shown = '';
  child.stdout.setEncoding('utf8').on('data', (text) => (shown += text));
  return {
    shown: () => shown,
    type: (keys: string) => child.stdin.write(keys),
    closed: once(child, 'close'),
  };
}
const read = async (name: string): Promise<string> =>
  (await readFile(join(h.dir, name), 'utf8')).trim();

describe('top on a terminal', () => {
  function expectRestored(shown: string, exit: number): void {
    const [before, after] = shown.match(/(?:[0-9a-f]+:){10,}[0-9a-f]+/g) ?? [];
    expect(before).toBeDefined();
    expect(after).toBe(before);
    expect(shown.split(LEAVE).at(-1)).toContain(`exit ${exit}\r\n`);
    expect(shown.lastIndexOf(LEAVE)).toBeGreaterThan(shown.lastIndexOf(CLEAR));
  }

  it('redraws at once after a resize, and quits on q', async () => {
    const { shown, type, closed } = atTerminal('top --every 10m');
    const frame = (): string[] => shown().split(CLEAR).at(-1)?.split('\r\n') ?? [];
    await expect.poll(frame, WAIT).toHaveLength(24);
    await once(spawn('stty', ['-F', await read('tty'), 'cols', '30', 'rows', '4']), 'exit');
    await expect.poll(() => frame().map((line) => line[0]), WAIT).toEqual(['l', '?', '?', '.']);
    expect(Math.max(...frame().map(widthOf))).toBe(30);
    type('q');
    await closed;
    expectRestored(shown(), 0);
  });

  it.each([
    ['Ctrl-C', 130],
    ['SIGTERM', 143],
  ])('restores the terminal after %s', async (how, exit) => {
    const { shown, type, closed } = atTerminal('top');
    await expect.poll(shown, WAIT).toContain(ENTER);
    if (how === 'Ctrl-C') type('\u0003');
    else process.kill(Number(await read('pid')), how);
    await closed;
    expectRestored(shown(), exit);
  });
});

it('an editor has the terminal, and its text is kept and named when edit is killed', async () => {
  const EDITOR = `echo ready; head -n 1 /dev/tty > "$1"; echo $$ > editor; echo saved; sleep 60; :`;
  const { shown, type, closed } = atTerminal(`edit ${PAGE}`, { EDITOR });
  await expect.poll(shown, WAIT).toContain('ready');
  type('typed text\n');
  await expect.poll(shown, WAIT).toContain('saved');
  process.kill(Number(await read('pid')), 'SIGTERM');
  await closed;
  const [, file = ''] = /your changes are saved in (\S+)/.exec(shown()) ?? [];
  expect(await readFile(file, 'utf8')).toBe('typed text\n');
  const stat = `/proc/${await read('editor')}/stat`;
  await expect.poll(() => readFile(stat, 'utf8').catch(() => ') Z'), WAIT).toContain(') Z');
});
