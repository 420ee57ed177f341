/** Edge cases of requests: duplicates, too few participants and invalid input. */
import { rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { untilActive } from '../support/active-key.ts';
import type { Cluster } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

interface Signed {
  signature: string;
  sessionId: string;
  address: string;
  cached: boolean;
}
interface Failed {
  error: { code: string; message: string; details?: Record<string, unknown> };
}

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
  const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
  await cluster
    .node(0)
    .json([
      ...['key', 'create', 'edge', '--suite', 'ed25519', '--threshold', '2', '--parties', '3'],
      ...['--participants', participants],
    ]);
  await untilActive(cluster.nodes.slice(0, 3), 'edge');
});

interface Session {
  readonly sessionId: string;
  readonly initiator: string;
  readonly kind: string;
}

/**
 * Returns the key generation and signing sessions that this node requested. It ignores the sessions
 * of other hosts, which may arrive at any time, and automatic repairs.
 */
async function ownSessions(i: number): Promise<ReadonlySet<string>> {
  const { peerId } = cluster.node(i);
  const known = await cluster.node(i).get<Session[]>('/v1/sessions');
  const own = known.filter(
    ({ initiator, kind }) => initiator === peerId && ['keygen', 'sign'].includes(kind),
  );
  return new Set(own.map(({ sessionId }) => sessionId));
}

/** Expects no new session since `before`. Old sessions may have been evicted meanwhile. */
async function expectNoneSince(before: ReadonlySet<string>, i: number): Promise<void> {
  const now = [...(await ownSessions(i))];
  expect(now.filter((id) => !before.has(id))).toEqual([]);
}

const fails = async (args: readonly string[], node = 0): Promise<Failed & { exit: number }> => {
  const ran = await cluster.node(node).cli([...args, '--json']);
  const shown = ran.stdout.trim() === '' ? ran.stderr : ran.stdout;
  return { ...(JSON.parse(shown) as Failed), exit: ran.code ?? -1 };
};

describe('S6: duplicate requests', () => {
  it('concurrent requests get one result, and a later one needs no session', async () => {
    for (let round = 0; round < 10; round++) {
      const request = { key: 'edge', message: Buffer.from(`same ${round}`).toString('hex') };
      const ask = (i: number) => cluster.node(i).post<Signed>('/v1/sign', request);
      const [a, b] = await Promise.all([ask(0), ask(1)]);
      expect(b.signature).toBe(a.signature);
      // Until its replica arrives, the third holder needs a session to get the result from a signer.
      const same = { signature: a.signature, address: a.address };
      expect(await ask(2)).toMatchObject(same);
      const before = await ownSessions(2);
      expect(await ask(2)).toMatchObject({ ...same, cached: true });
      await expectNoneSince(before, 2);
    }
  });

  it('--fresh signs again', async () => {
    const first = await cluster.node(0).json<Signed>(['sign', 'edge', '--message', 'f']);
    const fresh = await cluster.node(1).json<Signed>(['sign', 'edge', '--message', 'f', '--fresh']);
    expect(fresh.cached).toBe(false);
    expect(fresh.sessionId).not.toBe(first.sessionId);
  });
});

describe('an impossible or invalid request fails fast and sends nothing', () => {
  it('reports required and available hosts by role, exits with 5, and leaves no session', async () => {
    const before = await ownSessions(0);
    const failed = await fails([
      ...['key', 'create', 'big', '--suite', 'ed25519', '--threshold', '3', '--parties', '7'],
    ]);
    expect(failed.exit).toBe(5);
    expect(failed.error.code).toBe('INSUFFICIENT_PERSISTENT_PARTIES');
    expect(failed.error.details).toMatchObject({ need: 7, have: 5 });
    await expectNoneSince(before, 0);
    for (const i of [1, 2]) {
      const keys = await cluster.node(i).json<{ name: string }[]>(['session', 'ls']);
      expect(JSON.stringify(keys)).not.toContain('big');
    }
  });

  const create = ['key', 'create', 'odd', '--suite', 'ed25519'];
  it.each([
    ['t > n', ['--threshold', '4', '--parties', '3'], 2],
    ['t < 2', ['--threshold', '1', '--parties', '3'], 2],
    ['zero', ['--threshold', '0', '--parties', '3'], 2],
    ['negative', ['--threshold=-2', '--parties', '3'], 2],
    ['zero count', ['--threshold', '2', '--parties', '3', '--role', 'persistent=0'], 2],
    ['negative count', ['--threshold', '2', '--parties', '3', '--role', 'persistent=-3'], 2],
    ['wrong sum', ['--threshold', '2', '--parties', '3', '--role', 'persistent=2'], 2],
    ['unknown role', ['--threshold', '2', '--parties', '3', '--role', 'boss=3'], 2],
    ['not yet', ['--threshold', '2', '--parties', '3', '--role', 'delegate=3'], 2],
    ['fraction', ['--threshold', '2.5', '--parties', '3'], 2],
    ['unknown suite', ['--suite', 'rsa', '--threshold', '2', '--parties', '3'], 2],
  ])('%s is refused', async (_what, args, code) => {
    const before = await ownSessions(0);
    const failed = await fails([...create, ...args]);
    expect(failed.exit).toBe(code);
    expect(failed.error.message.length).toBeGreaterThan(10);
    await expectNoneSince(before, 0);
  });

  it('a message over 128 MiB is refused immediately, with the advice to sign a digest', async () => {
    const file = join(cluster.home, 'large');
    writeFileSync(file, '');
    truncateSync(file, 134_217_729);
    const ran = await cluster.node(0).cli(['sign', 'edge', '--file', file, '--json']);
    rmSync(file);
    expect(ran.code).toBe(2);
    expect(ran.stdout + ran.stderr).toMatch(/TOO_LARGE[\s\S]*digest/);
  });

  it('two of three holders can sign, and one alone fails with a reason and exit code 5 or 6', async () => {
    await cluster.node(2).kill();
    await cluster.node(0).json(['sign', 'edge', '--message', 'two are enough']);
    await cluster.node(1).kill();
    const alone = await fails(['sign', 'edge', '--message', 'alone', '--timeout', '3s']);
    expect([5, 6]).toContain(alone.exit);
    await Promise.all([cluster.node(1).start(), cluster.node(2).start()]);
    await cluster.meshed();
    const again = await cluster.node(2).json<Signed>(['sign', 'edge', '--message', 'alone']);
    expect(again.signature).toHaveLength(128);
  });
});
