/**
 * Restores a destroyed cluster from one snapshot that two refreshes have overtaken, and checks it
 * with unmodified Vault and SOPS. The tests are consecutive stages of one cluster.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ReplacementView } from '../../src/mpc/api/replacements.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { bzzzPath, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import { restoreGuide, setUpRecoveryKeys, setUpWithoutUsers } from '../support/guide-procedures.ts';
import { guide, steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';

const WAIT_MS = 90_000;
const hasVault = !lacks('vault');
const hasSops = !['sops', 'age'].some(lacks);
const VERSIONS = ['first', randomBytes(600_000).toString('hex'), 'third'];
const ADDRESS = 'ucxl://shared:notes@lab:web/plan';

let machines: Machines;
/** Runs Vault and SOPS. */
let client: Machine;
let attic: Machine;
let cellar: Machine;
let office: Machine;
let shed: Machine;
let vaultAddress: string;
/** Replaces the address of the HTTP listener in the manual. */
let listener: Record<string, string>;
let before: unknown;

/** The developer's own settings must not direct a tool to a real server. */
const toolEnv = (node: Machine): NodeJS.ProcessEnv => ({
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

async function sh(node: Machine, ...lines: readonly string[]): Promise<string> {
  const options = { env: toolEnv(node), cwd: node.home };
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
  const env = { ...process.env, ...toolEnv(client) };
  const child = spawn('sh', ['-c', `exec ${steps('vault:start')}`], { env, cwd: client.home });
  const exited = once(child, 'exit');
  let log = '';
  for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (log += chunk));
  const logs = (text: string) =>
    until(
      () => `Vault logs "${text}"\n${log}`,
      () => log.includes(text),
      WAIT_MS,
    );
  const ask = (lines: string) => sh(client, `export VAULT_ADDR=http://${vaultAddress}`, lines);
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

const keysOn = (node: Machine) => node.get<KeyView[]>('/v1/keys');

/** What must survive the disaster. */
const factsOn = async (node: Machine) => ({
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

const warningsOn = async (node: Machine): Promise<string> =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

async function eventually(node: Machine, check: (warnings: string) => boolean | Promise<boolean>) {
  let warnings = '';
  const probe = async (): Promise<boolean> => {
    warnings = await warningsOn(node);
    return check(warnings);
  };
  await until(() => `${node.name}: ${check}\n${warnings}`, probe, WAIT_MS, 250);
}

const holdsAllKeys = (node: Machine, holders: number): Promise<void> =>
  eventually(node, async () => {
    const held = (await keysOn(node)).filter(({ status }) => status === 'active');
    return held.filter(({ parties }) => parties.length === holders).length === 3;
  });

async function refreshAll(): Promise<void> {
  for (const { name } of await keysOn(attic)) await attic.post(`/v1/keys/${name}/refresh`);
}

beforeAll(async () => {
  machines = await Machines.start(['cellar', 'office']);
  [cellar, office] = [machines.get('cellar'), machines.get('office')];
  const port = await freePort();
  attic = await machines.addHost('attic', { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  client = await machines.addLaptop('client');
  await setUpWithoutUsers(machines, 'office');
  await setUpRecoveryKeys(machines);
  listener = { 'attic:8750': `127.0.0.1:${port}` };
  for (const [key, tool] of [
    ['secrets', 'sops'],
    ['unseal', 'vault'],
  ] as const) {
    await attic.post('/v1/keys', { name: key, suite: 'tdh2', threshold: 2, parties: 3 });
    await sh(attic, 'rm -f attic.pem', steps('transit:token', { secrets: key, sops: tool }));
  }
  await attic.sh('scp attic.pem *.token client:');
  await sh(client, steps('transit:seal', listener));
  await sh(attic, 'bzzz key create wallet --suite ecdsa-secp256k1 --threshold 2 --parties 3');
  const rules = 'bzzz key rules wallet --max-rate 77';
  await Promise.all([sh(attic, rules), sh(cellar, rules)]);
  for (const text of VERSIONS) {
    office.write('plan', text);
    await sh(office, `bzzz put ${ADDRESS} --file plan`);
  }
  if (hasSops) {
    const encrypt = steps('sops:encrypt', { 'bzzz agent --transit --': '' });
    await sh(
      client,
      steps('sops:configure'),
      'rm sops-offline.key',
      steps('transit:environment', listener),
      encrypt,
    );
  }
  vaultAddress = `127.0.0.1:${await freePort()}`;
  client.write(
    'vault.hcl',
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
afterAll(() => machines?.stop());

it('loses all hosts after one snapshot and two refreshes of every key', async () => {
  await machines.follow(guide('snapshot:save', { cellar: 'office' }));
  await refreshAll();
  await refreshAll();
  expect((await keysOn(attic)).map(({ epoch }) => epoch)).toEqual([2, 2, 2]);
  await Promise.all(machines.hosts.map((host) => host.wipe()));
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
    const printed = await machines.follow(restoreGuide(node.name));
    expect(printed).toMatch(/recover key wallet:\n.*2 of attic, cellar\n.*\b77\b/s);
    expect(printed).toMatch(/not restored +settings, audit logs, cached signatures/);
    await node.start();
    await sh(node, steps('snapshot:resume', { resume: 'resume --yes' }));
    if (node !== attic) continue;
    // The consent and the pass survive a crash.
    await attic.kill();
    await attic.start();
    expect(await warningsOn(attic)).toContain('the restore of the roster is waiting for cellar');
  }
  for (const node of [attic, cellar]) await holdsAllKeys(node, 2);
  expect(await factsOn(cellar)).toEqual(before);
});

it('returns every key to 2 of 3 by replacing the third host', async () => {
  shed = await machines.addHost('shed');
  const join = guide('replace:join', { '--admin ada=ada.pub': '' });
  await machines.follow(guide('replace:keygen', { 'ada.pub': '' }) + join + guide('hosts:approve'));
  // An approval adds the recovery key that the new host reports over its connection.
  for (const node of [attic, cellar]) {
    await until(`${node.name} has shed's recovery key`, async () => {
      const plan = await node.get<ReplacementView>('/v1/replacements/plan?old=office&new=shed');
      return plan.additions?.[0]?.recoveryKey !== undefined;
    });
  }
  const replace = 'bzzz roster replace office shed --yes office';
  const approve = `${steps('recovery:replace').trim()} --no-wait`;
  expect(await machines.follow(`attic$ ${approve}\ncellar$ ${approve}`, 'office')).toMatch(
    /shed:? sudo bzzz recovery unlock/,
  );
  await machines.follow(guide('replace:unlock'));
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
  expect(
    await sh(client, steps('transit:environment', listener), 'sops decrypt db.yaml'),
  ).toContain('hunter2');
});

it('does not let a second restore vote in the recovered cluster', async () => {
  await machines.follow(guide('snapshot:save', { cellar: 'attic', 'lab.snap': 'new.snap' }));
  await refreshAll();
  await cellar.wipe();
  await machines.follow(restoreGuide('cellar'));
  await cellar.start();
  await eventually(cellar, (warnings) => /already recovered.*without --hosts/.test(warnings));
  await cellar.kill();
});

it('rejoins the living cluster and gets current shares, with one command', async () => {
  const filled = { attic: 'cellar', 'lab.snap': 'new.snap', restore: 'restore --force' };
  await machines.follow(guide('restore:host', filled), 'lab');
  await cellar.start();
  await holdsAllKeys(cellar, 3);
  const epochsOn = async (node: Machine) => (await keysOn(node)).map(({ epoch }) => epoch);
  expect(await epochsOn(cellar)).toEqual(await epochsOn(attic));
});
