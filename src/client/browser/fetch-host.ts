/**
 * The daemon that served the page, or the program that stands before one. Browsers cannot compare a
 * pin, so a page reaches no other.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { idOfBearer } from '../../base/token-text.ts';
import type { Host, HostAnswer, HostRequest } from '../host.ts';
import { world } from './world.ts';

/** One daemon. */
export class FetchHost implements Host {
  readonly id: string;
  readonly name: string;
  readonly tokens: readonly string[];
  readonly #bearer: string | undefined;

  /** @param origin of the page. */
  constructor(origin: string, bearer: string | undefined) {
    this.id = origin;
    this.name = origin;
    this.tokens = bearer === undefined ? [] : [idOfBearer(bearer)];
    this.#bearer = bearer;
  }

  async send({ method, path, headers, body, signal }: HostRequest): Promise<HostAnswer> {
    const own = this.#bearer === undefined ? {} : { authorization: `Bearer ${this.#bearer}` };
    try {
      const response = await fetch(this.id + path, {
        method,
        signal,
        headers: { ...own, ...headers },
        ...(body === undefined ? {} : { body: new Uint8Array(body) }),
        cache: 'no-store',
        credentials: 'omit',
        redirect: 'error',
      });
      const [type = ''] = (response.headers.get('content-type') ?? '').split(';');
      return { status: response.status, type, parts: this.#read(response) };
    } catch (thrown) {
      throw this.#cut(thrown);
    }
  }

  close(): void {
    // The browser keeps the connections.
  }

  async *#read({ body }: Response): AsyncGenerator<Uint8Array> {
    const reader = body?.getReader();
    try {
      for (;;) {
        const part = await reader?.read();
        if (part?.value === undefined) return;
        yield part.value;
      }
    } catch (thrown) {
      throw this.#cut(thrown);
    } finally {
      // The stream may have ended, or broken off: then there is nothing to give up.
      await reader?.cancel().catch(() => undefined);
    }
  }

  /** A browser does not say whether something was sent, unless it is offline. */
  #cut(cause: unknown): BzzzError {
    return new BzzzError('DAEMON_UNREACHABLE', `${this.name} does not answer`, {
      why: cause instanceof Error ? cause.message : 'the connection ended',
      hint: 'see whether the daemon runs, and load the page again',
      details: { sent: world.navigator.onLine },
    });
  }
}
