/** The data directory of a stopped host, and seeded trials that each damage one of its files. */
import { mkdirSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect } from 'vitest';
import { salvageDataDir } from '../../../src/backup/salvage/salvage.ts';
import { isSnapshotIntact } from '../../../src/backup/snapshot/format.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { addressServices } from '../../../src/node/records/addresses.ts';
import { dataDirPaths } from '../../../src/storage/datadir.ts';
import { loadIdentity } from '../../../src/storage/identity.ts';
import { saveFailure } from '../../../src/storage/last-failure.ts';
import {
  firstAccessList,
  loadPendingSetup,
  savePendingSetup,
} from '../../../src/storage/pending-setup.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { systemClock } from '../../../src/system/system.ts';
import { readAll, streamOf } from '../../../src/ucxl/content.ts';
import { approve, type Host, startHost } from '../../budget/world.ts';
import { until } from '../../net/support.ts';
import { testRandom } from '../../support/world.ts';
import { contentsOf, copyDir, filesIn, flip, hashOf, rowsOf, withStore } from './files.ts';

const PAGE = 'ucxl://shared:notes@lab:notes/page.md';
const LARGE = 'ucxl://shared:notes@lab:notes/large.bin';
const SNAPSHOT = 'snapshots/lab.snap';

export async function withHost<T>(
  dir: string,
  work: (host: Host) => Promise<T>,
  settings: Record<string, string> = {},
): Promise<T> {
  const host = await startHost(dir, basename(dir), systemClock, {
    BZZZ_SNAPSHOT_DIR: 'off',
    BZZZ_AUTO_PROMOTE: 'false',
    ...settings,
  });
  return work(host).finally(() => host.stop());
}

/**
 * Founds a cluster of `attic` and `cellar` in `top`, uses it, and stops both hosts.
 * @param isAlone saves time by leaving out `cellar`, the threshold keys and the snapshot.
 */
export async function createHosts(
  top: string,
  { isAlone = false, hasSnapshot = true } = {},
): Promise<void> {
  const [dir, peerDir] = [join(top, 'attic'), join(top, 'cellar')];
  const random = testRandom('stopped host');
  await initNode(dir, 'lab', 'attic');
  await withHost(dir, async (host) => {
    const { node, call } = host;
    await until('a leader', () => node.leadership.election.isLeader);
    const files = addressServices(node.records, () => 'lab', {} as never);
    await files.put(LARGE, streamOf(random.bytes(1_100_000)), {});
    await files.put(PAGE, streamOf(random.bytes(500)), {});
    for (const name of ['kept', 'stolen'])
      await call('POST', '/v1/tokens', { may: ['read'], name });
    if (isAlone) return;
    const { invitation } = await call<{ invitation: string }>('POST', '/v1/invitations', {});
    await joinNode(peerDir, invitation);
    await withHost(peerDir, async (peer) => {
      await untilReady(host, peer);
      const hosts = [host, peer].map(({ peerId }) => {
        const { recipient, passKey } = RecoveryKey.generate(random);
        return { host: peerId, recipient, passKey };
      });
      for (const one of hasSnapshot ? [host, peer] : [])
        await one.call('POST', '/v1/recovery', { hosts });
      const holders = { threshold: 2, participants: [host.peerId, peer.peerId] };
      await call('POST', '/v1/keys', { name: 'release', suite: 'ed25519', ...holders });
      await call('POST', '/v1/ca', { name: 'ca', names: ['*.lab'], ...holders });
      await approve(peer, 'promote', peer.peerId);
      await call('POST', '/v1/roster/promote', { peer: peer.peerId });
      if (!hasSnapshot) return;
      mkdirSync(join(dir, 'snapshots'), { recursive: true });
      await node.snapshots.save(join(dir, SNAPSHOT));
    });
  });
  // The hosts get new ports, and must not dial the old ones.
  for (const one of isAlone ? [] : [dir, peerDir]) {
    await withStore(join(one, 'db'), async (root) => {
      for await (const [key] of root.entries('network!')) await root.del(key);
    });
  }
  await withHost(dir, async ({ node }) => {
    const admins = [{ name: 'alice', sshKeys: [`SHA256:${'A'.repeat(43)}`] }];
    await node.installAccessList(firstAccessList(admins, node.roster.view.clusterId));
    await node.tokens.revoke('stolen');
  });
  await savePendingSetup(dataDirPaths(dir), { digest: hashOf('setup'), admins: [], recovery: [] });
  await saveFailure(dir, new BzzzError('BAD_CONFIG', 'the port is in use'), new Date());
}

