/** The commands that drop versions, store values that expire, and take locks. */
import { beforeAll, expect, it } from 'vitest';
import type { TestNode } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let n1: TestNode;
let n2: TestNode;
beforeAll(async () => {
  const cluster = await sharedCluster();
  [n1, n2] = [cluster.node(0), cluster.node(1)];
  await type(n1, 'echo idle > page.md');
});

/** Other files of the shared cluster use the guide's directory. */
const guide = (name: string): string => steps(name, { handbook: 'kept' });
const put = (path: string, text: string, ...flags: string[]) =>
  n1.json<{ version: number }>(['put', path, '-', ...flags], text);
const versions = async (path: string): Promise<number[]> =>
  (await n2.json<{ version: number }[]>(['history', path])).map(({ version }) => version);

it('keeps the number of versions that a write has set, and explains the dropped ones', async () => {
  await type(n1, steps('versions:put-keep').replace('10', '2'));
  const path = 'status/build.txt';
  const time = new Date().toISOString();
  for (const text of ['2\n', '3\n', '4\n']) await put(path, text);
  expect(await versions(path)).toEqual([3, 4]);
  expect((await n2.cli(['history', path])).stderr).toBe('the versions before 3 were dropped\n');
  expect((await n2.cli(['resolve', path])).stdout).toMatch(/^keeps +2 versions$/m);
  expect((await n2.cli(['diff', path])).stdout).toMatch(/^-3\n\+4$/m);
  for (const args of [
    ['get', path, '--at', '1'],
    ['get', path, '--at', time],
    ['diff', path, '--to', '3'],
    ['get', 'status/', '--at', time, '--out', `${n2.home}/status`],
  ]) {
    const stderr = expect.stringContaining('was dropped');
    expect(await n2.cli(args), args.join(' ')).toMatchObject({ code: 4, stderr });
  }
  await type(n2, `EDITOR='sed -i s/4/5/' bzzz edit ${path}`);
  expect(await versions(path)).toEqual([4, 5]);
  expect((await n1.cli(['put', path, '-', '--if-version', '1'], 'late')).code).toBe(8);
});

it('compacts a directory with its deleted files, but the root only by name', async () => {
  for (const path of ['kept/page.md', 'kept/page.md', 'kept/old.md']) await put(path, path);
  await n1.json(['rm', 'kept/old.md']);
  expect((await n1.cli(['compact', '/', '--keep', '1'])).code).toBe(2);
  expect((await n1.cli(['compact', 'kept', '--keep', '1', '--yes', 'other'])).code).toBe(2);
  expect(await versions('kept/page.md')).toEqual([1, 2]);
  expect(await type(n1, guide('versions:compact'))).toMatch(/^kept\/: 2 files compacted$/m);
  expect([await versions('kept/page.md'), await versions('kept/old.md')]).toEqual([[2], [3]]);
  const all = await n1.json(['compact', 'kept/page.md', '--keep', 'all']);
  expect(all).toMatchObject({ path: 'kept/page.md', keep: 'all', version: 2 });
});

it('writes the unchanged files of a directory again only to change their lifetime', async () => {
  const copied = (path: string, flags: string) =>
    type(n1, `mkdir -p tree; echo a > tree/a; bzzz put ${path} --file tree ${flags}`);
  expect(await copied('tree', '')).toContain('1 file copied');
  expect(await copied('tree', '--keep 3')).toContain('1 file copied');
  expect(await copied('tree', '--keep 3')).toContain('1 unchanged');
  const encrypted = `--ttl 1h --for ${n1.name}`;
  for (const _ of [1, 2]) expect(await copied('beats', encrypted)).toContain('1 file copied');
  expect(await n1.json(['resolve', 'beats/a'])).toMatchObject({ ttlMs: 3_600_000, version: 2 });
  expect((await n1.cli(['ls', 'beats', '--values'])).stdout).toMatch(/beats\/a {2}\(encrypted\)$/m);
});

it('lists values, and watches them expire from the cursor of the listing', async () => {
  expect(await type(n1, steps('versions:ttl'))).toMatch(/ workers\/attic {2}= idle$/m);
  const [list, watch] = steps('coordinate:watch-command', { workers: 'kept' }).trim().split('\n');
  await type(n2, `${list}`);
  await put('kept/beat', 'alive', '--ttl', '1s');
  const wait = 'until grep -q expired seen; do sleep 0.1; done; kill $!; cat seen';
  expect(await type(n2, `: > seen; ${watch} >> seen &\n${wait}`)).toMatch(
    /^rm +2 {2}kept\/beat {2}expired/m,
  );
  expect((await n1.cli(['get', 'kept/beat'])).code).toBe(4);
});

it('runs programs one at a time, and frees the lock of a killed command', async () => {
  const log = `${n1.home}/lock.log`;
  const program = `echo $BZZZ_LOCK_TOKEN >> ${log}; sleep 0.2; echo $BZZZ_LOCK_TOKEN >> ${log}`;
  const locked = `bzzz lock locks/job --ttl 1m -- sh -c '${program}'`;
  await Promise.all([n1, n2].map((node) => type(node, locked)));
  expect(await type(n1, `cat ${log}`)).toBe('1\n1\n3\n3\n');
  const holder = `bzzz lock locks/job --ttl 3s -- sh -c 'touch held; sleep 100' &`;
  await type(n1, `${holder}\nuntil [ -e held ]; do sleep 0.1; done; kill -KILL $!`);
  await type(n2, locked);
  await expect(type(n1, 'bzzz lock kept/page.md -- true')).rejects.toThrow('ordinary file');
});
