/** Tests the warnings of `bzzz status`. */

import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { compareSettings } from '../../src/config/shared.ts';
import type { ReplacementKeyView } from '../../src/mpc/api/replacements.ts';
import { memoizedAvailability } from '../../src/node/key-availability.ts';
import { Growth } from '../../src/node/records/growth.ts';
import { diagnose } from '../../src/status/doctor/diagnose.ts';
import {
  auditWarnings,
  contentWarnings,
  growthWarnings,
  recordStoreWarnings,
  replicaWarnings,
  versionWarnings,
} from '../../src/status/storage-warnings.ts';
import {
  approvalWarnings,
  leaderRefreshWarnings,
  localWarnings,
  removedHolderWarnings,
} from '../../src/status/warnings.ts';
import { policyProgramWarnings } from '../../src/system/policy-program-check.ts';
import { addressOfPath } from '../../src/ucxl/file-paths.ts';
import { LargestAddresses } from '../../src/ucxl/versions/largest-addresses.ts';
import { quotaUsage } from '../../src/ucxl/versions/store/quota.ts';
import type { AddressSize } from '../../src/ucxl/versions/store/store.ts';
import { openDisk } from '../dht/support.ts';
import { assessedKey, QUIET_FACTS } from '../support/key-facts.ts';
import { recordRules, resultOf, validatingStoreOn } from '../support/results.ts';
import { quietLogger, testClock, testSigner } from '../support/world.ts';
import { running } from './doctor/facts.ts';

it.each([
  [0, []],
  [1, ['1 pending approval on this host: run `bzzz session ls`']],
  [3, ['3 pending approvals on this host: run `bzzz session ls`']],
])('reports %i pending approvals', (count, warnings) => {
  expect(approvalWarnings(count).map(sentenceOf)).toEqual(warnings);
});

it('warns about local backends in production, with the command to switch back', () => {
  const one = { component: 'sync', backend: 'hybrid', isolated: false, previous: [] } as const;
  expect(localWarnings([one])).toEqual([]);
  const local = { ...one, backend: 'mock' } as const;
  const before = [{ backend: 'hybrid', percent: 100 }] as const;
  const ways = localWarnings([
    local,
    { ...local, previous: [...before] },
    { ...one, isolated: true },
  ]).map(sentenceOf);
  expect(ways.map((warning) => warning.split(': ').at(-1))).toEqual([
    'set sync.backend to hybrid',
    'run `bzzz backend rollback sync`',
    'run `bzzz backend rollback sync`',
  ]);
});

it('warns when the record store is 80 % full, and names the host with the most results', async () => {
  const disk = await openDisk();
  const ada = await testSigner('ada');
  const kinds = recordRules(ada.peerId);
  const { guard } = validatingStoreOn(disk.store, kinds, testClock(), { maxRecords: 10 });
  for (let i = 0; i < 8; i++) {
    expect(recordStoreWarnings(guard.space)).toEqual([]);
    const { key, value } = resultOf(kinds, ada, `${i}`);
    await guard.store(key, value);
  }
  const [warning] = recordStoreWarnings(guard.space).map(sentenceOf);
  expect(warning).toContain('80% full');
  expect(warning).toContain(`${ada.peerId} wrote the most records, 8`);
  await disk.remove();
});

const [ada, bob] = ['ada', 'bob'] as PeerId[] as [PeerId, PeerId];

it('warns when the space for versions is 80 % full, and names the largest author', () => {
  const nameOf = (peer: PeerId): string => `host ${peer}`;
  const warningsAt = (...used: (readonly [PeerId, number])[]): readonly string[] => {
    const contents = quotaUsage(new Map(used), 100 * 1_048_576);
    return versionWarnings({ records: quotaUsage(new Map(), 1), contents }, nameOf, []).map(
      sentenceOf,
    );
  };
  const MIB = 1_048_576;
  expect(warningsAt([ada, 39 * MIB], [bob, 39 * MIB])).toEqual([]);
  const remedy =
    'and new writes can be rejected from 85%: run `bzzz compact PATH --keep N` to drop old versions, or raise storage.capacity on every host';
  expect(warningsAt([ada, 39 * MIB], [bob, 45 * MIB], ['eve' as PeerId, 8 * MIB])).toEqual([
    `the storage for small content is 92% full (host bob uses the most, 45 MiB), ${remedy}`,
  ]);
  expect(warningsAt([ada, 41 * MIB], [bob, MIB])).toEqual([
    `host ada has used 82% (41 MiB) of its quota for small content, ${remedy}`,
  ]);
});

