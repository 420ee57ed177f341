/**
 * Defines operations and their HTTP bindings. An operation is one thing that a client can ask the
 * daemon to do. It declares its scope (the permission that it needs), its budget (size and rate
 * limits), its input schemas and its action name in the audit log. `Api.invoke` enforces these for
 * every front end, such as HTTP and ssh-agent. It also tells clients how to retry it, and how to trust
 * its response. A binding adds what only HTTP needs: method, path, status and response envelope.
 * @module
 */
import type { z } from 'zod';
import type { READ_ACTIONS } from '../../audit/recorder.ts';
import type { Detail, Outcome } from '../../audit/row.ts';
import type { Grant, Scope, Target, UserScope } from '../../auth/scope.ts';
import type { ViewOf } from '../../base/api-schemas.ts';
import type { Budget } from '../../base/budgets.ts';
import type { Retry } from '../../client/declarations.ts';
import type { Evidence } from '../../mpc/policy/guard.ts';
import type { DaemonContext, NodeContext } from './context.ts';
import type { Trust } from './trust.ts';

/** The validated input of an operation. */
export interface Call<Query = unknown, Body = unknown> {
  /** Identifies the resource: a key's `name`, a session's `id`, and so on. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: Query;
  /** The structured body. It is undefined if the client sent `bytes` or `stream` instead. */
  readonly body: Body;
  /** A binary body that was read into memory. */
  readonly bytes: Uint8Array | undefined;
  /** A binary body that is still arriving. It can be read once. */
  readonly stream: AsyncIterable<Uint8Array> | undefined;
  /** The length of `stream`, if the client declared it. */
  readonly streamBytes?: number | undefined;
  /** Tells the client how many bytes of its content have been replicated, if it asked for that. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
  /** Makes a retry return the result of the first attempt. Set only if `retry` is `with-key`. */
  readonly idempotencyKey: string | undefined;
  /** Set for a request of a batch. `evidence` is a signed request that it shares with others. */
  readonly batch?: { readonly evidence?: Evidence | undefined } | undefined;
  /** Whether to refuse the request if it would wait for approvers. */
  readonly noWait?: boolean | undefined;
  /** Correlates the audit entries of a signature or decryption (operation-id.ts). */
  readonly operationId?: string;
  /** Aborts if the client disconnects, or its token is revoked or expires. */
  readonly signal: AbortSignal;
  /** The key or address that was checked against the caller's token, if the caller has one. */
  readonly target: Target | undefined;
  /** The caller's rights, for operations whose required scope depends on the node's state. */
  readonly grant: Grant;
  /** Names the caller to other hosts, such as `token alice`. It gives no rights. */
  readonly caller: string;
}

/** Overrides and additions for an audit event. */
export interface AuditDescription {
  readonly action?: string;
  readonly key?: string | undefined;
  readonly outcome?: Outcome;
  readonly details?: Readonly<Record<string, Detail>>;
}

/** Audits every call, including refused and failed ones. */
export interface WriteAudit<C = Call, Result = unknown> {
  readonly action: string;
  /**
   * @param call undefined if the request was refused before its input was validated.
   * @param result undefined if the call failed.
   * @returns undefined to write no event.
   */
  describe?(call: C | undefined, result: Result | undefined): AuditDescription | undefined;
  /**
   * Finds the key of a request that names none, and was refused before its input was validated.
   * It may throw if the body is malformed.
   */
  findKeyId?(context: NodeContext, rawBody: unknown): string | undefined;
  /** The fields of an error's details to copy into the event. @default ['rule'] */
  readonly errorDetails?: readonly string[];
}

/** The context that `run` receives for each value of `needs`. */
interface Contexts {
  node: NodeContext;
  daemon: DaemonContext;
  nothing: undefined;
}

/**
 * A token can restrict `sign`, `revoke` and `write` to certain keys or addresses, so operations
 * with those scopes must name their target. The key of a `decrypt` operation follows from the
 * ciphertext, so its `run` checks the token with `coveredKeys` instead.
 */
type Authorization<Context, C> =
  | { readonly scope: Exclude<Scope, 'sign' | 'revoke' | 'write'>; readonly target?: undefined }
  | {
      readonly scope: 'sign' | 'revoke' | 'write';
      /** Returns the key or address that the caller's token must cover. */
      target(context: Context, call: C): Target;
    }
  | {
      readonly scope: 'read';
      /** A token without `read` may call the operation if it has this scope for the target. */
      readonly keyScope: KeyScope;
      target(context: Context, call: C): Target;
    };

type KeyScope = 'sign' | 'decrypt';

/** Admits users who lack an operation's scope, but have a narrower permission. */
export interface UserAccess<Context, C> {
  readonly with: UserScope;
  /** Throws unless the permission covers the request. A listing filters its result instead. */
  check?(context: Context, call: C): void | Promise<void>;
  /** Runs `check` even for callers who have the operation's scope. */
  readonly checksAll?: true;
}

