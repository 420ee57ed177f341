/**
 * Tests which node events, API calls and protocol violations are audited, and how the recorder
 * rate-limits them.
 */

import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ROUTES } from '../../src/api/routes.ts';
import { isClassified, type SessionMetadata, toAuditEvent } from '../../src/audit/event-mapping.ts';
import { matches } from '../../src/audit/filter.ts';
import { AUDIT_ROWS, BULK_ACTIONS, Recorder } from '../../src/audit/recorder.ts';
import { WRITTEN_REPEATS } from '../../src/audit/repeats.ts';
import { type AuditEvent, decodeRow, encodeRow } from '../../src/audit/row.ts';
import { REPORT_INTERVAL_MS } from '../../src/audit/violations.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { encodeJws } from '../../src/formats/jws.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import type { ParsedMessage } from '../../src/formats/types.ts';
import { CA_CONFLICTS } from '../../src/mpc/policy/authority.ts';
import { OWNER, runAs } from '../../src/system/limits/sender.ts';
import { EventLog } from '../../src/system/log/events.ts';
import { signed } from '../formats/vectors/vectors.ts';
import { quietLogger, testClock } from '../support/world.ts';
import { directoryOf } from './world.ts';

const BOB = '12D3KooWLr1gYejUTeriAsSu6roR2aQ423G3Q4fFTqzqSwTsMz9n' as PeerId;
const root = resolve(import.meta.dirname, '../..');

const SIGNING: SessionMetadata = {
  action: 'key.signed',
  requester: BOB,
  key: 'release',
  purpose: 'any',
  messageHash: 'ab'.repeat(32),
};

