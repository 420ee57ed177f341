/** What `rm --purge` asks of the daemon, and what it reports. */

import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { matchesPattern } from '../../src/client/addresses.ts';
import { connect } from '../../src/client/node/connect.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

const at = (path: string): string => `ucxl://shared:files@bzzz:root/${path}`;
const run = (...args: string[]) =>
  inProcess(['rm', '--purge', ...args], { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

let h: Harness;
let purged: string[];
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());

/** `old/a` and `old/b` are deleted and have the same content. `note` shares its content with `copy`. */
beforeEach(() => {
  purged = [];
  const time = new Date(0).toISOString();
  h.node.set('discover', async (pattern, { removed }) => ({
    found: ['old/a', 'old/b']
      .map((path) => ({ address: at(path), version: 2, pin: null, time, writer: PEER_A }))
      .filter(({ address }) => removed === true && matchesPattern(pattern, address)),
    partial: false,
    unasked: [],
    next: null,
  }));
  const twins = new Map([
    [at('old/a'), at('old/b')],
    [at('old/b'), at('old/a')],
    [at('note'), at('copy')],
  ]);
  h.node.set('purge', async (address) => {
    purged.push(address);
    const addresses = [twins.get(address)!].filter((twin) => !purged.includes(twin));
    const kept = addresses.length === 0 ? [] : [{ pin: 'bafkreia', addresses }];
    const hosts = { erased: [PEER_A], pending: [PEER_B] };
    return { address, version: 3, versions: 1, contents: 1 - kept.length, kept, ...hosts };
  });
});

it('reports pending hosts, snapshots, and the files that keep the content', async () => {
  const { code, stdout, stderr } = await run('note');
  expect([code, purged]).toEqual([0, [at('note')]]);
  expect(stdout).toMatch(/^pending .*\nsnapshots +existing snapshots still have the content$/m);
  expect(stdout).toContain('check with `bzzz rm --purge note --if-version 3`');
  expect(stderr).toMatch(/not erased, because it is also in a version of copy/);
});

it('purges the deleted files of a directory, and does not warn about content they share', async () => {
  const { code, stdout, stderr } = await run('-r', 'old');
  expect([code, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(/^purged +2 versions of 2 files\nerased on /);
});

it('waits for a rate limit, as the other commands for directories do', async () => {
  h.node.set('purge', async (address) => {
    if (purged.push(address) === 1)
      throw new BzzzError('BUSY', 'too fast', { details: { waitMs: 1 } });
    const hosts = { erased: [PEER_A], pending: [] };
    return { address, version: 3, versions: 1, contents: 1, kept: [], ...hosts };
  });
  const { code, stdout } = await run('-r', 'old');
  expect([code, purged.length]).toEqual([0, 3]);
  expect(stdout).toContain('2 versions of 2 files');
});

it('is available in the client library', async () => {
  const bzzz = connect({ endpoints: [h.path], backend: 'real', outbox: join(h.dir, 'outbox') });
  expect(await bzzz.purge(at('note'))).toMatchObject({ version: 3, pending: [PEER_B] });
  await bzzz.close();
  const mock = connect({ backend: 'mock' });
  const written = await mock.put(at('note'), 'secret');
  expect(await mock.purge(at('note'))).toMatchObject({ version: 2, versions: 1, contents: 1 });
  await expect(mock.get(at('note'))).rejects.toMatchObject({ code: 'GONE' });
  await expect(mock.get(written.queued ? '' : written.pin!)).rejects.toThrow('nothing is stored');
  await mock.close();
});

it.each([
  [['note', '--yes', 'other'], 'does not match the name of the file'],
  [['old'], 'bzzz rm -r --purge old/'],
  [['-r', '/'], 'it is the root of the file store'],
  [['note', '--request', '1'], '--request cannot be used with --purge'],
  [['-r', 'old', '--if-version', '1'], '--if-version cannot be used with a directory'],
  [['--list'], 'needs the path'],
  [[`bafkrei${'a'.repeat(52)}`], 'needs the path'],
])('purges nothing for %j', async (args, message) => {
  const { code, stderr } = await run(...args);
  expect([code, stderr, purged]).toEqual([2, expect.stringContaining(message), []]);
});
