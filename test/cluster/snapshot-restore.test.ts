/**
 * Restores a destroyed cluster from one snapshot that two refreshes have overtaken, and checks it
 * with unmodified Vault and SOPS. The tests are consecutive stages of one cluster.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { protect } from '../support/recovery.ts';

const WAIT_MS = 90_000;
const hasVault = !lacks('vault');
const hasSops = !['sops', 'age'].some(lacks);
const VERSIONS = ['first', randomBytes(600_000).toString('hex'), 'third'];
const ADDRESS = 'ucxl://shared:notes@lab:web/plan';

let cluster: Cluster;
let attic: TestNode;
let cellar: TestNode;
let office: TestNode;
let shed: TestNode;
let vaultAddress: string;
/** Replaces the address of the HTTP listener in the manual. */
let listener: Record<string, string>;
let before: unknown;

/** The developer's own settings must not direct a tool to a real server. */
const toolEnv = (node: TestNode): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(
    Object.keys(process.env)
      .filter((name) => /^(?:VAULT|SOPS|XDG)_|_proxy$/i.test(name))
      .map((name) => [name, undefined]),
  ),
  ...node.env,
  PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
  SOPS_DISABLE_VERSION_CHECK: '1',
  DBUS_SESSION_BUS_ADDRESS: 'disabled:',
});

async function sh(node: TestNode, ...lines: readonly string[]): Promise<string> {
  const options = { env: toolEnv(node), cwd: cluster.home };
  const { code, stdout, stderr } = await run(
    'sh',
    ['-ec', ['sudo() { "$@"; }', ...lines].join('\n')],
    options,
  );
  if (code !== 0) throw new Error(`${lines.join('\n')}\nexited with ${code}\n${stderr}${stdout}`);
  return stderr + stdout;
}

/** Runs a Vault server until it has unsealed itself. @param commands run once it listens. */
async function unsealVault(commands = ''): Promise<void> {
  const env = { ...process.env, ...toolEnv(attic) };
  const child = spawn('sh', ['-c', `exec ${steps('vault:start')}`], { env, cwd: cluster.home });
  const exited = once(child, 'exit');
  let log = '';
  for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (log += chunk));
  const logs = (text: string) =>
    until(
      () => `Vault logs "${text}"\n${log}`,
      () => log.includes(text),
      WAIT_MS,
    );
  const ask = (lines: string) => sh(attic, `export VAULT_ADDR=http://${vaultAddress}`, lines);
  try {
    await logs('server started');
    await ask(commands);
    await logs('unsealed with stored key');
    expect(await ask(steps('vault:status'))).toMatch(/Sealed +false/);
  } finally {
    child.kill('SIGKILL');
    await exited;
  }
}

const keysOn = (node: TestNode) => node.get<KeyView[]>('/v1/keys');

/** What must survive the disaster. */
const factsOn = async (node: TestNode) => ({
  wallet: await node.get('/v1/keys/wallet/export?format=ethereum&path=m/0/7'),
  keys: (await keysOn(node)).map(({ keyId, name, threshold, policy, limits, allow }) => ({
    keyId,
    name,
    threshold,
    policy,
    limits,
    allow,
  })),
});

const warningsOn = async (node: TestNode): Promise<string> =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

async function eventually(node: TestNode, check: (warnings: string) => boolean | Promise<boolean>) {
  let warnings = '';
  const probe = async (): Promise<boolean> => {
    warnings = await warningsOn(node);
    return check(warnings);
  };
  await until(() => `${node.name}: ${check}\n${warnings}`, probe, WAIT_MS, 250);
}

const holdsAllKeys = (node: TestNode, holders: number): Promise<void> =>
  eventually(node, async () => {
    const held = (await keysOn(node)).filter(({ status }) => status === 'active');
    return held.filter(({ parties }) => parties.length === holders).length === 3;
  });

async function refreshAll(): Promise<void> {
  for (const { name } of await keysOn(attic)) await attic.post(`/v1/keys/${name}/refresh`);
}

async function destroy(node: TestNode): Promise<void> {
  await node.kill();
  rmSync(node.dataDir, { recursive: true });
}

