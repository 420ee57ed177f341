/**
 * The client for Node. It verifies signatures. With a login, it also pins keys, verifies or confirms
 * the responses of the routes that declare so, and gives the checks their access to single hosts.
 * @module
 */

import { unlessAborted } from '../../base/pause.ts';
import { watchWarnings } from '../../ucxl/unlisted.ts';
import { withPinnedKey } from '../checks/pinned-request.ts';
import { checkedSignature } from '../checks/signature.ts';
import { Client, type Platform } from '../client.ts';
import { isChecked, keyFieldOf, routeOf } from '../declarations.ts';
import type { HostChoice } from '../dispatcher.ts';
import type { Host } from '../host.ts';
import type { HostClient, LoginState } from '../host-client.ts';
import { encryptInput } from '../key-requests.ts';
import type { PinnedKey } from '../known-names.ts';
import { sendKeyRequest } from '../send-key-request.ts';
import { interrupted, onAbort, withoutInterruption } from '../signals.ts';
import { messageOf, requireCheckable, signRequestOf } from '../signed-response.ts';
import type {
  CallOptions,
  CreateKeyOptions,
  EncryptionOptions,
  Key,
  Leader,
  RouteInput,
  Routes,
  Signature,
  SignOptions,
  WatchEvent,
  WatchOptions,
} from '../types.ts';
import { oncePerText } from '../warn-once.ts';
import type { ConnectOptions } from './connect-options.ts';
import type { Login } from './login.ts';

interface Options extends Omit<ConnectOptions, 'login'> {
  readonly login: Login | undefined;
  /** Whether the user has named the hosts, and so trusts them. */
  readonly isChosen?: boolean;
}

/**
 * A request that is no longer needed may finish within this time. Aborting it would close its
 * connection, so that every quorum read would cost a TLS handshake.
 */
const LINGER_MS = 1_000;

