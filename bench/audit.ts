/**
 * Measures the cost of auditing: the CPU time to store one audit event, and signing on three
 * daemons with auditing alternately on and off. Options: `--rounds N`, `--total N` signatures per
 * round, `--in-flight N`. `--rounds 0` skips the signing.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { AuditLog } from '../src/audit/audit-log.ts';
import type { ClusterId } from '../src/base/brands.ts';
import { openStore } from '../src/storage/store.ts';
import { nextTurn, systemClock } from '../src/system/system.ts';
import { Cluster, type TestNode } from '../test/support/cluster.ts';
import { quietLogger, testSigner } from '../test/support/world.ts';
import { cpuMs } from './cpu.ts';
import { createKey, signMany } from './signing.ts';
import { quantiles, report, round } from './stats.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '20' },
    total: { type: 'string', default: '200' },
    'in-flight': { type: 'string', default: '8' },
  },
});

/** Returns the total user and system time of all daemons, in ms. */
const allMs = (nodes: readonly TestNode[]): number =>
  nodes.reduce((sum, node) => sum + cpuMs(node), 0);

interface Round {
  readonly cpu: number;
  readonly ms: number;
}

/**
 * Returns the CPU time per signing audit event, written in small batches. Includes the database's
 * thread.
 */
async function auditEventMs(events = 50_000): Promise<number> {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-audit-'));
  const store = await openStore(dir, 'create');
  const signer = await testSigner('bench');
  const log = await AuditLog.open(
    {},
    {
      kv: store.root.sub('audit'),
      node: store.root.sub('node'),
      signer,
      clusterId: 'ab'.repeat(32) as ClusterId,
      clock: systemClock,
      log: quietLogger,
      onCheckpoint: () => {},
    },
  );
  const details = { purpose: 'any', messageHash: 'cd'.repeat(32), sessionId: 'ef'.repeat(32) };
  const write = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      log.append({ actor: signer.peerId, action: 'key.signed', key: 'k', outcome: 'ok', details });
      if (i % 4 === 0) await nextTurn();
    }
  };
  await write(5_000);
  const before = process.cpuUsage();
  await write(events);
  const { user, system } = process.cpuUsage(before);
  await log.close();
  await store.close();
  rmSync(dir, { recursive: true });
  return (user + system) / 1_000 / events;
}

report('audit-act', { cpu_ms: round(await auditEventMs(), 4) });
if (values.rounds === '0') process.exit(0);

const preload = `--import=${join(import.meta.dirname, 'audit-switch.ts')}`;
const cluster = await Cluster.start(3, { NODE_OPTIONS: preload });
try {
  const target = cluster.node(1);
  const key = await createKey(target, 'ed25519', 2, 3);
  const inFlight = Number(values['in-flight']);
  const run = async (total: number): Promise<Round> => {
    const before = allMs(cluster.nodes);
    const { signed, ms } = await signMany(target, key, total, inFlight);
    return { cpu: (allMs(cluster.nodes) - before) / signed, ms: ms / signed };
  };
  await run(1_000);
  const on: Round[] = [];
  const off: Round[] = [];
  for (let i = 0; i < Number(values.rounds); i++) {
    // Alternate the order, because signing gets more expensive as the store grows.
    for (const rounds of i % 2 === 0 ? [on, off] : [off, on]) {
      const isOff = rounds === off;
      const flip = (): void => {
        if (isOff) for (const { pid } of cluster.nodes) process.kill(pid, 'SIGUSR2');
      };
      flip();
      rounds.push(await run(Number(values.total)));
      flip();
    }
  }
  const of = (rounds: readonly Round[], what: keyof Round): number =>
    quantiles(rounds.map((one) => one[what])).p50;
  report('audit', {
    rounds: on.length,
    in_flight: inFlight,
    cpu_ms: of(on, 'cpu'),
    cpu_ms_without: of(off, 'cpu'),
    cpu_ratio: round(of(on, 'cpu') / of(off, 'cpu'), 3),
    ms: of(on, 'ms'),
    ms_without: of(off, 'ms'),
    ratio: round(of(on, 'ms') / of(off, 'ms'), 3),
  });
} finally {
  await cluster.stop();
}
process.exit(0);
