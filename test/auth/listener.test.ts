/** The HTTP listener retries a busy port, and reissues its certificate. */

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { ConnectionRateLimiter } from '../../src/auth/listener/connection-rate.ts';
import { HostNames } from '../../src/auth/listener/host-names.ts';
import { HttpListener } from '../../src/auth/listener/listener.ts';
import { loadTlsIdentity } from '../../src/auth/listener/tls-identity.ts';
import { quietLogger, testClock } from '../support/world.ts';

const DAY = 86_400_000;
const clock = testClock(Date.UTC(1970, 0, 3));
const dataDir = await mkdtemp(join(tmpdir(), 'bzzz-http-'));
const identity = await loadTlsIdentity({ dataDir });
await rm(dataDir, { recursive: true });
let listener: HttpListener | undefined;
afterEach(() => listener?.stop(0));

function listen(port: number): HttpListener {
  const names = new HostNames(
    () => [],
    () => clock.now(),
  );
  listener = new HttpListener(
    { listen: { host: '127.0.0.1', port, isPlain: false }, isShared: false },
    {
      identity: () => identity,
      names,
      rateLimiter: new ConnectionRateLimiter(),
      clock,
      log: quietLogger,
    },
  );
  return listener;
}

async function validFrom(port: number): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const { valid_from: from } = socket.getPeerCertificate();
  socket.destroy();
  return from;
}

describe('the HTTP listener', () => {
  it('binds its port as soon as another program releases it', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as AddressInfo;
    const late = listen(port);
    await late.start(() => undefined);
    expect(late.failure).toMatch(`port ${port} is already in use`);
    expect(late.warnings).toMatchObject([
      {
        id: 'http-listener',
        text: late.failure,
        remedy: 'make the address available, or change BZZZ_HTTP_LISTEN',
      },
    ]);
    other.close();
    await once(other, 'close');
    clock.advance(5_000);
    await vi.waitFor(() => expect(late.failure).toBeUndefined());
    expect(late.endpoints).toEqual([`127.0.0.1:${port}`]);
  });

  it('reissues its certificate after a clock step, and before the old one expires', async () => {
    const open = listen(0);
    await open.start((socket) => socket.destroy());
    const port = Number(open.endpoints[0]?.split(':')[1]);
    expect(await validFrom(port)).toMatch(/ 1970 /);
    clock.skew(56 * 365 * DAY);
    clock.advance(60_000);
    expect(await validFrom(port)).toMatch(/ 2025 /);
    clock.advance(366 * DAY);
    expect(await validFrom(port)).toMatch(/ 2026 /);
  });
});
