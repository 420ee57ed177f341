/** Tests that sessions wipe their secrets when they fail or are stopped halfway. */
import { afterEach, beforeEach, expect, it, type MockInstance, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import { isWiped } from '../../support/secret.ts';
import { forever, keyEverywhere, TestCluster, until } from './cluster.ts';

let cluster: TestCluster;
/** A session gets its own copy of every share that it opens and every subshare that it keeps. */
let copy: MockInstance<Secret['copy']>;

const live = (): number => copy.mock.results.filter(({ value }) => !isWiped(value)).length;

beforeEach(async () => {
  copy = vi.spyOn(Secret.prototype, 'copy');
  cluster = await TestCluster.start(3);
});

afterEach(async () => {
  copy.mockRestore();
  await cluster.stop();
});

function createKey(signal: AbortSignal): Promise<unknown> {
  const participants = cluster.nodes.map(({ peerId }) => peerId);
  const request = { name: 'main', suite: 'ed25519', threshold: 2, participants };
  return cluster.node(0).party.createKey(request, signal);
}

/** Drops node 1's messages of one kind, and returns a function that counts them. */
function withhold(kind: 'round2' | 'sigma'): () => number {
  let dropped = 0;
  cluster.net.tamper = ({ from, topic, body }) => {
    if (from !== cluster.node(1).peerId || topic !== TOPICS.message) return 'pass';
    if (!Buffer.from(body).includes(kind)) return 'pass';
    dropped++;
    return 'drop';
  };
  return () => dropped;
}

/** Starts a request, stops all hosts once it is stuck, and checks that no secret is left. */
async function expectWiped(
  request: (signal: AbortSignal) => Promise<unknown>,
  isStuck: () => boolean,
): Promise<void> {
  const controller = new AbortController();
  const settled = Promise.allSettled([request(controller.signal)]);
  await until('the request is stuck', isStuck);
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  controller.abort();
  await settled;
  expect(copy).toHaveBeenCalled();
  await expect.poll(live, { timeout: 10_000 }).toBe(0);
}

it('wipes the share if a disk error prevents a holder from joining a signing session', async () => {
  await createKey(forever());
  await keyEverywhere(cluster);
  let failures = 0;
  cluster.records.beforeLocalRead = async (name) => {
    if (name === cluster.node(0).name) return;
    failures++;
    throw new BzzzError('DISK_FAILED', 'cannot read');
  };
  const request = { key: 'main', message: utf8Bytes('hello'), fresh: false };
  await expectWiped(
    (signal) => cluster.node(0).party.sign(request, signal),
    () => failures > 0,
  );
});

it('wipes subshares if a host stops during key generation', async () => {
  withhold('round2');
  await expectWiped(createKey, () => copy.mock.calls.length >= 4 && live() > 0);
});

it('wipes sigmas if a host stops during a repair', async () => {
  await createKey(forever());
  await keyEverywhere(cluster);
  const victim = cluster.node(2);
  await cluster.kill(victim);
  for (const row of victim.disk.keys()) if (row.includes('shares!a/')) victim.disk.delete(row);
  await cluster.boot(victim);
  const dropped = withhold('sigma');
  await expectWiped(
    (signal) => cluster.node(0).party.repairKey({ key: 'main', peer: victim.peerId }, signal),
    () => dropped() > 0 && live() > 0,
  );
});
