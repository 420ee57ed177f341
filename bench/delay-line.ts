/** A network namespace in which every packet between hosts is delayed. It needs root and python3. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { LaunchOptions } from '../test/support/cluster.ts';

const ADDRESS = '10.77.0.1';

export interface DelayLine extends Disposable {
  /** Places another host in the namespace. Only its control socket is reachable from outside. */
  readonly launch: () => LaunchOptions;
}

export async function startDelayLine(roundTripMs: number): Promise<DelayLine> {
  const script = join(import.meta.dirname, 'delay-line.py');
  const line = spawn('unshare', ['-n', 'python3', script, ADDRESS, `${roundTripMs / 2}`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  await once(line.stdout, 'data', { signal: AbortSignal.timeout(10_000) });
  let port = 4_750;
  return {
    launch: () => ({
      prefix: ['nsenter', '--net', '--target', `${line.pid}`],
      listen: `/ip4/${ADDRESS}/tcp/${port++}`,
    }),
    [Symbol.dispose]: () => void line.kill(),
  };
}