it('names the largest files when the version records are nearly full', () => {
  const records = quotaUsage(new Map([[ada, 41 * 1_048_576]]), 100 * 1_048_576);
  const largest = [{ at: addressOfPath('beat/0'), versions: 50, bytes: 40 * 1_048_576 }];
  const warnings = versionWarnings(
    { records, contents: quotaUsage(new Map(), 1) },
    String,
    largest,
  );
  expect(warnings.map(sentenceOf)).toEqual([
    'ada has used 82% (41 MiB) of its quota for version records, and new writes can be rejected from 85%: run `bzzz compact PATH --keep N` to drop old versions, or raise storage.capacity on every host; the largest files are beat/0 (50 versions, 40 MiB)',
  ]);
});

describe('the forecast of a full store', () => {
  const HOUR = 3_600_000;
  const DAY = 24 * HOUR;
  /** Returns the warnings after `ms` in which the version records have used `part(ms)`. */
  function warningsAfter(ms: number, part: (ms: number) => number): readonly string[] {
    const clock = testClock();
    const start = clock.now();
    const measure = () => ({ records: part(clock.now() - start), contents: 0, large: 0 });
    const growth = new Growth({
      clock,
      measure,
    });
    growth.start();
    for (let passed = 0; passed < ms; passed += 60_000) clock.advance(60_000);
    return growthWarnings(growth.forecasts(), []).map(({ text }) => text);
  }

  it('warns a week ahead of steady growth', () => {
    const steady = (ms: number): number => ms / (14 * DAY);
    expect(warningsAfter(4 * DAY, steady)).toEqual([]);
    expect(warningsAfter(7.6 * DAY, steady)).toEqual([
      'the storage for version records is 54% full, and can reject writes in 4d 7h at the current rate',
    ]);
    expect(warningsAfter(HOUR / 4, (ms) => ms / DAY)).toHaveLength(1);
  });

  it('does not wait for a slow search for the largest files, or repeat it', async () => {
    const clock = testClock();
    const search = Promise.withResolvers<readonly AddressSize[]>();
    const largest = vi.fn(() => search.promise);
    const addresses = new LargestAddresses({ clock, log: quietLogger, store: { largest } });
    const first = addresses.findPromptly();
    const patient = addresses.find();
    clock.advance(1_000);
    expect([await first, await addresses.findPromptly()]).toEqual([[], []]);
    search.resolve([{ at: addressOfPath('beat/0'), versions: 1, bytes: 1 }]);
    expect(await patient).toHaveLength(1);
    clock.advance(60_000);
    expect(await addresses.findPromptly()).toHaveLength(1);
    expect(largest).toHaveBeenCalledOnce();
  });

  it('warns about a nightly job, but not about one upload or after a compaction', () => {
    const nightly = (ms: number): number => 0.15 * Math.floor(ms / DAY);
    expect(warningsAfter(2.5 * DAY, nightly)).toHaveLength(1);
    for (const ms of [3.1 * HOUR, 4 * HOUR, 2 * DAY])
      expect(warningsAfter(ms, (at) => (at > 3 * HOUR ? 0.6 : 0))).toEqual([]);
    const compactedAt = HOUR + 90_000;
    expect(warningsAfter(compactedAt, (ms) => (ms < compactedAt ? ms / DAY : 0))).toEqual([]);
  });
});

const share = { bytes: 0.8 * 512 * 1_048_576, contents: 7 };

