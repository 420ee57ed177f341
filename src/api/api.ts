/**
 * The single entry point from a front end (HTTP, ssh-agent) into the daemon. `invoke` applies rate
 * limits, checks the scope (the permission that the operation needs), validates the input, checks
 * that the client's token covers the key or address, sheds load, runs the operation and writes the
 * audit event, in that order. README.md in this folder describes the model.
 * @module
 */

import { type AuditEvent, REQUESTED } from '../audit/row.ts';
import { type ClientIdentity, callerOf } from '../auth/client-identity.ts';
import { checkOwner, checkTarget, type Grant } from '../auth/scope.ts';
import { NO_QUERY, validate } from '../base/api-input.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { DiskStall } from '../node/readiness/disk-stall.ts';
import { runAs } from '../system/limits/sender.ts';
import { nextTurn } from '../system/system.ts';
import { type CallRecord, isKeyAction, readEvent, writeEvent } from './audit-events.ts';
import { admitCaller } from './core/admission.ts';
import { type DaemonContext, requireNode } from './core/context.ts';
import { refuseContradiction, refuseEmpty } from './core/input-rules.ts';
import type { Call, Operation } from './core/operation.ts';
import { operationIdOf } from './core/operation-id.ts';
import { LoadShedder } from './load-shedder.ts';
import { ownerReason } from './owner-reasons.ts';
import { ApiRateLimiter, type MeteredRequest } from './rate-limiter.ts';
import { RunningRequests } from './running-requests.ts';

/** A request body in one of three forms. `value` is structured data that is not validated yet. */
export interface RequestBody {
  readonly value?: unknown;
  readonly bytes?: Uint8Array;
  readonly stream?: AsyncIterable<Uint8Array>;
  readonly streamBytes?: number | undefined;
}

/** A request that a front end has authenticated. Nothing else about it has been checked. */
export interface ApiRequest extends MeteredRequest {
  readonly grant: Grant;
  readonly identity?: ClientIdentity | undefined;
  /** Names the request in an authorization error, such as `POST /v1/keys/release/stop`. */
  readonly label: string;
  readonly params?: Call['params'];
  readonly query?: Readonly<Record<string, string>>;
  readonly idempotencyKey?: string | undefined;
  readonly onProgress?: Call['onProgress'];
  readonly batch?: Call['batch'];
  readonly noWait?: Call['noWait'];
  /** Throws if the request is malformed in the front end's protocol. Runs after the scope check. */
  checkSyntax?(): void | Promise<void>;
  /**
   * Reads the body, within the operation's size limit. It is called only for operations that have a
   * body, and only after the scope check, so an unauthorized client cannot make the daemon buffer a
   * body.
   */
  readBody?(): RequestBody | Promise<RequestBody>;
  /**
   * Reads the structured body of a refused request, with a short timeout. The audit event takes the
   * name of the signing key from it. Must not reject.
   */
  peekBody?(): Promise<unknown>;
}

export interface ApiDeps {
  readonly clock: Clock;
  /** Returns the daemon's current context. It waits while a node is being set up or opened. */
  readonly context: () => Promise<DaemonContext>;
  /** Writes an event to the audit log. Must not throw. */
  readonly record: (event: AuditEvent) => void;
  /** Returns the setting `audit.reads`. */
  readonly auditsReads: () => boolean;
}

/** How far a request got before it ended. */
interface Progress {
  /** Set as soon as reading starts. */
  body?: RequestBody;
  call?: Call;
}

/** A daemon has one instance, so all front ends share its limits. */
export class Api {
  readonly #deps: ApiDeps;
  readonly #limiter: ApiRateLimiter;
  readonly #shedder: LoadShedder;
  readonly #running = new RunningRequests();

  constructor(deps: ApiDeps) {
    this.#deps = deps;
    this.#limiter = new ApiRateLimiter(deps.clock);
    this.#shedder = new LoadShedder({ clock: deps.clock, nextTurn });
  }

  /**
   * Runs an operation for a client.
   * @param respond converts the result for the client. It runs before the audit event is written,
   * so a download that fails at its first chunk is audited as failed.
   * @throws BUSY, NO_TOKEN, UNAUTHORISED, BAD_REQUEST, NOT_INITIALISED, or the operation's error.
   */
  async invoke<Result, Response>(
    operation: Operation<Result>,
    request: ApiRequest,
    respond: (result: Result) => Response | Promise<Response>,
  ): Promise<Response> {
    try {
      await this.#limiter.admit(operation.budget, request);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.reportRejection(operation, request, error);
      throw error.withDetails({ route: request.name });
    }
    return runAs(request.sender, async () => {
      const progress: Progress = {};
      try {
        const result = await this.#run(operation, request, progress);
        const response = await respond(result);
        this.#audit(operation, request, { call: progress.call, result });
        return response;
      } catch (thrown) {
        const error = toBzzzError(thrown);
        if (error.details.alone === true) throw error;
        const rawBody = await bodyForAudit(operation, request, progress);
        const keyId = progress.call
          ? undefined
          : await this.#findKeyId(operation, request, rawBody);
        this.#audit(operation, request, { call: progress.call, rawBody, keyId, error });
        throw error;
      }
    });
  }

