/** The report of what depends on a key, from the audit logs and tokens of several hosts. */
import { expect, it, vi } from 'vitest';
import { contributionEvents } from '../../src/audit/contributions.ts';
import { readKeyUse, USE_LIMITS } from '../../src/audit/key-use.ts';
import type { AuditEvent, AuditRow } from '../../src/audit/row.ts';
import type { TokenInfo } from '../../src/auth/token-store.ts';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import type { ParsedMessage } from '../../src/formats/types.ts';
import type { KeyView, SessionResponse } from '../../src/mpc/api/responses.ts';
import { KeyUsage } from '../../src/node/key-usage.ts';
import { type UsageSources, usageReport } from '../../src/status/key-usage-report.ts';
import { KEY, SESSION } from '../api/fake-node.ts';
import { AuditHost, directoryOf } from '../audit/world.ts';
import { ada, ben, cyd } from '../roster/support.ts';
import { MemoryNet } from '../support/memory-net.ts';
import { testClock } from '../support/world.ts';

const NAMES = new Map<string, string>([
  [ada.peerId, 'attic'],
  [ben.peerId, 'cellar'],
  [cyd.peerId, 'shed'],
]);
const HOUR_MS = 3_600_000;
const keyId = KEY.keyId as KeyId;

async function start(holders = [ada, ben, cyd]) {
  const [net, clock] = [new MemoryNet(), testClock()];
  const parties = holders.map(({ peerId }, i) => ({ peerId, index: i + 1, role: 'persistent' }));
  const createdAt = new Date(clock.wallMs()).toISOString();
  const key = { ...KEY, parties, requesters: [...NAMES.keys()], createdAt } as KeyView;
  const offline = new Set<PeerId>();
  const open = async (signer: typeof ada) => {
    const host = new AuditHost(signer, new MemoryNet(), clock);
    const log = await host.open();
    const reader = host.reader(log, directoryOf([key]));
    const { direct } = net.join(signer.peerId);
    const tokens: TokenInfo[] = [];
    const usage = new KeyUsage({
      self: signer.peerId,
      direct: { ...direct, connected: () => direct.connected().filter((id) => !offline.has(id)) },
      reader,
      tokens: { list: () => tokens },
      key: () => key,
      clock,
    });
    const record = (actor: string, action: string, more: Partial<AuditEvent> = {}): void => {
      const details = { keyId, ...more.details };
      log.append({ actor, action, key: key.name, outcome: 'ok', ...more, details });
    };
    record('self', 'key.created');
    return { usage, record, tokens, reader };
  };
  const [attic, cellar, shed] = [await open(ada), await open(ben), await open(cyd)];
  const report = async (more: Partial<UsageSources> = {}, from = attic) => {
    const { details, ...fields } = usageReport({
      key,
      reports: await from.usage.collect(key),
      mayListTokens: true,
      sessions: [],
      nowMs: clock.wallMs(),
      nameOf: (peerId) => NAMES.get(peerId) ?? peerId,
      ...more,
    });
    return { ...fields, rows: Object.fromEntries(details.map((row) => [row.name, row.values])) };
  };
  return { attic, cellar, shed, clock, key, offline, report };
}

it('counts each use once, even if this host neither requested nor signed it', async () => {
  const { attic, cellar, shed, clock, report } = await start();
  for (const client of ['token ci', 'token ci', 'owner']) {
    cellar.record(client, 'key.sign');
    cellar.record('self', 'key.signed');
    shed.record(ben.peerId, 'key.signed');
  }
  clock.advance(2 * HOUR_MS);
  attic.record('owner', 'key.sign', { outcome: 'refused' });
  attic.record('owner', 'key.sign', { key: 'other', details: { keyId: 'f'.repeat(64) } });
  expect((await report()).rows).toEqual({
    'last used': [expect.stringMatching(/^2h ago, at .* UTC$/)],
    'used by': ['cellar (owner, token ci): 3 signatures, last 2h ago'],
    searched: ['audit logs of attic, cellar, shed'],
  });
});

it('names the hosts that it could not ask, and counts their requests from other logs', async () => {
  const { attic, offline, report } = await start();
  offline.add(ben.peerId).add(cyd.peerId);
  attic.record(ben.peerId, 'key.signed');
  expect((await report()).rows).toMatchObject({
    'used by': ['cellar: 1 signature, last 1s ago'],
    'not checked': ['cellar: not connected', 'shed: not connected'],
  });
});

