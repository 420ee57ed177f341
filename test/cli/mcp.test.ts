/**
 * The MCP server behind `bzzz mcp`: JSON-RPC handling, line framing and long-running signatures.
 */
import { Readable } from 'node:stream';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { decodeField } from '../../src/base/api-input.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { type Line, MAX_LINE_BYTES, readLines } from '../../src/cli/mcp/lines.ts';
import { McpServer } from '../../src/cli/mcp/protocol.ts';
import { MAX_PENDING, McpSignRequests } from '../../src/cli/mcp/sign-requests.ts';
import { TOOLS } from '../../src/cli/mcp/tools.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { readLine } from '../../src/cli/terminal/input.ts';
import { systemClock } from '../../src/system/system.ts';

const calls: unknown[] = [];
const client = {
  invoke: ControlClient.prototype.invoke,
  unchecked: ControlClient.prototype.unchecked,
  async call(method: string, path: string, more: unknown) {
    calls.push([method, path, more]);
    if (path.endsWith('/lost/verify')) throw new BzzzError('NOT_FOUND', 'no key lost');
    return path === '/v1/records/get' ? { version: 1, bytes: '68c3a9' } : { ok: true };
  },
} as unknown as ControlClient;
const info = { version: '0.2.0', tools: TOOLS, notify: () => {} };
const server = new McpServer({
  ...info,
  call: (tool, input, signal) =>
    tool.call(client, input, { signing: new McpSignRequests(client, systemClock, 0), signal }),
});

async function ask(method: string, params?: object, id: number | null = 1) {
  const request = { jsonrpc: '2.0', method, params, ...(id === null ? {} : { id }) };
  const response = await server.handleLine(JSON.stringify(request));
  return response === undefined ? undefined : JSON.parse(response);
}
const textOf = (response: { result: { content: [{ text: string }] } }) =>
  JSON.parse(response.result.content[0].text);

describe('bzzz mcp', () => {
  it('negotiates a version and lists tools with their input schemas', async () => {
    const begun = await ask('initialize', { protocolVersion: '2025-06-18' });
    expect(begun.result).toMatchObject({
      protocolVersion: '2025-06-18',
      capabilities: { tools: {} },
    });
    expect((await ask('initialize', { protocolVersion: '1999' })).result.protocolVersion).toBe(
      '2025-11-25',
    );
    const { tools } = (await ask('tools/list')).result;
    expect(tools.map(({ name }: { name: string }) => name)).toEqual(TOOLS.map(({ name }) => name));
    expect(tools.find(({ name }: { name: string }) => name === 'sign')).toMatchObject({
      inputSchema: { type: 'object', required: ['key', 'message'] },
      annotations: { readOnlyHint: false },
    });
  });

  it('offers no tool that decrypts', () => {
    expect(TOOLS.filter(({ name, call }) => /decrypt/.test(`${name} ${call}`))).toEqual([]);
  });

  it('runs a tool and returns content as text', async () => {
    const got = await ask('tools/call', { name: 'get', arguments: { address: 'ucxl://a:b@c:d' } });
    expect(textOf(got)).toEqual({ version: 1, text: 'hé' });
    expect(calls.at(-1)).toEqual([
      ...['GET', '/v1/records/get'],
      { query: { address: 'ucxl://a:b@c:d' } },
    ]);
  });

  it('exports the address at a path', async () => {
    const query = { format: 'taproot', path: 'm/0/7', network: 'signet' };
    await ask('tools/call', { name: 'export', arguments: { key: 'deposits', ...query } });
    expect(calls.at(-1)).toMatchObject(['GET', '/v1/keys/deposits/export', { query }]);
  });

  it('returns the reason for a tool failure', async () => {
    const body = { key: 'lost', message: 'm', signature: 'ab' };
    const failed = await ask('tools/call', { name: 'verify', arguments: body });
    expect([failed.result.isError, textOf(failed)]).toMatchObject([true, { code: 'NOT_FOUND' }]);
    const wrong = await ask('tools/call', { name: 'sign', arguments: { key: 'release' } });
    expect(wrong.result).toMatchObject({ isError: true, content: [{ text: /message/ }] });
  });

  it('handles notifications and invalid requests as JSON-RPC specifies', async () => {
    expect(await ask('notifications/initialized', {}, null)).toBeUndefined();
    expect(JSON.parse((await server.handleLine('{')) ?? '')).toMatchObject({
      error: { code: -32700 },
    });
    expect(JSON.parse((await server.handleLine('[]')) ?? '')).toMatchObject({
      error: { code: -32600 },
    });
    expect(await ask('resources/list')).toMatchObject({ id: 1, error: { code: -32601 } });
    expect(await ask('tools/call', { name: 'leave' })).toMatchObject({ error: { code: -32602 } });
    expect(await ask('ping')).toEqual({ jsonrpc: '2.0', id: 1, result: {} });
  });

  it('aborts a cancelled request and sends no response', async () => {
    let begun = () => {};
    const isRunning = new Promise<void>((done) => {
      begun = done;
    });
    const patient = new McpServer({
      ...info,
      call: (_tool, _input, signal) =>
        new Promise((_done, fail) => {
          begun();
          signal.addEventListener('abort', () => fail(new Error('interrupted')));
        }),
    });
    const params = { name: 'sign', arguments: { key: 'release', message: 'm' } };
    const signing = patient.handleLine(
      JSON.stringify({ jsonrpc: '2.0', id: 'a', method: 'tools/call', params }),
    );
    await isRunning;
    const method = 'notifications/cancelled';
    const cancel = { jsonrpc: '2.0', method, params: { requestId: 'a' } };
    expect(await patient.handleLine(JSON.stringify(cancel))).toBeUndefined();
    expect(await signing).toBeUndefined();
  });
});

