/** Automatic snapshots and their retention, in virtual time and a real directory. */

import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { decode, encode } from '@ipld/dag-cbor';
import { expect, it, onTestFinished } from 'vitest';
import { migratedRows } from '../../../src/backup/scratch-store.ts';
import { NOTHING_RESTORABLE } from '../../../src/backup/snapshot/restorable.ts';
import { limitSize } from '../../../src/backup/snapshot/save.ts';
import { SnapshotSchedule } from '../../../src/backup/snapshot/schedule.ts';
import { snapshotTriggers } from '../../../src/backup/snapshot/schedule-triggers.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { type Location, locate } from '../../../src/system/mounts.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { memoryKeyValue, quietLogger, testClock } from '../../support/world.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

class Host {
  readonly dir = mkdtempSync(join(tmpdir(), 'bzzz-schedule-'));
  readonly clock = testClock();
  readonly kv = memoryKeyValue();
  readonly settings = { snapshotDir: this.dir as string | undefined, snapshotKeep: 2 };
  readonly fingerprint = { state: '', uncovered: '' };
  outcome: 'complete' | 'incomplete' | 'crash' = 'complete';
  saves = 0;
  keys = 0;
  /** Replaces the directory's real location. */
  location: Location | undefined;
  /** How many holders of a key with threshold 2 each save can restore. The default is 2. */
  holders: readonly number[] = [];
  readonly warnings: string[] = [];
  /** When the schedule's only timer is due. */
  dueAt: number | undefined;
  wake = (): void => {};
  schedule!: SnapshotSchedule;

  constructor() {
    onTestFinished(async () => {
      await this.schedule.stop();
      rmSync(this.dir, { recursive: true });
    });
  }

  async restart(): Promise<this> {
    await this.schedule?.stop();
    const after = (ms: number, fn: () => void) => {
      this.dueAt = this.clock.now() + ms;
      const cancel = this.clock.after(ms, fn);
      return () => {
        this.dueAt = undefined;
        cancel();
      };
    };
    this.schedule = new SnapshotSchedule({
      clock: { ...this.clock, after },
      random: systemRandom,
      log: { ...quietLogger, warn: (_fields, text) => void this.warnings.push(text) },
      kv: this.kv,
      clusterName: 'lab',
      defaultDir: join(this.dir, 'default'),
      locate: async (dir) => this.location ?? locate(dir),
      isMounted: async (path) => path === (this.location?.mountPoint ?? path),
      settings: () => this.settings,
      fingerprint: () => ({ ...this.fingerprint }),
      subscribe: (listener) => {
        this.wake = listener;
        return [];
      },
      isIntact: async (path) => readFileSync(path, 'utf8') !== '?',
      restorable: async (path) => {
        const holders = this.holders[Number(readFileSync(path, 'utf8')) - 1] ?? 2;
        const keys = new Map([['ca' as KeyId, { name: 'ca', threshold: 2, holders }]]);
        return { ...NOTHING_RESTORABLE, keys };
      },
      save: async (path) => {
        const suffix = { complete: '', incomplete: '.incomplete', crash: '.0a1b.part' };
        writeFileSync(path + suffix[this.outcome], `${++this.saves}`);
        if (this.outcome === 'crash') throw new Error('crashed');
        return {
          keys: this.keys,
          problems: this.outcome === 'complete' ? [] : ['key ca is missing'],
        };
      },
    });
    this.schedule.start();
    return this;
  }

  /** Advances the clock, and returns the number of saves so far. */
  async run(ms: number): Promise<number> {
    const end = this.clock.now() + ms;
    for (;;) {
      while (this.dueAt === undefined) await new Promise(setImmediate);
      const { dueAt } = this;
      this.clock.advance(Math.min(dueAt, end) - this.clock.now());
      if (dueAt > end) return this.saves;
    }
  }

  change(): void {
    this.fingerprint.state += '+';
    this.wake();
  }

  /** The contents of the files, which are the numbers of their saves. */
  files(): string[] {
    return readdirSync(this.dir)
      .map((name) => readFileSync(join(this.dir, name), 'utf8'))
      .sort();
  }
}

async function started(): Promise<Host> {
  const host = await new Host().restart();
  expect(await host.run(MINUTE)).toBe(1);
  return host;
}

it('keeps the last snapshot that more hosts can restore, until a newer one is as good', async () => {
  const host = await started();
  host.holders = [3, 3, 2, 2, 2, 3];
  expect(await host.run(4 * 24 * HOUR)).toBe(5);
  expect(host.files()).toEqual(['2', '4', '5']);
  expect(host.warnings.at(-1)).toMatch(/^keeping an old snapshot/);
  await host.run(24 * HOUR);
  expect(host.files()).toEqual(['5', '6']);
});

it('keeps at most four better snapshots, and reports the one that it deletes', async () => {
  const host = await started();
  host.holders = [8, 7, 6, 5, 4, 3, 2];
  expect(await host.run(6 * 24 * HOUR)).toBe(7);
  expect(host.files()).toEqual(['2', '3', '4', '5', '6', '7']);
  expect(host.warnings.at(-1)).toMatch(/^deleting an old snapshot/);
});

