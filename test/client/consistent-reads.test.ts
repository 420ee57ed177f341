/** The library's option `consistent`. */
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { clientFixture, type TestHost } from './support.ts';

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
const CONSISTENT = { consistent: true };
const OLD_DAEMON = new BzzzError('BAD_REQUEST', 'invalid query: unknown parameter consistent', {
  details: { field: '', wants: 'no field named consistent' },
});

it.each([
  ['NO_QUORUM', new BzzzError('NO_QUORUM', 'too few hosts responded')],
  ['NOT_SUPPORTED', OLD_DAEMON],
])('tries every host before it fails with %s', async (code, error) => {
  const { bzzz, hosts, during } = clientFixture(3);
  await during(bzzz.put(PAGE, 'text'));
  const refuseExcept = (healthy?: TestHost): void => {
    for (const host of hosts)
      host.injectError = ({ path }) =>
        host !== healthy && path.includes('consistent') ? error : undefined;
  };
  for (const host of hosts) {
    refuseExcept(host);
    expect((await during(bzzz.get(PAGE, CONSISTENT))).text()).toBe('text');
  }
  refuseExcept();
  await expect(during(bzzz.get(PAGE, CONSISTENT))).rejects.toMatchObject({ code });
  await expect(during(bzzz.download(PAGE, CONSISTENT))).rejects.toMatchObject({ code });
  expect((await during(bzzz.get(PAGE, { consistent: false }))).text()).toBe('text');
});

it('uses neither the offline cache nor the outbox', async () => {
  const { bzzz, hosts, during } = clientFixture(1, { backend: 'hybrid' });
  const unreachable = { code: 'DAEMON_UNREACHABLE' };
  await during(bzzz.put(PAGE, 'cached'));
  for (const host of hosts) host.mode = 'down';
  expect((await during(bzzz.get(PAGE))).text()).toBe('cached');
  await expect(during(bzzz.get(PAGE, CONSISTENT))).rejects.toMatchObject(unreachable);
  await during(bzzz.put(PAGE, 'queued'));
  expect((await during(bzzz.get(PAGE))).text()).toBe('queued');
  await expect(during(bzzz.get(PAGE, CONSISTENT))).rejects.toMatchObject(unreachable);
});
