/**
 * Runs the benchmarks behind docs/performance.md, each in its own process: `npm run bench -- all`. The
 * options keep the whole run to about half an hour. Run a program by itself for more samples.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

for (const [program = '', ...options] of [
  ['peers.ts'],
  ['throughput.ts', '--only', 'transit,batch,ecdsa,library,put'],
  ['failover.ts', '--only', 'kill,stop,term,etcd', '--kills', '10'],
  ['users.ts', '--users', '20', '--runs', '300', '--commands', '11'],
  ['acme.ts', '--certificates', '1000'],
  ['sessions.ts', '--shapes', '2/3', '--seconds', '6'],
  ['decrypt.ts'],
  ['agent.ts'],
  ['idle-cost.ts', '--settle', '60', '--seconds', '120'],
  ['scale.ts', '--sizes', '3,5,10,25'],
]) {
  const args = [join(import.meta.dirname, program), ...options];
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  if (status !== 0) process.exitCode = 1;
}
