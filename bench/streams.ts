/**
 * Measures the longest event loop delay that 1,000 concurrent streams from a non-member cause in a
 * daemon, alternating with a plain libp2p host as the reference.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { multiaddr } from '@multiformats/multiaddr';
import { decodeGenesis } from '../src/roster/genesis.ts';
import { bareHost } from '../test/net/support.ts';
import { Cluster, until } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { LOOP_PROBE, maxLoopDelayMs } from '../test/support/loop-delay.ts';
import { quantiles, report, round } from './stats.ts';

const ROUNDS = 5;
const STREAMS = 1_000;

/** A process that accepts streams and runs the loop probe, which writes to `home`. */
interface Target {
  readonly pid: number;
  readonly port: number;
  readonly home: string;
}

const cluster = await Cluster.start(1, { NODE_OPTIONS: `--import ${LOOP_PROBE}` });
const { founder, home } = cluster;
const { tag } = decodeGenesis(readFileSync(join(founder.dataDir, 'genesis.cbor')));
const protocol = `/bzzz/${tag}/roster/1.0.0`;
const outsider = await bareHost('stranger');
const port = await freePort();
const listener = join(import.meta.dirname, 'streams/bare-listener.ts');
const bare = spawn(process.execPath, ['--import', LOOP_PROBE, listener, `${port}`, protocol], {
  env: { ...process.env, BZZZ_DATA_DIR: join(home, 'data') },
  stdio: 'inherit',
});

async function delayMs(target: Target): Promise<number> {
  const address = multiaddr(`/ip4/127.0.0.1/tcp/${target.port}`);
  const connection = await until('it listens', () => outsider.dial(address));
  await maxLoopDelayMs(target);
  await Promise.allSettled(Array.from({ length: STREAMS }, () => connection.newStream(protocol)));
  const ms = await maxLoopDelayMs(target);
  await connection.close();
  return ms;
}

try {
  if (bare.pid === undefined) throw new Error('cannot start the reference host');
  const daemonMs: number[] = [];
  const bareMs: number[] = [];
  for (let i = 0; i < ROUNDS; i++) {
    daemonMs.push(await delayMs(founder));
    bareMs.push(await delayMs({ pid: bare.pid, port, home }));
  }
  const ratio = round(quantiles(daemonMs).p50 / quantiles(bareMs).p50, 2);
  report('streams', { daemon_ms: daemonMs, bare_ms: bareMs, ratio });
} finally {
  bare.kill('SIGKILL');
  await outsider.stop();
  await cluster.stop();
}
