/** Human-readable output shows host names, and still works if the names are unavailable. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { replaceIds, streamNames, withNames } from '../../src/cli/terminal/host-names.ts';
import { ENROLLMENT, PEER_A, PEER_B, SESSION } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Ran } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
  h.node.events.emit('leader.changed', { leader: PEER_B, votes: [PEER_A, PEER_B] });
  const invitations = (await h.node.invitations()).map((one) => ({ ...one, usedBy: PEER_B }));
  h.node.set('invitations', async () => invitations);
});
afterAll(() => h.stop());

const run = (line: string): Promise<Ran> =>
  inProcess(line.split(' '), { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

/** Serves these names for the two hosts. Without names, the daemon refuses to list the members. */
function serveNames(...names: readonly string[]): void {
  const { invoke } = ControlClient.prototype;
  const roster = h.node.roster();
  const members = roster.members
    .slice(0, names.length)
    .map((one, i) => ({ ...one, name: names[i] }));
  // A real daemon validates names, so the response is replaced on the client's side.
  ControlClient.prototype.invoke = async function (
    this: ControlClient,
    ...args: readonly unknown[]
  ) {
    if (args[0] !== 'GET /v1/roster') return Reflect.apply(invoke, this, args);
    if (names.length === 0) throw new BzzzError('UNAUTHORISED', 'the token lacks the read scope');
    return { ...roster, members };
  } as typeof invoke;
  onTestFinished(() => {
    ControlClient.prototype.invoke = invoke;
  });
}

const COMMANDS: readonly (readonly [string, RegExp])[] = [
  ['status', new RegExp(`^peer id +${PEER_A}\nname +attic$`, 'm')],
  ['status', new RegExp(`^leader +${PEER_A} \\(attic, this host\\)$`, 'm')],
  ['leader', new RegExp(`^leader +${PEER_A} \\(attic, this host\\)$`, 'm')],
  ['leader', /^votes +attic shelf$/m],
  ['leader --history', /^6 +shelf .*\n7 +attic /m],
  ['leader transfer', new RegExp(`^leader +${PEER_B} \\(shelf\\)$`, 'm')],
  [`roster approve ${PEER_B}`, new RegExp(`^approved +${PEER_B} \\(shelf\\)$`, 'm')],
  ['job ls', /assigned +shelf /],
  ['job submit refresh release', new RegExp(`^owner +${PEER_B} \\(shelf\\)$`, 'm')],
  ['invite ls', /shelf \(\.\.\w{6}\)$/m],
  ['events', / leader=shelf votes=attic,shelf$/m],
  ['audit verify', new RegExp(`^host +${PEER_A} \\(attic\\)\n.*\ncheckpoints from +shelf$`, 'm')],
  ['key show release', new RegExp(`^holder 2 +${PEER_B} persistent \\(shelf\\)$`, 'm')],
  ['sign release --message a', /^signers +attic, shelf$/m],
  ['session ls', / attic +running /],
  [`session show ${SESSION.sessionId}`, new RegExp(`^requester +attic ${PEER_A}$`, 'm')],
  [`approve ${SESSION.sessionId}`, /^requester +attic /m],
  [`session join ${ENROLLMENT.token}`, /^created by +attic \(\.\.\w{6}\)$/m],
  ['resolve ucxl://a:b@c:d/x', /^author +attic$/m],
];

it.each(COMMANDS)('`%s` shows names', async (line, expected) => {
  serveNames('attic', 'shelf');
  expect((await run(line)).stdout).toMatch(expected);
});

const LINES = [...new Set(COMMANDS.map(([line]) => line))];

it.each(LINES)('`%s` falls back to peer IDs', async (line) => {
  serveNames();
  expect(await run(line)).toMatchObject({
    code: 0,
    stderr: '',
    stdout: expect.stringContaining('12D3KooW'),
  });
});

it.each(LINES)('`%s` has no names with --json or --quiet', async (line) => {
  serveNames('attic', 'cellar');
  for (const option of ['--json', '--quiet']) {
    const { code, stdout } = await run(`${line} ${option}`);
    expect([code, stdout]).toEqual([0, expect.not.stringMatching(/attic|cellar/)]);
  }
});

it.each(LINES)('`%s` escapes control characters in names', async (line) => {
  serveNames('a\u001b[2J\nb', '$&\u202ec');
  const { stdout } = await run(line);
  expect(stdout).toMatch(/a\\u001b\[2J\\u000ab|\$&\\u202ec/);
  expect(stdout.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
});

it('tells hosts with the same name apart, and prints whole IDs with --full', async () => {
  serveNames('pi', 'pi');
  expect((await run('leader')).stdout).toMatch(/^votes +pi \(\.\.nQ7vQb\) pi \(\.\.TsMz9n\)$/m);
  expect((await run('leader --full')).stdout).toContain(`${PEER_A} ${PEER_B}\n`);
});

it('replaces peer IDs in a message, but not in an address', () => {
  const text = `${PEER_A} is unreachable at /ip4/10.0.0.2/tcp/4750/p2p/${PEER_A}`;
  expect(replaceIds(text, () => '$&')).toBe(text.replace(PEER_A, '$$&'));
  expect(replaceIds(`attic (${PEER_A})`, () => 'attic')).toBe(`attic (${PEER_A})`);
});

it('names the hosts on which a hint says to run a command, but keeps the command', async () => {
  serveNames('attic', 'shelf');
  const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
  const context = new Context({}, new Map(), new AbortController().signal, io);
  const client = new ControlClient({ socketPath: h.path, timeoutMs: 10_000 });
  vi.spyOn(context, 'client').mockResolvedValue(client);
  const command = `run \`bzzz roster remove ${PEER_B}\``;
  const hint = `${command} on ${PEER_A} or ${PEER_B}`;
  const named = await withNames(context, new BzzzError('APPROVAL_REQUIRED', 'waiting', { hint }));
  expect(named).toMatchObject({ hint: `${command} on attic or shelf` });
});

it('a stream learns the name of a host that joins later', async () => {
  const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
  const context = new Context({}, new Map(), new AbortController().signal, io);
  const client = new ControlClient({ socketPath: h.path, timeoutMs: 10_000 });
  const roster = h.node.roster();
  const invoke = vi.spyOn(client, 'invoke');
  invoke.mockResolvedValueOnce({ ...roster, members: roster.members.slice(0, 1) } as never);
  const namesIn = streamNames(context, client);
  const nameOfB = async (): Promise<string> => (await namesIn({ peer: PEER_B }))(PEER_B);
  expect(await nameOfB()).toBe('12D3KooW..TsMz9n');
  await expect.poll(nameOfB, { timeout: 10_000 }).toBe('shelf');
  expect(invoke).toHaveBeenCalledTimes(2);
});
