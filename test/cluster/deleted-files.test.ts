/** Tests a daemon whose installation is deleted while it runs, as an upgrade may do. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bzzzPath, Cluster, projectRoot, type TestNode } from '../support/cluster.ts';

const installation = mkdtempSync(join(tmpdir(), 'bzzz-installation-'));
let cluster: Cluster;
/** The host whose installation is deleted. */
let upgraded: TestNode;

beforeAll(async () => {
  for (const name of ['bin', 'dist', 'package.json']) {
    cpSync(join(projectRoot, name), join(installation, name), { recursive: true });
  }
  const { unbundled } = JSON.parse(readFileSync(join(projectRoot, 'package.json'), 'utf8'));
  mkdirSync(join(installation, 'node_modules'));
  for (const name of [...unbundled, `node-linux-${process.arch}`]) {
    symlinkSync(join(projectRoot, 'node_modules', name), join(installation, 'node_modules', name));
  }
  cluster = await Cluster.start(1);
  upgraded = await cluster.prepare();
  upgraded.program = join(installation, 'bin/bzzz');
  await upgraded.start();
  await cluster.meshed();
  rmSync(installation, { recursive: true });
  upgraded.program = bzzzPath;
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(installation, { recursive: true, force: true });
});

const create = (suite: string) =>
  upgraded.post('/v1/keys', { name: suite, suite, threshold: 2, parties: 2 });
const sign = (key: string) => upgraded.post('/v1/sign', { key, message: '01' });
const RESTART = expect.stringContaining('restart the daemon');

it('creates and uses a key that needs no further code', async () => {
  await create('ed25519');
  await expect(sign('ed25519')).resolves.toHaveProperty('signature');
});

it('asks for a restart when the web UI is first requested', async () => {
  await expect(upgraded.get('/')).rejects.toMatchObject({
    message: 'the web UI is missing from the bzzz installation',
    hint: RESTART,
  });
});

it('asks for a restart for its first secp256k1 keys, which work afterwards', async () => {
  const suites = ['secp256k1-tr', 'ecdsa-secp256k1'];
  for (const suite of suites) {
    await expect(create(suite)).rejects.toMatchObject({
      message: 'failed to load libsecp256k1 from the bzzz installation',
      why: expect.stringMatching(/upgrade.*Cannot find module 'tiny-secp256k1'$/),
      hint: RESTART,
    });
  }
  await upgraded.kill('SIGTERM');
  await upgraded.start();
  await cluster.meshed();
  for (const suite of suites) {
    await create(suite);
    await expect(sign(suite)).resolves.toHaveProperty('signature');
  }
});
