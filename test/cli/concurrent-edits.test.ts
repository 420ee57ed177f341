/** `edit` against real version stores, while other hosts write to the same page. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { parseSeries } from '../../src/ucxl/parse.ts';
import { Harness } from '../api/harness.ts';
import { PAGE, putText, type TestHost } from '../ucxl/versions/support.ts';
import { inProcess, type Ran } from './harness.ts';
import { serveVersions, type VersionedNode } from './versioned-node.ts';

let h: Harness;
let node: VersionedNode;
let a: TestHost;
let b: TestHost;
let c: TestHost;
beforeAll(async () => {
  h = await Harness.start();
  vi.stubEnv('TMPDIR', h.dir);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await h.stop();
});
beforeEach(async () => {
  node = await serveVersions(h);
  [a, b, c] = node.hosts;
});

/** A page with five separate lines, of which the named ones are changed. */
const page = (...changed: string[]): string =>
  ['mon', 'tue', 'wed', 'thu', 'fri']
    .map((day) => `${changed.includes(day) ? day.toUpperCase() : day}\n-\n-\n`)
    .join('');

const run = (args: string[], env = {}): Promise<Ran> =>
  inProcess(args, { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path, ...env } });
const current = async (): Promise<string> => (await run(['get', PAGE])).stdout;

async function edit(script: string): Promise<Ran> {
  const path = join(h.dir, 'editor');
  await writeFile(path, `#!/bin/sh -e\n${script}\n`, { mode: 0o755 });
  return run(['edit', PAGE], { EDITOR: path });
}
const FRIDAY = 'sed -i s/fri/FRI/ "$1"';

/** Expects that the command failed, and returns the text that it kept. */
async function keptText({ code, stderr }: Ran): Promise<string> {
  expect(code, stderr).toBe(8);
  const [, file = ''] = /your changes are saved in (\S+)/.exec(stderr) ?? [];
  expect(await readdir(dirname(file))).toEqual(['page.md']);
  return readFile(file, 'utf8');
}

async function duringPartition(writes: () => Promise<unknown>): Promise<void> {
  node.lan.cut = () => true;
  await writes();
  node.lan.cut = () => false;
  await node.lan.syncAll();
}

const remove = ({ writer }: TestHost) =>
  writer.write(parseSeries(PAGE), { pin: null, size: 0, type: 'application/octet-stream' });

async function conflict(): Promise<void> {
  await putText(a, page());
  await duringPartition(() => Promise.all([putText(a, page('mon')), putText(b, page('tue'))]));
}

describe('a page with a conflict', () => {
  it.each(['get --stale', 'resolve'])('causes a warning in %s', async (command) => {
    await conflict();
    const args = [...command.split(' '), PAGE];
    const warning = expect.stringContaining('has 2 conflicting versions');
    expect(await run(args)).toMatchObject({ code: 0, stderr: warning });
    const { stdout } = await run([...args, '--json']);
    expect(JSON.parse(stdout)).toMatchObject({ conflicts: 1, warnings: [warning] });
  });

  it('keeps a change that resolved the conflict meanwhile', async () => {
    await conflict();
    node.beforePuts.push(() => putText(b, page('mon', 'tue', 'wed')));
    expect(await edit(FRIDAY)).toMatchObject({ code: 0, stderr: '' });
    expect(await current()).toBe(page('mon', 'tue', 'wed', 'fri'));
  });

  it('keeps a third sibling that arrives meanwhile', async () => {
    await putText(a, page());
    node.lan.cut = () => true;
    await Promise.all([a, b, c].map((host, i) => putText(host, page(['mon', 'tue', 'wed'][i]!))));
    node.lan.cut = (...peers) => peers.includes(c.signer.peerId);
    await node.lan.syncAll();
    node.beforePuts.push(() => duringPartition(async () => undefined));
    expect((await edit(FRIDAY)).code).toBe(0);
    expect(await current()).toBe(page('mon', 'tue', 'wed', 'fri'));
  });

  it('keeps changes that arrive during each retry', async () => {
    await conflict();
    node.beforePuts.push(
      () => putText(b, page('mon', 'tue', 'wed')),
      () =>
        duringPartition(async () => {
          await putText(b, page('mon', 'tue', 'wed', 'thu'));
          await putText(c, page('tue', 'wed'));
        }),
      () => putText(c, page('tue', 'thu')),
    );
    expect((await edit(FRIDAY)).code).toBe(0);
    expect(await current()).toBe(page('tue', 'thu', 'fri'));
  });

  it('keeps a revert when two people have resolved the same conflict', async () => {
    await conflict();
    await duringPartition(async () => {
      await putText(a, page('tue'));
      await putText(b, page('mon', 'wed'));
    });
    expect((await edit(FRIDAY)).code).toBe(0);
    expect(await current()).toBe(page('wed', 'fri'));
  });

  it('shows a change that conflicts with a later removal', async () => {
    await putText(a, page());
    await duringPartition(async () => {
      await putText(b, page('tue'));
      await putText(a, page('mon'));
      await remove(a);
    });
    expect(await keptText(await edit('true'))).toMatch(/^<{7} version 3 .*\(removed\)$.*TUE/ms);
    expect((await edit(`sed -i '/^[<=>]\\{7\\}/d' "$1"`)).code).toBe(0);
    expect(await current()).toBe(page('tue'));
  });
});

