/** Approval in the CLI: what an operator sees of a key change, and when confirmation is required. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { detailsText, listedDetailsText } from '../../src/cli/commands/texts/details-text.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { KEY, SESSION } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Options } from './harness.ts';

const { threshold, parties, requesters } = KEY;
const before = { threshold, parties, requesters, policy: 'approve' } as const;
const changing = (after: NonNullable<SessionResponse['change']>['after']): SessionResponse => ({
  ...SESSION,
  kind: 'reshare',
  key: 'release',
  change: {
    state: 'open',
    key: 'release',
    answer: 'waiting',
    waitingFor: [],
    needs: 1,
    before,
    after,
  },
});
const PENDING = changing({ ...before, policy: 'auto' });
const PROMPT = /policy +auto; was approve\n\nApprove this change to key release\? \[y\/N\]/;
const APPROVE = ['session', 'approve', SESSION.sessionId.slice(0, 8)];

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

/** Serves these sessions. */
function serve(sessions: readonly SessionResponse[]): void {
  const get = (id: string) => sessions.find((one) => one.sessionId.startsWith(id)) ?? SESSION;
  h.node.set('sessions', {
    ...h.node.sessions,
    list: () => sessions,
    get,
    inspect: async (id) => get(id),
  });
}

beforeEach(() => {
  h.node.calls.length = 0;
  serve([PENDING]);
});

const run = (args: readonly string[], options: Partial<Options> = {}) =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path }, ...options });

describe('session approve', () => {
  it.each(['\n', 'n\n', ''])('shows the request and does not approve after %j', async (input) => {
    const ran = await run(APPROVE, { terminal: true, input });
    expect(ran.stderr).toMatch(PROMPT);
    expect([ran.code, h.node.calls]).toEqual([2, []]);
  });

  it('approves the session that it showed, by its full ID', async () => {
    const ran = await run(APPROVE, { terminal: true, input: 'y\n' });
    expect(ran.stderr).toMatch(PROMPT);
    expect([ran.code, h.node.calls]).toEqual([0, [['approveSession', PENDING.sessionId]]]);
  });

  it.each([
    ['without a terminal', [], false],
    ['with --yes', ['--yes'], true],
    ['with --yes NAME', ['--yes', 'release'], true],
    ['with --json', ['--json'], true],
  ])('does not ask %s', async (_, flags, terminal) => {
    const ran = await run([...APPROVE, ...flags], { terminal });
    expect([ran.code, ran.stderr, h.node.calls.length]).toEqual([0, '', 1]);
  });

  it('approves nothing that it could not show as pending', async () => {
    serve([SESSION]);
    const ran = await run(APPROVE, { terminal: true, input: 'y\n' });
    expect(ran.stderr).toContain('does not need approval on this host');
    expect(h.node.calls).toEqual([]);
  });

  it('still requires the key name for a retirement after a bare --yes', async () => {
    serve([changing(null)]);
    const ran = await run([...APPROVE, '--yes'], { terminal: true, input: 'y\n' });
    expect([ran.code, h.node.calls]).toEqual([2, []]);
  });
});

it('a list has either all details of a request or none', () => {
  const details = [
    { name: 'principals', values: [...Array<string>(1_000).fill('deploy'), 'root'] },
  ];
  expect(listedDetailsText(details, 80, 'ab')).toBe(
    '  1001 lines of details omitted; to see them, run: bzzz session show ab\n',
  );
});

it.each([' ', '\u4e00'])('a value padded with %j cannot forge a row by wrapping', (pad) => {
  const value = `"x${pad.repeat(90)}principals  deploy"`;
  const lines = detailsText([{ name: 'identity', values: [value] }], 60)
    .trimEnd()
    .split('\n');
  for (const line of lines)
    expect(line.trimEnd().replaceAll('\u4e00', '..').length).toBeLessThan(61);
  for (const line of lines.slice(1)) expect(line).toMatch(/^ {12}\+ /);
});
