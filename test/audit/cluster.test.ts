/** Merges the audit logs of several hosts, some of which lie or fail. */
import { expect, it } from 'vitest';
import { newestRows, parsePosition } from '../../src/audit/cluster/rows.ts';
import { type ClusterQuery, type HostLog, searchCluster } from '../../src/audit/cluster/search.ts';
import type { AuditEvent, AuditRow } from '../../src/audit/row.ts';
import { operationsText } from '../../src/cli/commands/audit-cluster.ts';

type Details = AuditEvent['details'];
type Entry = AuditEvent & { readonly at?: number };

const timeAt = (seconds: number): string => new Date(1.8e12 + 1_000 * seconds).toISOString();
const message = { keyId: 'k', messageHash: 'm', what: 'text "v1"' };

const asked = (id: string, details?: Details, more?: Partial<Entry>): Entry => ({
  actor: 'login ada',
  action: 'key.sign',
  key: 'release',
  outcome: 'ok',
  details: { ...message, ...(id && { operationId: id }), ...details },
  ...more,
});

const signed = (id: string, details?: Details, more?: Partial<Entry>): Entry =>
  asked(
    id,
    { sessionId: `s${id}`, login: 'ada', attribution: 'verified', ...details },
    { actor: 'attic', action: 'key.signed', ...more },
  );

function logOf(host: string, entries: readonly Entry[]): HostLog & { pages: number } {
  const rows = entries.map(
    ({ at, ...event }, i): AuditRow => ({
      ...event,
      seq: i + 1,
      prev: '0'.repeat(64),
      time: timeAt(at ?? i),
    }),
  );
  return {
    host,
    pages: 0,
    async page({ before = rows.length + 1, limit = 0 }) {
      this.pages++;
      return { rows: rows.slice(Math.max(0, before - 1 - limit), before - 1) };
    },
  };
}

async function merge(logs: Record<string, readonly Entry[]>, query?: Partial<ClusterQuery>) {
  const all = Object.entries(logs).map(([host, entries]) => logOf(host, entries));
  return (await searchCluster(all, { limit: 50, ...query })).operations;
}

it('gives each of several equal requests its own row', async () => {
  const cellar = [signed('1', { approvedBy: ['login ben'] }), signed('2')];
  const rows = await merge({
    attic: [asked('1'), asked('2'), asked('3', { cached: true })],
    cellar,
  });
  expect(operationsText(rows, String, false).split('\n')).toEqual([
    'TIME                      WHO             KEY      OUTCOME      VIA    ATTESTED BY    WHAT',
    `${timeAt(0)}  ada (verified)  release  ok           attic  attic, cellar  text "v1"; approved by ben`,
    `${timeAt(1)}  ada (verified)  release  ok           attic  attic, cellar  text "v1"`,
    `${timeAt(2)}  ada (reported)  release  ok (cached)  attic  attic          text "v1"`,
    '',
  ]);
});

it('joins the sessions and serving hosts of a retried request', async () => {
  const rows = await merge({
    attic: [asked('1', {}, { outcome: 'failed' })],
    cellar: [
      signed('1', {}, { outcome: 'failed' }),
      signed('1', { sessionId: 't' }, { actor: 'shed' }),
    ],
    shed: [asked('1')],
  });
  expect(rows).toMatchObject([{ user: 'ada', outcome: 'ok', via: ['attic', 'shed'], results: 1 }]);
  expect(operationsText(rows, String, false)).toContain('attic (failed), cellar, shed');
});

it.each(['ada', 'ben'])(
  'shows a disagreement about the user when filtering by %s',
  async (user) => {
    const attic = [asked('1', { what: '\u001b[2J\n' }, { actor: 'login ben' })];
    const rows = await merge({ attic, cellar: [signed('1')], shed: [signed('1')] }, { user });
    expect(rows).toMatchObject([{ user: null, disputed: true }]);
    const text = operationsText(rows, String, false);
    expect(text).toMatch(
      /DISPUTED: ben \(reported by attic\) or ada \(verified by cellar, shed\).*text "v1"/,
    );
    expect(text).not.toContain('\u001b');
  },
);