it('a page that somebody else creates meanwhile stays, and both texts are kept', async () => {
  node.beforePuts.push(() => putText(b, 'theirs\n'));
  const ran = await edit('[ -s "$1" ] || echo mine > "$1"');
  expect(await keptText(ran)).toMatch(/^<{7} yours\nmine\n={7}\ntheirs\n>{7} version 1/);
  expect(await current()).toBe('theirs\n');
});

it('a page that is removed meanwhile stays removed until the user decides', async () => {
  await putText(a, page());
  node.beforePuts.push(() => remove(b));
  expect(await keptText(await edit(FRIDAY))).toContain(page('fri'));
  expect((await run(['get', PAGE])).stderr).toContain('was deleted');
});

it('a concurrent save without changes does not block the edit', async () => {
  await putText(a, page());
  node.beforePuts.push(() => putText(b, page()));
  expect((await edit(FRIDAY)).code).toBe(0);
  expect(await current()).toBe(page('fri'));
});

it('a failure before the editor opens names no file and leaves none', async () => {
  await putText(a, page());
  const { read } = h.node;
  onTestFinished(() => h.node.set('read', read));
  h.node.set('read', () => Promise.reject(new BzzzError('NOT_A_READER', 'not for this host')));
  const before = await readdir(h.dir);
  const { stderr } = await run(['edit', PAGE], { EDITOR: 'true' });
  expect(stderr).toContain('not for this host');
  expect(stderr).not.toContain('your changes');
  expect(await readdir(h.dir)).toEqual(before);
});

it('an editor that fails leaves a file only if it contains work', async () => {
  await putText(a, page());
  const before = await readdir(h.dir);
  expect((await run(['edit', PAGE], { EDITOR: 'false' })).code).toBe(2);
  expect(await readdir(h.dir)).toEqual(before);
  for (const work of [FRIDAY, 'echo unsaved > "$1.swp"']) {
    expect((await edit(`${work}; exit 1`)).stderr).toContain('your changes are saved in');
  }
});

it.each(['2', 'x:', '2:bafk', '2:,', ''])('replaces=%s is a bad request', async (list) => {
  const path = `/v1/records/put?address=${PAGE}&replaces=${list}`;
  expect((await h.call('POST', path, new Uint8Array(1))).status).toBe(400);
});

describe('a page whose old versions were dropped', () => {
  const dropped = new BzzzError('GONE', 'dropped', { details: { dropped: true, newest: 2 } });

  it('shows both sides of a conflict whose common ancestor is among them', async () => {
    await putText(a, page(), { keep: 1 });
    await duringPartition(() => Promise.all([putText(a, page('mon')), putText(b, page('tue'))]));
    const ran = await edit('grep -q MON "$1"; grep -q TUE "$1"; echo merged > "$1"');
    expect(ran).toMatchObject({ code: 0, stderr: expect.stringContaining('ancestor was dropped') });
    expect(await current()).toBe('merged\n');
  });

  it('merges an edit that lost to one of them', async () => {
    await putText(a, page());
    node.beforePuts.push(() => putText(b, page('mon')).then(() => Promise.reject(dropped)));
    expect((await edit(FRIDAY)).code).toBe(0);
    expect(await current()).toBe(page('mon', 'fri'));
  });

  it.each([
    [[], 'CONFLICT'],
    [['--request', 'perhaps-sent-before'], 'GONE'],
  ])('fails a conditional put with the options %j as %s', async (flags, code) => {
    node.beforePuts.push(() => Promise.reject(dropped));
    const { stderr } = await run(['put', PAGE, '-', '--if-version', '1', ...flags]);
    expect(stderr).toContain(`(${code})`);
  });
});
