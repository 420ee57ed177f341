/** `bzzz mcp` with the official client SDKs. */

import { Client as ClientV2 } from '@modelcontextprotocol/client';
import { StdioClientTransport as TransportV2 } from '@modelcontextprotocol/client/stdio';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StdioClientTransport } from '@modelcontextprotocol/sdk/client/stdio.js';
import { DEFAULT_REQUEST_TIMEOUT_MSEC } from '@modelcontextprotocol/sdk/shared/protocol.js';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { SIGN_WAIT_MS } from '../../src/cli/mcp/sign-requests.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import { bzzzPath, type Cluster, until } from '../support/cluster.ts';
import { whileFrozen } from '../support/frozen.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const ME = { name: 'test', version: '1' };
const TEXT = '\ufeffone\u2028two\u2029three\u0085\r\n\0🐝 ü';

const toolResult = z.looseObject({
  isError: z.boolean().default(false),
  content: z.tuple([z.looseObject({ text: z.string() })]),
});
function documentOf(result: unknown) {
  const { isError, content } = toolResult.parse(result);
  const document = JSON.parse(content[0].text);
  expect(isError, content[0].text.slice(0, 500)).toBe(document.status === 'pending');
  return document;
}

describe('bzzz mcp, with the official SDK', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await sharedCluster();
  });

  const server = (...options: string[]) => ({
    command: bzzzPath,
    args: ['mcp', ...options],
    env: z.record(z.string(), z.string()).parse(cluster.founder.env),
  });

  async function connect(...options: string[]): Promise<Client> {
    const client = new Client(ME);
    onTestFinished(() => client.close());
    await client.connect(new StdioClientTransport(server(...options)));
    return client;
  }

  it('stores and returns any Unicode text unchanged', async () => {
    const client = await connect('--may', 'read,write');
    const address = 'ucxl://shared:notes@lab:mcp/unicode.md';
    // Long enough for a character to be split between two reads of the pipe.
    const text = TEXT + '€'.repeat(50_000);
    documentOf(await client.callTool({ name: 'put', arguments: { address, text } }));
    const got = documentOf(await client.callTool({ name: 'get', arguments: { address } }));
    expect(got.text).toBe(text);
  });

  it('reports a slow signature in time, and delivers the signature later', async () => {
    expect(SIGN_WAIT_MS).toBeLessThan(DEFAULT_REQUEST_TIMEOUT_MSEC - 10_000);
    const participants = [0, 1, 2].map((i) => cluster.node(i).peerId).join(',');
    const holders = ['--threshold', '2', '--parties', '3', '--participants', participants];
    await cluster.founder.json(['key', 'create', 'mcp-slow', ...holders]);
    const client = await connect('--may', 'read,sign', '--timeout', '2500ms');
    const call = { name: 'sign', arguments: { key: 'mcp-slow', message: TEXT } };
    const progress: unknown[] = [];
    const options = { onprogress: (one: unknown) => void progress.push(one) };
    const pending = await whileFrozen([cluster.node(1), cluster.node(2)], async () =>
      documentOf(await client.callTool(call, undefined, options)),
    );
    expect(pending).toMatchObject({
      status: 'pending',
      reason: 'the holders have not finished signing',
    });
    expect(progress).not.toEqual([]);

    const signature = await until(
      'the signature is there',
      async () => documentOf(await client.callTool(call)).signature,
    );
    const check = ['verify', 'mcp-slow', '--signature', signature];
    await cluster.founder.json([...check, '--hex', Buffer.from(TEXT).toString('hex')]);
    const sessions = await cluster.founder.get<SessionResponse[]>('/v1/sessions');
    expect(sessions.filter(({ kind, key }) => kind === 'sign' && key === 'mcp-slow')).toHaveLength(
      1,
    );
  });

  it('serves a client that speaks only revision 2026-07-28', async () => {
    const client = new ClientV2(ME, { versionNegotiation: { mode: { pin: '2026-07-28' } } });
    onTestFinished(() => client.close());
    await client.connect(new TransportV2(server()));
    const names = (await client.listTools()).tools.map(({ name }) => name);
    expect(names.filter((name) => ['status', 'sign', 'put'].includes(name))).toEqual(['status']);
    const status = documentOf(await client.callTool({ name: 'status' }));
    expect(status.peerId).toBe(cluster.founder.peerId);
  });
});
