/**
 * `bzzz agent --transit`: serves Vault's transit API with this machine's login or API tokens, for one
 * program or until a signal stops it.
 * @module
 */

import { rm } from 'node:fs/promises';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { loadSuites } from '../../client/checks/signature.ts';
import { connect } from '../../client/node/connect.ts';
import { readBytes } from '../../client/responses.ts';
import { type HttpListenAddress, parseHttpListen } from '../../config/http-listen.ts';
import { agentApp } from '../../frontends/transit-agent/app.ts';
import { clusterCalls } from '../../frontends/transit-agent/cluster-calls.ts';
import { listen, tokenCheck } from '../../frontends/transit-agent/listener.ts';
import { type AgentState, openAgentState } from '../../frontends/transit-agent/state.ts';
import { rememberInterfaces } from '../../system/open-files.ts';
import { systemClock as clock } from '../../system/system.ts';
import { programVersion } from '../../system/version.ts';
import type { Context } from '../terminal/context.ts';
import { runWrapped } from '../terminal/wrapped-program.ts';
import { type HttpAgentOptions, reporter, serveUntilStopped, temporaryDir } from './agent-http.ts';

/** These would override the agent's variables, or weaken TLS. OpenTofu prefers the prefix `BAO_`. */
const CONFLICTING =
  /^(?:VAULT|BAO)_(?:ADDR|AGENT_ADDR|TOKEN|CACERT|CACERT_BYTES|CAPATH|SKIP_VERIFY|TLS_SERVER_NAME|PROXY_ADDR|HTTP_PROXY)$/;
/** Prometheus gives up after ten seconds. */
const METRICS_MS = 9_000;

function addressOf(text: string): HttpListenAddress {
  const address = parseHttpListen(text.replace(/^https:\/\//, ''));
  if (address?.isPlain === false) return address;
  throw new BzzzError('BAD_USAGE', `invalid value for --listen: ${quoted(text)}`, {
    why: 'the transit agent listens on a TCP port, and always uses TLS',
    hint: 'specify HOST:PORT, such as 127.0.0.1:8751',
  });
}

/** `VAULT_AGENT_ADDR` overrides the address in a SOPS file, so the port can differ in every run. */
const environmentOf = ({ io }: Context, url: string, state: AgentState): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(Object.entries(io.env).filter(([name]) => !CONFLICTING.test(name))),
  VAULT_ADDR: url,
  VAULT_AGENT_ADDR: url,
  VAULT_TOKEN: state.token,
  VAULT_CACERT: state.certificateFile,
});

/** `host` only selects among the known hosts, so a request cannot send the agent elsewhere. */
async function metricsOf(context: Context, host: string, signal: AbortSignal): Promise<string> {
  const isNamed = ({ name, peerId }: { name: string; peerId: string | undefined }): boolean =>
    host === name || host === peerId;
  const clientsOf = (one: Context) =>
    one.withSignal(signal).clients({ waitForStart: false, timeoutMs: METRICS_MS });
  const clients = await clientsOf(context);
  // A login uses an observer only if it is named.
  const isObserver = clients[0].login?.selectableHosts.some((one) => one.observer && isNamed(one));
  const client =
    clients.find(isNamed) ??
    (isObserver ? (await clientsOf(context.withEndpoint(host)))[0] : undefined);
  if (client === undefined) {
    throw new BzzzError('NOT_FOUND', `unknown host ${quoted(host)}`, {
      why: `the agent knows ${clients.map(({ name }) => name).join(', ')}`,
      hint: 'request /metrics/HOST with one of these names',
    });
  }
  return new TextDecoder().decode(
    await readBytes({ chunks: await client.open('GET', '/metrics') }),
  );
}

/** Contacts no host before the first request. @returns the exit code. */
export async function serveTransit(
  context: Context,
  options: HttpAgentOptions,
  program: readonly string[],
): Promise<number> {
  const hasProgram = program.length > 0;
  const address = addressOf(options.listen ?? `127.0.0.1:${hasProgram ? 0 : 8751}`);
  const limits = { timeoutMs: context.timeoutMs, version: programVersion() };
  // Vault's clients retry, so one round over the hosts is enough.
  const connector = connect({
    ...(await context.connectOptions()),
    backend: 'real',
    retryAttempts: 0,
    anyHost: true,
    requireQuorum: true,
  });
  // An upgrade may delete these files before the first request.
  await import('../../client/checks/encrypt.ts');
  await loadSuites();
  const dir = options.state ?? (await temporaryDir('set TMPDIR, or specify --state DIR'));
  try {
    const state = await openAgentState(dir);
    const deps = {
      clock,
      report: reporter(context, hasProgram),
      hasToken: tokenCheck(state.token),
    };
    const serve = agentApp({
      ...deps,
      calls: clusterCalls(limits, { connector, clock }),
      metrics: (host, signal) => metricsOf(context, host, signal),
    });
    rememberInterfaces();
    const { url, close } = await listen({ ...address, key: state.key }, { ...deps, serve });
    const running = hasProgram
      ? runWrapped(program, environmentOf(context, url, state))
      : serveUntilStopped(context, url, state);
    return await running.finally(close);
  } finally {
    if (options.state === undefined) await rm(dir, { recursive: true, force: true });
    await connector.close();
  }
}
