/**
 * `bzzz agent --api`: serves the HTTP API with this machine's login or API tokens, for one program or
 * until a signal stops it.
 *
 * It uses plain HTTP on loopback, so that clients need no certificate. Another user could take the
 * port while the agent is down and collect the token, so each run has a new one.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { loadSuites } from '../../client/checks/signature.ts';
import { connectCluster } from '../../client/node/connect-cluster.ts';
import { type HttpListenAddress, isLoopback, parseHttpListen } from '../../config/http-listen.ts';
import { apiAgentApp } from '../../frontends/api-agent/app.ts';
import { listen, tokenCheck } from '../../frontends/transit-agent/listener.ts';
import { prepareDataDir, writePrivateFile } from '../../storage/datadir.ts';
import { systemClock as clock } from '../../system/system.ts';
import { proxyExceptions } from '../local-cluster/environment.ts';
import type { Context } from '../terminal/context.ts';
import { runWrapped } from '../terminal/wrapped-program.ts';
import { type HttpAgentOptions, reporter, serveUntilStopped, temporaryDir } from './agent-http.ts';

function addressOf(text: string): HttpListenAddress {
  const address = parseHttpListen(text.replace(/^http:\/\//, ''));
  if (address && isLoopback(address.host) && !text.startsWith('https:')) return address;
  throw new BzzzError('BAD_USAGE', `invalid value for --listen: ${quoted(text)}`, {
    why: 'the API agent uses plain HTTP, so it listens only on a loopback address',
    hint: 'specify HOST:PORT, such as 127.0.0.1:8752',
  });
}

/** Contacts no host before the first request. @returns the exit code. */
export async function serveApi(
  context: Context,
  options: HttpAgentOptions,
  program: readonly string[],
): Promise<number> {
  const hasProgram = program.length > 0;
  const address = addressOf(options.listen ?? `127.0.0.1:${hasProgram ? 0 : 8752}`);
  const credentials = await context.connectOptions();
  if (options.state !== undefined) await prepareDataDir(options.state);
  // Staying with one host lets the program read its own writes, and find its own sessions.
  const client = connectCluster(
    {
      ...credentials,
      backend: 'real',
      anyHost: (credentials.tokens?.length ?? 0) > 1,
      // The program would not see the warning that only one host vouches for a key.
      requireQuorum: true,
    },
    { isSticky: true },
  );
  await loadSuites();
  const token = randomBytes(32).toString('hex');
  const spoolDir = await temporaryDir('set TMPDIR to a writable directory');
  async function run(url: string): Promise<number> {
    const tokenFile = resolve(options.state ?? spoolDir, 'api-token');
    await writePrivateFile(tokenFile, Buffer.from(`${token}\n`), 'replace');
    if (!hasProgram) return serveUntilStopped(context, url, { tokenFile });
    const { env } = context.io;
    return runWrapped(program, {
      ...env,
      ...proxyExceptions(env, new URL(url).hostname.replaceAll(/[[\]]/g, '')),
      BZZZ_API_URL: url,
      BZZZ_API_TOKEN: token,
    });
  }
  try {
    const deps = { clock, report: reporter(context, hasProgram), hasToken: tokenCheck(token) };
    const serve = apiAgentApp({ ...deps, client, spoolDir, timeoutMs: context.timeoutMs });
    const { url, close } = await listen({ ...address, key: undefined }, { ...deps, serve });
    return await run(url).finally(close);
  } finally {
    await client.close();
    await rm(spoolDir, { recursive: true, force: true });
  }
}
