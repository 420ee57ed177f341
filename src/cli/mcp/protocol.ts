/**
 * A Model Context Protocol server that offers tools (https://modelcontextprotocol.io/specification).
 *
 * | revision | differences that matter here |
 * | --- | --- |
 * | 2026-07-28 | no `initialize` or `ping`; each request names its revision in `_meta`; `server/discover` |
 * | 2025-11-25, 2025-06-18, 2024-11-05 | `initialize` selects the revision |
 * | 2025-03-26 | the same, and servers must accept JSON-RPC batches |
 *
 * The server keeps no session: the form of each request decides how it is answered.
 *
 * The official SDK is used only in tests. It does not accept batches, and it replaces invalid UTF-8,
 * which would change the text that is signed or stored.
 * @module
 */

import { z } from 'zod';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { jsonProblem } from '../../base/json-text.ts';
import { expectedValueText } from '../../base/schema-errors.ts';
import { limitText } from '../../base/size-text.ts';
import { type Line, MAX_LINE_BYTES, toLine } from './lines.ts';
import type { Tool } from './tools.ts';

export interface ServerInfo {
  readonly version: string;
  readonly tools: readonly Tool[];
  /** Runs a tool with validated input. The signal aborts when the client cancels the request. */
  readonly call: (tool: Tool, input: unknown, signal: AbortSignal) => Promise<unknown>;
  /** Sends a notification, given as a line without its line feed. */
  readonly notify: (line: string) => void;
}

/** The revisions that `initialize` can select, newest first. */
const HANDSHAKE_VERSIONS = ['2025-11-25', '2025-06-18', '2025-03-26', '2024-11-05'];
const VERSIONS = ['2026-07-28', ...HANDSHAKE_VERSIONS];
const META = {
  version: 'io.modelcontextprotocol/protocolVersion',
  capabilities: 'io.modelcontextprotocol/clientCapabilities',
  server: 'io.modelcontextprotocol/serverInfo',
} as const;
const CAPABILITIES = { tools: {} };
/** The tool list depends on `--may`, so clients must not cache it. */
const UNCACHED = { ttlMs: 0, cacheScope: 'private' };
const PROGRESS_MS = 2_000;
const MAX_BATCH = 100;
/**
 * Responses up to this size are sent even if the line has reached `MAX_LINE_BYTES`. Even a full
 * batch of them cannot push the line past the official SDK's limit of 10 MiB.
 */
const SMALL_RESPONSE_BYTES = 4_096;

const CODE = {
  parse: -32_700,
  request: -32_600,
  method: -32_601,
  params: -32_602,
  internal: -32_603,
  version: -32_022,
} as const;

const requestId = z.union([z.string(), z.number()]);
type RequestId = z.output<typeof requestId>;
const withId = z.looseObject({ id: requestId });
const requestParams = z.looseObject({
  _meta: z.looseObject({ progressToken: requestId.optional() }).optional(),
});
type Params = z.output<typeof requestParams>;
const request = z.looseObject({
  jsonrpc: z.literal('2.0'),
  id: requestId.optional(),
  method: z.string(),
  params: requestParams.optional(),
});
const cancelParams = z.looseObject({ requestId });
const callParams = z.looseObject({ name: z.string(), arguments: z.unknown().optional() });
const statelessMeta = z.looseObject({
  [META.version]: z.string(),
  [META.capabilities]: z.looseObject({}),
});

class RpcError extends Error {
  readonly code: number;
  readonly data: object | undefined;

  constructor(code: number, message: string, data?: object) {
    super(message);
    this.code = code;
    this.data = data;
  }
}

interface Response {
  readonly jsonrpc: '2.0';
  readonly id: RequestId | null;
  readonly result?: object;
  readonly error?: object;
}

function errorResponse(id: RequestId | null, thrown: unknown): Response {
  const { code, data } =
    thrown instanceof RpcError ? thrown : { code: CODE.internal, data: undefined };
  return { jsonrpc: '2.0', id, error: { code, message: errorText(thrown), data } };
}

/** Serializes a batch. A response that would make the line too long is replaced with an error. */
function batchLine(responses: readonly Response[]): string {
  let remaining = MAX_LINE_BYTES;
  const parts = responses.map((response) => {
    const part = toLine(response);
    const size = Buffer.byteLength(part);
    if (size > Math.max(remaining, SMALL_RESPONSE_BYTES)) {
      const message = 'the response is too large for this batch; send the request separately';
      return toLine(errorResponse(response.id, new RpcError(CODE.internal, message)));
    }
    remaining -= size;
    return part;
  });
  return `[${parts.join(',')}]`;
}