describe('protocol revisions', () => {
  const meta = (version: string) => ({
    _meta: {
      'io.modelcontextprotocol/protocolVersion': version,
      'io.modelcontextprotocol/clientCapabilities': {},
    },
  });

  it('a batch gets one array, without responses to its notifications', async () => {
    const notification = { jsonrpc: '2.0', method: 'notifications/initialized' };
    const batch = [{ jsonrpc: '2.0', id: 1, method: 'ping' }, notification, { id: 2 }, 7];
    expect(JSON.parse((await server.handleLine(JSON.stringify(batch))) ?? '')).toMatchObject([
      { id: 1, result: {} },
      { id: 2, error: { code: -32600 } },
      { id: null, error: { code: -32600 } },
    ]);
    expect(await server.handleLine(JSON.stringify([notification]))).toBeUndefined();
  });

  it('a batch of more than 100 messages is refused, and none of them runs', async () => {
    const before = calls.length;
    const call = { jsonrpc: '2.0', method: 'tools/call', params: { name: 'status' } };
    const batch = Array.from({ length: 101 }, (_, id) => ({ ...call, id }));
    expect(JSON.parse((await server.handleLine(JSON.stringify(batch))) ?? '')).toMatchObject({
      id: null,
      error: { code: -32600, message: 'a batch can have at most 100 messages' },
    });
    expect(calls).toHaveLength(before);
  });

  it('the response to a batch stays within the limit of a message', async () => {
    const large = new McpServer({ ...info, call: async () => 'x'.repeat(6_000_000) });
    const call = { jsonrpc: '2.0', method: 'tools/call', params: { name: 'status' } };
    const batch = [1, 2].map((id) => ({ ...call, id }));
    const line = await large.handleLine(
      JSON.stringify([...batch, { ...call, id: 3, method: 'ping' }]),
    );
    expect(line?.length).toBeLessThan(MAX_LINE_BYTES);
    expect(JSON.parse(line ?? '')).toMatchObject([
      { id: 1, result: {} },
      { id: 2, error: { message: expect.stringContaining('too large') } },
      { id: 3, result: {} },
    ]);
  });

  it('2026-07-28 needs no handshake', async () => {
    const current = meta('2026-07-28');
    expect((await ask('server/discover', current)).result).toMatchObject({
      resultType: 'complete',
      supportedVersions: expect.arrayContaining(['2026-07-28', '2024-11-05']),
      _meta: { 'io.modelcontextprotocol/serverInfo': { name: 'bzzz' } },
    });
    const called = await ask('tools/call', { ...current, name: 'status' });
    expect([called.result.resultType, textOf(called)]).toEqual(['complete', { ok: true }]);
  });

  it('an unknown revision gets the supported ones, and incomplete metadata an error', async () => {
    expect((await ask('tools/list', meta('2099-01-01'))).error).toMatchObject({
      code: -32022,
      data: { requested: '2099-01-01', supported: expect.arrayContaining(['2026-07-28']) },
    });
    expect((await ask('server/discover')).error.code).toBe(-32602);
  });
});