it.each([
  ['deleted', (path: string) => rmSync(path)],
  ['truncated', (path: string) => writeFileSync(path, '')],
  ['corrupted', (path: string) => writeFileSync(path, '?')],
])('replaces the last snapshot within an hour if its file was %s', async (_, damage) => {
  const host = await started();
  damage(join(host.dir, readdirSync(host.dir)[0]!));
  expect(await host.run(HOUR + MINUTE)).toBe(2);
  expect(host.warnings).toEqual(['the last automatic snapshot is missing or damaged']);
  expect(await host.run(3 * HOUR)).toBe(2);
});

const DISK = { mountPoint: '/mnt', root: '/' };
const SYSTEM_DISK = { mountPoint: '/', root: '/' };

/** Saves one snapshot, and then moves its directory away. */
async function withoutDirectory(name: string, before?: Location, after?: Location) {
  const host = new Host();
  const [dir, away] = [join(host.dir, name), join(host.dir, 'away')];
  host.settings.snapshotDir = dir;
  host.location = before;
  await (await host.restart()).run(MINUTE);
  renameSync(dir, away);
  host.location = after;
  host.change();
  return { host, dir, away };
}

it.each([
  ['a missing directory', SYSTEM_DISK, false, 'is not mounted at /mnt'],
  ['an empty mount point', SYSTEM_DISK, true, 'is not mounted at /mnt'],
  ["a container's empty volume", { ...DISK, root: '/mnt/backup' }, true, 'may not be mounted'],
])('waits for the disk of %s, also after a restart', async (_, location, isThere, text) => {
  const { host, dir, away } = await withoutDirectory('backup', DISK, location);
  if (isThere) mkdirSync(dir);
  expect([await host.run(10 * MINUTE), host.warnings.length]).toEqual([1, 1]);
  expect(await (await host.restart()).run(10 * MINUTE)).toBe(1);
  expect(host.schedule.failure?.text).toContain(text);
  expect(existsSync(dir)).toBe(isThere);
  renameSync(away, dir);
  host.location = DISK;
  host.settings.snapshotKeep = 1;
  expect([await host.run(15_000), host.schedule.failure]).toEqual([2, undefined]);
  expect(readdirSync(dir)).toHaveLength(1);
});

it.each([
  ['the operator has accepted', SYSTEM_DISK, 'use-this-disk', false],
  ['is used in rotation', { ...DISK, root: '/mnt/backup' }, 'old.snap', true],
])('saves to another disk that %s', async (_, location, file, isKept) => {
  const { host, dir } = await withoutDirectory('backup', DISK, location);
  mkdirSync(dir);
  writeFileSync(join(dir, file), '');
  expect([await host.run(25 * HOUR), existsSync(join(dir, file))]).toEqual([3, isKept]);
});

it.each([
  ['the default directory', 'default', DISK, SYSTEM_DISK],
  ['a directory that was deleted from its disk', 'backup', undefined, undefined],
  [
    'the directory of a new pod',
    'backup',
    { ...DISK, root: '/pods/1' },
    { ...DISK, root: '/pods/2' },
  ],
  ['a directory that a new disk hides', 'backup', SYSTEM_DISK, DISK],
])('creates %s again', async (_, name, before, after) => {
  const { host } = await withoutDirectory(name, before, after);
  expect([await host.run(MINUTE), host.schedule.failure]).toEqual([2, undefined]);
});

it('notices an unmount within a minute while nothing changes', async () => {
  const host = new Host();
  host.location = DISK;
  await (await host.restart()).run(10 * MINUTE);
  rmSync(join(host.dir, readdirSync(host.dir)[0]!));
  host.location = SYSTEM_DISK;
  await host.run(MINUTE);
  expect(host.schedule.failure?.text).toContain('is not mounted at /mnt');
});

it('saves a new snapshot to learn its disk if the record is from release 0.5', async () => {
  const host = await started();
  const row = decode<{ last: { location?: Location } }>((await host.kv.get('snapshot-schedule'))!);
  delete row.last.location;
  const { node } = await migratedRows({
    node: [
      ['backup', encode({ v: 1 })],
      ['snapshot-schedule', encode(row)],
    ],
  });
  const migrated = new Map(node);
  expect(migrated.has('backup')).toBe(false);
  await host.kv.put('snapshot-schedule', migrated.get('snapshot-schedule')!, { sync: true });
  host.location = DISK;
  expect(await (await host.restart()).run(MINUTE)).toBe(2);
  for (const name of readdirSync(host.dir)) rmSync(join(host.dir, name));
  host.location = SYSTEM_DISK;
  expect(await (await host.restart()).run(MINUTE)).toBe(2);
});

it('sets no timer until a directory is configured', async () => {
  const host = new Host();
  host.settings.snapshotDir = undefined;
  (await host.restart()).change();
  await new Promise(setImmediate);
  expect(host.dueAt).toBeUndefined();
  host.settings.snapshotDir = join(host.dir, 'new');
  host.wake();
  expect(await host.run(MINUTE)).toBe(1);
});

