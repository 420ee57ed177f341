/**
 * Tests the audit log on a store: crashes, full disks, capacity, queries, witnesses and archives.
 * The *floor* is the last row that was archived or dropped.
 */
import { decode } from '@ipld/dag-cbor';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { verifyArchive, writeArchive } from '../../src/audit/archive.ts';
import type { AuditLog } from '../../src/audit/audit-log.ts';
import { keptKey, rowKey } from '../../src/audit/layout.ts';
import type { AuditReader } from '../../src/audit/reader.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import { type AuditPart, MAX_RETENTION_MS } from '../../src/audit/schemas.ts';
import { inheritRpc } from '../../src/audit/witness.ts';
import { encode } from '../../src/base/codec.ts';
import type { Signer } from '../../src/base/ports.ts';
import { MemoryNet } from '../support/memory-net.ts';
import { testSigner } from '../support/world.ts';
import { AuditHost, delivered, event, peerOf, settle } from './world.ts';

let ann: Signer;
let bob: Signer;
beforeAll(async () => {
  ann = await testSigner('ann');
  bob = await testSigner('bob');
});

const actionsOf = (rows: readonly AuditRow[]): readonly string[] => rows.map((r) => r.action);

/** Writes the archive of a part, as `bzzz audit archive` does. */
async function archiveText(reader: AuditReader, part: AuditPart): Promise<string> {
  const { begin, end, keptTo = 0 } = part;
  const { rows } = await reader.page({ after: 0, limit: Number.POSITIVE_INFINITY });
  const lines = (async function* () {
    yield* rows.filter(({ seq }) => seq <= keptTo || (seq > begin.seq && seq <= end.seq));
  })();
  return Buffer.concat(await Array.fromAsync(writeArchive(part, lines))).toString();
}

const check = (text: string) =>
  verifyArchive(
    (async function* () {
      yield Buffer.from(text);
    })(),
  );

