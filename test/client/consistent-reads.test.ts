/** Reads are consistent and writes need a quorum, unless the program asks for less. */
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { clientFixture, type TestHost } from './support.ts';

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
const CONSISTENT = { consistent: true };
const NO_QUORUM = new BzzzError('NO_QUORUM', 'too few hosts responded');

function cutOff(hosts: readonly TestHost[], healthy?: TestHost): void {
  for (const host of hosts)
    host.injectError = ({ path }) =>
      host !== healthy && path.includes('consistent=true') ? NO_QUORUM : undefined;
}

it('a read tries every host before it fails, and a stale read needs no quorum', async () => {
  const { bzzz, hosts, during } = clientFixture(3);
  await during(bzzz.put(PAGE, 'text'));
  for (const host of hosts) {
    cutOff(hosts, host);
    expect((await during(bzzz.get(PAGE))).text()).toBe('text');
  }
  cutOff(hosts);
  await expect(during(bzzz.get(PAGE))).rejects.toMatchObject({ code: 'NO_QUORUM' });
  await expect(during(bzzz.download(PAGE))).rejects.toMatchObject({ code: 'NO_QUORUM' });
  for (const options of [{ stale: true }, { consistent: false }])
    expect((await during(bzzz.get(PAGE, options))).text()).toBe('text');
});

it('the hybrid backend marks the read of a host without a quorum as stale', async () => {
  const { bzzz, hosts, during } = clientFixture(1, { backend: 'hybrid' });
  await during(bzzz.put(PAGE, 'text'));
  cutOff(hosts);
  expect(await during(bzzz.get(PAGE))).toMatchObject({ version: 1, stale: true });
  await expect(during(bzzz.get(PAGE, { stale: false }))).rejects.toMatchObject({
    code: 'NO_QUORUM',
  });
});

it('requests spell out the defaults, which are weaker in release 0.7', async () => {
  const { bzzz, hosts, during } = clientFixture(1);
  const sent: string[] = [];
  for (const host of hosts) {
    host.injectError = ({ path }) => {
      sent.push(/(?:ack|consistent|stale)=.*/.exec(path)?.[0] ?? '');
      return new BzzzError('BAD_REQUEST', 'recorded');
    };
  }
  const query = { address: PAGE };
  for (const call of [
    () => bzzz.put(PAGE, 'text'),
    () => bzzz.call('DELETE /v1/records', { query }),
    () => bzzz.get(PAGE),
    () => bzzz.call('GET /v1/records/discover', { query }),
    () => bzzz.call('DELETE /v1/records', { query: { ...query, ack: 'local' } }),
    () => bzzz.get('ucxl://leader:slurp@lab:election/current'),
  ])
    await expect(during<unknown>(call())).rejects.toThrow('recorded');
  expect(sent).toEqual([
    'ack=quorum',
    'ack=quorum',
    'consistent=true',
    'consistent=true',
    'ack=local',
    '',
  ]);
});

it('a file with conflicts is read only on request', async () => {
  const { bzzz, hosts, during } = clientFixture(1);
  const found = { address: PAGE, version: 2, pin: 'b', size: 0, bytes: '', conflicts: 1 };
  for (const host of hosts) {
    host.send = async () => ({
      status: 200,
      type: 'application/json',
      chunks: new Blob([JSON.stringify(found)]).stream(),
    });
  }
  await expect(during(bzzz.get(PAGE))).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(during(bzzz.download(PAGE))).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await during(bzzz.get(PAGE, { stale: true }))).toMatchObject({ conflicts: 1 });
});

it('`consistent` uses neither the offline cache nor the outbox', async () => {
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
