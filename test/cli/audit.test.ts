/** `bzzz audit` against a fake daemon: output, filters and refusals. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import type { FakeNode } from '../api/fake-node.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { AuditHost, event, settle } from '../audit/world.ts';
import { testSigner } from '../support/world.ts';
import { inProcess, type Ran } from './harness.ts';

const HASH = 'ab'.repeat(32);
let h: Harness;
let home: string;
let audit: FakeNode['audit'];
beforeAll(async () => {
  h = await Harness.start();
  home = mkdtempSync(join(tmpdir(), 'bzzz-audit-'));
  audit = h.node.audit;
});
afterAll(async () => {
  await h.stop();
  rmSync(home, { recursive: true });
});
beforeEach(() => {
  h.node.calls.length = 0;
  h.node.set('audit', audit);
});

const bzzz = (...args: readonly string[]): Promise<Ran> =>
  inProcess(['--socket', h.path, ...args], { home });

it('prints one event per line and escapes control characters', async () => {
  const row: AuditRow = {
    seq: 7,
    prev: HASH,
    time: '2026-01-01T00:00:00.000Z',
    actor: PEER_B,
    action: 'key.signed',
    key: 'a\u001b[2Jb',
    outcome: 'ok',
    details: { purpose: 'x' },
  };
  h.node.set('audit', { ...audit, page: async () => ({ rows: [row], next: 7 }) });
  const { stdout } = await bzzz('audit');
  expect(stdout).toBe(
    'LINE  TIME                      ACTOR  ACTION      OUTCOME  SUBJECT\n' +
      '7     2026-01-01T00:00:00.000Z  shelf  key.signed  ok       a\\u001b[2Jb\n',
  );
  expect((await bzzz('audit', '--full')).stdout).toContain('purpose=x');
  expect(JSON.parse((await bzzz('audit', '--json')).stdout)).toEqual({ rows: [row], next: 7 });
});

it('says that part of the period was deleted, also in a pipe', async () => {
  const page = { rows: [], next: 7, deletedBefore: '2026-01-01T00:00:00.000Z' };
  h.node.set('audit', { ...audit, page: async () => page });
  const { code, stdout, stderr } = await bzzz('audit', '--since', '7d');
  expect([code, stdout]).toEqual([0, expect.not.stringContaining('2026')]);
  expect(stderr).toMatch(/incomplete.*before\s+2026-01-01T00:00:00.000Z/s);
  const json = await bzzz('audit', '--json');
  expect([JSON.parse(json.stdout), json.stderr]).toEqual([page, '']);
});

it('explains obscure actions and rules, and omits the empty derivation path', async () => {
  const row: AuditRow = {
    ...{ seq: 7, prev: HASH, time: '2026-01-01T00:00:00.000Z', actor: 'owner' },
    ...{ action: 'record.unseal', outcome: 'refused', details: { path: 'm', rule: 'form' } },
  };
  h.node.set('audit', { ...audit, page: async () => ({ rows: [row], next: 7 }) });
  expect((await bzzz('audit', '--full')).stdout).toMatch(
    / record\.unseal \(decrypt file\) +refused +rule=form \(message not allowed .*\)\n/,
  );
});

it('quotes client text that could be mistaken for more details', async () => {
  const row: AuditRow = {
    seq: 7,
    prev: HASH,
    time: '2026-01-01T00:00:00.000Z',
    actor: 'token ci',
    action: 'key.sign',
    key: 'test  cached=true',
    outcome: 'ok',
    details: { meta: 'x" messageHash=00', reason: '"a', purpose: 'two words', messageHash: 'ff' },
  };
  h.node.set('audit', { ...audit, page: async () => ({ rows: [row], next: 7 }) });
  expect((await bzzz('audit', '--full')).stdout).toContain(
    String.raw`"test  cached=true"  meta="x\" messageHash=00" reason="\"a" purpose=two words messageHash=ff`,
  );
});

it('passes the filter options on, and resolves member names', async () => {
  const times = ['--since', '2026-01-01', '--until', '2026-01-02T08:00:00Z'];
  const about = ['--peer', 'shelf', '--action', 'key.', '--outcome', 'ok', '--limit', '5'];
  await bzzz('audit', ...times, ...about);
  expect(h.node.calls).toEqual([
    [
      'auditPage',
      {
        since: '2026-01-01T00:00:00.000Z',
        until: '2026-01-02T08:00:00.000Z',
        peer: PEER_B,
        action: 'key.',
        outcome: 'ok',
        limit: 5,
        actor: undefined,
      },
    ],
  ]);
  const wrong = await bzzz('audit', '--since', 'yesterday');
  expect(wrong).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('invalid time "yesterday" for --since'),
  });
});

it('lists each verification fault and exits with 1', async () => {
  expect((await bzzz('audit', 'verify')).code).toBe(0);
  const sealedAt = '2026-01-01T00:00:00.000Z';
  const since: unknown[] = [];
  const verify: FakeNode['audit']['verify'] = async (from) => {
    since.push(from);
    return {
      valid: false,
      peerId: PEER_A,
      rows: 9,
      first: 1,
      last: 9,
      witnesses: [PEER_B],
      faults: [
        { line: 3, what: 'changed' },
        { line: 5, to: 8, what: 'rewritten', sealedAt, witness: PEER_B },
      ],
    };
  };
  h.node.set('audit', { ...audit, verify });
  const { code, stdout } = await bzzz('audit', 'verify', '--since', '2026-01-01');
  expect(code).toBe(1);
  expect(stdout).toContain('line 3: changed\n');
  expect(stdout).toContain(
    `lines 5 to 8: mismatch with the checkpoint signed at ${sealedAt}; the checkpoint is stored on ${PEER_B} (shelf)`,
  );
  expect(since).toEqual([Date.parse(sealedAt)]);
});

it('refuses filters that a subcommand would ignore', async () => {
  const file = join(home, 'some.jsonl');
  const ran = await bzzz('audit', 'archive', '--before', '1d', '--key', 'release', file);
  expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining('--key') });
  expect((await bzzz('audit', '--limit', '3', 'score')).code).toBe(2);
});

it('deletes no events if their archive cannot be verified', async () => {
  const file = join(home, 'old.jsonl');
  const { code } = await bzzz('audit', 'archive', '--before', '90d', file);
  expect(code).not.toBe(0);
  expect(existsSync(file)).toBe(false);
  expect(h.node.calls.map(([name]) => name)).toEqual(['auditPage']);
});

it('archives the old entries that a full log has kept, and deletes no others', async () => {
  const host = new AuditHost(await testSigner('ann'));
  const log = await host.open({ maxBytes: 100_000 });
  const reader = host.reader(log);
  h.node.set('audit', {
    ...audit,
    page: (query) => reader.page(query),
    part: (before) => reader.part(before),
    archived: (end, keptTo) => log.moveFloor(end, keptTo),
  });
  const times: string[] = [];
  for (const rounds of [5, 55]) {
    for (let round = 0; round < rounds; round++) {
      for (let n = 0; n < 20; n++) log.append(event(n % 5 === 0 ? 'key.signed' : 'record.put'));
      await settle(host);
      await log.checkpoint();
    }
    host.clock.advance(2_000);
    times.push(new Date(host.clock.wallMs() - 1_000).toISOString());
  }
  // The first archive has only kept entries. The second has the other kept ones, and the chain.
  let left = 240;
  for (const [i, before] of times.entries()) {
    const file = join(home, `full-${i}.jsonl`);
    expect(await bzzz('audit', 'archive', '--before', before, file)).toMatchObject({ code: 0 });
    expect((await bzzz('audit', 'verify', file)).code).toBe(0);
    left -= readFileSync(file, 'utf8').split('"key.signed"').length - 1;
    expect((await reader.page({ action: 'key.signed', limit: 1_000 })).rows).toHaveLength(left);
    expect(left === 0).toBe(i === 1);
  }
  expect(await reader.verify()).toMatchObject({ valid: true });
});

it('suggests how to raise the score', async () => {
  const finding = { what: 'keyFile', points: 10, text: 'no passphrase', remedy: 'set one' };
  h.node.set('audit', { ...audit, score: async () => ({ score: 90, findings: [finding] }) });
  const { stdout } = await bzzz('audit', 'score');
  expect(stdout).toBe('score  90 of 100\n+10    no passphrase: set one\n');
  const shown = await inProcess(['--socket', h.path, 'audit', 'score'], { home, screen: true });
  expect(shown.stdout).toContain('\n-10 ');
});

it('reports omitted events, and filters that match nothing', async () => {
  const line = (seq: number, time: string): AuditRow => ({
    seq,
    prev: HASH,
    time,
    actor: 'owner',
    action: 'key.signed',
    key: 'prod',
    outcome: 'ok',
  });
  const rows = [line(1, '2026-01-01T00:00:00.000Z'), line(2, '2026-01-02T00:00:00.000Z')];
  const page: FakeNode['audit']['page'] = async ({ key, action, until, limit = 50 }) => {
    const isStrange = (key ?? 'prod') !== 'prod' || (action ?? 'key.signed') !== 'key.signed';
    const fit = rows.filter(({ time }) => !isStrange && (until === undefined || time < until));
    return { rows: fit.slice(-limit), next: 2 };
  };
  h.node.set('audit', { ...audit, page });
  const reported = async (...args: readonly string[]): Promise<string> =>
    (await inProcess(['--socket', h.path, 'audit', ...args], { home, terminal: true })).stderr;
  expect(await reported('--limit', '1')).toContain('showing the newest 1 matching');
  expect(await reported('--limit', '2')).toBe('');
  expect(await reported('--key', 'prdo')).toContain('did you mean prod?');
  expect(await reported('--action', 'signed')).toContain('did you mean key.signed?');
});
