/**
 * The HTTP agent, `bzzz agent --api` and `--transit`. It serves the HTTP API, Vault's transit API or
 * both with this machine's login or API tokens, for one program or until a signal stops it.
 *
 * Each API has its own port and token, because the transit token must give access to nothing else.
 * @module
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BzzzError, errorText } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { loadSuites } from '../../client/checks/signature.ts';
import type { ClusterClient } from '../../client/node/cluster-client.ts';
import { connectCluster } from '../../client/node/connect-cluster.ts';
import { type HttpListenAddress, isLoopback, parseHttpListen } from '../../config/http-listen.ts';
import { apiAgentApp } from '../../frontends/api-agent/app.ts';
import { type AgentListener, listen, tokenCheck } from '../../frontends/http-agent/listener.ts';
import { newToken, openAgentState, saveApiToken } from '../../frontends/http-agent/state.ts';
import { agentApp } from '../../frontends/transit-agent/app.ts';
import { clusterCalls } from '../../frontends/transit-agent/cluster-calls.ts';
import { prepareDataDir } from '../../storage/datadir.ts';
import { rememberInterfaces } from '../../system/open-files.ts';
import { failureOf, Program } from '../../system/program.ts';
import { systemClock as clock } from '../../system/system.ts';
import { programVersion } from '../../system/version.ts';
import { proxyExceptions } from '../local-cluster/environment.ts';
import type { Context } from '../terminal/context.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { fields, visible } from '../terminal/text.ts';
import { runWrapped } from '../terminal/wrapped-program.ts';

export interface HttpAgentOptions {
  readonly api?: boolean;
  readonly transit?: boolean;
  readonly listen?: string;
  readonly state?: string;
}

/** What both APIs use. */
interface Agent {
  readonly context: Context;
  readonly client: ClusterClient;
  readonly stateDir: string;
  /** Receives failed requests. */
  readonly report: (text: string) => void;
  /** Is disposed of when the agent stops. */
  readonly resources: AsyncDisposableStack;
}

/** An API that the agent is serving. */
interface Served {
  readonly name: 'api' | 'transit';
  /** What a client needs. The output often goes to a log, so it omits the token itself. */
  readonly access: { address: string; tokenFile: string; certificateFile?: string };
  /** Returns a program's environment with the variables that select this API. */
  environment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv;
}

/** These would override the agent's variables, or weaken TLS. OpenTofu prefers the prefix `BAO_`. */
const CONFLICTING =
  /^(?:VAULT|BAO)_(?:ADDR|AGENT_ADDR|TOKEN|CACERT|CACERT_BYTES|CAPATH|SKIP_VERIFY|TLS_SERVER_NAME|PROXY_ADDR|HTTP_PROXY)$/;
/** Prometheus gives up after ten seconds. */
const METRICS_MS = 9_000;

const badListen = (text: string, why: string, example: string): BzzzError =>
  new BzzzError('BAD_USAGE', `invalid value for --listen: ${quoted(text)}`, {
    why,
    hint: `specify ${example}`,
  });