/** Handles requests concurrently, and tracks them so that the client can cancel them. */
export class McpServer {
  readonly #info: ServerInfo;
  readonly #running = new Map<RequestId, AbortController>();

  constructor(info: ServerInfo) {
    this.#info = info;
  }

  /**
   * Handles one line, which holds a message or a batch. Never throws.
   * @returns the response, or undefined for notifications and cancelled requests.
   */
  async handleLine(line: string, defect?: Line['defect']): Promise<string | undefined> {
    let parsed: unknown;
    try {
      parsed = parseLine(line, defect);
    } catch (thrown) {
      return toLine(errorResponse(idInDamaged(line), thrown));
    }
    if (!Array.isArray(parsed) || parsed.length === 0) {
      const response = await this.#respond(parsed);
      return response && toLine(response);
    }
    if (parsed.length > MAX_BATCH) {
      const error = new RpcError(CODE.request, `a batch can have at most ${MAX_BATCH} messages`);
      return toLine(errorResponse(null, error));
    }
    const responses = await Promise.all(parsed.map((message) => this.#respond(message)));
    const batch = responses.filter((response) => response !== undefined);
    return batch.length === 0 ? undefined : batchLine(batch);
  }

  async #respond(message: unknown): Promise<Response | undefined> {
    const parsedRequest = request.safeParse(message);
    if (!parsedRequest.success) {
      const error = new RpcError(CODE.request, 'not a JSON-RPC 2.0 request');
      return errorResponse(withId.safeParse(message).data?.id ?? null, error);
    }
    const { id, method, params = {} } = parsedRequest.data;
    if (id === undefined) {
      if (method === 'notifications/cancelled') this.#cancel(params);
      return undefined;
    }
    const cancelled = new AbortController();
    this.#running.set(id, cancelled);
    const stopProgress = this.#reportProgress(params._meta?.progressToken, cancelled.signal);
    try {
      const isStateless = method === 'server/discover' || META.version in (params._meta ?? {});
      const resultOf = isStateless ? statelessResult : handshakeResult;
      const result = await resultOf(method, params, this.#info, cancelled.signal);
      return cancelled.signal.aborted ? undefined : { jsonrpc: '2.0', id, result };
    } catch (thrown) {
      return errorResponse(id, thrown);
    } finally {
      stopProgress();
      this.#running.delete(id);
    }
  }

  #cancel(params: unknown): void {
    const parsedRequest = cancelParams.safeParse(params);
    if (parsedRequest.success) this.#running.get(parsedRequest.data.requestId)?.abort();
  }

  /**
   * Reports the seconds waited, if the client asked for progress. Returns a function that stops the
   * reports.
   */
  #reportProgress(progressToken: RequestId | undefined, cancelled: AbortSignal): () => void {
    if (progressToken === undefined) return () => {};
    let progress = 0;
    const timer = setInterval(() => {
      if (cancelled.aborted) return;
      progress += PROGRESS_MS / 1_000;
      const params = { progressToken, progress, message: `waiting for ${progress} s` };
      this.#info.notify(toLine({ jsonrpc: '2.0', method: 'notifications/progress', params }));
    }, PROGRESS_MS);
    return () => clearInterval(timer);
  }
}

function parseLine(line: string, defect: Line['defect']): unknown {
  if (defect === 'encoding') throw new RpcError(CODE.parse, 'the message is not valid UTF-8');
  if (defect === 'size') {
    throw new RpcError(CODE.request, `the message is larger than ${limitText(MAX_LINE_BYTES)}`);
  }
  try {
    return JSON.parse(line);
  } catch (thrown) {
    throw new RpcError(CODE.parse, `the message is not valid JSON: ${jsonProblem(thrown)}`);
  }
}

const ID = String.raw`"id"\s*:\s*(-?\d{1,15}|"[\w.:-]{1,100}")`;
const VERSION_FIELD = String.raw`"jsonrpc"\s*:\s*"2\.0"`;
const LEADING_ID = new RegExp(String.raw`^\s*\{\s*(?:${VERSION_FIELD}\s*,\s*)?${ID}\s*,`);
const TRAILING_ID = new RegExp(String.raw`${ID}\s*(?:,\s*${VERSION_FIELD}\s*)?\}\s*$`);

