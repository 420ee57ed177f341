/** Tests the cluster overview and its cache of recent audit events. */
import { describe, expect, it } from 'vitest';
import type { AuditRow } from '../../../src/audit/row.ts';
import type { AuditPage, AuditQuery } from '../../../src/audit/schemas.ts';
import { run, warning } from '../../../src/base/warning.ts';
import type { SessionResponse } from '../../../src/mpc/api/responses.ts';
import type { KeySummary } from '../../../src/mpc/service/key-summaries.ts';
import type { PeerResponse, RosterResponse } from '../../../src/schemas/schemas.ts';
import { type OverviewInput, overviewOf } from '../../../src/status/overview/overview.ts';
import { RecentAuditEvents } from '../../../src/status/overview/recent-events.ts';

const HOSTS = ['attic', 'cellar', 'shed'];
const key = (
  name: string,
  threshold: number,
  holders: readonly string[],
  status: KeySummary['status'] = 'active',
): KeySummary => {
  const parties = holders.map((peerId) => ({ peerId, role: 'persistent' as const }));
  return {
    key: { name, keyId: name.padEnd(64, '0'), suite: 'ed25519', threshold, parties },
    status,
  };
};
const peer = (peerId: string, more: object = {}) =>
  ({
    peerId,
    ready: true,
    connected: true,
    rttMs: 2,
    version: '0.2.0',
    addrs: [],
    ...more,
  }) as unknown as PeerResponse;

const look = (more: Partial<OverviewInput> = {}) =>
  overviewOf({
    self: 'attic',
    version: '0.2.0',
    wallMs: Date.UTC(2026, 0, 1),
    unready: [],
    uptimeMs: 60_000,
    userRequests: 0,
    working: new Set(HOSTS),
    roster: {
      cluster: 'lab',
      members: HOSTS.map((id) => ({ peerId: id, name: id, role: 'persistent', voter: true })),
      removed: [],
    } as unknown as RosterResponse,
    peers: [peer('cellar'), peer('shed')],
    silentMs: () => 1_000,
    leader: undefined,
    keys: [],
    sessions: [],
    warnings: [],
    auditEvents: [],
    health: [],
    metrics: [],
    ...more,
  });

