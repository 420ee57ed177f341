/**
 * `bzzz agent --listen`: runs the remote agent in the foreground until a signal stops it.
 * @module
 */

import { once } from 'node:events';
import { toBzzzError } from '../../base/errors.ts';
import { parseToken } from '../../base/token-text.ts';
import { type ConnectOptions, type Connector, connect } from '../../client/node/connect.ts';
import { Login } from '../../client/node/login.ts';
import type { OfferedKey } from '../../frontends/ssh-agent/offered-keys.ts';
import { RemoteAgent } from '../../frontends/ssh-agent/remote.ts';
import { AgentSockets } from '../../frontends/ssh-agent/sockets.ts';
import { checkSocketPath, type SocketAddress } from '../../node/control-socket/socket.ts';
import { systemClock as clock } from '../../system/system.ts';
import type { Context } from '../terminal/context.ts';
import { visible } from '../terminal/text.ts';

/** Ctrl-C arrives through the context's signal. */
const STOP_SIGNALS = ['SIGTERM', 'SIGHUP'] as const;

/**
 * Returns a client for each host of the login or the tokens, or for each given endpoint. The agent
 * does the retrying.
 * @param open the clients so far, which are reused and added to.
 */
function connectHosts(options: ConnectOptions, open: Map<string, Connector>) {
  const { login, tokens = [], endpoints = [] } = options;
  const hostOf = (name: string, id: string, only: ConnectOptions = { endpoints: [id] }) => {
    const connector =
      open.get(id) ?? connect({ ...options, ...only, backend: 'real', retryAttempts: 0 });
    open.set(id, connector);
    return { name, connector };
  };
  if (endpoints.length > 0) return endpoints.map((name) => hostOf(name, name));
  if (login instanceof Login)
    return login.link.hosts.map(({ name, peerId }) => hostOf(name, peerId, { knownHost: peerId }));
  return tokens.map((one) => hostOf(parseToken(one).endpoints[0] ?? '', one, { tokens: [one] }));
}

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
  const connectors = new Map<string, Connector>();
  const agent = new RemoteAgent(connectHosts(options, connectors), { clock, report });
  if (options.login instanceof Login)
    options.login.changes.add(() => agent.setHosts(connectHosts(options, connectors)));
  const ended = new AbortController();
  const stop = (): void => ended.abort();
  let failure: Error | undefined;
  const sockets = new AgentSockets({
    clock,
    onDrop: () => report('rejected a connection: too many connections'),
    onError: (error) => {
      failure = error;
      stop();
    },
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
    if (failure !== undefined) throw toBzzzError(failure, 'DISK_FAILED');
  } finally {
    await sockets.close();
    await Promise.all([...connectors.values()].map((connector) => connector.close()));
    for (const name of STOP_SIGNALS) process.off(name, stop);
  }
}