/**
 * Extracts the id of an unparsable request. Only the first and last fields are checked, because
 * SDKs put the id there. Without the id, the client could not match the error to its request and
 * would time out.
 */
function idInDamaged(line: string): RequestId | null {
  const id = (LEADING_ID.exec(line) ?? TRAILING_ID.exec(line))?.[1];
  if (id === undefined) return null;
  return id.startsWith('"') ? id.slice(1, -1) : Number(id);
}

const serverInfo = ({ version }: ServerInfo): object => ({ name: 'bzzz', version });
const unknownMethod = (method: string): RpcError =>
  new RpcError(CODE.method, `unknown method ${method}`);

/** Handles a request under the revisions up to 2025-11-25. */
async function handshakeResult(
  method: string,
  params: Params,
  info: ServerInfo,
  signal: AbortSignal,
): Promise<object> {
  switch (method) {
    case 'initialize':
      return {
        protocolVersion:
          HANDSHAKE_VERSIONS.find((one) => one === params.protocolVersion) ?? HANDSHAKE_VERSIONS[0],
        capabilities: CAPABILITIES,
        serverInfo: serverInfo(info),
      };
    case 'tools/list':
      return { tools: info.tools.map(describeTool) };
    case 'tools/call':
      return callTool(params, info, signal);
    case 'ping':
      return {};
    default:
      throw unknownMethod(method);
  }
}

/** Handles a request under revision 2026-07-28. */
async function statelessResult(
  method: string,
  params: Params,
  info: ServerInfo,
  signal: AbortSignal,
): Promise<object> {
  const requested = params._meta?.[META.version];
  if (typeof requested === 'string' && !VERSIONS.includes(requested)) {
    const data = { supported: VERSIONS, requested };
    throw new RpcError(CODE.version, `unsupported protocol version ${requested}`, data);
  }
  if (!statelessMeta.safeParse(params._meta).success) {
    throw new RpcError(CODE.params, `_meta must contain ${META.version} and ${META.capabilities}`);
  }
  const common = { resultType: 'complete', _meta: { [META.server]: serverInfo(info) } };
  switch (method) {
    case 'server/discover':
      return { ...common, ...UNCACHED, supportedVersions: VERSIONS, capabilities: CAPABILITIES };
    case 'tools/list':
      return { ...common, ...UNCACHED, tools: info.tools.map(describeTool) };
    case 'tools/call':
      return { ...common, ...(await callTool(params, info, signal)) };
    default:
      throw unknownMethod(method);
  }
}

function describeTool({ name, doc, input, kind }: Tool): object {
  const { $schema: _, ...inputSchema } = z.toJSONSchema(input, { io: 'input' });
  const isRead = kind === 'read';
  // Neither a signature nor a new version destroys anything.
  const annotations = { readOnlyHint: isRead, destructiveHint: false, openWorldHint: false };
  return { name, description: doc, inputSchema, annotations };
}

/** A tool's failure is a result with `isError`, so that the assistant sees the reason. */
async function callTool(params: Params, info: ServerInfo, signal: AbortSignal): Promise<object> {
  const parsedRequest = callParams.safeParse(params);
  const tool = info.tools.find(({ name }) => name === parsedRequest.data?.name);
  if (tool === undefined)
    throw new RpcError(CODE.params, `unknown tool ${parsedRequest.data?.name}`);
  const input = tool.input.safeParse(parsedRequest.data?.arguments ?? {});
  if (!input.success) {
    const [issue] = input.error.issues;
    const wants =
      issue === undefined ? '' : `${issue.path.join('.')}: expected ${expectedValueText(issue)}`;
    return { isError: true, content: [{ type: 'text', text: `${tool.name}: ${wants}` }] };
  }
  try {
    const result = await info.call(tool, input.data, signal);
    const text = JSON.stringify(result);
    if (Buffer.byteLength(toLine(text)) > MAX_LINE_BYTES) {
      throw new BzzzError('TOO_LARGE', 'the result is too large for an MCP message', {
        hint: 'use the command line, for example `bzzz get ADDRESS`',
      });
    }
    const content = [{ type: 'text', text }];
    return tool.isError?.(result) === true ? { isError: true, content } : { content };
  } catch (thrown) {
    const { code, message, why, hint } = toBzzzError(thrown);
    const text = JSON.stringify({ code, message, why, try: hint });
    return { isError: true, content: [{ type: 'text', text }] };
  }
}