/** Untyped programs may put the values into the route, as in `GET /v1/keys/release`. */
function withPlaceholders(route: string, input: object): readonly [route: string, input: object] {
  const [method = '', target = ''] = route.split(' ');
  const declared = routeOf(method, target);
  if (declared === route) return [route, input];
  const [path = '', query] = target.split('?');
  const parts = path.split('/');
  const values = declared
    .split('/')
    .flatMap((part, i) =>
      part[0] === '{' ? [[part.slice(1, -1), decodeURIComponent(parts[i] ?? '')]] : [],
    );
  const given = {
    path: Object.fromEntries(values),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
  return [declared, { ...given, ...input }];
}

const emitWarning = (text: string): void => process.emitWarning(text, 'BzzzWarning');

export class ClusterClient extends Client {
  readonly #options: Options;
  readonly #platform: Platform;
  readonly #warn: (text: string) => void;

  constructor(options: Options, platform: Platform) {
    const warn = options.onWarning ?? oncePerText(emitWarning);
    super(options, { ...platform, warn });
    this.#warn = warn;
    this.#options = options;
    this.#platform = platform;
  }

  override async createKey(name: string, options: CreateKeyOptions = {}): Promise<Key> {
    const { createWithDefaults } = await import('../checks/create-key.ts');
    const post = (input: RouteInput<'POST /v1/keys'>) => this.#checked('POST /v1/keys', input);
    return createWithDefaults(this.#clientOf(undefined, options.signal), post, name, options);
  }

  /** Encrypts locally with tokens too, because a plaintext must not fail over between their hosts. */
  override async encrypt(
    key: string,
    plaintext: Uint8Array | string,
    options: EncryptionOptions = {},
  ): Promise<string> {
    const input = encryptInput(key, plaintext, options);
    const { encrypt } = await import('../checks/encrypt.ts');
    return (await encrypt(this.#clientOf(undefined, options.signal), input)).ciphertext;
  }

  override async leader(options: CallOptions = {}): Promise<Leader> {
    const { currentLeader } = await import('../checks/leader.ts');
    return currentLeader(this.#clientOf(undefined, options.signal), options);
  }

  override async call<R extends keyof Routes>(
    route: R,
    input?: RouteInput<R>,
  ): Promise<Routes[R]['result']> {
    return this.#checked(route, input);
  }

  async #checked<R extends keyof Routes>(
    route: R,
    input?: RouteInput<R>,
  ): Promise<Routes[R]['result']> {
    const { login, requireQuorum } = this.#options;
    const [declared, values] = withPlaceholders(route, input ?? {});
    const isSign = declared === 'POST /v1/sign';
    const needsLogin = isChecked(declared) || keyFieldOf(declared) !== undefined;
    if (!isSign && (login === undefined || !needsLogin)) return super.call(route, input);
    const client = this.#clientOf(undefined, input?.signal);
    const send = async (request: object, key?: PinnedKey): Promise<unknown> => {
      if (isChecked(declared)) {
        const { runCheck } = await import('../checks/checks.ts');
        return runCheck(client, declared, request as never);
      }
      if (!isSign) return this.send(declared as R, request as RouteInput<R>);
      const given = request as RouteInput<'POST /v1/sign'>;
      const parsed = signRequestOf(given.query, given.body);
      return checkedSignature(client, key ?? parsed.key, parsed, (choice) =>
        this.send('POST /v1/sign', { ...given, ...choice }),
      );
    };
    const mayFallBack = !requireQuorum && !isChecked(declared);
    return sendKeyRequest(client, declared, values, (request) =>
      withPinnedKey(client, declared, request, send, { mayFallBack, requestMs: input?.timeoutMs }),
    ) as Promise<Routes[R]['result']>;
  }

  override async sign(
    key: string,
    content: Uint8Array | string,
    options: SignOptions = {},
  ): Promise<Signature> {
    const { login, requireQuorum } = this.#options;
    if (login === undefined) requireCheckable(options);
    const message = await messageOf(content);
    const { signal } = options;
    return withPinnedKey(
      this.#clientOf(undefined, signal),
      'POST /v1/sign',
      { query: { key }, signal },
      ({ query }, pinned) => this.signWithKey(query.key, message, options, pinned),
      { mayFallBack: !requireQuorum, requestMs: options.timeoutMs },
    );
  }

  /** Like {@link sign}, for a caller that has looked the key up itself. */
  signWithKey(
    key: string,
    message: Uint8Array,
    options: SignOptions & HostChoice,
    pinned?: PinnedKey,
  ): Promise<Signature> {
    const client = this.#clientOf(undefined, options.signal);
    return checkedSignature(client, pinned ?? key, { ...options, message }, (choice) =>
      super.sign(key, message, { ...options, ...choice }),
    );
  }

  override watch(
    pattern: string,
    options?: WatchOptions,
  ): AsyncGenerator<WatchEvent, void, undefined> {
    for (const text of watchWarnings(pattern)) this.#warn(text);
    return super.watch(pattern, options);
  }

  get login(): LoginState | undefined {
    return this.#options.login;
  }

  get anyHost(): Platform['anyHost'] {
    return this.#platform.anyHost;
  }

  /** Returns the client with which checks run. */
  hostClient(signal: AbortSignal): HostClient {
    return this.#clientOf(undefined, signal);
  }

  /** Returns the current hosts. `isWitness` is undefined if the user trusts them. */
  async hosts(): Promise<
    readonly { host: Host; client: HostClient; isWitness: boolean | undefined }[]
  > {
    const ids = await this.#witnessIds(undefined);
    return this.#hosts.map((host) => ({
      host,
      client: this.#clientOf(host, undefined),
      isWitness: ids?.includes(host.peerId ?? ''),
    }));
  }

  async #witnessIds(signal: AbortSignal | undefined): Promise<readonly string[] | undefined> {
    const { login, isChosen } = this.#options;
    if (isChosen) return undefined;
    const updating = this.#platform.updateHosts?.();
    // After an abort, the request that follows reports the interruption.
    if (updating) await Promise.allSettled([signal ? unlessAborted(signal, updating) : updating]);
    return login?.witnessIds();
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
    const { login } = this.#options;
    const { idleClock, closed } = this.#platform;
    const clientsOf = (hosts: readonly Host[]): readonly HostClient[] =>
      hosts.map((one) => this.#clientOf(one, caller, unneeded));
    return {
      name: host?.name ?? 'the serving host',
      peerId: host?.peerId,
      login,
      unchecked: async <R extends keyof Routes>(route: R, input?: RouteInput<R>) => {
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
        const ids = host === undefined ? await this.#witnessIds(caller) : undefined;
        return ids && clientsOf(this.#hosts.filter(({ peerId = '' }) => ids.includes(peerId)));
      },
      allHosts: () => clientsOf(host ? [host] : this.#hosts),
      warn: this.#warn,
    };
  }
}