describe('the audit log', () => {
  it('survives a killed process, and records how many rows were unsigned', async () => {
    const host = new AuditHost(ann);
    const first = await host.open();
    for (const name of ['key.create', 'key.sign', 'key.stop']) first.append(event(name));
    await settle(host);
    const second = await host.open();
    const { rows } = await host.reader(second).page({});
    expect(actionsOf(rows)).toEqual([
      ...['node.started', 'key.create', 'key.sign', 'key.stop', 'node.started'],
    ]);
    expect(rows.at(-1)?.details).toEqual({ unsealed: 3 });
    expect(await host.reader(second).verify()).toMatchObject({ valid: true, rows: 5, last: 5 });
    await second.close();
    const third = await host.open();
    const { rows: last } = await host.reader(third).page({ limit: 2 });
    expect(actionsOf(last)).toEqual(['node.stopped', 'node.started']);
    expect(last[1]?.details).toEqual({ unsealed: 0 });
  });

  it('continues if its head or floor is corrupt, and verification reports it', async () => {
    const host = new AuditHost(ann);
    const first = await host.open();
    for (let i = 0; i < 9; i++) first.append(event('key.sign'));
    await settle(host);
    await first.checkpoint();
    await first.moveFloor((await host.reader(first).part(host.clock.wallMs() + 1)).end);
    first.append(event('key.stop'));
    await settle(host);
    host.map.set('node!audit', Uint8Array.of(1));
    const second = await host.open();
    expect(await host.reader(second).verify()).toMatchObject({ valid: true, first: 11, last: 12 });
    host.map.set('audit!floor', Uint8Array.of(1));
    const third = await host.open();
    const { faults } = await host.reader(third).verify();
    expect(faults).toEqual([{ line: 1, to: 10, what: 'missing' }]);
  });

  it('batches rows about signatures, and writes all other events immediately', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const rows = (): number => [...host.map.keys()].filter((key) => key.includes('!r/')).length;
    const turn = () => new Promise((done) => setImmediate(done));
    log.append(event('key.sign'));
    await turn();
    expect(rows()).toBe(1);
    host.clock.advance(20);
    await turn();
    expect(rows()).toBe(2);
    log.append(event('key.stop'));
    await turn();
    expect(rows()).toBe(3);
    // A cosigner's row joins the commit of the session's result.
    log.append(event('key.signed', { actor: bob.peerId }));
    await turn();
    expect(rows()).toBe(4);
  });

  it('includes a batched row in the next query', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    log.append(event('key.sign'));
    const { rows } = await host.reader(log).page({});
    expect(actionsOf(rows)).toEqual(['node.started', 'key.sign']);
  });

  it('signs a checkpoint once a minute, not for each event', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    expect(host.checkpoints).toHaveLength(1);
    for (let i = 0; i < 1_000; i++) log.append(event('key.sign'));
    await settle(host);
    host.clock.advance(59_000);
    await settle(host);
    expect(host.checkpoints).toHaveLength(1);
    host.clock.advance(2_000);
    await settle(host);
    expect(host.checkpoints).toHaveLength(2);
    host.clock.advance(600_000);
    await settle(host);
    expect(host.checkpoints).toHaveLength(2);
  });

  it('queues events while the disk is full, and reports those that it had to discard', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    host.isFull = true;
    for (let i = 0; i < 5_000; i++) log.append(event('key.sign'));
    await settle(host);
    expect(log.state).toMatchObject({ waiting: 4_096, lost: 904 });
    host.isFull = false;
    host.clock.advance(5_000);
    await settle(host);
    expect(log.state).toMatchObject({ waiting: 0, lost: 904 });
    const { rows } = await host.reader(log).page({ limit: 1 });
    expect(rows).toMatchObject([{ action: 'audit.lost', details: { count: 904 } }]);
    expect(await host.reader(log).verify()).toMatchObject({ valid: true, rows: 4_098 });
  });

  it('detects deleted rows even if an ordinary checkpoint is passed off as the floor', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let i = 0; i < 5; i++) log.append(event('key.sign'));
    await log.close();
    for (const checkpoint of [...host.map].flatMap(([key, value]) =>
      key.includes('!s/') ? [value] : [],
    )) {
      host.map.set('audit!floor', checkpoint);
      const again = await host.open();
      expect(await host.reader(again).verify()).toMatchObject({ valid: true, first: 1 });
    }
    for (const key of [...host.map.keys()]) if (/!r\/0+[1-6]$/.test(key)) host.map.delete(key);
    const { faults } = await host.reader(await host.open()).verify();
    expect(faults).toEqual([{ line: 1, to: 6, what: 'missing' }]);
  });

  it('reports the number of unsigned rows even if their checkpoints were removed', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let i = 0; i < 5; i++) log.append(event('key.sign'));
    await log.close();
    for (const key of [...host.map.keys()]) if (key.includes('!s/')) host.map.delete(key);
    const { rows } = await host.reader(await host.open()).page({ limit: 1 });
    expect(rows[0]?.details).toEqual({ unsealed: 7, changed: true });
  });

  it('recovers its size after a crash during a deletion', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let i = 0; i < 400; i++) log.append(event('key.sign'));
    await settle(host);
    await log.checkpoint();
    const before = host.map.get('node!audit')!;
    await log.moveFloor((await host.reader(log).part(host.clock.wallMs() + 1)).end);
    const { used } = log.state;
    host.map.set('node!audit', before);
    const again = await host.open();
    expect(again.state.used).toBeLessThan(used + 1e-5);
    expect(again.state.floor).toBe(401);
  });

  it('can be checkpointed and verified while rows keep arriving', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    let left = 3_000;
    host.busy = () => {
      for (let i = 0; i < 20 && left > 0; i++, left--) log.append(event('key.stop'));
    };
    log.append(event('key.stop'));
    await log.checkpoint();
    expect(left).toBeGreaterThan(2_000);
    expect(await host.reader(log).verify()).toMatchObject({ valid: true, faults: [] });
    expect(left).toBeLessThan(2_000);
  });

  it('drops its oldest rows when it is full, and records which ones', async () => {
    const host = new AuditHost(ann);
    const log = await host.open({ maxBytes: 64_000 });
    for (let i = 0; i < 20; i++) {
      for (let n = 0; n < 20; n++) log.append(event('record.put'));
      await settle(host);
      await log.checkpoint();
    }
    const { floor, used, dropped } = log.state;
    // The row of the start is kept.
    expect(dropped).toBe(floor - 1);
    expect(floor).toBeGreaterThan(50);
    expect(used).toBeLessThan(1.2);
    const { rows } = await host.reader(log).page({ action: 'audit.dropped' });
    expect(rows.at(-1)?.details).toMatchObject({ to: floor });
    expect(await host.reader(log).verify()).toMatchObject({ valid: true, first: floor + 1 });
    const again = await host.open({ maxBytes: 64_000 });
    expect(again.state.used).toBeCloseTo(log.state.used, 1);
    // The warning about dropped rows asks for an archive, so archiving clears it.
    await log.moveFloor((await host.reader(log).part(host.clock.wallMs() + 1)).end);
    expect(log.state.dropped).toBe(0);
  });

  describe('under a flood of file writes', () => {
    const options = { maxBytes: 100_000 };
    /** Each round has four signatures among its rows. */
    async function flood(host: AuditHost, log: AuditLog, action: string, rounds: number) {
      for (let round = 0; round < rounds; round++) {
        for (let n = 0; n < 20; n++) log.append(event(n % 5 === 0 ? 'key.signed' : action));
        await settle(host);
        await log.checkpoint();
      }
    }
    const SIGNED = { action: 'key.signed', limit: 1_000 };

    it("keeps a key's rows, until newer ones of their kind displace them", async () => {
      const host = new AuditHost(ann);
      const first = await host.open(options);
      await flood(host, first, 'record.put', 50);
      await flood(host, first, 'lock.renew', 50);
      const log = await host.open(options);
      const reader = host.reader(log);
      expect(log.state.floor).toBeGreaterThan(1_300);
      const all = await reader.page(SIGNED);
      expect([all.rows.length, all.deletedBefore]).toEqual([400, undefined]);
      expect((await reader.page({ ...SIGNED, after: 0 })).rows).toEqual(all.rows);
      const before = all.rows[100]!.seq;
      expect((await reader.page({ ...SIGNED, before, limit: 5 })).rows).toEqual(
        all.rows.slice(95, 100),
      );
      for (const action of ['record', 'lock'])
        expect(await reader.page({ action, after: 0 })).toHaveProperty('deletedBefore');
      await flood(host, log, 'key.sign', 70);
      const later = await reader.page(SIGNED);
      expect(later.rows[0]!.seq).toBeGreaterThan(all.rows[0]!.seq);
      expect(later).toHaveProperty('deletedBefore');
      expect(await reader.verify()).toMatchObject({ valid: true });
    });

    it.each([
      ['in the same run', false, false],
      ['after a restart', true, false],
      ['in a log whose bulk rows were not counted', true, true],
    ])('drops no other row from a full log, %s', async (_, restarts, isUncounted) => {
      const host = new AuditHost(ann);
      const options = { maxBytes: 40_000 };
      let log = await host.open(options);
      const write = async (action: string, rounds: number): Promise<void> => {
        for (let round = 0; round < rounds; round++) {
          for (let n = 0; n < 20; n++) log.append(event(action, { address: `file/${round}/${n}` }));
          await log.checkpoint();
        }
      };
      const signed = async () => (await host.reader(log).page(SIGNED)).rows;
      await write('key.signed', 30);
      await write('record.put', 3);
      if (isUncounted) {
        const { bulkBytes: _, ...head } = decode<{ bulkBytes: 0 }>(host.map.get('node!audit')!);
        host.map.set('node!audit', encode(head));
      }
      if (restarts) log = await host.open(options);
      const before = await signed();
      expect(before.length).toBeLessThan(600);
      await write('record.put', 30);
      expect(log.state.floor).toBeGreaterThan(before.at(-1)!.seq);
      expect(await signed()).toEqual(before);
      // The chain is full of bulk rows, and the others still have their whole budget.
      await write('key.signed', 2);
      const after = await signed();
      expect(after[0]!.seq).toBeGreaterThan(before[0]!.seq);
      expect(Math.abs(after.length - before.length)).toBeLessThan(30);
      expect(await host.reader(log).verify()).toMatchObject({ valid: true });
    });

    it("leaves room in the queue for a key's rows while the disk is full", async () => {
      const host = new AuditHost(ann);
      const log = await host.open();
      host.isFull = true;
      for (let i = 0; i < 5_000; i++) log.append(event('record.put'));
      log.append(event('key.signed'));
      await settle(host);
      host.isFull = false;
      host.clock.advance(5_000);
      expect((await host.reader(log).page(SIGNED)).rows).toHaveLength(1);
    });

    it.each([true, false])('archives the kept rows (with the chain: %s)', async (withChain) => {
      const host = new AuditHost(ann);
      const log = await host.open(options);
      const reader = host.reader(log);
      await flood(host, log, 'record.put', 5);
      host.clock.advance(1_000);
      const middle = host.clock.wallMs();
      await flood(host, log, 'record.put', 55);
      const part = await reader.part(withChain ? host.clock.wallMs() + 1 : middle);
      const text = await archiveText(reader, part);
      const archived = text.split('"key.signed"').length - 1;
      const { rows, ...verified } = await check(text);
      expect(verified).toMatchObject({ valid: true, first: 1 });
      await expect(check(text.replace('key.signed', 'key.sign'))).rejects.toThrow('was modified');
      expect(await log.moveFloor(part.end, part.keptTo)).toBe(rows);
      const left = await reader.page(SIGNED);
      expect([archived + left.rows.length, left.rows.length === 0]).toEqual([240, withChain]);
      expect(left).toHaveProperty('deletedBefore');
      expect(await reader.verify()).toMatchObject({ valid: true });
    });

    it.each([
      ['before', rowKey(2)],
      ['after', keptKey(2)],
    ])('detects that a row was deleted %s it was kept', async (when, name) => {
      const host = new AuditHost(ann);
      const log = await host.open(options);
      await flood(host, log, 'record.put', when === 'before' ? 1 : 40);
      expect(host.map.delete(`audit!${name}`)).toBe(true);
      await flood(host, log, 'record.put', 40);
      const { faults } = await host.reader(log).verify();
      expect(faults).toMatchObject([{ line: 1, what: 'changed' }]);
      // The intact chain can still be archived, and that does not hide the fault.
      const reader = host.reader(log);
      const part = await reader.part(host.clock.wallMs() + 1);
      const { rows, valid } = await check(await archiveText(reader, part));
      expect([valid, part.keptTo]).toEqual([true, undefined]);
      expect(await log.moveFloor(part.end)).toBe(rows);
      expect((await reader.verify()).faults).toEqual(faults);
    });
  });

  it('follows a change of its capacity', async () => {
    const host = new AuditHost(ann);
    const options = { maxBytes: 640_000 };
    const log = await host.open(options);
    for (let n = 0; n < 400; n++) log.append(event('key.sign'));
    await log.checkpoint();
    await log.checkpoint();
    expect(log.state.floor).toBe(0);
    options.maxBytes = 32_000;
    await log.checkpoint();
    expect(log.state.floor).toBeGreaterThan(200);
    expect(log.state.used).toBeLessThan(1);
  });

  it('estimates how long it keeps rows at the present rate', async () => {
    const host = new AuditHost(ann);
    const maxBytes = 100_000_000;
    const log = await host.open({ maxBytes });
    const ratioAt = async (everyMs: number, forMs: number): Promise<number> => {
      const before = log.state.used;
      for (let ms = 0; ms < forMs; ms += everyMs) {
        host.clock.advance(everyMs);
        log.append(event('key.sign'));
      }
      await log.flush();
      return log.retention().retentionMs / (((7 / 8) * forMs) / (log.state.used - before));
    };
    expect(await ratioAt(200, 120_000)).toBeCloseTo(1, 1);
    expect(await ratioAt(2_000, 3_600_000)).toBeCloseTo(1, 1);
    host.clock.advance(86_400_000);
    expect(log.retention()).toEqual({ capacityBytes: maxBytes, retentionMs: MAX_RETENTION_MS });
  });

  it('starts without reading the rows before its last checkpoint', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let n = 0; n < 400; n++) log.append(event('key.sign'));
    await log.close();
    // A scan would count the new size of this row.
    const key = [...host.map.keys()].find((name) => name.endsWith(rowKey(200))) ?? '';
    expect(host.map.has(key)).toBe(true);
    host.map.set(key, new Uint8Array(1_000_000));
    expect((await host.open()).state.used).toBeLessThan(1.1 * log.state.used);
  });
});

