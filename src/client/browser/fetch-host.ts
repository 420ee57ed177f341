/**
 * The browser transport. It uses `fetch` to reach the daemon that served the page, or a reverse
 * proxy in front of it. A page cannot connect to any other daemon, because daemons are
 * authenticated by public key pinning, which browsers do not support.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { idOfBearer } from '../../base/token-text.ts';
import type { Host, HostRequest, HostResponse } from '../host.ts';
import { browser } from './globals.ts';

export class FetchHost implements Host {
  readonly id: string;
  readonly name: string;
  readonly tokens: readonly string[];
  readonly #bearer: string | undefined;

  /** @param origin the page's origin. */
  constructor(origin: string, bearer: string | undefined) {
    this.id = origin;
    this.name = origin;
    this.tokens = bearer === undefined ? [] : [idOfBearer(bearer)];
    this.#bearer = bearer;
  }

  async send({ method, path, headers, body, signal }: HostRequest): Promise<HostResponse> {
    const own = this.#bearer === undefined ? {} : { authorization: `Bearer ${this.#bearer}` };
    try {
      const response = await fetch(this.id + path, {
        method,
        signal,
        headers: { ...own, ...headers },
        ...(body === undefined ? {} : { body: 'size' in body ? body : new Uint8Array(body) }),
        cache: 'no-store',
        credentials: 'omit',
        redirect: 'error',
      });
      const [type = ''] = (response.headers.get('content-type') ?? '').split(';');
      const known = [...response.headers].filter(([name]) =>
        /^(bzzz-batch-|retry-after$)/.test(name),
      );
      const chunks = this.#read(response);
      return { status: response.status, type, headers: Object.fromEntries(known), chunks };
    } catch (thrown) {
      throw this.#unreachable(thrown);
    }
  }

  close(): void {
    // The browser manages the connections.
  }

  async *#read({ body }: Response): AsyncGenerator<Uint8Array> {
    const reader = body?.getReader();
    try {
      for (;;) {
        const chunk = await reader?.read();
        if (chunk?.value === undefined) return;
        yield chunk.value;
      }
    } catch (thrown) {
      throw this.#unreachable(thrown);
    } finally {
      // Cancelling fails if the stream has already ended or broken, which is harmless.
      await reader?.cancel().catch(() => undefined);
    }
  }

  /**
   * A browser does not report whether a request was sent, so assume that it was unless the browser
   * is offline.
   */
  #unreachable(cause: unknown): BzzzError {
    return new BzzzError('DAEMON_UNREACHABLE', `${this.name} is not responding`, {
      why: cause instanceof Error ? cause.message : 'the connection was closed',
      hint: 'check that the daemon is running, then reload the page',
      details: { sent: browser.navigator.onLine },
    });
  }
}