export const untilReady = (a: Host, b: Host): Promise<unknown> =>
  until('both hosts are ready', () => isReadyFor(a, b) && isReadyFor(b, a));

const isReadyFor = ({ node }: Host, { peerId }: Host): boolean =>
  node.network.announcer.latest(peerId)?.announcement.partyReady === true;

/** Starts the host, which unlocks its shares. Returns its identities and the hashes of its files. */
export const stateOf = (dir: string): Promise<object> =>
  withHost(dir, async ({ node, peerId, lines }) => {
    const files: string[] = [];
    for (const address of [PAGE, LARGE]) {
      // The other voter is stopped, and the trials are about this host's own copy.
      const { read, size } = await node.records.reads.open(address, { consistent: false });
      const bytes = await readAll(read(AbortSignal.timeout(10_000)), size).catch((thrown) => {
        if (!lines.some((line) => line.includes('found a corrupt block'))) throw thrown;
        throw new BzzzError('STORE_CORRUPT', 'the log reports a corrupt block');
      });
      files.push(hashOf(bytes));
    }
    const { pin, key } = node.deps.access?.identity() ?? {};
    const seed = (await loadIdentity(dataDirPaths(dir)))?.raw;
    const keys = node.party.keys().length;
    return { peerId, seed, pin, key, keys, files, cluster: node.roster.view.clusterId };
  });

const storedIn = async (dir: string): Promise<object> => ({
  rows: await withStore(join(dir, 'db'), rowsOf),
  setup: await loadPendingSetup(dataDirPaths(dir)),
  snapshots: contentsOf(dir).filter((line) => line.startsWith('snapshots/')),
});

const sharesIn = (dir: string): Promise<string[]> =>
  withStore(join(dir, 'db'), (root) => rowsOf(root.sub('shares')));

/**
 * Each trial must lose nothing, or end with an error that names the file. After a flipped bit that
 * stops the start, `salvage` must bring back every share, key and file.
 * @returns a table of the outcomes by kind of file.
 */
export async function runTrials(original: string, trials: number): Promise<string> {
  const top = mkdtempSync(join(tmpdir(), 'bzzz-trials-'));
  const [dir, twin] = [join(top, 'attic'), join(top, 'twin')];
  copyDir(original, dir);
  const [stored, shares, state] = [await storedIn(dir), await sharesIn(dir), await stateOf(dir)];
  const names = filesIn(original).filter((name) => statSync(join(original, name)).size > 0);

  async function outcomeOf(name: string, isFlip: boolean): Promise<string> {
    copyDir(dir, twin);
    const found = await stateOf(dir).catch((thrown: Error) => thrown);
    if (!(found instanceof Error)) {
      expect(found).toEqual(state);
      const isSnapshot = name.startsWith('snapshots/');
      if (isSnapshot && !(await isSnapshotIntact(join(dir, name), new AbortController().signal)))
        return 'reported';
      expect(await storedIn(twin)).toEqual(stored);
      return 'nothing lost';
    }
    const isBlock = name.startsWith('db/blocks/');
    const report = `${found.message} ${(found as BzzzError).why}`;
    expect(report).toContain(isBlock ? 'corrupt block' : basename(name));
    if (isFlip && !isBlock) {
      await salvageDataDir(dataDirPaths(dir), Date.now());
      expect([await sharesIn(dir), await stateOf(dir)]).toEqual([shares, state]);
    }
    return 'reported';
  }

  const counts = new Map<string, number>();
  try {
    for (let seed = 1; seed <= trials; seed++) {
      const random = testRandom(`trial ${seed}`);
      const below = (limit: number): number =>
        Buffer.from(random.bytes(6)).readUIntLE(0, 6) % limit;
      copyDir(original, dir);
      const name = names[below(names.length)] ?? '';
      const [isFlip, bit] = [below(2) === 0, below(8 * statSync(join(dir, name)).size)];
      if (isFlip) flip(join(dir, name), bit);
      else truncateSync(join(dir, name), bit >>> 3);
      const outcome = await outcomeOf(name, isFlip).catch((cause) => {
        throw new Error(`seed ${seed}: ${isFlip ? 'flip' : 'cut'} of ${name} at bit ${bit}`, {
          cause,
        });
      });
      const row = `${name.replace(/\d+/, 'N').padEnd(20)} ${outcome.padEnd(12)}`;
      counts.set(row, (counts.get(row) ?? 0) + 1);
    }
  } finally {
    rmSync(top, { recursive: true });
  }
  return Array.from(counts, (row) => `${row.join(' ')}\n`)
    .sort()
    .join('');
}
