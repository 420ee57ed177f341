/**
 * A cluster of libp2p nodes, spread over a few processes, for the record benchmark. It runs either
 * the daemon's record store or plain kad-dht.
 * @module
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Host, Kind, Reply, Request } from './records-host.ts';

/** The maximum number of nodes per process. */
const PER_PROCESS = 13;
const HOST = join(import.meta.dirname, 'records-host.ts');

/** A child process and its pending requests. */
class Process {
  readonly #child: ChildProcess;
  readonly #open = new Map<number, (reply: Reply) => void>();
  #requestCount = 0;

  constructor() {
    this.#child = fork(HOST, { serialization: 'advanced' });
    this.#child.on('message', (reply: Reply) => this.#open.get(reply.id)?.(reply));
    this.#child.on('exit', () => {
      for (const [id, print] of this.#open) print({ id, error: 'the process is gone' });
    });
  }

  /** @throws the child's error message. */
  async ask(request: Request): Promise<readonly Host[] | number | null> {
    const id = this.#requestCount++;
    const answered = new Promise<Reply>((resolve) => this.#open.set(id, resolve));
    this.#child.send({ id, ...request });
    const reply = await answered;
    this.#open.delete(id);
    if ('error' in reply) throw new Error(reply.error);
    return reply.value;
  }

  async end(): Promise<void> {
    if (this.#child.exitCode !== null) return;
    const gone = once(this.#child, 'exit');
    this.#child.disconnect();
    await gone;
  }
}

/** The cluster under test. Nodes are numbered from 0 across all processes. */
export class Subject {
  readonly size: number;
  readonly #processes: readonly Process[];

  private constructor(size: number, processes: readonly Process[]) {
    this.size = size;
    this.#processes = processes;
  }

  /** Starts a full mesh and waits for the routing tables to fill. */
  static async start(kind: Kind, size: number): Promise<Subject> {
    const processes: Process[] = [];
    const all: (readonly Host[])[] = [];
    for (let first = 0; first < size; first += PER_PROCESS) {
      const process = new Process();
      const count = Math.min(PER_PROCESS, size - first);
      processes.push(process);
      all.push((await process.ask({ op: 'start', kind, first, count })) as readonly Host[]);
    }
    const ids = all.flat().map(({ id }) => id);
    for (const [i, process] of processes.entries()) {
      await process.ask({ op: 'mesh', earlier: all.slice(0, i).flat(), all: ids });
    }
    await Promise.all(processes.map((process) => process.ask({ op: 'full' })));
    return new Subject(size, processes);
  }

  /** @returns the latency in ms, measured in the child process. */
  async put(node: number, record: number): Promise<number> {
    return (await this.#ask('put', node, record)) as number;
  }

  /**
   * @returns the latency in ms.
   * @throws if the record is not found within 6 s.
   */
  async get(node: number, record: number): Promise<number> {
    return (await this.#ask('get', node, record)) as number;
  }

  /** Makes the nodes stop responding while their connections stay open. */
  async unplug(nodes: readonly number[]): Promise<void> {
    for (const node of nodes) await this.#ask('unplug', node);
  }

  async plug(nodes: readonly number[]): Promise<void> {
    for (const node of nodes) await this.#ask('plug', node);
  }

  /** Closes all connections of the nodes, without updating any routing table. */
  async die(nodes: readonly number[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.#ask('die', node)));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.end()));
  }

  #ask(op: 'put' | 'get' | 'unplug' | 'plug' | 'die', node: number, record = 0) {
    const process = this.#processes[Math.floor(node / PER_PROCESS)];
    if (process === undefined) throw new Error(`there is no node ${node}`);
    const within = node % PER_PROCESS;
    const named = op === 'put' || op === 'get';
    return process.ask(named ? { op, node: within, record } : { op, node: within });
  }
}
