/**
 * What programs give to the connector and get from it.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import type { BzzzError } from '../base/errors.ts';
import type { QueuedWrite } from './outbox.ts';
import type { ClusterRoutes } from './routes/cluster.ts';
import type { KeysRoutes } from './routes/keys.ts';
import type { NodeRoutes } from './routes/node.ts';
import type { RecordsRoutes } from './routes/records.ts';
import type { SessionsRoutes } from './routes/sessions.ts';

/** Every route of the control API that answers in JSON, by `METHOD /path`. */
export type Routes = ClusterRoutes & KeysRoutes & NodeRoutes & RecordsRoutes & SessionsRoutes;

export interface ConnectorOptions {
  /** @default hybrid */
  readonly backend?: Backend | undefined;
  /** For one read or write with its repeats, ms. @default 5000 */
  readonly timeoutMs?: number | undefined;
  /** Further rounds over all hosts when none answers. @default 3 */
  readonly retryAttempts?: number | undefined;
}

export interface CallOptions {
  /** Ends the call with INTERRUPTED. */
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
}

export interface SignOptions extends CallOptions {
  /** Signs again although there is a signature. */
  readonly fresh?: boolean;
  /** A delegate's share. The connector must have no endpoint or token but the delegate's. */
  readonly share?: string;
  /** A note for operators and policy programs: one line of at most 256 bytes. It is not signed. */
  readonly meta?: string | undefined;
}

export type Signature = Routes['POST /v1/sign']['result'];

export interface WriteOptions extends CallOptions {
  /** Returns when the write is safe on this host, and delivers it later. */
  readonly optimistic?: boolean;
  readonly ack?: 'local' | 'one' | 'quorum';
  /** The version that must be the newest; 0: none. */
  readonly ifVersion?: number;
  /** 16 bytes in hex. The same again, from any program, is the same write. @default random */
  readonly request?: string;
}

/** A write that a daemon has taken, or one that waits in the outbox. */
export type Written =
  | ({ readonly queued: false } & Omit<Routes['POST /v1/records/put']['result'], 'pin'> & {
        readonly pin: string | null;
      })
  | { readonly queued: true; readonly id: string; readonly address: string };

export interface Content {
  readonly address: string;
  /** Null for a value that waits in the outbox, and for what has no versions. */
  readonly version: number | null;
  readonly pin: string | null;
  /** Whether there may be something newer. */
  readonly stale: boolean;
  /** Whether it waits in the outbox. */
  readonly queued: boolean;
  readonly bytes: Uint8Array;
  /** The bytes as UTF-8. */
  readonly text: () => string;
}

export interface WatchOptions {
  /** The cursor of an event: goes on behind it. @default what is new from now on */
  readonly after?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long to go on without a daemon, ms. @default 30,000; for ever if `hybrid` */
  readonly patienceMs?: number | undefined;
}

export type WatchEvent =
  /** A new version. `conflict`: it and another one stand side by side. */
  | {
      readonly kind: 'put' | 'rm' | 'conflict';
      readonly address: string;
      readonly version: number;
      readonly pin: string | null;
      readonly cursor: string;
    }
  /** An optimistic write of this program; its version follows when a daemon has taken it. */
  | { readonly kind: 'queued'; readonly address: string; readonly id: string }
  /** It was refused, and its value is withdrawn. */
  | {
      readonly kind: 'rollback';
      readonly address: string;
      readonly id: string;
      readonly error: BzzzError;
    };

export interface EventOptions extends WatchOptions {
  /** @default true */
  readonly follow?: boolean;
  readonly kind?: string;
  readonly session?: string;
  readonly state?: string;
  readonly role?: string;
}

/** An event of a daemon. `lagged`: some before it were lost. */
export interface NodeEvent {
  readonly event: string;
  readonly data: unknown;
  /** For `after`, at the same host. */
  readonly id: string | undefined;
}

export type Health = Routes['GET /v1/health']['result'][number];
export type Metrics = Routes['GET /v1/metrics']['result'][number];

type Loose<Q> = { readonly [K in keyof Q]?: string | number | boolean | undefined };

/** What a route takes: values for its path and query, and a JSON body. */
export type RouteInput<R extends keyof Routes> = CallOptions & {
  readonly [K in Exclude<keyof Routes[R], 'result' | 'query'>]: Routes[R][K];
} & (Routes[R] extends { query: infer Q } ? { readonly query?: Loose<Q> } : unknown);

export interface Connector {
  /** A threshold signature. Text is signed as UTF-8. */
  sign(key: string, message: Uint8Array | string, options?: SignOptions): Promise<Signature>;
  /** The content at an address, never older than what this program has seen there. */
  get(address: string, options?: CallOptions): Promise<Content>;
  put(address: string, content: Uint8Array | string, options?: WriteOptions): Promise<Written>;
  /** Makes a version without content. */
  rm(address: string, options?: WriteOptions): Promise<Written>;
  /** New versions of all addresses that match a pattern. */
  watch(pattern: string, options?: WatchOptions): AsyncGenerator<WatchEvent, void, undefined>;
  /** What happens at a daemon. */
  events(options?: EventOptions): AsyncGenerator<NodeEvent, void, undefined>;
  /** Any other route that answers in JSON. */
  call<R extends keyof Routes>(route: R, input?: RouteInput<R>): Promise<Routes[R]['result']>;
  /** What the outbox holds, oldest first: writes that wait, and dead letters (`refused`). */
  pending(): Promise<readonly QueuedWrite[]>;
  /** Sends a dead letter again. */
  retry(id: string): Promise<void>;
  /** Takes a write out of the outbox. */
  drop(id: string): Promise<void>;
  /**
   * Resolves when nothing waits in the outbox; with false if the signal aborted before.
   * @throws DISK_FAILED if writes wait in an outbox that cannot be changed.
   */
  settled(signal?: AbortSignal): Promise<boolean>;
  health(): Health;
  metrics(): Metrics;
  /** Ends all that runs. What waits in the outbox stays for the next program. */
  close(): Promise<void>;
}