it('is due from a change until its snapshot is saved or fails, for at most ten minutes', async () => {
  const host = await new Host().restart();
  const isDue = [host.schedule.isDue];
  for (const outcome of ['complete', 'crash'] as const) {
    await host.run(MINUTE);
    host.outcome = outcome;
    isDue.push(host.schedule.isDue);
    host.change();
    isDue.push(host.schedule.isDue);
  }
  await host.run(10_000);
  host.change();
  expect([...isDue, host.schedule.isDue]).toEqual([true, false, true, false, true, false]);

  const stuck = await new Host().restart();
  await stuck.schedule.stop();
  stuck.clock.advance(10 * MINUTE);
  expect(stuck.schedule.isDue).toBe(false);
});

it('saves daily, and remembers the time and pending changes across restarts', async () => {
  const host = await started();
  expect(await host.run(20 * HOUR)).toBe(1);
  await host.restart();
  expect(await host.run(3.9 * HOUR)).toBe(1);
  expect(await host.run(0.2 * HOUR)).toBe(2);
  host.change();
  await host.restart();
  expect(await host.run(MINUTE)).toBe(3);
});

it('saves once a minute during constant changes, and not for other events', async () => {
  const host = await started();
  for (let second = 0; second < 90; second++) {
    host.change();
    await host.run(1_000);
  }
  expect([host.saves, await host.run(MINUTE)]).toEqual([2, 3]);
  host.wake();
  expect(await host.run(MINUTE)).toBe(3);
  host.fingerprint.uncovered = 'ca';
  expect(await host.run(5 * HOUR)).toBe(4);
});

it.each([1_000, 4_000])('saves at most 20 keys a second while %i keys grow', async (keys) => {
  const host = await started();
  host.keys = keys;
  for (let second = 0; second < 1_000; second += 10) {
    host.change();
    await host.run(10_000);
  }
  const perSecond = ((host.saves - 1) * keys) / 1_000;
  expect(perSecond).toBeLessThanOrEqual(20);
  expect(perSecond).toBeGreaterThan(15);
});

it('keeps the last snapshots that it wrote and all other files, whatever the clock says', async () => {
  const host = await started();
  const [first] = readdirSync(host.dir);
  const other = 'lab-20200101T000000Z-00000000.snap';
  for (const name of [other, `${other}.00.part`, `${other}.incomplete`, `${first}.copy`])
    writeFileSync(join(host.dir, name), 'x');
  for (const days of [1_000, -1_500, -500]) {
    host.clock.skew(days * 24 * HOUR);
    await host.run(2 * HOUR);
  }
  expect(host.files()).toEqual(['3', '4', 'x', 'x', 'x', 'x']);
});

it('keeps the snapshots of earlier days during a burst of changes', async () => {
  const host = await started();
  host.settings.snapshotKeep = 3;
  expect(await host.run(48.1 * HOUR)).toBe(3);
  for (let i = 0; i < 5; i++) {
    host.change();
    await host.run(MINUTE);
  }
  expect(host.files()).toEqual(['1', '2', '8']);
});

it.each([
  ['incomplete', ['1', '2', '8'], 'key ca is missing'],
  ['crash', ['1', '8'], 'crashed'],
] as const)('backs off, and keeps the complete snapshot: %s', async (outcome, files, text) => {
  const host = await started();
  host.settings.snapshotKeep = 1;
  host.outcome = outcome;
  host.change();
  expect(await host.run(HOUR)).toBe(8);
  expect(host.files()).toEqual(files);
  expect(host.schedule.failure?.text).toContain(text);
  host.outcome = 'complete';
  await host.run(HOUR);
  expect([host.files(), host.schedule.failure]).toEqual([['9'], undefined]);
});

it('explains how to let the systemd service use a directory', async () => {
  const host = new Host();
  host.settings.snapshotDir = join(host.dir, 'unmounted/snapshots');
  expect(await (await host.restart()).run(MINUTE)).toBe(0);
  expect(host.schedule.failure?.remedy).toContain(`ReadWritePaths=-${host.settings.snapshotDir}`);
});

it.each([
  ['auto', true, 'persistent', '/default'],
  ['auto', true, 'observer', undefined],
  ['auto', false, 'persistent', undefined],
  ['off', true, 'persistent', undefined],
  ['/mnt', false, 'persistent', '/mnt'],
])('with snapshot.dir %s and default %s, a host that is %s saves in %s', (...row) => {
  const [snapshotDir, isMaintainedByDefault, role, expected] = row;
  const { settings } = snapshotTriggers({
    roster: { self: 'self', view: { members: new Map([['self', { role }]]) } },
    party: { isMaintainedByDefault },
    settings: { current: { snapshotDir } },
    defaultDir: '/default',
  } as never);
  expect(settings().snapshotDir).toBe(expected);
});

it('abandons a snapshot that exceeds its room', async () => {
  const read = (maxBytes: number) =>
    Readable.from(limitSize(Readable.from([Buffer.alloc(5), Buffer.alloc(5)]), maxBytes)).toArray();
  expect(await read(10)).toHaveLength(2);
  await expect(read(9)).rejects.toThrow('too little room');
});
