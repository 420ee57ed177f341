/** An error response that is not in the daemon's format keeps its status and text. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { decodeError } from '../../src/client/responses.ts';
import { connect } from '../../src/daemon/connector.ts';

it.each([
  [413, 'TOO_LARGE'],
  [429, 'BUSY'],
  [502, 'DAEMON_UNREACHABLE'],
  [504, 'DAEMON_UNREACHABLE'],
])('an HTML page with status %i becomes %s', (status, code) => {
  expect(decodeError(status, '<html><body>nginx</body></html>')).toMatchObject({
    code,
    message: expect.stringContaining('proxy'),
    why: `HTTP status ${status}: nginx`,
    details: { httpStatus: status },
  });
});

it("the daemon's own error with such a status is kept", () => {
  expect(decodeError(503, '{"error":{"code":"BUSY","message":"busy"}}').code).toBe('BUSY');
});

it.each([
  [404, '<html><title>Not Found</title><style>p {}</style>', 'BAD_REQUEST', '404: Not Found'],
  [403, '{"message":"denied"}', 'BAD_REQUEST', '403: {"message":"denied"}'],
  [400, '{"error":', 'BAD_REQUEST', '400: {"error":'],
  [400, 'null', 'BAD_REQUEST', '400: null'],
  [401, '\x1b[2Jno\r\n\u202eentry\x07', 'BAD_REQUEST', '401: [2Jno entry'],
  [500, '', 'DAEMON_UNREACHABLE', '500'],
  [500, 'x'.repeat(10_000), 'DAEMON_UNREACHABLE', `500: ${'x'.repeat(199)}…`],
])('shows the text of foreign response %#', (status, body, code, shown) => {
  expect(decodeError(status, body)).toMatchObject({
    code,
    message: `unexpected response with HTTP status ${shown}`,
  });
});

it('names the token settings if the daemon refuses plain HTTP', () => {
  expect(decodeError(400, 'remote clients must use HTTPS on this port\n')).toMatchObject({
    code: 'NO_TOKEN',
    hint: expect.stringContaining('RUSTLE_TOKEN_FILE'),
  });
});

it.each([301, 404])('every kind of request reports a page with status %i', async (status) => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-proxy-'));
  const socketPath = join(home, 'socket');
  const server = createServer((_, response) => response.writeHead(status).end('elsewhere'));
  await once(server.listen(socketPath), 'listening');
  const library = connect({ endpoints: [socketPath], backend: 'real' });
  const cli = new ControlClient({ socketPath, timeoutMs: 30_000 });
  onTestFinished(async () => {
    await library.close();
    server.close();
    rmSync(home, { recursive: true });
  });
  const requests = [
    () => library.get('ucxl://shared:notes@lab:page/a.md'),
    () => library.sign('release', 'message'),
    () => cli.call('GET', '/v1/status'),
    () => cli.octets('GET', '/v1/records/content', {}).next(),
  ];
  for (const request of requests) {
    await expect(request()).rejects.toThrow(`HTTP status ${status}: elsewhere`);
  }
});