interface Properties<Query, Body, Response, Needs> {
  /** The summary in the OpenAPI document. */
  readonly summary?: string;
  /** The behavior that the summary and the schemas leave out, for the OpenAPI document. */
  readonly description?: string;
  /** Size and rate limits. */
  readonly budget: Budget;
  /** When a client may send the request again, or to another host. */
  readonly retry: Retry;
  readonly trust: Trust;
  /**
   * What must be running for the operation to work. With `node`, it fails with NOT_INITIALISED
   * until the host has joined a cluster. With `daemon`, it also works before the host has joined,
   * but waits while the node is being opened. With `nothing`, it never waits.
   * @default 'node'
   */
  readonly needs?: Needs;
  /** Whether administrators may call it on a host that has conflicting access lists. */
  readonly whileForked?: boolean;
  /** Whether to try the operation even if the disk is hung, because it takes effect without it. */
  readonly whileStalled?: boolean;
  /** Audits calls under this action while the setting `audit.reads` is on. */
  readonly auditRead?: (typeof READ_ACTIONS)[number];
  /** Whether the operation is queued while the daemon is overloaded (load shedding). */
  readonly isExpensive?: boolean;
  /** Whether the operation waits for a lock. It must not use up the slots that the lock's owner needs. */
  readonly isWaiting?: boolean;
  /**
   * Whether the operation adds to replicated state, so that a host refuses it while it leaves the
   * cluster. The scopes `write`, `sign` and `revoke` imply it.
   */
  readonly isReplicated?: boolean;
  /** Whether the request or the result has a plaintext. HTTP caches must not store it. */
  readonly isSecret?: boolean;
  /** Schema of the named string options. By default there are none. */
  readonly query?: Query;
  /** Schema of the structured body. By default there is no body. */
  readonly body?: Body;
  /**
   * Accepts a binary body in place of the structured one. `buffer` delivers it as `Call.bytes`,
   * `stream` as `Call.stream` unless it is small, and `message` as bytes up to 1 MiB and as a stream above that.
   */
  readonly binary?: 'buffer' | 'stream' | 'message';
  /** Schema of the result, if it is JSON. It gives types and documentation, and is not enforced. */
  readonly response?: Response;
}

type Schema = z.ZodType | undefined;
type Parsed<S extends Schema> = S extends z.ZodType ? z.output<S> : undefined;
type CallOf<Query extends Schema, Body extends Schema> = Call<Parsed<Query>, Parsed<Body>>;
type ResultOf<Response extends Schema, Other> = Response extends z.ZodType
  ? ViewOf<Response>
  : Other;

/** An operation as `invoke` and the front ends see it. */
export interface Operation<
  Result = unknown,
  Query extends Schema = Schema,
  Body extends Schema = Schema,
> extends Properties<Query, Body, Schema, keyof Contexts> {
  readonly scope: Scope;
  readonly keyScope?: KeyScope;
  readonly users?: UserAccess<unknown, Call>;
  readonly audit?: WriteAudit;
  target?(context: unknown, call: Call): Target;
  run(context: unknown, call: Call): Result | Promise<Result>;
}

/** Defines an operation. The types of the handler's input and result follow from the schemas. */
export function operation<
  Query extends Schema = undefined,
  Body extends Schema = undefined,
  Response extends Schema = undefined,
  Needs extends keyof Contexts = 'node',
  Other = unknown,
>(
  spec: Properties<Query, Body, Response, Needs> &
    Authorization<Contexts[Needs], CallOf<Query, Body>> & {
      readonly users?: UserAccess<Contexts[Needs], CallOf<Query, Body>>;
      /** The audit action. Every operation that changes something must have one. */
      readonly audit?: string | WriteAudit<CallOf<Query, Body>, ResultOf<Response, Other>>;
      run(
        context: Contexts[Needs],
        call: CallOf<Query, Body>,
      ): ResultOf<Response, Other> | Promise<ResultOf<Response, Other>>;
    },
): Operation<ResultOf<Response, Other>, Query, Body> {
  const audit = typeof spec.audit === 'string' ? { action: spec.audit } : spec.audit;
  // `invoke` supplies the context that `needs` names, and validates the call against the schemas.
  return { ...spec, audit } as Operation<ResultOf<Response, Other>, Query, Body>;
}

/** Exposes an operation over HTTP, with a JSON response. */
export interface HttpBinding {
  readonly operation: Operation;
  /** @default 200 */
  readonly status?: 201 | 202;
  /** Wraps results and errors in the JSON envelope of UCXI, the API for `ucxl://` addresses. */
  readonly envelope?: 'ucxi';
}

/** Bindings by method and path. The first path that matches a request wins. */
export type RouteTable = Readonly<Record<`${'GET' | 'POST' | 'DELETE'} /${string}`, HttpBinding>>;