describe('text', () => {
  const linesOf = (...chunks: Buffer[]): Promise<Line[]> =>
    Readable.from(readLines(Readable.from(chunks))).toArray();
  const byteByByte = (text: string) => [...Buffer.from(text)].map((byte) => Buffer.of(byte));
  const answering = (result: unknown) => new McpServer({ ...info, call: async () => result });
  const STATUS = '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"status"}}';

  it('is split at line feeds only, wherever a chunk ends', async () => {
    const text = 'a\u2028b\u2029c\u0085d\r🐝';
    const lines = await linesOf(...byteByByte(`\ufeff${text}\r\n\r\n\nlast`));
    expect(lines).toEqual([{ text: `${text}\r` }, { text: 'last' }]);
    expect(await readLine(Readable.from(byteByByte('küche\r\n')))).toBe('küche');
  });

  it('is sent without any character at which a client could split lines', async () => {
    const text = 'a\u2028b\u2029c\u0085d\r\n';
    const line = (await answering(text).handleLine(STATUS)) ?? '';
    expect(line).toMatch(/^[ -~]+$/);
    expect(textOf(JSON.parse(line))).toBe(text);
  });

  it('that is not UTF-8 or too long gets an error with the id, and later lines are read', async () => {
    const latin1 = Buffer.from('{"jsonrpc":"2.0","id":"a","params":{"text":"é"}}\n', 'latin1');
    const filler = Array.from({ length: 12 }, () => Buffer.alloc(MAX_LINE_BYTES / 10, 'x'));
    const lines = await linesOf(
      latin1,
      Buffer.from('{"params":{"id":5,"text":"'),
      ...filler,
      Buffer.from(`"},"jsonrpc":"2.0","id":7}\n${STATUS}\n`),
    );
    const responses = await Promise.all(
      lines.map(({ text, defect }) => server.handleLine(text, defect)),
    );
    expect(responses.map((response) => JSON.parse(response ?? ''))).toMatchObject([
      { id: 'a', error: { code: -32700, message: expect.stringContaining('UTF-8') } },
      { id: 7, error: { code: -32600, message: expect.stringContaining('larger than') } },
      { id: 1, result: {} },
    ]);
  });

  it('that would exceed the limit of a message is reported as too large', async () => {
    const line = await answering('"'.repeat(MAX_LINE_BYTES / 4)).handleLine(STATUS);
    expect(textOf(JSON.parse(line ?? ''))).toMatchObject({ code: 'TOO_LARGE' });
  });

  it('with a lone surrogate is refused, here and in the control API', async () => {
    const before = calls.length;
    for (const [name, input] of [
      ['put', { address: 'ucxl://a:b@c:d', text: 'a\ud83d' }],
      ['sign', { key: 'release', message: '\udc1d' }],
      ['verify', { key: '\ud83d', message: 'm', signature: 'ab' }],
    ] as const) {
      const { result } = await ask('tools/call', { name, arguments: input });
      expect([result.isError, result.content[0].text]).toEqual([
        true,
        expect.stringContaining('lone surrogates'),
      ]);
    }
    expect(calls).toHaveLength(before);
    expect(() => decodeField('message', 'a\ud83d', 'utf8')).toThrow('message is not valid Unicode');
  });
});

