/**
 * The client for Node. With a login, it verifies or confirms the responses of the routes that declare
 * so, and gives the checks their access to single hosts.
 * @module
 */
import { unlessAborted } from '../../base/pause.ts';
import { Client, type Platform } from '../client.ts';
import { isChecked } from '../declarations.ts';
import type { Host } from '../host.ts';
import type { HostClient } from '../host-client.ts';
import { interrupted, onAbort, withoutInterruption } from '../signals.ts';
import type { ConnectorOptions, RouteInput, Routes } from '../types.ts';
import type { Login } from './login.ts';

export interface TrustOptions {
  /**
   * With a login: makes a read of a key or a CA, and a verification, fail unless a second host
   * confirms it. Exports, encryption and changes always need that. @default false
   */
  readonly requireQuorum?: boolean | undefined;
  /** Called when a response could not be confirmed. @default process.emitWarning, once per text */
  readonly onWarning?: ((text: string) => void) | undefined;
}

interface Options extends ConnectorOptions, TrustOptions {
  readonly login: Login | undefined;
  /** Whether the user has named the hosts, and so trusts them. */
  readonly isChosen?: boolean;
}

/**
 * A request that is no longer needed may finish within this time. Aborting it would close its
 * connection, so that every quorum read would cost a TLS handshake.
 */
const LINGER_MS = 1_000;

export class ClusterClient extends Client {
  readonly #options: Options;
  readonly #platform: Platform;
  readonly #warned = new Set<string>();

  constructor(options: Options, platform: Platform) {
    super(options, platform);
    this.#options = options;
    this.#platform = platform;
  }

  override async call<R extends keyof Routes>(
    route: R,
    input?: RouteInput<R>,
  ): Promise<Routes[R]['result']> {
    const { login, requireQuorum = false } = this.#options;
    if (login === undefined || !isChecked(route)) return super.call(route, input);
    const { runCheck } = await import('../checks/checks.ts');
    return runCheck(this.#clientOf(undefined, input?.signal), route, input, !requireQuorum);
  }

  /** A client that fails over, and checks nothing. */
  get unchecked(): HostClient {
    return this.#clientOf(undefined, undefined);
  }

  /** Returns the current hosts. */
  async hosts(): Promise<readonly (HostClient & Pick<Host, 'id'>)[]> {
    await this.#platform.updateHosts?.();
    return this.#hosts.map((host) => ({ ...this.#clientOf(host, undefined), id: host.id }));
  }

  get #hosts(): readonly Host[] {
    return this.#platform.hosts.filter(({ isRemoved }) => !isRemoved);
  }

  /**
   * @param caller aborts the requests at once.
   * @param unneeded ends the wait for them.
   */
  #clientOf(
    host: Host | undefined,
    caller: AbortSignal | undefined,
    unneeded: readonly AbortSignal[] = [],
  ): HostClient {
    const { login, isChosen } = this.#options;
    const { idleClock, closed, updateHosts } = this.#platform;
    const clientsOf = (hosts: readonly Host[]): readonly HostClient[] =>
      hosts.map((one) => this.#clientOf(one, caller, unneeded));
    return {
      name: host?.name ?? 'the serving host',
      peerId: host?.peerId,
      login,
      request: async <R extends keyof Routes>(route: R, input?: RouteInput<R>) => {
        const [sending, waiting] = [new AbortController(), new AbortController()];
        const stopSending = onAbort(() => sending.abort(), caller, input?.signal);
        const stopWaiting = onAbort(
          () => {
            waiting.abort(interrupted());
            idleClock.after(LINGER_MS, () => sending.abort());
          },
          ...unneeded,
        );
        const sent = this.send(route, { ...input, signal: sending.signal } as RouteInput<R>, host)
          .catch((thrown: unknown) => {
            throw sending.signal.aborted || closed?.signal.aborted
              ? thrown
              : withoutInterruption(thrown);
          })
          .finally(stopSending);
        return unlessAborted(waiting.signal, sent).finally(stopWaiting);
      },
      until: (signal) => this.#clientOf(host, caller, [...unneeded, signal]),
      witnesses: async () => {
        if (host !== undefined || isChosen) return undefined;
        await updateHosts?.();
        const ids = login?.witnessIds();
        return ids && clientsOf(this.#hosts.filter(({ peerId = '' }) => ids.includes(peerId)));
      },
      allHosts: () => clientsOf(host ? [host] : this.#hosts),
      warn: (text) => this.#warn(text),
    };
  }

  #warn(text: string): void {
    const { onWarning } = this.#options;
    if (onWarning !== undefined) onWarning(text);
    else if (!this.#warned.has(text)) process.emitWarning(text, 'BzzzWarning');
    this.#warned.add(text);
  }
}
