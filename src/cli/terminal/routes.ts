/**
 * The input of a command's calls. It extends that of the client library's routes.
 * @module
 */
import type { IncomingMessage } from 'node:http';
import type { Upload } from '../../client/node/http-host.ts';
import type { QueryValues } from '../../client/responses.ts';
import type { RouteInput as LibraryInput, Routes } from '../../client/types.ts';

export type { Upload };

export type OnProgress = (phase: 'uploading' | 'replicating', bytes: number) => void;

/** The parameters of one call. `json` and `octets` are mutually exclusive. */
export interface ClientCall {
  readonly query?: QueryValues;
  readonly json?: unknown;
  readonly octets?: Uint8Array | Upload;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly timeoutMs?: number;
  /** Receives the progress of a write. Each report restarts the timeout. */
  readonly onProgress?: OnProgress;
  /** Receives the headers of a streamed response, before its first byte. */
  readonly onHeaders?: (headers: IncomingMessage['headers']) => void;
}

/** Method and path, such as `POST /v1/keys/{name}/stop`. */
export type RouteName = keyof Routes;

export type RouteInput<R extends RouteName> = Omit<
  LibraryInput<R>,
  'body' | 'signal' | 'timeoutMs'
> &
  Omit<ClientCall, 'query' | 'json' | 'onHeaders'> & {
    readonly body?: Routes[R] extends { body?: infer Body } ? Unvalidated<Body> : never;
    /** These are the names that `ClientCall` and the daemon use for `body` and `path`. */
    readonly json?: never;
    readonly params?: never;
  };

/** The input is optional unless the path has parameters. */
export type RouteArgs<R extends RouteName> = R extends `${string}{${string}`
  ? [input: RouteInput<R>]
  : [input?: RouteInput<R>];

/** Commands pass on what the user typed or omitted, and the daemon validates it. */
type Unvalidated<T> = T extends string
  ? string
  : {
      readonly [K in keyof T]: Unvalidated<T[K]> | (object extends Pick<T, K> ? undefined : never);
    };
