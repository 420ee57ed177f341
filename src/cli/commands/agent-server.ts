/**
 * `bzzz agent --listen`: runs the remote agent in the foreground until a signal stops it.
 * @module
 */

import { once } from 'node:events';
import { LIMITS } from '../../base/limits.ts';
import { connectCluster } from '../../client/node/connect-cluster.ts';
import type { OfferedKey } from '../../frontends/ssh-agent/offered-keys.ts';
import { RemoteAgent } from '../../frontends/ssh-agent/remote.ts';
import { AgentSockets } from '../../frontends/ssh-agent/sockets.ts';
import { checkSocketPath, type SocketAddress } from '../../node/control-socket/socket.ts';
import { systemClock as clock } from '../../system/system.ts';
import type { Context } from '../terminal/context.ts';
import { visible } from '../terminal/text.ts';

/** Ctrl-C arrives through the context's signal. */
const STOP_SIGNALS = ['SIGTERM', 'SIGHUP'] as const;

/** @param onListening receives the keys that the agent offers at first. */
export async function serveAgent(
  context: Context,
  path: string,
  onListening: (keys: readonly OfferedKey[]) => Promise<void>,
): Promise<void> {
  const address: SocketAddress = { path, access: 'owner', option: '--listen' };
  await checkSocketPath(address);
  const report = (text: string): void => void context.io.err.write(`${visible(text)}\n`);
  const options = await context.connectOptions();
  const cluster = connectCluster({ ...options, backend: 'real', retryAttempts: 0, anyHost: true });
  const agent = new RemoteAgent(cluster, { clock, report });
  const ended = new AbortController();
  const stop = (): void => ended.abort();
  const sockets = new AgentSockets({
    clock,
    maxConnections: LIMITS.agentRequests,
    onDrop: () => report('rejected a connection: too many connections'),
    report,
  });
  for (const name of STOP_SIGNALS) process.on(name, stop);
  context.signal.addEventListener('abort', stop);
  try {
    const keys = await agent.start();
    await sockets.listen(address, () => agent.createHandler());
    await onListening(keys);
    if (keys.length === 0) {
      report(
        'no keys are available; each needs an SSH rule (`--allow ssh` in `bzzz key create` or `bzzz key rules`), and a user with `sign:KEY` or a token with `read,sign:KEY`',
      );
    }
    context.inform('the agent is running; press Ctrl-C to stop it');
    if (!ended.signal.aborted) await once(ended.signal, 'abort');
  } finally {
    await sockets.close();
    await cluster.close();
    for (const name of STOP_SIGNALS) process.off(name, stop);
  }
}