describe('node events', () => {
  it('are all classified as either audited or not audited', () => {
    const kinds = globSync('src/**/*.ts', { cwd: root }).flatMap((file) =>
      [...readFileSync(join(root, file), 'utf8').matchAll(/emit\(\s*[^'`,)]*['`]([\w.${}-]+)/g)]
        .map(([, kind = '']) => kind)
        .filter((kind) => kind.includes('.')),
    );
    expect(kinds.length).toBeGreaterThan(30);
    expect(kinds.filter((kind) => !isClassified(kind) && !kind.includes('${'))).toEqual([]);
  });

  it("record once per holder what was signed and for whom, and ignore other hosts' reports", () => {
    const lookup = (id: string) => (id === 'aa' ? SIGNING : undefined);
    const what = { form: 'raw', text: '5 bytes', fields: {} };
    expect(toAuditEvent('session.completed', { sessionId: 'aa', what }, lookup)).toEqual({
      actor: BOB,
      action: 'key.signed',
      key: 'release',
      outcome: 'ok',
      details: {
        purpose: 'any',
        messageHash: 'ab'.repeat(32),
        sessionId: 'aa',
        what: '5 bytes',
      },
    });
    expect(
      toAuditEvent('session.refused', { sessionId: 'aa', code: 'BUSY' }, lookup),
    ).toMatchObject({
      action: 'key.signed',
      outcome: 'refused',
      details: { code: 'BUSY' },
    });
    const reported = { sessionId: 'aa', author: BOB };
    expect(toAuditEvent('session.completed', reported, lookup)).toBeUndefined();
    expect(toAuditEvent('session.joined', { sessionId: 'aa' }, lookup)).toBeUndefined();
  });

  it('that contain a secret are not audited', () => {
    const data = { name: 'late', token: 'bzzz-join1secret' };
    expect(toAuditEvent('session.gathering', data, () => undefined)).toBeUndefined();
  });
});

describe('the recorder', () => {
  function world() {
    const clock = testClock();
    const events = new EventLog(clock);
    const recorder = new Recorder(events, clock, quietLogger);
    const audited: { event: AuditEvent; wallMs: number }[] = [];
    const log = { append: (event: AuditEvent, wallMs = 0) => void audited.push({ event, wallMs }) };
    const attach = () =>
      recorder.attach({ log, sessionMetadata: () => SIGNING, keys: directoryOf() });
    return { clock, events, recorder, audited, attach };
  }

  it('audits an event before any subscriber sees it', () => {
    const { events, audited, attach } = world();
    attach();
    const queue = events.subscribe();
    events.emit('key.created', { name: 'release', keyId: 'ab' });
    expect(audited.map(({ event }) => event.action)).toEqual(['key.created']);
    events.release(queue);
  });

  it('audits each item of a group by itself, and the session only if it fails', () => {
    const { events, recorder, audited } = world();
    const log = { append: (event: AuditEvent) => void audited.push({ event, wallMs: 0 }) };
    const { messageHash: _single, ...session } = SIGNING;
    recorder.attach({
      log,
      sessionMetadata: () => ({ ...session, items: 3 }),
      keys: directoryOf(),
    });
    const shared = { sessionId: 'aa', requester: BOB, key: 'release' };
    const refused = { ...shared, outcome: 'refused', message: 'no' };
    events.emit('audit.item', { ...shared, outcome: 'ok', messageHash: '01', login: 'ada' });
    events.emit('audit.item', { ...refused, messageHash: '02', code: 'BUSY' });
    events.emit('audit.item', { ...refused, messageHash: '03', code: 'REFUSED_BY_POLICY' });
    events.emit('session.completed', { sessionId: 'aa' });
    events.emit('session.expired', { sessionId: 'bb' });
    const signed = { actor: BOB, action: 'key.signed', key: 'release' };
    expect(audited.map(({ event }) => event)).toMatchObject([
      { ...signed, outcome: 'ok', details: { messageHash: '01', login: 'ada', sessionId: 'aa' } },
      { ...signed, outcome: 'refused', details: { messageHash: '02', code: 'BUSY' } },
      { ...signed, outcome: 'refused', details: { messageHash: '03' } },
      { actor: BOB, action: 'peer.violation', details: { kind: 'requests', count: 1 } },
      { ...signed, outcome: 'failed', details: { sessionId: 'bb', items: 3 } },
    ]);
  });

  it("records all of a user's successful calls", () => {
    const { recorder, audited, attach } = world();
    attach();
    for (let i = 0; i < 500; i++)
      recorder.record({ actor: 'login ada', action: 'key.decrypt', outcome: 'ok' });
    expect(audited).toHaveLength(500);
  });

  it("limits the rows for a token's refused calls, which are free to cause", () => {
    const { recorder, audited, attach } = world();
    attach();
    const event = { actor: 'token ci', action: 'roster.leave' } as const;
    for (let i = 0; i < 500; i++) recorder.record({ ...event, outcome: 'refused' });
    expect(audited).toHaveLength(100);
    recorder.record({ ...event, outcome: 'ok' });
    recorder.record({ actor: 'owner', action: 'roster.leave', outcome: 'refused' });
    expect(audited).toHaveLength(102);
  });

  /** Reports signature shares, and returns the rows as they are read back from the disk. */
  function contributions(...messages: readonly ParsedMessage[]) {
    const { events, recorder, audited, attach } = world();
    attach();
    const stream = events.subscribe();
    const messageHash = 'ab'.repeat(32);
    const session = { sessionId: 'cd'.repeat(32), requester: BOB, key: 'k'.repeat(63) };
    for (const what of messages)
      events.emit('audit.contributed', { ...session, keyId: 'ef'.repeat(32), messageHash, what });
    expect(events.subscribe(0).size + stream.size).toBe(0);
    const details = { messageHash };
    recorder.record({ actor: 'token ci', action: 'key.sign', outcome: 'ok', details });
    const head = { seq: 0, hash: messageHash };
    const rows = audited.map(({ event }) => decodeRow(encodeRow(head, event, 0).bytes));
    return { rows: rows.slice(0, -1), request: rows.at(-1) };
  }

  it.each([
    ['server certificate', ['serial', 'subjectKey', 'until', 'names']],
    ['certificate for 8 h', ['serial', 'subjectKey', 'until', 'principals']],
    ['revocation list', ['number']],
    ['ssh login', ['what', 'messageHash']],
  ])('records what identifies a %s', (name, fields) => {
    const { rows } = contributions(parseMessage(signed(name)));
    expect(rows).toMatchObject([{ actor: BOB, action: 'key.contributed' }]);
    expect(Object.keys(rows[0]?.details ?? {})).toEqual(expect.arrayContaining(fields));
  });

  it("records a token's ID with the client, and no values of other claims", () => {
    const message = encodeJws('{"alg":"EdDSA"}', '{"jti":"a1","sub":7,"exp":9,"pin":"hunter2"}');
    const { rows, request } = contributions(parseMessage({ message, groupKey: new Uint8Array() }));
    expect(rows).toMatchObject([{ details: { jti: 'a1', subJson: '7', exp: '9' } }]);
    expect(JSON.stringify(rows)).not.toContain('hunter2');
    expect(request).toMatchObject({ actor: 'token ci', details: { jti: 'a1' } });
  });

  const certificate = (names: readonly string[]): ParsedMessage => ({
    form: 'x509',
    text: '',
    fields: { names, serial: '50AB01' },
  });
  const longNames = Array.from({ length: 256 }, (_, i) => `${i}.`.padEnd(253, 'a'));

  it.each([
    ['long', longNames],
    ['short', Array.from({ length: 5_000 }, () => 'a')],
    ['multibyte', ['€'.repeat(2_048), 'b', '€'.repeat(2_048)]],
  ])('records all %s names, in rows that can be read', (_, names) => {
    const { rows } = contributions(certificate(names));
    expect(rows.flatMap(({ details }) => details?.names ?? [])).toEqual(names);
    expect(rows.at(-1)?.details).toMatchObject({ part: rows.length, parts: rows.length });
    expect(rows.filter((row) => matches(row, { contains: '50:ab:01' }))).toEqual([rows[0]]);
  });

  it('limits the rows for long lists, but records every serial number', () => {
    const { rows } = contributions(...Array.from({ length: 150 }, () => certificate(longNames)));
    expect(rows.filter(({ details }) => details?.serial !== undefined)).toHaveLength(150);
    expect(rows).toHaveLength(150 + AUDIT_ROWS.parts);
  });

  it('buffers events, with their times, until the log exists', () => {
    const { clock, recorder, audited, attach } = world();
    recorder.record({ actor: 'group', action: 'setup.init', outcome: 'ok' });
    clock.advance(5_000);
    attach();
    expect(audited).toEqual([
      {
        event: { actor: 'group', action: 'setup.init', outcome: 'ok' },
        wallMs: clock.wallMs() - 5e3,
      },
    ]);
  });

  it('keeps the earliest events when its buffer overflows, and counts the rest', () => {
    const { recorder, audited, attach } = world();
    recorder.record({ actor: 'group', action: 'setup.join', outcome: 'failed' });
    for (let i = 0; i < 2_000; i++) {
      recorder.record({ actor: 'owner', action: 'setup.init', outcome: 'failed' });
    }
    attach();
    expect(audited[0]?.event.action).toBe('setup.join');
    expect(audited).toHaveLength(1_025);
    expect(audited.at(-1)?.event).toMatchObject({ action: 'audit.lost', details: { count: 977 } });
  });

  it('counts every violation by a peer, but writes few rows during a flood', () => {
    const { clock, recorder, audited, attach } = world();
    attach();
    for (let i = 0; i < 10_000; i++) recorder.recordViolation(BOB, 'messages', 'forged');
    expect(recorder.violations.of(BOB).messages).toBe(10_000);
    expect(audited.map(({ event }) => event.details?.count)).toEqual([1]);
    clock.advance(REPORT_INTERVAL_MS);
    recorder.recordViolation(BOB, 'messages', 'forged');
    expect(audited.map(({ event }) => event.details?.count)).toEqual([1, 10_000]);
  });

  it('records every decryption, and an invalid partial result as a violation', () => {
    const { events, audited, attach } = world();
    attach();
    const details = { requestId: 'ab'.repeat(32), count: 1, label: 'prod/db' };
    const count = 2 * AUDIT_ROWS.other;
    runAs(BOB, () => {
      for (let i = 0; i < count; i++) events.emit('key.decrypted', { requester: BOB, ...details });
    });
    events.emit('key.invalid-partial', { peerId: BOB });
    expect(audited.map(({ event }) => event)).toMatchObject([
      ...Array(count).fill({ actor: BOB, action: 'key.decrypted', outcome: 'ok', details }),
      { action: 'peer.violation', peer: BOB, details: { kind: 'shares' } },
    ]);
  });

  it('counts invalid shares, double votes and refused requests as violations', () => {
    const { events, recorder, attach } = world();
    attach();
    events.emit('session.progress', { sessionId: 'aa', event: 'culprit', peerId: BOB });
    events.emit('election.equivocation', { voter: BOB, votes: [] });
    events.emit('session.refused', { sessionId: 'aa', code: 'REFUSED_BY_POLICY', message: 'no' });
    expect(recorder.violations.of(BOB)).toMatchObject({ shares: 1, votes: 1, requests: 1 });
  });

  it('counts no violation for an outdated revocation list', () => {
    const { events, recorder, attach } = world();
    attach();
    for (const message of ['no', CA_CONFLICTS.get('ca-outdated')])
      events.emit('session.refused', { sessionId: 'aa', code: 'REFUSED_BY_POLICY', message });
    expect(recorder.violations.of(BOB)).toMatchObject({ requests: 1 });
  });

  it('keeps a member from filling the log with refused requests or reports', () => {
    const { clock, events, audited, attach } = world();
    attach();
    for (let i = 0; i < 1_000; i++) {
      events.emit('session.refused', { sessionId: 'aa', code: 'BUSY', message: 'later' });
    }
    expect(audited).toHaveLength(100);
    clock.advance(REPORT_INTERVAL_MS);
    expect(audited).toHaveLength(101);
    expect(audited.at(-1)?.event.details).toMatchObject({ code: 'BUSY', omitted: 899 });
    for (let i = 0; i < 1_000; i++) events.emit('party.reported', { sessionId: 'aa', by: BOB });
    expect(audited).toHaveLength(201);
    for (let i = 0; i < 1_000; i++) events.emit('session.completed', { sessionId: 'aa' });
    expect(audited).toHaveLength(1_201);
  });

  it.each([
    ['author.forked', { peerId: BOB }],
    ['session.failed', { sessionId: 'aa', code: 'TIMEOUT' }],
    ['key.change', { state: 'open' }],
    ['disk.older', {}],
  ])('limits the rows for %s, both in a request and in the background', (kind, data) => {
    const { events, audited, attach } = world();
    attach();
    for (let i = 0; i < 1_000; i++) runAs('mallory', () => events.emit(kind, data));
    expect(audited).toHaveLength(AUDIT_ROWS.other);
    for (let i = 0; i < 1_000; i++) events.emit(kind, data);
    expect(audited).toHaveLength(2 * AUDIT_ROWS.other);
  });

  it('does not let a flood hide other senders, other actions or agreed changes', () => {
    const { events, audited, attach } = world();
    attach();
    runAs('mallory', () => {
      for (let i = 0; i < 1_000; i++) events.emit('author.forked', { peerId: BOB });
      audited.length = 0;
      events.emit('identity.copied', {});
      for (let i = 0; i < 200; i++) events.emit('key.change', { state: 'done' });
    });
    runAs('carol', () => events.emit('author.forked', { peerId: BOB }));
    expect(audited).toHaveLength(202);
  });

  it("exempts the owner's requests, but not work that outlives them or the owner's ssh-agent", async () => {
    const { events, recorder, audited, attach } = world();
    attach();
    const flood = () => {
      for (let i = 0; i < 300; i++) events.emit('party.faulty', {});
    };
    const later = Promise.withResolvers<void>();
    let background: Promise<void> | undefined;
    await runAs(OWNER, async () => {
      flood();
      background = later.promise.then(flood);
    });
    expect(audited).toHaveLength(300);
    later.resolve();
    await background;
    expect(audited).toHaveLength(400);
    const refusal = { actor: 'owner', action: 'key.sign', outcome: 'refused' } as const;
    for (let i = 0; i < 300; i++) runAs('ssh-agent of owner', () => recorder.record(refusal));
    expect(audited).toHaveLength(500);
  });

  it.each([
    ['token ci', 'token ci'],
    ['group', 'group'],
    ['page of owner', 'owner'],
  ])('records every administrative action by %s, even after a flood', (sender, actor) => {
    const { events, recorder, audited, attach } = world();
    attach();
    runAs(sender, () => {
      for (let i = 0; i < 11_000; i++) {
        recorder.record({ actor, action: 'roster.promote', outcome: 'ok' });
        events.emit('backend.switched', {});
      }
    });
    expect(audited.length).toBe(22_000);
  });

  it('summarises a flood of writes, and nothing else', () => {
    const { recorder, audited, attach } = world();
    attach();
    const event = { actor: 'token ci', outcome: 'ok' } as const;
    for (let i = 0; i < 250_000; i++) recorder.record({ ...event, action: 'record.put' });
    expect(audited.length).toBe(200_000);
    for (let i = 0; i < 50; i++) recorder.record({ ...event, action: 'record.remove' });
    expect(audited.length).toBe(200_050);
  });

  describe('under repeated requests for one file', () => {
    const beat = { actor: OWNER, action: 'record.put', address: 'beat/0', outcome: 'ok' } as const;

    it.each(['record.put', 'lock.renew', 'record.get'])(
      'counts %s in one row a window',
      (action) => {
        const { clock, recorder, audited, attach } = world();
        attach();
        for (let version = 1; version <= 3_000; version++) {
          recorder.record({ ...beat, action, details: { version } });
          if (version % 1_000 === 0) clock.advance(REPORT_INTERVAL_MS);
        }
        expect(audited.slice(WRITTEN_REPEATS).map(({ event }) => event.details)).toEqual([
          { version: 1_000, omitted: 999 - WRITTEN_REPEATS },
          { version: 2_000, omitted: 999 },
          { version: 3_000, omitted: 999 },
        ]);
        clock.advance(REPORT_INTERVAL_MS);
        recorder.record({ ...beat, action });
        expect(audited).toHaveLength(WRITTEN_REPEATS + 4);
      },
    );

    it('records other callers, files, results and every purge, and reports before it closes', () => {
      const { recorder, audited, attach } = world();
      attach();
      for (let i = 0; i < 100; i++) recorder.record(beat);
      audited.length = 0;
      recorder.record({ ...beat, actor: 'token ci' });
      recorder.record({ ...beat, address: 'beat/1' });
      recorder.record({ ...beat, action: 'record.delete' });
      recorder.record({ ...beat, outcome: 'refused' });
      for (let i = 0; i < 20; i++) recorder.record({ ...beat, action: 'record.purge' });
      expect(audited).toHaveLength(24);
      recorder.attach(undefined);
      expect(audited.at(-1)?.event.details).toEqual({ omitted: 99 - WRITTEN_REPEATS });
    });

    it("does not let lost races suppress a key's refused requests", () => {
      const { recorder, audited, attach } = world();
      attach();
      const actor = 'token ci';
      for (let i = 0; i < 1_000; i++) recorder.record({ ...beat, actor, outcome: 'failed' });
      for (let i = 0; i < 50; i++)
        recorder.record({ actor, action: 'key.sign', outcome: 'refused' });
      expect(audited).toHaveLength(WRITTEN_REPEATS + 50);
    });
  });

  it.each([OWNER, 'token ci'])(
    'limits the reads of %s separately from its other rows',
    (sender) => {
      const { clock, recorder, audited, attach } = world();
      attach();
      const read = { actor: sender, action: 'record.get' };
      runAs(sender, () => {
        for (let i = 0; i < 6_000; i++) {
          recorder.record({ ...read, action: 'record.history', outcome: 'ok' });
          recorder.record({ ...read, outcome: 'ok' });
        }
        expect(audited.length).toBe(AUDIT_ROWS.reads);
        for (let i = 0; i < 50; i++) {
          recorder.record({ actor: sender, action: 'key.sign', outcome: 'refused' });
        }
      });
      expect(audited.length).toBe(AUDIT_ROWS.reads + 50);
      clock.advance(REPORT_INTERVAL_MS);
      expect(audited.slice(-2).map(({ event }) => event.details?.omitted)).toEqual([999, 999]);
    },
  );

  it.each(['refused', 'failed'] as const)(
    'does not let %s reads flood the log or hide other rows',
    (outcome) => {
      const { recorder, audited, attach } = world();
      attach();
      const read = { actor: 'token ci', action: 'record.get' };
      for (let i = 0; i < AUDIT_ROWS.reads; i++) recorder.record({ ...read, outcome });
      expect(audited.length).toBe(100);
      for (let i = 0; i < 50; i++) {
        recorder.record({ ...read, outcome: 'ok' });
        recorder.record({ ...read, action: 'key.sign', outcome: 'refused' });
      }
      expect(audited.length).toBe(200);
    },
  );

  it('limits cached signatures, and records every new one', () => {
    const { recorder, audited, attach } = world();
    attach();
    const event = { actor: 'owner', action: 'key.sign', outcome: 'ok' } as const;
    runAs('ssh-agent of owner', () => {
      for (let i = 0; i < 2_000; i++) recorder.record({ ...event, details: { cached: true } });
      expect(audited.length).toBe(1_000);
      for (let i = 0; i < 2_000; i++) recorder.record(event);
    });
    expect(audited.length).toBe(3_000);
  });

  it.each(['key.stale', 'key.lost', 'key.share-expired'])('records %s for every key', (kind) => {
    const { events, audited, attach } = world();
    attach();
    for (let i = 0; i < 300; i++) events.emit(kind, { name: `key-${i}` });
    expect(audited.length).toBe(300);
  });

  it.each([
    ['returned', (start: () => void) => start()],
    ['resolved', async (start: () => void) => start()],
    ['rejected', (start: () => void) => Promise.reject(start())],
  ])('does not let a peer mute a loop that started in a handler that %s', async (_how, handler) => {
    const { events, audited, attach } = world();
    attach();
    const flood = () => {
      for (let i = 0; i < 300; i++) events.emit('leader.deposed', {});
    };
    const later = Promise.withResolvers<void>();
    let loop: Promise<void> | undefined;
    const start = () => {
      flood();
      loop = later.promise.then(flood);
    };
    await Promise.allSettled([runAs('mallory', () => handler(start))]);
    later.resolve();
    await loop;
    expect(audited.length).toBe(2 * AUDIT_ROWS.other);
  });

  it('reports suppressed rows before the log closes', () => {
    const { events, recorder, audited, attach } = world();
    attach();
    for (let i = 0; i < 150; i++) events.emit('author.forked', { peerId: BOB });
    recorder.attach(undefined);
    expect(audited.at(-1)?.event).toMatchObject({
      action: 'author.forked',
      details: { omitted: 49 },
    });
  });
});

describe('routes', () => {
  it('whose successes are always audited have a shared rate limit', () => {
    const unbounded = ROUTES.filter(
      ({ operation: { audit, budget } }) =>
        audit && !BULK_ACTIONS.has(audit.action) && !budget.shared,
    );
    // Signing and decrypting need a quorum. Verifying and encrypting are audited only if they fail.
    expect(unbounded.map(({ operation }) => operation.audit?.action)).toEqual([
      'key.verify',
      'key.sign',
      'key.sign',
      'key.verify',
      'key.encrypt',
      'key.decrypt',
      'key.decrypt-age',
    ]);
  });

  it('declare an audit action if and only if they change something', () => {
    const undeclared = ROUTES.filter(
      ({ method, operation }) => (method === 'GET') !== (operation.audit === undefined),
    );
    // Logins and lists are audited once their signatures are verified. A logout stores nothing,
    // nor does a lease, whose election is audited.
    expect(undeclared.map(({ path }) => path)).toEqual([
      '/v1/leader/lease',
      '/v1/login',
      '/v1/logout',
      '/v1/access',
    ]);
    const actions = ROUTES.flatMap(({ operation }) => operation.audit?.action ?? []);
    expect(actions.filter((action) => !/^[a-z]+\.[a-z-]+$/.test(action))).toEqual([]);
    // Hosts and users decide on requests through different routes. Issuing and renewing sign too.
    // Approved invitations, owned keys and results have routes of their own.
    expect(actions.filter((action, i) => actions.indexOf(action) < i)).toEqual([
      'roster.approve',
      'key.create',
      'key.sign',
      'key.verify',
      'key.sign',
      'key.sign',
      'session.approve',
      'session.deny',
    ]);
  });
});
