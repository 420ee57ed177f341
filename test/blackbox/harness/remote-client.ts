/** A client of the library in a process on the laptop, whose calls the checker makes one by one. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { type Outcome, ok } from '../history.ts';
import { spawnWithLibrary } from './application.ts';
import type { Build, Host } from './host.ts';

export interface Order {
  readonly id: number;
  readonly method: 'get' | 'put' | 'sign';
  readonly args: readonly unknown[];
}

interface Failure {
  readonly code: string;
  readonly error: string;
  readonly details: Readonly<Record<string, unknown>>;
}

export type Reply = { readonly id: number } & ({ readonly value: unknown } | Failure);

/** After these errors, the call has had no effect on any host. */
const REFUSALS = ['CONFLICT', 'NOT_FOUND'];

function outcomeOf<T>(reply: Reply): Outcome<T> {
  if ('value' in reply) return ok(reply.value as T);
  const { code, error, details } = reply;
  if (REFUSALS.includes(code)) return { result: 'failed', code, error, details };
  // An attempt that the library has given up may still be running on a host.
  return {
    result: 'unknown',
    code: code === 'INTERNAL' ? code : 'NO_RESPONSE',
    error: `${code}: ${error}`,
  };
}

export class RemoteClient {
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, (reply: Reply) => void>();
  #calls = 0;

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.on('message', (reply: Reply) => {
      this.#pending.get(reply.id)!(reply);
      this.#pending.delete(reply.id);
    });
  }

  static async start(laptop: Host, build: Build, loginFile: string): Promise<RemoteClient> {
    const child = spawnWithLibrary(laptop, 'remote-client-process.ts', { build, loginFile });
    await once(child, 'message');
    return new RemoteClient(child);
  }

  /** The `bytes` of a result arrive as text. */
  call<T>(method: Order['method'], ...args: readonly unknown[]): Promise<Outcome<T>> {
    const id = this.#calls++;
    this.#child.send({ id, method, args } satisfies Order);
    return new Promise((resolve) => this.#pending.set(id, (reply) => resolve(outcomeOf(reply))));
  }

  stop(): void {
    this.#child.kill('SIGKILL');
  }
}