it('does not let a reused operation ID hide a signature', async () => {
  const cellar = [signed('1'), signed('1', { sessionId: 't' }), signed('1', { messageHash: 'n' })];
  expect(await merge({ cellar })).toMatchObject([{ results: 2 }, { results: 1 }]);
});

it('does not let the serving host backdate, deny or verify an operation', async () => {
  const attic = [
    signed('1', {}, { actor: 'self', outcome: 'failed', at: -1e6 }),
    signed('2', {}, { actor: 'self' }),
  ];
  const cellar = [
    signed('1', { attribution: 'reported' }),
    signed('2', { attribution: 'reported' }, { outcome: 'refused' }),
  ];
  const callers = [{ attribution: 'reported' }];
  expect(await merge({ attic, cellar }, { since: timeAt(0) })).toMatchObject([
    { time: timeAt(0), outcome: 'ok', callers },
    { callers },
  ]);
});

it('lists a share whose result nobody reported, and marks an unsigned claim', async () => {
  const details = {
    keyId: 'k',
    messageHash: 'm',
    sessionId: 's',
    form: 'x509',
    serial: '0a',
    claimedClient: 'login ada',
  };
  const share = signed('', {}, { action: 'key.contributed', details });
  const cellar = [share, { ...share, details: { sessionId: 's', part: 2, names: ['wiki.lab'] } }];
  expect(await merge({ cellar }, { contains: 'WIKI' })).toMatchObject([
    {
      outcome: 'unknown',
      what: 'x509, serial 0a',
      user: null,
      callers: [{ attribution: 'claimed' }],
    },
  ]);
});

it('joins the batches of an age file, and ignores the own part of a refused decryption', async () => {
  const part = (operationId: string, requestId: string) =>
    signed('', {}, { action: 'key.decrypted', details: { keyId: 'k', operationId, requestId } });
  const refused = asked(
    '',
    {},
    { action: 'key.decrypt-age', outcome: 'refused', details: { operationId: '2' }, at: 9 },
  );
  expect(
    await merge({ attic: [part('2', 'a'), refused], cellar: [part('1', 'a'), part('1', 'b')] }),
  ).toMatchObject([
    { action: 'key.decrypt', what: 'age file', outcome: 'ok', results: 2 },
    { outcome: 'refused' },
  ]);
});

it('pairs the entries of earlier releases, which have no operation ID', async () => {
  const rows = await merge({
    attic: [asked(''), asked(''), asked('', { cached: true })],
    cellar: [signed('', { sessionId: 's' }), signed('', { sessionId: 't' })],
  });
  expect(rows.map(({ entries }) => entries.map(({ seq }) => seq))).toEqual([[1, 1], [2, 2], [3]]);
});

it.each<[Partial<ClusterQuery>, string[]]>([
  [{ actor: 'ci' }, ['2']],
  [{ user: 'ci' }, []],
  [{ via: 'attic' }, ['1']],
  [{ outcome: 'refused' }, ['2']],
  [{ action: 'key.decrypt' }, []],
  [{ until: timeAt(1) }, ['1']],
  [{ limit: 1 }, ['2']],
])('filters by %j', async (query, ids) => {
  const cellar = [signed('1'), asked('2', {}, { actor: 'token ci', outcome: 'refused' })];
  expect((await merge({ cellar }, query)).map(({ entries }) => entries[0]?.operationId)).toEqual(
    ids,
  );
});

