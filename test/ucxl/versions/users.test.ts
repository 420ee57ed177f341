/** The user in a version: who signs it, where it appears, and what the previous release does. */
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { openVersion, signVersion } from '../../../src/ucxl/versions/store/version.ts';
import { projectRoot, run } from '../../support/cluster.ts';
import { extractRelease, oldReleaseMissing, PREVIOUS_RELEASE } from '../../support/old-release.ts';
import { CLUSTER, PAGE, type TestHost, TestLan, versionsOf } from './support.ts';

const page = parseSeries(PAGE);
const input = { pin: null, size: 0, type: 'text/plain', request: 'ab'.repeat(16), by: 'ada' };
const write = async ({ writer }: TestHost) => (await writer.write(page, input)).version;

it('signs the user with the version, and keeps one version after a retry elsewhere', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  const { id, envelope } = await write(a);
  expect(await write(b)).toMatchObject({ id, by: 'ada', author: a.signer.peerId });
  const watch = versionsOf(lan, b).watch(page, new AbortController().signal, { from: 'ab.0' });
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ by: 'ada' });
  const forged = Buffer.from(envelope);
  forged.write('eve', forged.indexOf('ada'));
  expect(() => openVersion(CLUSTER, forged)).toThrow(/signature/);
});

it('has no conflict if a retry reaches a host that missed the first attempt', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  lan.cut = () => true;
  const [first] = [await write(a), await write(b)];
  await b.store.add([first], () => 'own', new Map());
  expect(b.store.end).toBe(2);
  expect(await b.store.latest(page)).toMatchObject({ seq: 1, open: 1 });
});

it.each(['', 'Ada', 'ada via attic', '\u001b[2J', 7])(
  'accepts a version but ignores the user %j',
  async (by) => {
    const { signer } = await new TestLan().add('a');
    const body = { ...input, at: PAGE, seq: 1, parents: [], timeMs: 0, by: by as string };
    expect(openVersion(CLUSTER, signVersion(signer, CLUSTER, body).envelope)).not.toHaveProperty(
      'by',
    );
  },
);

it.each([
  ['text/plain; charset="utf-8"', 'text/plain; charset="utf-8"'],
  ['€', 'application/octet-stream'],
  ['text/plain\r\nlocation: /', 'application/octet-stream'],
  ['\u001b[2J', 'application/octet-stream'],
])("reads another host's media type %j as %j", async (type, expected) => {
  const { signer } = await new TestLan().add('a');
  const body = { ...input, at: PAGE, seq: 1, parents: [], timeMs: 0, type };
  expect(openVersion(CLUSTER, signVersion(signer, CLUSTER, body).envelope).type).toBe(expected);
});

it.skipIf(oldReleaseMissing())(
  'stays readable by the previous release, with the same ID',
  async () => {
    const root = extractRelease(PREVIOUS_RELEASE, 'src', 'package.json');
    onTestFinished(() => rmSync(root, { recursive: true }));
    symlinkSync(join(projectRoot, 'node_modules'), join(root, 'node_modules'));
    const a = await new TestLan().add('a');
    const { id, envelope } = await write(a);
    const script = `
    import { openVersion } from './src/ucxl/versions/store/version.ts';
    console.log(openVersion('${CLUSTER}', Uint8Array.of(${[...envelope]})).id);`;
    const ran = await run(process.execPath, ['--input-type=module', '-e', script], { cwd: root });
    expect(ran.stdout, ran.stderr).toBe(`${id}\n`);
  },
  60_000,
);