describe('the cluster overview', () => {
  const keys = [key('release', 2, HOSTS), key('coins', 3, HOSTS), key('old', 2, HOSTS)];

  it('lists keys that need attention first, with their number of spare holders', () => {
    const { rows } = look({ keys }).keys;
    expect(rows.map(({ name, spare }) => [name, spare])).toEqual([
      ['coins', 0],
      ['old', 1],
      ['release', 1],
    ]);
    const working = new Set(['attic', 'cellar']);
    const away = look({ keys, working, peers: [peer('cellar'), peer('shed', { ready: false })] });
    expect(away.keys.rows.map(({ name, spare }) => [name, spare])).toEqual([
      ['coins', -1],
      ['old', 0],
      ['release', 0],
    ]);
    expect(away.hosts.map(({ name, neededFor }) => [name, neededFor.names])).toEqual([
      ['attic', ['old', 'release']],
      ['cellar', ['old', 'release']],
      ['shed', []],
    ]);
  });

  it('does not count a disconnected host whose announcement is still valid', () => {
    const peers = [peer('cellar', { connected: false }), peer('shed')];
    const seen = look({ keys: [key('release', 3, HOSTS)], peers });
    expect(seen.keys).toMatchObject({ cannot: 1, rows: [{ spare: -1 }] });
    expect(seen.hosts.map(({ state }) => state)).toEqual(['ready', 'away', 'ready']);
  });

  it('counts unready hosts that still sign, such as those with a wrong clock', () => {
    const peers = [peer('cellar', { ready: false }), peer('shed')];
    const seen = look({
      keys: [key('release', 3, HOSTS)],
      peers,
      unready: [warning('disk', 'its clock is wrong', 'check it')],
    });
    expect(seen.keys.rows).toMatchObject([{ spare: 0 }]);
    expect(seen.hosts.map(({ state }) => state)).toEqual(['not ready', 'not ready', 'ready']);
  });

  it("does not count this host's share if it is unusable", () => {
    const some = [key('a', 2, HOSTS, 'lost'), key('b', 2, HOSTS), key('c', 2, HOSTS, 'stopped')];
    expect(look({ keys: some }).keys.rows).toMatchObject([
      { name: 'a', spare: 0, own: 'lost' },
      { name: 'c', spare: 0, own: 'stopped' },
      { name: 'b', spare: 1, own: null },
    ]);
  });

  it('marks the keys that are too old to sign on this host', () => {
    const { rows } = look({ keys, overdue: new Set(['old'.padEnd(64, '0')]) }).keys;
    expect(rows.filter(({ overdue }) => overdue).map(({ name }) => name)).toEqual(['old']);
  });

  it("has each key's suite and the formats that its rules allow", () => {
    const ca = key('ca', 2, HOSTS);
    const allow = ['x509', 'x509', 'jws'].map((form) => ({ form, limits: [] }));
    const files = key('files', 2, HOSTS);
    const seen = look({
      keys: [
        { ...ca, key: { ...ca.key, policy: 'approve', allow } },
        { ...files, key: { ...files.key, suite: 'x25519' } },
      ],
    });
    expect(seen.keys).toMatchObject({
      decrypting: 1,
      rows: [{ policy: 'approve', formats: ['x509', 'jws'] }, { suite: 'x25519' }],
    });
  });

  it('finds keys among thousands by a substring of their name', () => {
    const many = Array.from({ length: 4_000 }, (_, i) => key(`key-${i}`, 2, HOSTS));
    const found = look({ keys: many, find: 'KEY-39' }).keys;
    expect([found.total, found.found, found.rows.length]).toEqual([4_000, 111, 50]);
  });

  it('describes the key changes that wait for this host, with the command that approves each', () => {
    const times = { createdAt: 'a', expiresAt: 'b', initiator: 'cellar' };
    const sessions = [
      { sessionId: '22', ...times, change: { state: 'open', answer: 'approved' } },
      {
        sessionId: '3'.repeat(64),
        ...times,
        change: { state: 'open', answer: 'waiting', key: 'coins', after: null, needs: 2 },
      },
    ] as unknown as SessionResponse[];
    expect(look({ sessions }).questions).toMatchObject([
      {
        key: 'coins',
        purpose: 'permanent retirement',
        details: [
          { name: 'change', values: [expect.stringContaining('can never sign or decrypt again')] },
        ],
        command: `bzzz session approve ${'3'.repeat(16)}`,
      },
    ]);
  });

  it('shows the requesters of signatures and the addresses of hosts', () => {
    const row = { action: 'key.signed', time: 'a', key: 'release', outcome: 'ok' };
    const auditEvents = ['self', 'shed'].map((actor) => ({
      ...row,
      actor,
    })) as unknown as AuditRow[];
    const relayed = '/ip4/10.0.0.9/tcp/1/p2p/x/p2p-circuit';
    const peers = [peer('cellar', { addrs: [relayed, '/ip4/10.0.0.2/tcp/1'] }), peer('shed')];
    const seen = look({ auditEvents, peers });
    expect(seen.signatures.map(({ asker }) => asker)).toEqual(['attic', 'shed']);
    expect(seen.hosts.map(({ address }) => address)).toEqual([null, '10.0.0.2', null]);
    expect(seen.startedAt).toBe('2025-12-31T23:59:00.000Z');
  });

  it('shows the command of a warning once, and lists steps and approvals apart', () => {
    const { warnings, steps } = look({
      warnings: [
        warning('storage-full', 'full', run('bzzz rm --list', ' to list the content')),
        warning('approval-pending', '1 pending approval', run('bzzz session ls')),
        warning('member-change', 'a removal is waiting', 'approve it'),
        warning('steps-remain', 'step 1', run('bzzz resume')),
        warning('leader-program', '`bzzz leader run` failed', 'check it'),
      ],
    });
    expect(warnings).toMatchObject([
      { text: 'full: run `bzzz rm --list` to list the content', command: 'bzzz rm --list' },
      { id: 'steps-remain', severity: 'warning', text: 'step 1', command: 'bzzz resume' },
      { text: '`bzzz leader run` failed: check it', command: null },
    ]);
    expect(steps).toEqual([warnings[1]]);
  });
});

describe('recent audit events', () => {
  it('are searched once, after which only new rows are read', async () => {
    const log: AuditRow[] = [];
    const queries: AuditQuery[] = [];
    const add = (action: string) =>
      void log.push({ seq: log.length + 1, action, time: '', actor: '' } as AuditRow);
    const page = async (query: AuditQuery): Promise<AuditPage> => {
      queries.push(query);
      const rows = log.filter(
        ({ seq, action }) => seq > (query.after ?? 0) && action === (query.action ?? action),
      );
      return { rows: rows.slice(-(query.limit ?? 50)), next: log.length };
    };
    for (let i = 0; i < 100; i++) add(i % 2 === 0 ? 'key.signed' : 'key.sign');
    const auditEvents = new RecentAuditEvents(page, () => 0, ['key.signed', 'backend.switched']);
    expect((await auditEvents.newest()).map(({ seq }) => seq)).toEqual(
      Array.from({ length: 20 }, (_, i) => 99 - 2 * i),
    );
    add('backend.switched');
    expect((await auditEvents.newest()).at(-1)?.seq).toBe(101);
    expect(queries.slice(2)).toEqual([{ after: 100, limit: 1_000 }]);
  });
});