it('lists the credentials that have not expired, each once', async () => {
  const { cellar, shed, clock, report } = await start();
  const inHours = (hours: number) => new Date(clock.wallMs() + hours * HOUR_MS).toISOString();
  const signed: readonly ParsedMessage['fields'][] = [
    { form: 'x509', kind: 'certificate', serial: '0a', names: ['dns:old'], until: inHours(1) },
    { form: 'x509', kind: 'certificate', serial: '0b', names: ['dns:wiki'], until: inHours(3) },
    { form: 'x509', kind: 'revocation-list', number: '1', until: inHours(3) },
    {
      form: 'ssh-cert',
      serial: '7',
      principals: Array(99).fill('x'.repeat(99)),
      until: inHours(1),
    },
    { form: 'jws', jti: 'abc', sub: 'ada', claims: ['jti', 'sub'], until: null },
    { form: 'jws', claims: null, until: null },
  ];
  for (const [i, fields] of signed.entries()) {
    const what = { form: fields.form, text: '', fields } as ParsedMessage;
    const ids = { sessionId: `${i}`, messageHash: `${i}`, keyId };
    const events = contributionEvents({ ...ids, requester: ada.peerId, key: KEY.name, what });
    for (const event of events) {
      for (const host of [cellar, shed]) host.record(event.actor, event.action, event);
    }
  }
  clock.advance(2 * HOUR_MS);
  expect((await report()).rows['not expired']).toEqual([
    'no expiry: token abc for ada',
    expect.stringMatching(/^until .* UTC: X.509 certificate 0b for dns:wiki$/),
  ]);
});

it('lists the tokens of all hosts that name the key, but only to the owner', async () => {
  const { shed, report } = await start();
  const token = (name: string, key: string | null) =>
    ({ name, usedMs: null, may: [{ scope: 'sign', key, name }] }) as unknown as TokenInfo;
  shed.tokens.push(token('ci', keyId), token('any', null), token('other', 'f'.repeat(64)));
  expect((await report()).rows['API tokens']).toEqual(['ci on shed, never used']);
  const { rows, tokens } = await report({ mayListTokens: false, reports: undefined });
  expect([tokens, rows['last used']]).toEqual([[], ['unknown']]);
  expect(rows['not checked']).toEqual([
    expect.stringContaining('audit logs'),
    expect.stringContaining('API tokens'),
  ]);
  expect((await report({ mayListTokens: false })).tokens).toEqual([]);
});

it('lists pending requests, and warns about the ciphertexts of an unused key', async () => {
  const { key, clock, report } = await start();
  const expiresAt = new Date(clock.wallMs() + HOUR_MS).toISOString();
  const { endedAt: _, ...running } = SESSION;
  const waiting: SessionResponse = { ...running, kind: 'decrypt', keyId, expiresAt };
  const sessions = [waiting, { ...waiting, endedAt: expiresAt }, { ...waiting, keyId: 'ff' }];
  const { rows } = await report({ key: { ...key, suite: 'tdh2' }, sessions });
  expect(rows['last used']).toEqual(['no decryption in the searched audit logs']);
  expect(rows.pending).toHaveLength(1);
  expect(rows.warning?.join()).toMatch(/unreadable.*rare use proves nothing/);
});

it('is reported only to holders, and concurrent requests share one search', async () => {
  const { attic, shed, report } = await start([ada, ben]);
  expect((await report({}, shed)).rows['not checked']).toEqual([
    expect.stringMatching(/^attic: only holders/),
    expect.stringMatching(/^cellar: only holders/),
  ]);
  const page = vi.spyOn(attic.reader, 'page');
  await Promise.all([report(), report(), report()]);
  expect(page.mock.calls.filter(([query]) => query.key !== undefined)).toHaveLength(1);
});

it('limits the time for which one member can keep another searching', async () => {
  const { attic, cellar, shed, clock, report } = await start();
  const page = attic.reader.page.bind(attic.reader);
  vi.spyOn(attic.reader, 'page').mockImplementation((query) => {
    if (query.key !== undefined) clock.advance(5_000);
    return page(query);
  });
  const unchecked = async (from: typeof attic) => (await report({}, from)).rows['not checked'];
  for (let i = 0; i < 8; i++) await unchecked(shed);
  expect(await unchecked(shed)).toEqual([expect.stringMatching(/^attic: too many searches/)]);
  expect([await unchecked(cellar), await unchecked(attic)]).toEqual([undefined, undefined]);
  clock.advance(60_000);
  expect(await unchecked(shed)).toBeUndefined();
});

it('says from when it searched, if the key has too many entries', async () => {
  const row = { time: new Date(HOUR_MS).toISOString(), actor: 'owner', action: 'key.sign' };
  const rows = Array<AuditRow>(USE_LIMITS.rows).fill(row as AuditRow);
  const first = [{ ...row, time: new Date(0).toISOString() } as AuditRow];
  const page = async ({ key }: { key?: string | undefined }) => ({
    rows: key ? rows : first,
    next: 0,
  });
  expect((await readKeyUse({ page }, keyId, ada.peerId, 2 * HOUR_MS)).sinceMs).toBe(HOUR_MS);
});