describe('a query', () => {
  it('shares the scan for deleted keys with concurrent queries', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const reader = host.reader(log);
    const entries = vi.spyOn(host, 'busy');
    const scansOf = async (run: () => Promise<unknown>): Promise<number> => {
      entries.mockClear();
      await run();
      return entries.mock.calls.length;
    };
    const first = await scansOf(() => reader.page({ key: 'release' }));
    const later = await scansOf(() => reader.page({ key: 'release' }));
    const cold = host.reader(log);
    const both = () => Promise.all([cold.page({ key: 'release' }), cold.page({ key: 'release' })]);
    expect(later).not.toBe(first);
    expect(await scansOf(both)).toBe(first + later);
  });

  it('says where the log starts if it covers deleted rows', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const reader = host.reader(log);
    const start = host.clock.wallMs();
    const at = (second: number): string => new Date(start + 1_000 * second).toISOString();
    for (let second = 1; second <= 10; second++)
      log.append(event('key.sign'), Date.parse(at(second)));
    expect(await reader.page({ since: at(-1) })).not.toHaveProperty('deletedBefore');
    await log.moveFloor((await reader.part(Date.parse(at(5)))).end);
    const { floor } = log.state;
    const covering = [
      {},
      { key: 'other' },
      { since: at(1), until: at(3) },
      { since: at(4), limit: 1 },
      { after: floor - 1, limit: 1 },
    ];
    for (const query of covering) expect((await reader.page(query)).deletedBefore).toBe(at(5));
    for (const query of [
      { limit: 2 },
      { since: at(6) },
      { after: floor },
      { after: 0, since: at(6) },
    ])
      expect(await reader.page(query)).not.toHaveProperty('deletedBefore');
  });

  it('pages forwards from a row and backwards from the end, across blocks', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let i = 0; i < 700; i++) {
      log.append(event(i % 100 === 0 ? 'key.create' : 'key.sign', { details: { i } }));
      host.clock.advance(1);
    }
    await settle(host);
    const reader = host.reader(log);
    expect((await reader.page({ limit: 3 })).rows.map(({ seq }) => seq)).toEqual([699, 700, 701]);
    const created = await reader.page({ action: 'key.create', limit: 4 });
    expect(created.rows.map(({ details }) => details?.i)).toEqual([300, 400, 500, 600]);
    const seen: number[] = [];
    for (let after = 0; ;) {
      const { rows, next } = await reader.page({ after, limit: 90, action: 'key.' });
      if (rows.length === 0) break;
      seen.push(...rows.map(({ seq }) => seq));
      after = next;
    }
    expect(seen).toEqual(Array.from({ length: 700 }, (_, i) => i + 2));
  });

  it('resumes with a row that was still queued when the newest rows were read', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const reader = host.reader(log);
    log.append(event('key.sign'));
    const { rows, next } = await reader.page({});
    await settle(host);
    const later = await reader.page({ after: next });
    expect(actionsOf([...rows, ...later.rows])).toEqual(['node.started', 'key.sign']);
  });

  it('filters rows by time, actor, key, peer, address and outcome', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const peer = bob.peerId;
    log.append(event('roster.remove', { peer, actor: 'group', outcome: 'refused' }));
    host.clock.advance(3_600_000);
    log.append(event('record.put', { address: 'ucxl://a:b@c:d/x' }));
    log.append(event('key.signed', { actor: peer, key: 'spare' }));
    await settle(host);
    const found = async (query: object) => actionsOf((await host.reader(log).page(query)).rows);
    expect(await found({ since: '2026-01-01T00:30:00Z' })).toEqual(['record.put', 'key.signed']);
    expect(await found({ until: '2026-01-01T00:30:00Z', action: 'roster' })).toHaveLength(1);
    expect(await found({ actor: 'group' })).toEqual(['roster.remove']);
    expect(await found({ peer })).toEqual(['roster.remove', 'key.signed']);
    expect(await found({ key: 'spare' })).toEqual(['key.signed']);
    expect(await found({ address: 'ucxl://a:b@' })).toEqual(['record.put']);
    expect(await found({ outcome: 'refused' })).toEqual(['roster.remove']);
  });

  it('finds the reads of an address, regardless of the version or spelling requested', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    const pinned = `ucxl://a:b@c:d/*=bafkrei${'a'.repeat(52)}/pay/May.md`;
    const reads = [
      'ucxl://a:b@c:d/pay/May.md',
      'ucxl://a:b@c:d/*~1/pay/May.md',
      'ucxl://a:b@c:d/%5E%5E1/pay/May.md?base=*~1',
      'UCXL://A:b@c:D/pay/May.md',
      pinned,
    ];
    const others = [
      'ucxl://a:b@c:e/*~1/pay/May.md',
      'ucxl://a:b@c:de/payroll',
      'no address May.md',
    ];
    for (const address of [...reads, ...others]) log.append(event('record.get', { address }));
    await settle(host);
    const found = async (address: string) =>
      (await host.reader(log).page({ address })).rows.map((row) => row.address);
    expect(await found('ucxl://a:b@c:d/pay/May.md')).toEqual(reads);
    expect(await found('ucxl://a:b@c:d/pay/')).toEqual(reads);
    expect(await found('ucxl://a:b@c:d')).toEqual([...reads, 'ucxl://a:b@c:de/payroll']);
    expect(await found('ucxl://a:b@c:d/pay/may.md')).toEqual([]);
    expect(await found(pinned)).toEqual([pinned]);
  });
});