  /**
   * Reports a request that was rejected before rate limiting, for example by a front end's
   * concurrency limit. Only reads are audited here, because the audit log has its own limit for
   * them. Writes have no such limit, so a client could flood the log with rejected writes.
   */
  reportRejection({ auditRead }: Operation, request: ApiRequest, error: BzzzError): void {
    if (auditRead === undefined) return;
    runAs(request.sender, () => this.#audit({ auditRead }, request, { error }));
  }

  /**
   * Begins a shutdown. Expensive requests that have not started fail with DRAINING from now on.
   * Resolves when the running reads and writes have finished, or have failed after a grace period.
   */
  drain(): Promise<void> {
    const error = new BzzzError('DRAINING', 'this host is shutting down');
    this.#shedder.close(error);
    return this.#running.drain(this.#deps.clock, error);
  }

  async #run<Result>(
    operation: Operation<Result>,
    request: ApiRequest,
    progress: Progress,
  ): Promise<Result> {
    const { grant, signal } = request;
    const token = typeof grant === 'string' ? undefined : grant;
    // The scope comes first, so that a refusal reveals nothing about the rest of the request.
    const scope = admit(operation, request);
    await request.checkSyntax?.();
    const query = validate('query', operation.query ?? NO_QUERY, request.query ?? {});
    refuseEmpty('query', query);

    progress.body = {};
    if (operation.body !== undefined) progress.body = (await request.readBody?.()) ?? {};
    const { value, bytes, stream, streamBytes } = progress.body;
    const { needs = 'node' } = operation;
    const daemon = needs === 'nothing' ? undefined : await this.#deps.context();
    const isStructured = bytes === undefined && stream === undefined;
    const call: Call = {
      params: request.params ?? {},
      query,
      body: operation.body && isStructured ? validate('body', operation.body, value) : undefined,
      bytes,
      stream: stream && token ? abortable(stream, token.ended) : stream,
      streamBytes,
      onProgress: request.onProgress,
      batch: request.batch,
      // A streamed message would have to be uploaded again.
      noWait: request.noWait && stream === undefined,
      idempotencyKey: operation.retry === 'with-key' ? request.idempotencyKey : undefined,
      ...(REQUESTED.includes(operation.audit?.action ?? '') && {
        operationId: operationIdOf(value, request.query, request.identity?.operationId),
      }),
      signal,
      target: undefined,
      grant,
      caller: callerOf(grant, request.identity),
    };
    if (call.body !== undefined) {
      refuseEmpty('body', value);
      refuseContradiction(request.query ?? {}, query, value);
    }
    progress.call = call;

    // An upload can take minutes, and the token may have been revoked meanwhile.
    token?.ended.throwIfAborted();
    const context = daemon && needs === 'node' ? requireNode(daemon) : daemon;
    const stall = daemon?.node?.diskStall;
    if (scope === 'users' || (token && operation.users?.checksAll)) {
      const checked = operation.users?.check?.(context, call);
      await (checked && stall ? stall.bound(checked, STALL_GRACE_SECONDS) : checked);
    }
    const hasTarget = token !== undefined && scope !== 'read' && scope !== 'users';
    const target = hasTarget ? operation.target?.(context, call) : undefined;
    if (target !== undefined) checkTarget(grant, target);

    const abandoned = stream && new AbortController();
    const run = async (): Promise<Result> => {
      // The front end discards the rest of a failed upload, which must not pass for its end.
      const body = call.stream && abandoned && abortable(call.stream, abandoned.signal);
      try {
        const isRepeatable = operation.retry === 'always' || operation.retry === 'with-key';
        if (!isRepeatable) return await operation.run(context, { ...call, target, stream: body });
        const upload = body && abortable(body, this.#running.signal);
        const work = operation.run(context, { ...call, target, stream: upload });
        return await this.#running.track(work);
      } catch (thrown) {
        throw daemon?.node?.isClosed === true ? afterShutdown(thrown) : thrown;
      }
    };
    const handover = isReplicated(operation) ? daemon?.node?.departures.handover : undefined;
    const guarded = handover ? () => handover.guardWrite(run) : run;
    const onLate = (result: Result): void => this.#audit(operation, request, { call, result });
    const bounded = () =>
      stall === undefined
        ? guarded()
        : unlessStalled(stall, operation, grant, guarded, { abandoned, onLate });
    return operation.isExpensive ? this.#shedder.run(signal, bounded) : bounded();
  }

  async #findKeyId(
    { audit }: Operation,
    { grant }: ApiRequest,
    rawBody: unknown,
  ): Promise<string | undefined> {
    if (audit?.findKeyId === undefined || grant === 'anyone') return undefined;
    try {
      return audit.findKeyId(requireNode(await this.#deps.context()), rawBody);
    } catch {
      return undefined; // a malformed request is audited without a key
    }
  }

  #audit(
    { audit, auditRead }: Pick<Operation, 'audit' | 'auditRead'>,
    { grant, identity, params = {}, query = {} }: ApiRequest,
    ending: Pick<CallRecord, 'call' | 'rawBody' | 'keyId' | 'result' | 'error'>,
  ): void {
    // Unauthenticated clients are never audited, because they could fill the log.
    if (grant === 'anyone') return;
    const record = { grant, identity, params, rawQuery: query, ...ending };
    const event = audit && writeEvent(audit, record);
    if (event !== undefined) this.#deps.record(event);
    if (auditRead !== undefined && this.#deps.auditsReads()) {
      this.#deps.record(readEvent(auditRead, record));
    }
  }
}

const isReplicated = ({ isReplicated, scope }: Operation): boolean =>
  isReplicated ?? (scope === 'write' || scope === 'sign' || scope === 'revoke');

/** How long a request that may not need the disk can run while the disk is hung. */
const STALL_GRACE_SECONDS = 10;

/**
 * Refuses a request that would wait for a stalled disk, and fails one that is already waiting. Only
 * clients on the network can fail over, so the others are served until the disk is hung.
 * @param abandoned is aborted if the request fails.
 * @param onLate receives the result of an operation that completes after its request has failed.
 * @throws DISK_FAILED, with `details.sent: false` if nothing was started.
 */
async function unlessStalled<Result>(
  stall: DiskStall,
  operation: Operation,
  grant: Grant,
  run: () => Promise<Result>,
  {
    abandoned,
    onLate,
  }: { readonly abandoned: AbortController | undefined; readonly onLate: (result: Result) => void },
): Promise<Result> {
  const { audit, scope, isExpensive, whileStalled } = operation;
  const isSubstantial = audit !== undefined || isExpensive;
  // Any other request may still wait, for a flush or for a free thread in libuv's pool.
  const needsDisk = isSubstantial && scope !== 'read' && !whileStalled;
  const canFailOver = isExpensive && typeof grant !== 'string';
  if ((needsDisk && stall.isHung) || (canFailOver && stall.isAside))
    throw stall.error().withDetails({ sent: false });
  const work = run();
  try {
    return await stall.bound(work, needsDisk ? 0 : STALL_GRACE_SECONDS);
  } catch (thrown) {
    abandoned?.abort(thrown);
    // The request is audited as failed, which also covers a later error.
    work.then(onLate, () => undefined);
    throw thrown;
  }
}

/**
 * The API keeps serving while the node shuts down, so a request can find the store closed. That is
 * no disk failure, and the client should retry on another host.
 */
function afterShutdown(thrown: unknown): unknown {
  const { code } = toBzzzError(thrown);
  if (code !== 'DISK_FAILED' && code !== 'INTERNAL') return thrown;
  return new BzzzError('DRAINING', 'this host is shutting down', { cause: thrown });
}

/**
 * Returns the raw body of a failed request. An unread body is read only if the audit event needs
 * the key name from it.
 */
async function bodyForAudit(
  { audit, body }: Operation,
  request: ApiRequest,
  progress: Progress,
): Promise<unknown> {
  if (progress.body !== undefined) return progress.body.value;
  const mayNameKey = body && audit && isKeyAction(audit) && request.params?.name === undefined;
  return mayNameKey ? request.peekBody?.() : undefined;
}

/**
 * Passes a stream through, but throws the signal's reason if the signal aborts. It also checks
 * after the last chunk.
 */
async function* abortable(
  stream: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of stream) {
    signal.throwIfAborted();
    yield chunk;
  }
  signal.throwIfAborted();
}

/** Checks the scope. A refusal names the route in its details, as it does in its message. */
function admit(operation: Operation, { grant, name, label, query }: ApiRequest) {
  try {
    const why = operation.scope === 'owner' && grant !== 'anyone' ? ownerReason(name) : undefined;
    if (why !== undefined) checkOwner(grant, label, why);
    return admitCaller(operation, grant, label, query?.address);
  } catch (thrown) {
    throw toBzzzError(thrown).withDetails({ route: label });
  }
}
