/** Tests how `status`, `doctor` and `config diff` print notes and warnings. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { sentenceOf, warning } from '../../src/base/warning.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

const run = (line: string) =>
  inProcess(line.split(' '), { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

it('`status` has a note only if a host keeps the election from resting', async () => {
  expect((await run('status')).stdout).not.toMatch(/^note/m);
  const before = await h.node.status();
  h.node.set('status', async () => ({ ...before, restBlockedBy: [PEER_B] }));
  expect((await run('status')).stdout).toMatch(
    /^note +1 host keeps heartbeats from slowing down .*; run `bzzz doctor` for details$/m,
  );
});

it('`status` prints a remedy once, and keeps the warnings apart in JSON', async () => {
  const warningDetails = [
    warning('no-snapshot', 'a: b', 'run x'),
    { ...warning('no-snapshot', 'c', 'run y'), id: 'from-a-later-release' },
    warning('no-backup', 'd', 'run x'),
  ];
  const warnings = warningDetails.map(sentenceOf);
  const before = await h.node.status();
  h.node.set('status', async () => ({ ...before, warnings, warningDetails }));
  const rows = (await run('status')).stdout.matchAll(/^warning +(.*)$/gm);
  expect([...rows].map(([, text]) => text)).toEqual(['a: b; d: run x', 'c: run y']);
  expect(JSON.parse((await run('status --json')).stdout)).toMatchObject({ warnings });
});

it('`doctor` prints its notes and exits with 0', async () => {
  expect(await run('doctor')).toMatchObject({ code: 0, stdout: 'no problems found\n' });
  const notes = [{ id: 'overloaded', text: 'a text', remedy: 'a remedy' }];
  h.node.set('diagnose', async () => ({ findings: [], notes, ways: [] }));
  expect(await run('doctor')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(
      /^no problems found, but 1 note applies\nnote {2}a text \[overloaded\]\n {6}fix: a remedy\n.*node.ignore_warnings/,
    ),
  });
});

it('`config diff` names the hosts that set election timing to its default', async () => {
  const values = [{ value: '1s', hosts: [PEER_A, PEER_B] }];
  const settings = [{ key: 'election.timeout', same: true, values, explicitDefault: [PEER_B] }];
  h.node.set('settingsEverywhere', () => ({ settings, unknown: [] }));
  expect((await run('config diff')).stdout).toMatch(
    /^note: election.timeout is not auto on shelf, which /m,
  );
  expect((await run('config diff --quiet')).stdout).not.toContain('election.timeout');
});

it('`doctor` says how long the audit log lasts', async () => {
  const auditLog = { capacityBytes: 2 ** 28, retentionMs: 7.5 * 3_600_000 };
  h.node.set('diagnose', async () => ({ findings: [], ways: [], auditLog }));
  expect((await run('doctor')).stdout).toBe(
    'no problems found\nthe audit log keeps entries for about 7h 30m at the present rate (audit.capacity is 256 MiB)\n',
  );
});