function apiAddress(text: string): HttpListenAddress {
  const address = parseHttpListen(text.replace(/^http:\/\//, ''));
  if (address && isLoopback(address.host) && !text.startsWith('https:')) return address;
  const why = 'the API agent uses plain HTTP, so it listens only on a loopback address';
  throw badListen(text, why, 'HOST:PORT, such as 127.0.0.1:8752');
}

function transitAddress(text: string): HttpListenAddress {
  const address = parseHttpListen(text.replace(/^https:\/\//, ''));
  if (address?.isPlain === false) return address;
  const why = 'the transit agent listens on a TCP port, and always uses TLS';
  throw badListen(text, why, 'HOST:PORT, such as 127.0.0.1:8751');
}

/** Returns the value of `--listen` for each API. If both are served, the scheme selects one. */
function listenValues({ api, transit, listen }: HttpAgentOptions): (string | undefined)[] {
  if (!(api && transit) || listen === undefined) return [listen, listen];
  const urls = listen.split(',');
  const found = ['http://', 'https://'].map((scheme) => urls.find((url) => url.startsWith(scheme)));
  if (found.filter(Boolean).length === urls.length) return found;
  const why = 'with both --api and --transit, the scheme says which API an address is for';
  throw badListen(
    listen,
    why,
    'http://HOST:PORT for --api, https://HOST:PORT for --transit, or both with a comma',
  );
}

async function temporaryDir(resources: AsyncDisposableStack, hint: string): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'bzzz-agent-')).catch((cause: unknown) => {
    throw new BzzzError('DISK_FAILED', `cannot create a directory in ${tmpdir()}`, { hint, cause });
  });
  resources.defer(() => rm(dir, { recursive: true, force: true }));
  return dir;
}

/**
 * The API uses plain HTTP on loopback, so that clients need no certificate. Another user could take
 * the port while the agent is down and collect the token, so each run has a new one.
 */
async function serveApi(agent: Agent, address: HttpListenAddress): Promise<Served> {
  const { context, client, stateDir, report, resources } = agent;
  await prepareDataDir(stateDir);
  const spoolDir = await temporaryDir(resources, 'set TMPDIR to a writable directory');
  const token = newToken();
  const deps = { clock, report, hasToken: tokenCheck(token) };
  const serve = apiAgentApp({ ...deps, client, spoolDir, timeoutMs: context.timeoutMs });
  const { url } = resources.adopt(
    await listen({ ...address, key: undefined }, { ...deps, serve }),
    close,
  );
  return {
    name: 'api',
    // An agent that cannot listen must not replace the token of one that is running.
    access: { address: url, tokenFile: await saveApiToken(stateDir, token) },
    environment: (env) => ({
      ...env,
      ...proxyExceptions(env, new URL(url).hostname.replaceAll(/[[\]]/g, '')),
      BZZZ_API_URL: url,
      BZZZ_API_TOKEN: token,
    }),
  };
}

async function serveTransit(agent: Agent, address: HttpListenAddress): Promise<Served> {
  const { context, client, stateDir, report, resources } = agent;
  const { token, key, tokenFile, certificateFile } = await openAgentState(stateDir);
  const deps = { clock, report, hasToken: tokenCheck(token) };
  const limits = { timeoutMs: context.timeoutMs, version: programVersion() };
  const serve = agentApp({
    ...deps,
    calls: clusterCalls(limits, { connector: client, clock }),
    metrics: (host, signal) => metricsOf(context, host, signal),
  });
  rememberInterfaces();
  const { url } = resources.adopt(await listen({ ...address, key }, { ...deps, serve }), close);
  return {
    name: 'transit',
    access: { address: url, tokenFile, certificateFile },
    environment: (env) => ({
      ...Object.fromEntries(Object.entries(env).filter(([name]) => !CONFLICTING.test(name))),
      VAULT_ADDR: url,
      // It overrides the address in a SOPS file, so the port can differ in every run.
      VAULT_AGENT_ADDR: url,
      VAULT_TOKEN: token,
      VAULT_CACERT: certificateFile,
    }),
  };
}

const close = (listener: AgentListener): void => listener.close();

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
  return client.text('GET', '/metrics');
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

const describe = ({ access }: Served): string =>
  fields([
    ['address', access.address],
    ['token file', access.tokenFile],
    ...(access.certificateFile ? [['CA certificate', access.certificateFile] as const] : []),
  ]);

async function serveUntilStopped(context: Context, served: readonly Served[]): Promise<number> {
  const { promise: stopped, resolve: stop } = Promise.withResolvers<unknown>();
  for (const signal of FATAL_SIGNALS) process.on(signal, stop);
  const byName = Object.fromEntries(served.map(({ name, access }) => [name, access]));
  context.result(
    served.length > 1 ? byName : served[0]?.access,
    () => served.map(describe).join('\n'),
    () => served.map(({ access }) => access.address),
  );
  context.inform('the agent is running; press Ctrl-C to stop it');
  await notifySystemd(context);
  await stopped;
  for (const signal of FATAL_SIGNALS) process.off(signal, stop);
  return 0;
}

/** Contacts no host before the first request. @returns the exit code. */
export async function serveHttp(
  context: Context,
  options: HttpAgentOptions,
  program: readonly string[],
): Promise<number> {
  const hasProgram = program.length > 0;
  const onLoopback = (port: number): string => `127.0.0.1:${hasProgram ? 0 : port}`;
  const [forApi = onLoopback(8752), forTransit = onLoopback(8751)] = listenValues(options);
  const api = options.api && apiAddress(forApi);
  const transit = options.transit && transitAddress(forTransit);
  const credentials = await context.connectOptions();
  await using resources = new AsyncDisposableStack();
  const client = connectCluster(
    {
      ...credentials,
      backend: 'real',
      // A program would not see the warning that only one host vouches for a key.
      requireQuorum: true,
      // The API can address a particular host, if the agent has only one.
      anyHost: !api || (credentials.tokens?.length ?? 0) > 1,
      // Vault's clients retry, so one round over the hosts is enough for them.
      ...(!api && { retryAttempts: 0 }),
    },
    // Staying with one host lets a program read its own writes, and find its own sessions.
    { isSticky: options.api === true },
  );
  resources.defer(() => client.close());
  // An upgrade may delete these files before the first request.
  await Promise.all([import('../../client/checks/encrypt.ts'), loadSuites()]);
  const hint = api ? 'set TMPDIR to a writable directory' : 'set TMPDIR, or specify --state DIR';
  const stateDir = options.state ?? (await temporaryDir(resources, hint));
  // A program prints its own errors.
  const report = (text: string): void =>
    void (hasProgram || context.io.err.write(`${visible(text)}\n`));
  const agent = { context, client, stateDir, report, resources };
  // The API comes last, because it replaces its token file.
  const served = [
    ...(transit ? [await serveTransit(agent, transit)] : []),
    ...(api ? [await serveApi(agent, api)] : []),
  ];
  if (!hasProgram) return await serveUntilStopped(context, served);
  const env = served.reduce((one, { environment }) => environment(one), { ...context.io.env });
  return await runWrapped(program, env);
}