beforeAll(async () => {
  cluster = await Cluster.start(2);
  [office, cellar] = [cluster.node(0), cluster.node(1)];
  const port = await freePort();
  attic = await cluster.prepare();
  attic.setEnv({ BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  await attic.start();
  attic.peerId = (await attic.get<{ peerId: string }>('/v1/status')).peerId;
  await cluster.meshed();
  await protect(cluster);
  listener = { 'attic:8750': `127.0.0.1:${port}` };
  for (const [key, tool] of [
    ['secrets', 'sops'],
    ['unseal', 'vault'],
  ] as const) {
    await attic.post('/v1/keys', { name: key, suite: 'tdh2', threshold: 2, parties: 3 });
    await sh(attic, 'rm -f attic.pem', steps('transit:token', { secrets: key, sops: tool }));
  }
  await sh(attic, steps('transit:seal', listener));
  await sh(attic, 'bzzz key create wallet --suite ecdsa-secp256k1 --threshold 2 --parties 3');
  const rules = 'bzzz key rules wallet --policy approve';
  await Promise.all([sh(attic, rules), sh(cellar, rules)]);
  for (const text of VERSIONS) {
    writeFileSync(join(cluster.home, 'plan'), text);
    await sh(office, `bzzz put ${ADDRESS} --file plan`);
  }
  if (hasSops) {
    const encrypt = steps('sops:encrypt', { 'bzzz agent --transit --': '' });
    await sh(
      attic,
      steps('sops:configure'),
      'rm sops-offline.key',
      steps('transit:environment', listener),
      encrypt,
    );
  }
  vaultAddress = `127.0.0.1:${await freePort()}`;
  writeFileSync(
    join(cluster.home, 'vault.hcl'),
    `disable_mlock = true
    api_addr = "http://${vaultAddress}"
    storage "file" { path = "data" }
    listener "tcp" {
      address = "${vaultAddress}"
      cluster_address = "127.0.0.1:${await freePort()}"
      tls_disable = true
    }`,
  );
  if (hasVault) await unsealVault(steps('vault:init'));
  before = await factsOn(attic);
});
afterAll(() => cluster?.stop());

it('loses all hosts after one snapshot and two refreshes of every key', async () => {
  await sh(office, 'bzzz snapshot save lab.snap');
  await refreshAll();
  await refreshAll();
  expect((await keysOn(attic)).map(({ epoch }) => epoch)).toEqual([2, 2, 2]);
  await Promise.all(cluster.nodes.map(destroy));
});

it('restores two hosts at new addresses, with two commands each', async () => {
  const addressOf = async () => `/ip4/127.0.0.1/tcp/${await freePort()}`;
  const bootstrap = await addressOf();
  attic.setEnv({ BZZZ_LISTEN: bootstrap });
  cellar.setEnv({
    BZZZ_LISTEN: await addressOf(),
    BZZZ_DHT_BOOTSTRAP_NODES: `${bootstrap}/p2p/${attic.peerId}`,
  });
  for (const node of [attic, cellar]) {
    const restore = steps('snapshot:restore', {
      'attic,cellar': 'n2,n3 --yes lab',
      attic: node.name,
    });
    const printed = await sh(node, restore);
    expect(printed).toMatch(/recover key wallet:\n.*2 of n2, n3\n.*\n *policy +approve/);
    expect(printed).toMatch(/not restored +settings, audit logs, cached signatures/);
    await node.start();
    await sh(node, steps('snapshot:resume', { resume: 'resume --yes' }));
    if (node !== attic) continue;
    // The consent and the pass survive a crash.
    await attic.kill();
    await attic.start();
    expect(await warningsOn(attic)).toContain('the restore of the roster is waiting for n2');
  }
  for (const node of [attic, cellar]) await holdsAllKeys(node, 2);
  expect(await factsOn(cellar)).toEqual(before);
});

it('returns every key to 2 of 3 by replacing the third host', async () => {
  shed = await cluster.add('persistent', {}, attic);
  await cluster.meshed();
  const replace = 'bzzz roster replace n1 n4 --yes n1';
  expect(await sh(attic, `${replace} --no-wait`)).toMatch(
    /on n2, n3, n4: sudo bzzz recovery set.*\n *on n4: sudo bzzz recovery unlock/,
  );
  await protect(cluster);
  await sh(shed, 'bzzz recovery unlock -i n4.key');
  expect(await sh(cellar, `${replace} --timeout 90s`)).toContain('moved 3 of 3 keys');
  for (const node of [attic, cellar, shed]) await holdsAllKeys(node, 3);
  expect(await factsOn(shed)).toEqual(before);
});

it('reads back every file version', async () => {
  for (const [i, text] of VERSIONS.entries()) {
    const { stdout, stderr } = await shed.cli(['get', ADDRESS, '--at', String(i + 1)]);
    expect(stdout === text, stderr).toBe(true);
  }
});

it.runIf(hasVault)('unseals Vault with its unchanged configuration', () => unsealVault());

it.runIf(hasSops)('decrypts with the unchanged configuration of SOPS', async () => {
  expect(await sh(attic, steps('transit:environment', listener), 'sops decrypt db.yaml')).toContain(
    'hunter2',
  );
});

it('does not let a second restore vote in the recovered cluster', async () => {
  await sh(attic, 'bzzz snapshot save new.snap');
  await refreshAll();
  await destroy(cellar);
  await sh(cellar, 'bzzz snapshot restore lab.snap -i n2.key --hosts n2,n3 --yes lab');
  await cellar.start();
  await eventually(cellar, (warnings) => /already recovered.*without --hosts/.test(warnings));
  await cellar.kill();
});

it('rejoins the living cluster and gets current shares, with one command', async () => {
  await sh(cellar, 'bzzz snapshot restore new.snap -i n2.key --force');
  await cellar.start();
  await holdsAllKeys(cellar, 3);
  const epochsOn = async (node: TestNode) => (await keysOn(node)).map(({ epoch }) => epoch);
  expect(await epochsOn(cellar)).toEqual(await epochsOn(attic));
});