it('names hosts that fail, send garbage or repeat a page, and uses the others', async () => {
  const repeated = logOf('shed', Array(1_000).fill(asked('1')));
  const logs: HostLog[] = [
    { host: 'attic', page: () => Promise.reject(new Error('offline')) },
    { host: 'barn', page: async () => ({ rows: [null] }) },
    logOf('cellar', [signed('1')]),
    { host: 'shed', page: () => repeated.page({ limit: 1_000 }) },
  ];
  const { operations, failures } = await searchCluster(logs, { limit: 50 });
  expect([...failures.keys()]).toEqual(['attic', 'barn', 'shed']);
  expect(operations).toMatchObject([{ user: 'ada' }]);
  expect(repeated.pages).toBe(2);
});

it('reads each of 100,000 entries once, and only the end for the newest operations', async () => {
  const logs = [asked, signed].map((entry, host) =>
    logOf(
      host === 0 ? 'attic' : 'cellar',
      Array.from({ length: 50_000 }, (_, i) => entry(`${i}`, {}, { at: 10 * i })),
    ),
  );
  expect(await searchCluster(logs, { limit: 50 })).toMatchObject({ more: true });
  expect(logs.map(({ pages }) => pages)).toEqual([1, 1]);
  const { operations } = await searchCluster(logs, { limit: 100_000 });
  expect(operations.filter(({ hosts }) => hosts.length === 2).length).toBe(50_000);
  expect(logs.map(({ pages }) => pages)).toEqual([52, 52]);
}, 120_000);

it('does not let one holder invent a verified operation or an approver', async () => {
  const cellar = [signed('1', { approvedBy: ['login ben', 'login cy'] }), signed('2')];
  const rows = await merge({ cellar, shed: [signed('1', { approvedBy: ['login ben'] })] });
  expect(rows[1]?.callers).toMatchObject([{ attribution: 'reported' }]);
  expect(operationsText(rows, String, false)).toContain('approved by ben, cy (DISPUTED)');
});

it.each<[Partial<ClusterQuery>, string[]]>([
  [{}, ['attic']],
  [{ since: timeAt(5) }, ['attic']],
  [{ since: timeAt(11) }, []],
  [{ limit: 1 }, []],
  [{ limit: 3 }, ['attic']],
])('names the logs that lack a part of the period of %j', async (query, hosts) => {
  const attic = logOf('attic', [asked('2', {}, { at: 10 }), asked('3', {}, { at: 20 })]);
  const page: HostLog['page'] = async (given) => ({
    ...((await attic.page(given)) as object),
    deletedBefore: timeAt(10),
  });
  const logs = [{ host: 'attic', page }, logOf('cellar', [signed('1')])];
  const { deletedBefore } = await searchCluster(logs, { limit: 50, ...query });
  expect([...deletedBefore]).toEqual(hosts.map((host) => [host, timeAt(10)]));
});

it('pages through merged logs without gaps or repeats, even if a clock was set back', () => {
  const seconds = { a: [1, 2, 9, 9, 3, 4, 10], b: [5, 6, 7], c: [], d: [0, 9] };
  const logs = Object.entries(seconds).map(([host, times]) => ({
    host,
    rows: times.map((at, i) => ({ ...asked(''), seq: i + 1, prev: '', time: timeAt(at) })),
  }));
  const all = logs.flatMap(({ host, rows }) => rows.map(({ seq }) => `${host}${seq}`));
  for (const size of [1, 2, 3, 5, 12]) {
    const seen: string[] = [];
    for (let position: string | undefined = ''; position !== undefined;) {
      const before = parsePosition(position);
      const pages = logs.map(({ host, rows }) => ({
        host,
        rows: rows.filter(({ seq }) => seq < (before.get(host) ?? Infinity)).slice(-size - 1),
      }));
      const { rows, older } = newestRows(pages, size, position);
      expect(rows).toHaveLength(Math.min(size, all.length - seen.length));
      seen.push(...rows.map(({ host, seq }) => `${host}${seq}`));
      position = older;
    }
    expect(seen.toSorted()).toEqual(all);
  }
  expect(() => parsePosition('a:1,b')).toThrow('invalid page');
});