describe('a slow signature', () => {
  afterEach(() => void vi.useRealTimers());
  const NEVER = new AbortController().signal;

  function daemon(waitMs = 1) {
    const requests: (PromiseWithResolvers<object> & { signal: AbortSignal })[] = [];
    const fake = {
      invoke: async () => [],
      until: (signal: AbortSignal) => ({
        invoke() {
          const request = { ...Promise.withResolvers<object>(), signal };
          requests.push(request);
          return request.promise;
        },
      }),
    } as unknown as ControlClient;
    return { requests, signing: new McpSignRequests(fake, systemClock, waitMs) };
  }

  it('is not shared between paths', async () => {
    const { requests, signing } = daemon();
    for (const path of [undefined, 'm', 'm/1', 'm/2'])
      await signing.sign({ key: 'k', message: 'm', path }, NEVER);
    expect(requests).toHaveLength(3);
  });

  it('is requested once, and its result is kept until a call collects it', async () => {
    const { requests, signing } = daemon();
    expect(await signing.sign({ key: 'k', message: 'm' }, NEVER)).toMatchObject({
      status: 'pending',
    });
    expect(await signing.sign({ key: 'k', message: 'm' }, NEVER)).toMatchObject({
      status: 'pending',
    });
    requests[0]?.resolve({ signature: 'ab' });
    expect(await signing.sign({ key: 'other', message: 'm' }, NEVER)).toMatchObject({
      status: 'pending',
    });
    expect(await signing.sign({ key: 'k', message: 'm' }, NEVER)).toEqual({ signature: 'ab' });
    expect(requests).toHaveLength(2);
  });

  it('reports a denial once, without asking the operators again', async () => {
    const { requests, signing } = daemon();
    await signing.sign({ key: 'k', message: 'm' }, NEVER);
    requests[0]?.reject(new BzzzError('REFUSED_BY_POLICY', 'denied'));
    await expect(signing.sign({ key: 'k', message: 'm' }, NEVER)).rejects.toThrow('denied');
    expect(requests).toHaveLength(1);
    expect(await signing.sign({ key: 'k', message: 'm' }, NEVER)).toMatchObject({
      status: 'pending',
    });
  });

  it('is withdrawn by cancelling the first call, or at the end, but not by a later call', async () => {
    const { requests, signing } = daemon();
    await expect(signing.sign({ key: 'k', message: 'first' }, AbortSignal.abort())).rejects.toThrow(
      'interrupted',
    );
    await signing.sign({ key: 'k', message: 'second' }, NEVER);
    await expect(
      signing.sign({ key: 'k', message: 'second' }, AbortSignal.abort()),
    ).rejects.toThrow('interrupted');
    expect(requests.map(({ signal }) => signal.aborted)).toEqual([true, false]);
    signing.close();
    expect(requests[1]?.signal.aborted).toBe(true);
  });

  it('is refused while too many others are pending', async () => {
    const { requests, signing } = daemon();
    await Promise.all(
      Array.from({ length: MAX_PENDING }, (_, i) =>
        signing.sign({ key: 'k', message: `${i}` }, NEVER),
      ),
    );
    await expect(signing.sign({ key: 'k', message: 'more' }, NEVER)).rejects.toMatchObject({
      code: 'BUSY',
    });
    requests[0]?.resolve({});
    await signing.sign({ key: 'k', message: '1' }, NEVER);
    expect(await signing.sign({ key: 'k', message: 'more' }, NEVER)).toMatchObject({
      status: 'pending',
    });
  });

  it('is refused beyond that limit in a burst too, and is not sent later', async () => {
    const { requests, signing } = daemon();
    const results = await Promise.allSettled(
      Array.from({ length: 300 }, (_, i) => signing.sign({ key: 'k', message: `${i}` }, NEVER)),
    );
    expect(requests).toHaveLength(MAX_PENDING);
    expect(results.slice(MAX_PENDING)).toMatchObject(
      Array.from({ length: 300 - MAX_PENDING }, () => ({ reason: { code: 'BUSY' } })),
    );
    requests[0]?.resolve({});
    await signing.sign({ key: 'k', message: '1' }, NEVER);
    expect(requests).toHaveLength(MAX_PENDING);
  });

  it('is queued in a burst of quick signatures', async () => {
    const { requests, signing } = daemon(60_000);
    const burst = Array.from({ length: MAX_PENDING + 1 }, (_, i) =>
      signing.sign({ key: 'k', message: `${i}` }, NEVER),
    );
    await vi.waitFor(() => expect(requests).toHaveLength(MAX_PENDING));
    for (const { resolve } of requests) resolve({ signature: 'ab' });
    await vi.waitFor(() => expect(requests).toHaveLength(MAX_PENDING + 1));
    requests.at(-1)?.resolve({ signature: 'cd' });
    expect((await Promise.all(burst)).at(-1)).toEqual({ signature: 'cd' });
  });

  it('sends progress only to a client that asks, and only until the response', async () => {
    vi.useFakeTimers();
    const sent: unknown[] = [];
    const slow = new McpServer({
      ...info,
      call: () => new Promise((done) => setTimeout(done, 5_000, {})),
      notify: (line) => void sent.push(JSON.parse(line).params),
    });
    const responses = [{}, { progressToken: 0 }].map((_meta, id) => {
      const params = { name: 'status', _meta };
      return slow.handleLine(JSON.stringify({ jsonrpc: '2.0', id, method: 'tools/call', params }));
    });
    await vi.advanceTimersByTimeAsync(20_000);
    await Promise.all(responses);
    expect(sent).toMatchObject([
      { progressToken: 0, progress: 2 },
      { progressToken: 0, progress: 4 },
    ]);
  });
});
