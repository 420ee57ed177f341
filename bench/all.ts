/**
 * Runs the benchmarks behind docs/performance.md, each in its own process: `npm run bench -- all`. The
 * options keep the whole run to about 15 minutes. Run a program by itself for more samples.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

for (const [program = '', ...options] of [
  ['sessions.ts', '--shapes', '2/3,3/5', '--seconds', '6'],
  ['ecdsa.ts'],
  ['node.ts'],
  ['idle-cost.ts'],
  ['command.ts'],
  ['failover.ts', '--only', 'kill,stop,term,etcd', '--kills', '15'],
  ['failover-at-rest.ts'],
  ['records.ts', '--nodes', '5'],
  ['peers.ts'],
  ['backends.ts'],
  ['agent.ts'],
]) {
  const args = [join(import.meta.dirname, program), ...options];
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  if (status !== 0) process.exitCode = 1;
}
