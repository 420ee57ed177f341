/**
 * Three daemons with default settings and a host for ACME clients, on an isolated LAN with its own
 * DNS server. `ca.lab` resolves to the daemons, and every other name in `lab` to the client's host.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster, type RunResult, run, until } from './cluster.ts';
import { Lan } from './netns.ts';

export const CA_URL = 'https://ca.lab:4750';
export const DIRECTORY = `${CA_URL}/acme/tls/directory`;
const CLIENT = 3;

export class AcmeLan {
  cluster!: Cluster;
  /** The clients' home and working directory. */
  readonly #home = mkdtempSync(join(tmpdir(), 'bzzz-acme-'));
  readonly #lan = new Lan(4);
  readonly #children: ChildProcess[] = [];

  async start(): Promise<void> {
    const lan = this.#lan;
    writeFileSync(this.path('resolv.conf'), `nameserver ${lan.address(CLIENT)}\n`);
    const addresses = [CLIENT, 0, 1, 2].map((i) => lan.address(i)).join(' ');
    this.spawn(`'${process.execPath}' '${import.meta.dirname}/acme-zone.ts' ${addresses}`);
    this.cluster = await Cluster.start(3, {}, (i) => ({ ...lan.place(i), prefix: this.#enter(i) }));
    await until('the DNS server responds', () => this.must('getent hosts ca.lab'), 30_000);
  }

  async stop(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL');
    await this.cluster?.stop();
    this.#lan.remove();
    rmSync(this.#home, { recursive: true, force: true, maxRetries: 3 });
  }

  path(name: string): string {
    return join(this.#home, name);
  }

  /** Runs a shell command on the client's host. */
  run(command: string): Promise<RunResult> {
    return run('env', this.#shell(command), { cwd: this.#home });
  }

  /** Like `run`, but returns the output. @throws if the command fails. */
  async must(command: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(command);
    if (code !== 0) throw new Error(`${command} -> ${code}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Starts a server on the client's host. */
  spawn(command: string): AsyncDisposable & { log: string } {
    const child = spawn('env', this.#shell(`exec ${command} 2>&1`), { cwd: this.#home });
    const closed = once(child, 'close');
    this.#children.push(child);
    const server = {
      log: '',
      async [Symbol.asyncDispose]() {
        child.kill();
        await closed;
      },
    };
    child.stdout.on('data', (chunk) => (server.log += chunk));
    return server;
  }

  /** Before the next query for a name is answered, kills the daemon that the client is using. */
  killOnLookup(name: string): void {
    for (const node of this.cluster.nodes) node.mayBeKilled = true;
    const pids = this.cluster.nodes.map(({ pid }) => pid);
    writeFileSync(this.path(`${name}.kill`), JSON.stringify(pids));
  }

  #shell(command: string): readonly string[] {
    const env = [`PATH=${process.env.PATH}`, `HOME=${this.#home}`];
    return ['-i', ...env, ...this.#enter(CLIENT), 'bash', '--norc', '-ec', command];
  }

  /** `ip netns exec` also creates a mount namespace, so the machine keeps its resolver. */
  #enter(host: number): readonly string[] {
    const script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    return [...this.#lan.place(host).prefix, 'sh', '-c', script, this.path('resolv.conf')];
  }
}
