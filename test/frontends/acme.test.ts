/** The ACME front end, with the real `Api` and a stub of the ACME server. */
import { Hono } from 'hono';
import { expect, it } from 'vitest';
import { Api } from '../../src/api/api.ts';
import type { DaemonContext } from '../../src/api/core/context.ts';
import { millis } from '../../src/base/brands.ts';
import { API_BUDGETS } from '../../src/base/budgets.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { acmeEndpoint, acmeError } from '../../src/frontends/acme/daemon.ts';
import { systemClock } from '../../src/system/system.ts';

it('limits the rate of requests from each address, across all paths', async () => {
  const node = {
    roster: { status: 'member' },
    listenerCertificates: { ownerOf: () => undefined },
    acme: { handle: () => ({ status: 204 }) },
  };
  const api = new Api({
    clock: { ...systemClock, now: () => millis(0) },
    context: async () => ({ node }) as unknown as DaemonContext,
    record: () => expect.unreachable(),
    auditsReads: () => true,
  });
  const { signal } = new AbortController();
  const app = new Hono().all('/:sender/*', (c) => {
    const sender = c.req.param('sender');
    const apiRequest = (name: string) => ({
      grant: 'anyone' as const,
      sender,
      name,
      label: name,
      signal,
    });
    return acmeEndpoint({ api, apiRequest, readBody: async () => Buffer.of() }, c)
      .serve()
      .catch(acmeError);
  });
  for (let i = 0; i < API_BUDGETS.acme.rate.burst; i++)
    expect((await app.request(`/one/${i}`)).status).toBe(204);
  const refusal = await app.request('/one/directory');
  expect([refusal.status, refusal.headers.get('retry-after')]).toEqual([429, '1']);
  expect(await refusal.json()).toMatchObject({ type: 'urn:ietf:params:acme:error:rateLimited' });
  expect((await app.request('/other/directory')).status).toBe(204);
});

it('does not show clients an error that names a local file', async () => {
  const response = acmeError(new BzzzError('DISK_FAILED', 'cannot write /var/lib/bzzz/db'));
  expect(await response.json()).toMatchObject({ detail: 'the host failed with DISK_FAILED' });
});
