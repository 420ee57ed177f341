/**
 * Checks and chooses the loopback ports of a temporary cluster.
 * @module
 */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { BzzzError } from '../../base/errors.ts';
import { systemReason } from '../../base/system-reason.ts';

/** Below the ephemeral range, so that no outgoing connection takes the port of a stopped host. */
const RANGE = [11_000, 20_000] as const;
const ATTEMPTS = 100;

/** A daemon would keep running without its listener, and retry. @throws BAD_USAGE. */
export async function checkPort(port: number): Promise<void> {
  const probe = createServer().listen(port, '127.0.0.1');
  await once(probe, 'listening').catch((cause: unknown) => {
    throw new BzzzError('BAD_USAGE', `cannot listen on 127.0.0.1:${port}`, {
      why: systemReason(cause) ?? String(cause),
      hint: 'choose another --port, or omit it to use a free port',
      cause,
    });
  });
  await once(probe.close(), 'close');
}

/** Returns a free port that a host can use again after a restart. */
export async function stablePort(): Promise<number> {
  for (let attempt = 1; ; attempt++) {
    const port = randomInt(...RANGE);
    try {
      await checkPort(port);
      return port;
    } catch (thrown) {
      if (attempt === ATTEMPTS) throw thrown;
    }
  }
}