describe('witnesses', () => {
  async function hosts() {
    const net = new MemoryNet();
    const host = new AuditHost(ann, net);
    const other = new AuditHost(bob, net);
    const log = await host.open();
    for (const name of ['key.create', 'key.export-share', 'key.sign']) {
      log.append(event(name));
      await settle(host);
      await log.checkpoint();
    }
    await host.sendCheckpoints(other);
    return { net, host, other, log };
  }

  it('find no fault in an intact log', async () => {
    const { host, log } = await hosts();
    const found = await host.reader(log).verify();
    expect(found).toMatchObject({ valid: true, witnesses: [bob.peerId] });
  });

  it('prove that an attacker with the identity key rewrote the log', async () => {
    const { host } = await hosts();
    host.map.clear();
    const log = await host.open();
    for (const name of ['key.create', 'key.sign', 'key.sign', 'key.sign']) log.append(event(name));
    const found = await host.reader(log).verify();
    expect(found.valid).toBe(false);
    expect(found.faults).toContainEqual(
      expect.objectContaining({ what: 'rewritten', witness: bob.peerId }),
    );
    const later = Date.parse('2026-06-01');
    expect(await host.reader(log).verify(later)).toMatchObject({ valid: true });
  });

  it('prove that the log was truncated along with its local checkpoints', async () => {
    const { host } = await hosts();
    const before = [...host.map].filter(([key]) => !/r\/0+[34]$|s\/0+[34]$/.test(key));
    host.map.clear();
    for (const [key, value] of before) if (key !== 'node!audit') host.map.set(key, value);
    const log = await host.open();
    const found = await host.reader(log).verify();
    expect(found.faults).not.toEqual([]);
    expect(found.faults[0]).toMatchObject({ line: 3, to: 3, witness: bob.peerId });
  });

  it('reject checkpoints that the sender did not sign, and return to each host only its own', async () => {
    const { host, other } = await hosts();
    other.witness.broadcast(host.checkpoints[0]!);
    await delivered();
    await host.witness.idle();
    expect([...host.map.keys()].filter((key) => key.includes(peerOf(other)))).toEqual([]);
    expect((await other.witness.collect()).proofs).toEqual([]);
  });

  it('pass older checkpoints on to an heir, which takes none from their signer', async () => {
    const { net, host, other } = await hosts();
    const heir = new AuditHost(await testSigner('cyd'), net);
    const seals = host.checkpoints;
    const forged = inheritRpc.call(net.join(ann.peerId).direct, peerOf(heir), { seals });
    await expect(forged).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
    await other.witness.bequeath(ann.peerId, peerOf(heir));
    await other.witness.bequeath(ann.peerId, peerOf(heir));
    net.cut(ann.peerId, bob.peerId);
    const { proofs } = await new AuditHost(ann, net).witness.collect();
    expect(proofs.map(({ seq, witness }) => [seq, witness])).toEqual(
      [1, 2, 3, 4].map((seq) => [seq, peerOf(heir)]),
    );
  });

  it('get a checkpoint again if they were busy or offline', async () => {
    const { net, host, other, log } = await hosts();
    const known = async () => (await host.witness.collect()).proofs.map(({ seq }) => seq);
    const next = async (): Promise<void> => {
      log.append(event('key.stop'));
      await log.checkpoint();
      host.witness.broadcast(host.checkpoints.at(-1)!);
      await delivered();
    };
    await next();
    await next();
    expect(await known()).toEqual([1, 2, 3, 4, 5]);
    other.clock.advance(10_000);
    host.witness.sendLatest(peerOf(other));
    await delivered();
    expect(await known()).toEqual([1, 2, 3, 4, 5, 6]);
    net.cut(ann.peerId, bob.peerId);
    other.clock.advance(10_000);
    await next();
    net.cut(ann.peerId, bob.peerId, false);
    await delivered();
    host.witness.sendLatest(peerOf(other));
    await delivered();
    expect((await known()).at(-1)).toBe(7);
  });
});

