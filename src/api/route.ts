/**
 * The definition of a route of the control API. The server, the checks of requests and
 * /openapi.json are derived from these definitions in the routes-*.ts files.
 * @module
 */
import { z } from 'zod';
import type { Detail, Outcome } from '../audit/row.ts';
import type { Grant, Scope, Target } from '../auth/scope.ts';
import type { ViewOf } from '../base/api-schemas.ts';
import type { RouteName } from '../base/budgets.ts';
import { fromHex } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { NodeServices } from '../node/schemas/services.ts';

/** A checked request, as a handler gets it. */
export interface Call<Q = unknown, B = unknown> {
  readonly services: NodeServices;
  /** Path parameters by name. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: Q;
  /** The checked JSON body; undefined if the body is application/octet-stream. */
  readonly body: B;
  /** The body of a request of type application/octet-stream. */
  readonly octets: Uint8Array | undefined;
  /** The same as a stream, for routes with `inParts`. It can be read once. */
  readonly parts: AsyncIterable<Uint8Array> | undefined;
  /** The header `Idempotency-Key`, for routes that are `repeatable`. */
  readonly idempotencyKey: string | undefined;
  /** Aborts if the client disconnects. */
  readonly signal: AbortSignal;
  /** What was checked against the client's token, if it has one. */
  readonly target: Target | undefined;
  /** What the client may do, for calls whose scope depends on more than the route. */
  readonly granted: Grant;
}

/** What the audit log says of a call, beside the route's action and the names in the request. */
export interface Told {
  /** In place of the route's, where the request says which of two things it wants. */
  readonly action?: string;
  readonly outcome?: Outcome;
  readonly details?: Readonly<Record<string, Detail>>;
}

/**
 * The act of a route that changes something. `told` gets the call, which is undefined if it was
 * refused unread, and its result, which is undefined if it failed. When it returns undefined,
 * nothing is written down.
 */
interface RouteAct<C = Call, R = unknown> {
  readonly action: string;
  readonly told?: ((call: C | undefined, result: R | undefined) => Told | undefined) | undefined;
}

/** Whether the result is the whole document, or the data in an envelope of the UCXI protocol. */
type Wrapping = 'bare' | 'ucxi';

export interface Route {
  /** Method and path: its row in the budget table. */
  readonly name: RouteName;
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** Such as `/v1/keys/:name`. */
  readonly path: string;
  readonly doc: string;
  readonly scope: Scope;
  /** The key or the address that a token has to name. */
  readonly target: ((call: Call) => Target) | undefined;
  /** What the audit log gets, also for a call that is refused. Only routes that read have none. */
  readonly act: RouteAct | undefined;
  readonly query: z.ZodType;
  /** Schema of the JSON body; undefined if the request has no body. */
  readonly body: z.ZodType | undefined;
  /** Whether the body may also be application/octet-stream. */
  readonly octets: boolean;
  /**
   * Whether the handler reads octets as a stream, which may exceed the limit of other bodies. With
   * `message` only those above 1 MiB.
   */
  readonly inParts: boolean | 'message';
  /** Whether the same call twice, with one `Idempotency-Key`, is one act. */
  readonly repeatable: boolean;
  readonly response: z.ZodType;
  readonly status: 200 | 201 | 202;
  readonly wrapping: Wrapping;
  /** Whether it takes so much work that an overloaded host has it wait for its turn. */
  readonly isWork: boolean;
  readonly handle: (call: Call) => Promise<unknown>;
  /** Streams the answer to clients that accept application/octet-stream. */
  readonly stream: ((call: Call) => Promise<AsyncIterable<Uint8Array>>) | undefined;
}

/** Some scopes are for one key or address, so a route with one of them has to say which it is. */
type Scoped<Q extends z.ZodType, B extends z.ZodType> =
  | { readonly scope: Exclude<Scope, 'sign' | 'write'>; readonly target?: never }
  | {
      readonly scope: 'sign' | 'write';
      readonly target: (call: Call<z.output<Q>, z.output<B> | undefined>) => Target;
    };

