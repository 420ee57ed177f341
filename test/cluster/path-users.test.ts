/** The real clients work for a user who may use only one directory, and no bare content hashes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect, readTokens } from '../../src/daemon/connector.ts';
import { FILE_ROOT } from '../../src/ucxl/file-paths.ts';
import { bzzzPath, Cluster, run } from '../support/cluster.ts';
import { type TestUser, Users } from '../support/users.ts';

let cluster: Cluster;
let bob: TestUser;

beforeAll(async () => {
  cluster = await Cluster.start(1);
  bob = (await Users.init(cluster, { bob: { may: ['write:docs/', 'unseal:docs/'] } })).get('bob');
});
afterAll(() => cluster?.stop());

test('an encrypted file is edited, and copied with its directory', async () => {
  await bob.json(['put', 'docs/secret', '-', '--for', 'n1'], 'old\n');
  const env = { ...bob.env, VISUAL: 'sed -i s/old/new/' };
  const edited = await run(bzzzPath, ['edit', 'docs/secret', '--json'], { env });
  expect(JSON.parse(edited.stdout)).toMatchObject({
    version: 2,
    readers: [cluster.founder.peerId],
  });
  await bob.json(['get', 'docs', '--out', 'copy']);
  expect(readFileSync(join(bob.home, 'copy/secret'), 'utf8')).toBe('new\n');
});

test('the library downloads an earlier version', async () => {
  const client = connect({ tokens: await readTokens(bob.file), outbox: join(bob.home, 'outbox') });
  try {
    for (const text of ['one', 'two']) await client.put(`${FILE_ROOT}/docs/page`, text);
    let text = '';
    for await (const chunk of (await client.download(`${FILE_ROOT}/*~1/docs/page`)).chunks)
      text += Buffer.from(chunk);
    expect(text).toBe('one');
  } finally {
    await client.close();
  }
});
