/**
 * The request and response types of each API route, derived from the daemon's operations. The
 * imports are type-only, so a command loads none of the daemon's code.
 * @module
 */
import type { IncomingMessage } from 'node:http';
import type { z } from 'zod';
import type { Operations } from '../../api/routes.ts';
import type { Upload } from '../../client/node/http-host.ts';
import type { QueryValues } from '../../client/responses.ts';

/** Method and path, such as `POST /v1/keys/:name/stop`. */
export type RouteName = keyof Operations;

export type RouteResult<Name extends RouteName> = Awaited<ReturnType<Operations[Name]['run']>>;

/** The route's JSON body. */
type RouteBody<Name extends RouteName> = Unvalidated<InputOf<Operations[Name]['body']>>;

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

export type RouteInput<Name extends RouteName> = PathParams<ParamNames<Name>> & {
  readonly query?: {
    readonly [K in keyof InputOf<Operations[Name]['query']>]?:
      | string
      | number
      | boolean
      | undefined;
  };
  readonly json?: RouteBody<Name>;
  /** A binary body, in place of `json`. */
  readonly octets?: Uint8Array | Upload;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly onProgress?: OnProgress;
  readonly timeoutMs?: number;
};

/** The input is optional unless the path has parameters. */
export type RouteArgs<Name extends RouteName> = [ParamNames<Name>] extends [never]
  ? [input?: RouteInput<Name>]
  : [input: RouteInput<Name>];

type InputOf<Schema> = Schema extends z.ZodType ? z.input<Schema> : never;

/** Widens enums to `string`: commands pass on what the user typed, and the daemon validates it. */
type Unvalidated<T> = T extends string ? string : { readonly [K in keyof T]: Unvalidated<T[K]> };

type ParamNames<Path extends string> = Path extends `${string}:${infer Rest}`
  ? Rest extends `${infer Param}/${infer Tail}`
    ? Param | ParamNames<Tail>
    : Rest
  : never;

type PathParams<Names extends string> = [Names] extends [never]
  ? { readonly params?: undefined }
  : { readonly params: Readonly<Record<Names, string>> };
