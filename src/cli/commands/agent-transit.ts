/**
 * `bzzz agent --transit`: serves Vault's transit API with this machine's login or API tokens, for one
 * program or until a signal stops it.
 * @module
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BzzzError, errorText } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { connect } from '../../client/node/connect.ts';
import { readBytes } from '../../client/responses.ts';
import { type HttpListenAddress, parseHttpListen } from '../../config/http-listen.ts';
import { agentApp, tokenCheck } from '../../frontends/transit-agent/app.ts';
import { clusterCalls } from '../../frontends/transit-agent/cluster-calls.ts';
import { listen } from '../../frontends/transit-agent/listener.ts';
import { type AgentState, openAgentState } from '../../frontends/transit-agent/state.ts';
import { rememberInterfaces } from '../../system/open-files.ts';
import { failureOf, Program } from '../../system/program.ts';
import { systemClock as clock } from '../../system/system.ts';
import { programVersion } from '../../system/version.ts';
import type { Context } from '../terminal/context.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { fields, visible } from '../terminal/text.ts';
import { runWrapped } from '../terminal/wrapped-program.ts';

interface TransitOptions {
  readonly listen?: string;
  readonly state?: string;
}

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

/** Lets systemd start the units that follow this one. Node cannot write to its datagram socket. */
async function notifySystemd({ io: { env, err } }: Context): Promise<void> {
  if (!env.NOTIFY_SOCKET) return;
  const failure = await Program.run('systemd-notify', ['--ready'], {
    env,
    input: '',
    leftovers: 'kill',
  }).then(failureOf, errorText);
  if (failure !== undefined) err.write(`warning: cannot notify systemd: ${failure}\n`);
}

async function serveUntilStopped(
  context: Context,
  address: string,
  { tokenFile, certificateFile }: AgentState,
): Promise<number> {
  const { promise: stopped, resolve: stop } = Promise.withResolvers<unknown>();
  for (const signal of FATAL_SIGNALS) process.on(signal, stop);
  // The output often goes to a log, so it omits the token.
  context.result(
    { address, tokenFile, certificateFile },
    () =>
      fields([
        ['address', address],
        ['token file', tokenFile],
        ['CA certificate', certificateFile],
      ]),
    () => [address],
  );
  context.inform('the agent is running; press Ctrl-C to stop it');
  await notifySystemd(context);
  await stopped;
  for (const signal of FATAL_SIGNALS) process.off(signal, stop);
  return 0;
}

/** Contacts no host before the first request. @returns the exit code. */
export async function serveTransit(
  context: Context,
  options: TransitOptions,
  program: readonly string[],
): Promise<number> {
  const hasProgram = program.length > 0;
  const address = addressOf(options.listen ?? `127.0.0.1:${hasProgram ? 0 : 8751}`);
  const limits = { timeoutMs: context.timeoutMs, version: programVersion() };
  // A program prints its own errors.
  const report = (text: string): void => {
    if (!hasProgram) context.io.err.write(`${visible(text)}\n`);
  };
  // Vault's clients retry, so one round over the hosts is enough.
  const connector = connect({
    ...(await context.connectOptions()),
    backend: 'real',
    retryAttempts: 0,
    anyHost: true,
    requireQuorum: true,
  });
  // An upgrade may delete the file before the first request.
  await import('../../client/checks/encrypt.ts');
  const dir = options.state ?? (await temporaryDir());
  try {
    const state = await openAgentState(dir);
    const deps = { clock, report, hasToken: tokenCheck(state.token) };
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

const temporaryDir = (): Promise<string> =>
  mkdtemp(join(tmpdir(), 'bzzz-agent-')).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot create a directory in ${tmpdir()}`, {
      hint: 'set TMPDIR, or specify --state DIR',
      cause,
    });
  });
