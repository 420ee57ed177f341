/**
 * Test support: a proxy for a client that runs in a browser page, with the same interface as a
 * local one.
 */
import { Readable } from 'node:stream';
import type { Browser, JSHandle, Page } from 'playwright-core';
import { expect } from 'vitest';
import { BzzzError, type ErrorShape } from '../../src/base/errors.ts';
import type { ConnectOptions } from '../../src/client/browser/connect.ts';
import type {
  CallOptions,
  Connector,
  Content,
  Download,
  EventOptions,
  Health,
  Metrics,
  NodeEvent,
  RouteInput,
  Routes,
  Signature,
  SignOptions,
  WatchEvent,
  WatchOptions,
  WriteOptions,
  Written,
} from '../../src/client/types.ts';
import { newContext, openTab } from '../support/browser.ts';
import { freePort } from '../support/free-port.ts';
import { LossyProxy } from '../support/lossy-proxy.ts';
import { browserFiles } from './browser-files.ts';
import type { Subject } from './suite.ts';

const FOLDER = '/connector/';
const files = browserFiles();

/** Creates a client in a page. Its files are served as if they came from the page's origin. */
export async function connectIn(page: Page, options: ConnectOptions): Promise<PageConnector> {
  const all = await files;
  const pattern = `**${FOLDER}*`;
  await page.route(pattern, async (route) => {
    const name = route.request().url().split(FOLDER)[1] ?? '';
    await route.fulfill({ contentType: 'text/javascript', body: all.get(name)?.code ?? '' });
  });
  // Preload all files, so that request interception can be turned off afterwards. The adapters import
  // other packages, which only an application's bundler can resolve.
  const own = [...all].filter(([, { imports }]) => imports.every((name) => all.has(name)));
  const paths = JSON.stringify(own.map(([name]) => FOLDER + name));
  await page.evaluate(`Promise.all(${paths}.map((path) => import(path))).then(() => undefined)`);
  await page.unroute(pattern);
  const made = `import('${FOLDER}browser.js').then((m) => m.connect(${JSON.stringify(options)}))`;
  return new PageConnector((await page.evaluateHandle(made)) as JSHandle<Connector>);
}

/** Creates a subject for the shared client suite, on its own page. */
export async function subjectIn(
  browser: Browser,
  url: string,
  named: Pick<Subject, 'key' | 'task'>,
  options: ConnectOptions,
): Promise<Subject> {
  const context = await newContext(browser);
  const page = await openTab(context, url);
  // The machine may be busy with other tests.
  const bzzz = await connectIn(page, { timeoutMs: 60_000, ...options });
  return { ...named, bzzz, end: () => context.close() };
}

/** Like `subjectIn`, on a network that drops connections. */
export async function lossySubjectIn(
  browser: Browser,
  url: string,
  named: Pick<Subject, 'key' | 'task'>,
  options: ConnectOptions = {},
): Promise<Subject> {
  const { protocol, hostname: host, port } = new URL(url);
  const address = { host, port: await freePort() };
  const way = new LossyProxy(address, { host, port: Number(port) }, 7);
  await way.start();
  const patient = { backend: 'real', retryAttempts: 20, ...options } as const;
  const begun = await subjectIn(browser, `${protocol}//${host}:${address.port}/`, named, patient);
  return {
    ...begun,
    async end() {
      await begun.end();
      await way.stop();
      // The seed refuses the first connection. How many more the browser opens depends on timing.
      expect(way.cut).toBeGreaterThan(1);
    },
  };
}

type Outcome = { readonly result: unknown } | { readonly error: ErrorShape };
type Target = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

/**
 * Runs in the page. It serializes errors itself, because only their message would otherwise cross
 * over.
 */
async function invoke(target: unknown, [method, args]: [string, unknown[]]): Promise<Outcome> {
  try {
    const result = (await (target as Target)[method]?.(...args)) as { value?: { error?: unknown } };
    const error = result?.value?.error as BzzzError | undefined;
    if (error === undefined) return { result };
    return { result: { ...result, value: { ...result.value, error: error.toShape() } } };
  } catch (thrown) {
    const { toShape } = thrown as Partial<BzzzError>;
    return { error: toShape?.call(thrown) ?? { code: 'INTERNAL', message: String(thrown) } };
  }
}

async function ask<T>(target: JSHandle, method: string, ...args: unknown[]): Promise<T> {
  const outcome: Outcome = await target.evaluate(invoke, [method, args] as [string, unknown[]]);
  if ('error' in outcome) throw BzzzError.fromShape(outcome.error);
  return outcome.result as T;
}

/** Abort signals cannot be passed into the page. */
export class PageConnector implements Connector {
  readonly #inPage: JSHandle<Connector>;
  /** The values after the last call. */
  #stats: { readonly health: Health; readonly metrics: Metrics } | undefined;

  constructor(inPage: JSHandle<Connector>) {
    this.#inPage = inPage;
  }

  createKey(...args: Parameters<Connector['createKey']>): ReturnType<Connector['createKey']> {
    return this.#ask('createKey', ...args);
  }

  key(...args: Parameters<Connector['key']>): ReturnType<Connector['key']> {
    return this.#ask('key', ...args);
  }

  keys(...args: Parameters<Connector['keys']>): ReturnType<Connector['keys']> {
    return this.#follow('keys', ...args);
  }