it('warns when the space for large content is 80 % full, here or on another host', () => {
  const full = { part: 0.8, largest: { owner: bob, ...share } };
  const left = { root: 'a', at: 0, holders: [ada], storedBy: [] };
  const at = (part: number, taken: number, leftBytes = 0) =>
    contentWarnings(
      ada,
      {
        usage: { ...full, part },
        own: {
          bytesByHolder: () => new Map([[bob, taken * 1_000]]),
          listOrphaned: () => [{ ...left, size: leftBytes }],
        },
      },
      () => 1_000,
      String,
    ).map(sentenceOf);
  expect(at(0.79, 0.79)).toEqual([]);
  const [here, there] = at(0.8, 0.9);
  expect(here).toMatch(
    /large content is 80% full.*\(7 items, 410 MiB\) was written by bob: raise storage.capacity, or run `bzzz rm --list` on bob/,
  );
  expect(there).toMatch(/90% of its large-content quota on bob.*`bzzz rm HASH`/);
  // If the hosts that stored most of it were removed, only this host can free the space.
  expect(at(0.8, 0, share.bytes - 1)[0]).toContain('was written by bob');
  const [left410] = at(0.8, 0, share.bytes);
  expect(left410).toMatch(
    /\(1 item, 410 MiB\) was written by former members.* --list` on this host/,
  );
});

it('tells content below quorum from other under-replicated content', () => {
  expect(replicaWarnings({ underReplicated: 0, belowQuorum: 0 })).toEqual([]);
  expect(replicaWarnings({ underReplicated: 3, belowQuorum: 1 }).map(sentenceOf)).toEqual([
    '1 large file is below quorum: run `bzzz ls --under-replicated`',
    '2 large files are under-replicated: run `bzzz ls --under-replicated`',
  ]);
});

it('suggests archiving before the audit log drops rows, and counts lost rows', () => {
  const whole = { used: 0.79, waiting: 0, lost: 0, dropped: 0 };
  expect(auditWarnings(whole)).toEqual([]);
  const [full] = auditWarnings({ ...whole, used: 0.8 }).map(sentenceOf);
  expect(full).toMatch(/80% full.*`bzzz audit archive --before TIME FILE`/);
  const broken = auditWarnings({ used: 0, waiting: 3, lost: 904, dropped: 50 }).map(sentenceOf);
  expect(broken.join()).toMatch(
    /dropped 50 entries.*loss of 904 audit log entries.*3 audit log entries cannot be written yet/,
  );
});

it('warns about removed holders only for the keys that no replacement will move', () => {
  const states = { a: 'approval', b: 'moving', c: 'blocked' };
  const keys = Object.entries(states).map(([keyId, state]) => ({ keyId, state }));
  const all = [{ hosts: [{ old: 'office', new: 'shed' }], keys: keys as ReplacementKeyView[] }];
  const summaries = keys.map(({ keyId }) => assessedKey(keyId, { shed: { removedAt: 3 } }));
  const online = new Map(['attic', 'cellar'].map((name) => [name, 'signs'] as const));
  const facts = {
    ...QUIET_FACTS,
    hosts: [],
    ...memoizedAvailability()(summaries, 'attic', online),
  };
  expect(removedHolderWarnings(facts, all).map(sentenceOf)).toEqual([
    expect.stringContaining('key c has holders that were removed'),
  ]);
});

it('names a leader that refreshes keys on another schedule than this host', () => {
  const [attic, cellar, shed] = ['attic', 'cellar', 'shed'] as [PeerId, PeerId, PeerId];
  const settings = compareSettings([
    { peerId: attic, settings: [] },
    { peerId: cellar, settings: [['sessions.key_refresh', 'off']] },
    { peerId: shed, settings: undefined },
  ]);
  const under = (leader: PeerId) =>
    leaderRefreshWarnings(settings, attic, leader, String).map(sentenceOf);
  expect(under(cellar)).toEqual([
    expect.stringMatching(/leader cellar .* off there but auto here/),
  ]);
  expect([under(attic), under(shed)]).toEqual([[], []]);
});

it("gives doctor the error's own hint for a policy program that cannot run", async () => {
  await using dir = await mkdtempDisposable(join(tmpdir(), 'bzzz-policy-'));
  const program = join(dir.path, 'policy');
  await writeFile(program, '#!/bin/sh\n', { mode: 0o600 });
  expect(diagnose(running({ warnings: await policyProgramWarnings(program) }))).toEqual([
    {
      id: 'policy-program',
      level: 'error',
      text: expect.stringContaining('not an executable file; this host refuses to sign'),
      remedy: expect.stringContaining('execute permission'),
    },
  ]);
});
