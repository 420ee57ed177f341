/** Automatic snapshots: their work, which each new key causes, and what they save if the files fail. */
import { mkdtempSync, readdirSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openSnapshot, readRestorable } from '../../../src/backup/snapshot/read.ts';
import { NOTHING_RESTORABLE } from '../../../src/backup/snapshot/restorable.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import type { Host } from '../../budget/world.ts';
import { until } from '../../net/support.ts';
import { untilReady, withHost } from '../../storage/damage/stopped-host.ts';
import { testRandom } from '../../support/world.ts';
import { all } from '../contents.ts';

/** Runs `work` on a cluster of two hosts with recovery keys. */
async function withCluster(work: (a: Host, b: Host, dir: string) => Promise<void>): Promise<void> {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-incremental-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  await initNode(join(dir, 'a'), 'lab', 'a');
  await withHost(join(dir, 'a'), async (a) => {
    await until('a leader', () => a.node.leadership.election.isLeader);
    const { invitation } = await a.call<{ invitation: string }>('POST', '/v1/invitations', {});
    await joinNode(join(dir, 'b'), invitation);
    await withHost(join(dir, 'b'), async (b) => {
      await untilReady(a, b);
      const hosts = [a, b].map(({ peerId }) => {
        const { recipient, passKey } = RecoveryKey.generate(testRandom(peerId));
        return { host: peerId, recipient, passKey };
      });
      for (const one of [a, b]) await one.call('POST', '/v1/recovery', { hosts });
      await work(a, b, dir);
    });
  });
}

it(
  'verifies only the receipts that have changed since the last snapshot',
  () =>
    withCluster(async (a, b, dir) => {
      const { snapshots } = a.node;
      const { signal } = new AbortController();
      const verify = vi.spyOn(suiteOf('ed25519'), 'verifyShareProof');
      onTestFinished(() => verify.mockRestore());
      const isQuiet = ({ node: { party } }: Host): boolean =>
        party.redundancy.timers === 0 && party.redundancy.unconfirmedKeys().length === 0;
      const proofsOf = async (work: () => Promise<unknown>): Promise<number> => {
        await until('no challenge is due', () => [a, b].every(isQuiet));
        for (const { node } of [a, b]) await node.party.redundancy.check();
        verify.mockClear();
        await work();
        return verify.mock.calls.length;
      };
      for (const name of ['first', 'second', 'third']) {
        await a.call('POST', '/v1/keys', { name, suite: 'ed25519', threshold: 2, parties: 2 });
        await until('the key has spread', () => b.node.party.key(name).status === 'active');
        const path = join(dir, name);
        expect(await proofsOf(() => snapshots.save(path))).toBe(2);
        expect(await proofsOf(() => snapshots.restorable(path, signal))).toBe(0);
        expect(await snapshots.restorable(path, signal)).toEqual(await readRestorable(path));
      }
      // An operator's snapshot challenges every holder.
      expect(await proofsOf(() => all(snapshots.stream()))).toBe(6);

      // A new token changes the host seal, and with it the receipts.
      await a.call('POST', '/v1/tokens', { may: ['read'], name: 'new' });
      const path = join(dir, 'token');
      await snapshots.save(path);
      const { manifest, hostSeals } = await openSnapshot(path);
      const own = await a.node.party.sealSets.hosts.own();
      expect(manifest).toMatchObject({ keys: 3, problems: [], warnings: [] });
      expect(hostSeals.get(a.peerId)).toMatchObject({ ...own!.hostSeal, state: 'proven' });

      // The other host's seal changes too, but its hint to renew the receipts is lost.
      const { redundancy, sealSets } = b.node.party;
      vi.spyOn(redundancy, 'hostStateChanged').mockImplementation(() =>
        sealSets.hosts.invalidate(),
      );
      await proofsOf(() => b.call('POST', '/v1/tokens', { may: ['read'], name: 'unannounced' }));
      await snapshots.save(path);
      const saved = (await openSnapshot(path)).hostSeals.get(b.peerId);
      expect(saved).toMatchObject({ ...(await sealSets.hosts.own())!.hostSeal, state: 'proven' });

      truncateSync(path, 2_048);
      expect(await snapshots.restorable(path, signal)).toEqual(NOTHING_RESTORABLE);
    }),
  120_000,
);

it(
  'saves the keys if the files cannot be read, or do not fit',
  () =>
    withCluster(async (a, b, dir) => {
      const { snapshots, records } = a.node;
      await a.call('POST', '/v1/keys', { name: 'k', suite: 'ed25519', threshold: 2, parties: 2 });
      await until('the key has spread', () => b.node.party.key('k').status === 'active');
      const content = testRandom('large').bytes(600_000);
      await records.versions.put(records.resolver, 'ucxl://shared:files@bzzz:root/f', content, {});
      const path = join(dir, 'lab.snap');
      const complete = await snapshots.save(path);
      const restorable = await readRestorable(path);

      const tooLarge = await snapshots.save(path, undefined, 300_000);
      using _failing = vi.spyOn(records.content.blocks, 'readBlocks').mockImplementation(() => {
        throw new BzzzError('DISK_FAILED', 'input/output error');
      });
      const unreadable = await snapshots.save(path);

      for (const [{ file }, reason] of [
        [tooLarge, /^files: only 0 versions saved: .* too little room .* set snapshot.dir/],
        [unreadable, /^files: only 0 versions saved: input.output error$/],
      ] as const) {
        const { manifest } = await openSnapshot(file);
        expect(manifest).toMatchObject({ keys: 1, problems: [expect.stringMatching(reason)] });
        expect(await readRestorable(file)).toEqual(restorable);
      }
      expect((await openSnapshot(path)).manifest.digest).toBe(complete.digest);
      expect(readdirSync(dir).filter((name) => name.startsWith('lab.'))).toHaveLength(3);
    }),
  120_000,
);
