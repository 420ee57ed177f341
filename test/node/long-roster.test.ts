/** Two real nodes in this process, with the roster of twenty years of weekly changes. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { extendChain } from '../../src/roster/chain.ts';
import { signEndorsement } from '../../src/roster/endorsement.ts';
import { initNode, joinNode } from '../../src/storage/setup.ts';
import { nextTurn, systemClock } from '../../src/system/system.ts';
import { startHost } from '../budget/world.ts';
import { inProcess } from '../cli/harness.ts';
import { admit, bytesOf, entryAfter, remove } from '../roster/support.ts';
import { testSigner } from '../support/world.ts';

const WEEKS = 1_044;
const WAIT_MS = 120_000;

it('admits a host and creates a key after a weekly replacement', { timeout: 400_000 }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const root = await mkdtemp(join(tmpdir(), 'bzzz-age-'));
  cleanup.defer(() => rm(root, { recursive: true, maxRetries: 5 }));
  const start = async (name: string) =>
    cleanup.adopt(await startHost(join(root, name), name, systemClock), (host) => host.stop());
  await initNode(join(root, 'old'), 'lab', 'old');
  const old = await start('old');
  await vi.waitUntil(() => old.node.leadership.election.isLeader, WAIT_MS);
  await old.node.initialSetup.started;
  let { chain } = old.node.roster;
  for (let week = 0; week < WEEKS; week++) {
    const host = await testSigner(`host ${week}`);
    for (const change of [admit(host, { name: `host-${week}` }), remove(host)]) {
      const { clusterId, head: prev } = chain.view;
      const endorsements = [old.signer, host].map((by) =>
        signEndorsement(clusterId, by, { prev, change }),
      );
      const entry = entryAfter(chain, change, { by: [old.signer], body: { endorsements } });
      chain = extendChain(chain, [entry]).chain;
    }
    await nextTurn();
  }
  await old.node.roster.extend(bytesOf(chain));

  const { invitation } = await old.call<{ invitation: string }>('POST', '/v1/invitations', {});
  await joinNode(join(root, 'new'), invitation);
  const added = await start('new');
  const isReady = () => old.node.network.announcer.latest(added.peerId)?.announcement.partyReady;
  await vi.waitUntil(isReady, WAIT_MS);
  expect(added.node.roster.view.formerMembers.size).toBe(WEEKS);
  for (const line of [
    'key create release --threshold 2 --parties 2',
    'roster',
    'status',
    'audit',
  ]) {
    const env = { BZZZ_DATA_DIR: added.dir };
    const { code, stderr } = await inProcess(line.split(' '), { home: added.dir, env });
    expect(code, stderr).toBe(0);
  }
});