type RouteSpec<Q extends z.ZodType, B extends z.ZodType, R extends z.ZodType> = Scoped<Q, B> & {
  readonly doc: string;
  /** The action alone, or with what else the audit log shall say. */
  readonly act?: string | RouteAct<Call<z.output<Q>, z.output<B>>, ViewOf<R>>;
  readonly query?: Q;
  readonly body?: B;
  readonly octets?: boolean;
  readonly inParts?: Route['inParts'];
  readonly repeatable?: boolean;
  readonly response: R;
  readonly status?: 200 | 201 | 202;
  readonly wrapping?: Wrapping;
  readonly isWork?: boolean;
  handle(call: Call<z.output<Q>, z.output<B>>): Promise<ViewOf<R>> | ViewOf<R>;
  stream?(call: Call<z.output<Q>, z.output<B>>): Promise<AsyncIterable<Uint8Array>>;
};

const noQuery = z.strictObject({});

/** Defines a route. The types of the handler's arguments and result follow from the schemas. */
export function route<R extends z.ZodType, Q extends z.ZodType, B extends z.ZodType>(
  place: RouteName,
  spec: RouteSpec<Q, B, R>,
): Route {
  const [method, path = ''] = place.split(' ');
  const { stream, target } = spec;
  return {
    name: place,
    method: method as Route['method'],
    path,
    doc: spec.doc,
    scope: spec.scope,
    target: target && ((call) => target(call as Call<z.output<Q>, z.output<B> | undefined>)),
    act: (typeof spec.act === 'string' ? { action: spec.act } : spec.act) as RouteAct | undefined,
    query: spec.query ?? noQuery,
    body: spec.body,
    octets: spec.octets ?? false,
    inParts: spec.inParts ?? false,
    repeatable: spec.repeatable ?? false,
    response: spec.response,
    status: spec.status ?? 200,
    wrapping: spec.wrapping ?? 'bare',
    isWork: spec.isWork ?? false,
    // app.ts has checked query and body with the schemas of this route.
    handle: async (call) => spec.handle(call as Call<z.output<Q>, z.output<B>>),
    stream: stream && ((call) => stream(call as Call<z.output<Q>, z.output<B>>)),
  };
}

/** A boolean query parameter: `?fresh`, `?fresh=1` and `?fresh=true` are true. */
export const flagParam = z
  .enum(['', '1', 'true', '0', 'false'])
  .default('false')
  .transform((s) => s === '' || s === '1' || s === 'true');

/** A whole number as a query parameter. */
export const countParam = (max: number) =>
  z
    .string()
    .regex(/^\d{1,15}$/)
    .transform(Number)
    .refine((n) => n <= max, { message: `at most ${max}` });

/**
 * The message to sign or verify, from a body of either type.
 * @throws BAD_REQUEST if it does not match its encoding; TOO_LARGE over 1 MiB.
 */
export function messageOf(
  call: Call,
  json: { readonly message: string; readonly encoding: 'hex' | 'base64' | 'utf8' } | undefined,
): Uint8Array {
  const bytes = call.octets ?? bytesOf('message', json?.message ?? '', json?.encoding ?? 'hex');
  if (bytes.length > LIMITS.signMessageBytes) {
    throw new BzzzError(
      'TOO_LARGE',
      `the message has ${bytes.length} bytes, at most ${LIMITS.signMessageBytes}`,
      { hint: 'sign its digest instead, such as its SHA-256' },
    );
  }
  return bytes;
}

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/;

/** Decodes a text field. @throws BAD_REQUEST that names the field. */
export function bytesOf(
  name: string,
  text: string,
  encoding: 'hex' | 'base64' | 'utf8',
): Uint8Array {
  if (encoding === 'utf8') {
    if (text.isWellFormed()) return new TextEncoder().encode(text);
    throw new BzzzError('BAD_REQUEST', `${name} is not valid Unicode text`, {
      why: 'it contains a lone surrogate, which UTF-8 cannot encode',
      hint: 'send binary data with the encoding hex or base64',
    });
  }
  const bytes =
    encoding === 'hex'
      ? fromHex(text)
      : BASE64.test(text)
        ? new Uint8Array(Buffer.from(text, 'base64'))
        : undefined;
  if (bytes === undefined) throw new BzzzError('BAD_REQUEST', `${name} is not ${encoding}`);
  return bytes;
}
