/**
 * Implements `bzzz dev`: three daemons and a token or a login, which last until a signal arrives or
 * the user's program exits.
 * @module
 */
import { writeFile } from 'node:fs/promises';
import { isatty } from 'node:tty';
import { parseToken } from '../../base/token-text.ts';
import { Program } from '../../system/program.ts';
import type { Context } from '../terminal/context.ts';
import { FATAL_SIGNALS } from '../terminal/fatal-signals.ts';
import { visible } from '../terminal/text.ts';
import { cannotRun, checkProgram, exitCodeOf } from '../terminal/user-program.ts';
import { DAEMON_UMASK, LocalCluster } from './cluster.ts';
import {
  clusterVariables,
  programEnvironment,
  shellCommands,
  type Variables,
} from './environment.ts';
import { startHardened } from './hardened.ts';
import { checkPort } from './ports.ts';

const SCOPES = ['operate', 'sign', 'decrypt:*', 'write', 'replace'];

interface DevOptions {
  /** The port of the first host's API, or 0 for a free one. */
  readonly port: number;
  readonly hardened: boolean;
}

/**
 * @param words the program and its arguments. Without them, the cluster runs until a signal arrives.
 * @returns the exit code.
 */
export async function runDev(
  context: Context,
  { port, hardened }: DevOptions,
  words: readonly string[],
): Promise<number> {
  const [file, ...args] = words;
  const env = programEnvironment(context.io.env);
  if (file !== undefined) await checkProgram(file, env);
  if (port !== 0) await checkPort(port);
  using signals = new Signals();
  const umask = process.umask(DAEMON_UMASK);
  const cluster = await LocalCluster.create('dev');
  try {
    context.inform('Starting three hosts...');
    const start = hardened ? startHardened : startWithoutUsers;
    const started = await Promise.race([start(cluster, port), signals.received]);
    if (typeof started === 'string') return await exitCodeOf({ code: null, signal: started });
    for (const { dir, pid } of cluster.nodes) await writeFile(`${dir}.pid`, `${pid}\n`);
    if (hardened) context.inform('You are logged in to the cluster as admin.');
    if (file !== undefined) {
      context.inform(`${summary(cluster)}\nThe cluster is deleted when ${visible(file)} exits.`);
      process.umask(umask);
      return await runProgram(file, args, { ...env, ...started }, signals);
    }
    printVariables(context, cluster, started);
    await signals.received;
    return 0;
  } finally {
    await cluster.remove(false);
  }
}

/** Catches the signals that would end this process before it has deleted the cluster. */
class Signals implements Disposable {
  /** Set while the terminal delivers Ctrl-C to the user's program, which decides what it means. */
  ignoresKeyboard = false;
  readonly #first = Promise.withResolvers<NodeJS.Signals>();
  readonly received = this.#first.promise;
  /** Keeps this process alive even if the user kills all daemons. */
  readonly #timer = setInterval(() => undefined, 3_600_000);
  readonly #handle = (signal: NodeJS.Signals): void => {
    const isKeyboard = signal === 'SIGINT' || signal === 'SIGQUIT';
    if (!(isKeyboard && this.ignoresKeyboard)) this.#first.resolve(signal);
  };

  constructor() {
    for (const signal of FATAL_SIGNALS) process.on(signal, this.#handle);
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    for (const signal of FATAL_SIGNALS) process.off(signal, this.#handle);
  }
}

/** Starts the daemons, and returns the variables that point clients at the first one. */
async function startWithoutUsers(cluster: LocalCluster, port: number): Promise<Variables> {
  const founder = await cluster.createFounder({ httpListen: `127.0.0.1:${port}` });
  await cluster.join(founder, { node2: 'persistent', node3: 'persistent' });
  await cluster.waitForVoters();
  const body = { name: 'dev', may: SCOPES };
  const { token } = await founder.client.invoke('POST /v1/tokens', { body });
  return {
    ...clusterVariables(cluster.folder, founder.dir),
    VAULT_ADDR: `http://${parseToken(token).endpoints[0]}`,
    VAULT_TOKEN: token,
  };
}

const summary = ({ folder }: LocalCluster): string =>
  `node1, node2 and node3 are running. Their data and logs are in ${visible(folder)}.`;

function printVariables(context: Context, cluster: LocalCluster, variables: Variables): void {
  const hosts = cluster.nodes.map(({ name, dir, pid }) => ({ name, dataDir: dir, pid }));
  const lines = shellCommands(context.io.env, variables);
  context.inform(`${summary(cluster)}\nTo use the cluster, run this in another terminal:\n`);
  context.result(
    { folder: cluster.folder, hosts, variables },
    () => `${lines.join('\n')}\n`,
    () => lines,
  );
  context.inform('\nPress Ctrl-C to delete the cluster and all its keys.');
}

async function runProgram(
  file: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  signals: Signals,
): Promise<number> {
  signals.ignoresKeyboard = [0, 1, 2].some(isatty);
  const program = await Program.start(file, args, { env, leftovers: 'stop' }).catch(
    (thrown: unknown) => {
      throw cannotRun(file, thrown);
    },
  );
  const end = await Promise.race([program.exited, signals.received]);
  await program.stop();
  return exitCodeOf(typeof end === 'string' ? { code: null, signal: end } : end);
}