describe('an archive', () => {
  async function archived() {
    const host = new AuditHost(ann);
    const log = await host.open();
    for (let i = 0; i < 6; i++) log.append(event('key.sign', { key: `k\u0007${i}` }));
    host.clock.advance(86_400_000);
    log.append(event('key.stop'));
    await settle(host);
    const reader = host.reader(log);
    const part = await reader.part(Date.UTC(2026, 0, 1, 12));
    return { host, log, reader, part, text: await archiveText(reader, part) };
  }

  it('verifies without a store, and the chain continues from its end', async () => {
    const { log, reader, part, text } = await archived();
    expect(await check(text)).toMatchObject({ valid: true, rows: 7, first: 1, last: 7 });
    expect(await log.moveFloor(part.end)).toBe(7);
    expect(await reader.verify()).toMatchObject({ valid: true, first: 8, last: 8 });
    await expect(log.moveFloor({ seq: 8, hash: part.end.hash })).rejects.toThrow(/entries up to 8/);
  });

  it('is rejected if its first rows were removed', async () => {
    const { text } = await archived();
    const [first = '', , , ...rest] = text.split('\n');
    const { seq, prev } = JSON.parse(rest[0]!) as AuditRow;
    const begin = { seq: seq - 1, hash: prev };
    const cut = [JSON.stringify({ ...JSON.parse(first), begin }), ...rest].join('\n');
    await expect(check(cut)).rejects.toThrow(/was modified/);
  });

  it('is rejected if a row was added outside the signed range', async () => {
    const { reader, part, text } = await archived();
    const longer = await archiveText(reader, { ...part, end: { ...part.end, seq: 8 } });
    await expect(check(longer)).rejects.toThrow(/was modified/);
    await expect(check(text.replace('\n', '\n{"seq":0}\n'))).rejects.toThrow(/was modified/);
  });

  it('includes old rows even if the clock was temporarily ahead', async () => {
    const host = new AuditHost(ann);
    const log = await host.open();
    log.append(event('key.sign'), Date.parse('2040-01-01'));
    log.append(event('key.stop'));
    host.clock.advance(86_400_000);
    log.append(event('key.start'));
    await settle(host);
    const { end } = await host.reader(log).part(host.clock.wallMs() - 3_600_000);
    expect(end.seq).toBe(3);
  });

  it('reports a row that was changed, removed or moved', async () => {
    const { text } = await archived();
    const rows = text.split('\n');
    const changed = text.replace('k\\u00073', 'k\\u00079');
    expect((await check(changed)).faults).toEqual([{ line: 5, what: 'changed' }]);
    const removed = rows.toSpliced(5, 1).join('\n');
    expect((await check(removed)).faults).toEqual([{ line: 5, to: 5, what: 'missing' }]);
    const moved = rows.toSpliced(5, 2, rows[6]!, rows[5]!).join('\n');
    expect((await check(moved)).faults).toContainEqual({ line: 5, what: 'moved' });
    await expect(check(rows.slice(0, -2).join('\n'))).rejects.toThrow(/truncated/);
    await expect(check('hello\n')).rejects.toThrow(/not an audit archive/);
  });
});