  exportKey(...args: Parameters<Connector['exportKey']>): ReturnType<Connector['exportKey']> {
    return this.#ask('exportKey', ...args);
  }

  result(...args: Parameters<Connector['result']>): ReturnType<Connector['result']> {
    return this.#ask('result', ...args);
  }

  verify(...args: Parameters<Connector['verify']>): ReturnType<Connector['verify']> {
    return this.#ask('verify', ...args);
  }

  encrypt(...args: Parameters<Connector['encrypt']>): ReturnType<Connector['encrypt']> {
    return this.#ask('encrypt', ...args);
  }

  decrypt(...args: Parameters<Connector['decrypt']>): ReturnType<Connector['decrypt']> {
    return this.#ask('decrypt', ...args);
  }

  leader(...args: Parameters<Connector['leader']>): ReturnType<Connector['leader']> {
    return this.#ask('leader', ...args);
  }

  leaders(...args: Parameters<Connector['leaders']>): ReturnType<Connector['leaders']> {
    return this.#follow('leaders', ...args);
  }

  sign(key: string, message: Uint8Array | string, options?: SignOptions): Promise<Signature> {
    return this.#ask('sign', key, message, options);
  }

  async get(address: string, options?: CallOptions): Promise<Content> {
    const found = await this.#ask<Content>('get', address, options);
    return { ...found, text: () => new TextDecoder().decode(found.bytes) };
  }

  put(address: string, content: Uint8Array | string, options?: WriteOptions): Promise<Written> {
    return this.#ask('put', address, content, options);
  }

  /** Functions and signals cannot cross into the page. */
  update(): never {
    throw new Error('call update inside the page');
  }

  lock(): never {
    throw new Error('call lock inside the page');
  }

  list(): never {
    throw new Error('call list inside the page');
  }

  compact(...args: Parameters<Connector['compact']>): ReturnType<Connector['compact']> {
    return this.#ask('compact', ...args);
  }

  async upload(address: string, content: Blob): Promise<Written> {
    const bytes = new Uint8Array(await content.arrayBuffer());
    const blob = await this.#inPage.evaluateHandle((_, part) => new Blob([part]), bytes);
    return this.#ask('upload', address, blob);
  }

  async download(address: string): Promise<Download> {
    const { parts, ...found } = await this.#inPage.evaluate(async (bzzz, at) => {
      const { chunks, ...meta } = await bzzz.download(at);
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      return { ...meta, parts };
    }, address);
    return { ...found, chunks: Readable.from(parts) };
  }

  rm(address: string, options?: WriteOptions): Promise<Written> {
    return this.#ask('rm', address, options);
  }

  purge(address: string, options?: CallOptions): ReturnType<Connector['purge']> {
    return this.#ask('purge', address, options);
  }

  async *watch(
    pattern: string,
    options?: WatchOptions,
  ): AsyncGenerator<WatchEvent, void, undefined> {
    for await (const event of this.#follow<WatchEvent>('watch', pattern, options)) {
      yield event.kind === 'rollback'
        ? { ...event, error: BzzzError.fromShape(event.error as unknown as ErrorShape) }
        : event;
    }
  }

  events(options?: EventOptions): AsyncGenerator<NodeEvent, void, undefined> {
    return this.#follow('events', options);
  }

  publish(...args: Parameters<Connector['publish']>): ReturnType<Connector['publish']> {
    return this.#ask('publish', ...args);
  }

  subscribe(...args: Parameters<Connector['subscribe']>): ReturnType<Connector['subscribe']> {
    return this.#follow('subscribe', ...args);
  }

  call<R extends keyof Routes>(route: R, input?: RouteInput<R>): Promise<Routes[R]['result']> {
    return this.#ask('call', route, input);
  }

  pending(): ReturnType<Connector['pending']> {
    return this.#ask('pending');
  }

  retry(id: string): Promise<void> {
    return this.#ask('retry', id);
  }

  drop(id: string): Promise<void> {
    return this.#ask('drop', id);
  }

  settled(): Promise<boolean> {
    return this.#ask('settled');
  }

  health(): Health {
    return this.#known.health;
  }

  metrics(): Metrics {
    return this.#known.metrics;
  }

  close(): Promise<void> {
    return this.#ask('close');
  }

  get #known(): { readonly health: Health; readonly metrics: Metrics } {
    if (this.#stats === undefined) throw new Error('the page was not asked anything yet');
    return this.#stats;
  }

  async #ask<T>(method: keyof Connector, ...args: unknown[]): Promise<T> {
    try {
      return await ask<T>(this.#inPage, method, ...args);
    } finally {
      this.#stats = await this.#inPage.evaluate((bzzz) => ({
        health: bzzz.health(),
        metrics: bzzz.metrics(),
      }));
    }
  }

  async *#follow<T>(
    method: 'watch' | 'events' | 'subscribe' | 'keys' | 'leaders',
    ...args: unknown[]
  ): AsyncGenerator<T, void> {
    const begin = (bzzz: Connector, [name, given]: [string, unknown[]]): unknown =>
      (bzzz as unknown as Target)[name]?.(...given);
    const stream = await this.#inPage.evaluateHandle(begin, [method, args] as [string, unknown[]]);
    try {
      for (;;) {
        const { done, value } = await ask<IteratorResult<T, void>>(stream, 'next');
        if (done === true) return;
        yield value as T;
      }
    } finally {
      await ask(stream, 'return');
    }
  }
}
