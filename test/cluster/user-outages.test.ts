/**
 * A person with only the packed client uses guarded keys through ssh, SOPS and Vault, while hosts
 * fail, are restored and are replaced. Her files and her two agents are set up once. The tests are
 * consecutive stages of one cluster.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { haveVoters } from '../support/election.ts';
import { freePort } from '../support/free-port.ts';
import { lacks } from '../support/programs.ts';
import { protect } from '../support/recovery.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';
import { type RunningAgent, startAgent } from '../support/transit-agent.ts';

const KEYS = {
  ada: ['--allow', 'ssh'],
  secrets: ['--suite', 'tdh2'],
  unseal: ['--suite', 'tdh2'],
};

describe.skipIf(lacksSsh() || lacks('sops') || lacks('vault'))('a user of guarded keys', () => {
  let cluster: Cluster;
  let recoveryKeys: ReadonlyMap<string, string>;
  let link: string;
  let sshd: Sshd;
  let sshAgent: ChildProcess;
  let transit: RunningAgent;
  let vaultAddress: string;
  let writes = 0;

  const file = (name: string): string => join(cluster.home, name);

  /** The developer's own settings must not direct a tool to a real server or SSH agent. */
  const envOf = (person: string): NodeJS.ProcessEnv => ({
    ...Object.fromEntries(Object.keys(process.env).map((name) => [name, undefined])),
    HOME: file(person),
    PATH: `${file('client/bin')}:${process.env.PATH}`,
    SOPS_DISABLE_VERSION_CHECK: '1',
    DBUS_SESSION_BUS_ADDRESS: 'disabled:',
  });

  async function sh(person: string, lines: string): Promise<string> {
    const { code, stdout, stderr } = await run('sh', ['-ec', lines], {
      env: envOf(person),
      cwd: file(person),
    });
    if (code !== 0) throw new Error(`${lines}\nexited with ${code}\n${stderr}${stdout}`);
    return stdout;
  }

  /** Runs a Vault server until it has unsealed itself. @param commands run once it listens. */
  async function unsealVault(commands = ''): Promise<void> {
    const child = spawn('vault', ['server', '-config=vault.hcl'], {
      env: envOf('ada'),
      cwd: file('ada'),
    });
    const exited = once(child, 'exit');
    let log = '';
    for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (log += chunk));
    async function logs(text: string): Promise<void> {
      await until(
        () => `Vault logs "${text}"\n${log}`,
        () => log.includes(text) || child.exitCode !== null,
      );
      expect(log).toContain(text);
    }
    const ask = (lines: string) => sh('ada', `export VAULT_ADDR=http://${vaultAddress}\n${lines}`);
    try {
      await logs('server started');
      await ask(commands);
      await logs('unsealed with stored key');
      expect(await ask('vault status')).toMatch(/Sealed +false/);
    } finally {
      child.kill('SIGKILL');
      await exited;
    }
  }

  async function expectAllToolsWork(): Promise<void> {
    const { stdout, stderr } = await sshd.login(file('ada/agent.sock'), 'echo in');
    expect(stdout, stderr).toBe('in\n');
    const note = `note ${++writes}`;
    await sh('ada', `echo ${note} | bzzz put handbook/notes.md -`);
    expect(await sh('ada', 'bzzz get handbook/notes.md')).toBe(`${note}\n`);
    expect(await sh('ada', 'bzzz agent --transit -- sops decrypt db.yaml')).toContain('hunter2');
    await unsealVault();
  }

  const holdsAllKeys = (node: TestNode, holders: number) =>
    until(
      `${node.name} holds all keys, still guarded`,
      async () => {
        const keys =
          await node.get<{ status: string; parties: unknown[]; guard?: object }[]>('/v1/keys');
        const held = keys.filter(
          ({ status, parties, guard }) =>
            guard && status === 'active' && parties.length === holders,
        );
        return held.length === Object.keys(KEYS).length;
      },
      180_000,
      250,
    );

  beforeAll(async () => {
    cluster = await Cluster.start(3);
    const packed = await run('npm', ['run', 'pack:client', '--', '--out', cluster.home]);
    expect(packed.code, packed.stderr).toBe(0);
    for (const person of ['lead', 'ada', 'ben']) {
      mkdirSync(file(`${person}/.ssh`), { recursive: true, mode: 0o700 });
      await sh(
        person,
        `ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cp .ssh/id_ed25519.pub ../${person}.pub`,
      );
    }
    await sh(
      'lead',
      'npm install --global --offline --no-update-notifier --prefix ../client ../bzzz-client-*.tgz',
    );
    recoveryKeys = await protect(cluster);
    for (const node of cluster.nodes)
      ({ link } = await node.json<{ link: string }>([
        'access',
        'init',
        'lead',
        '--ssh-key',
        file('lead.pub'),
      ]));
    for (const [name, options] of Object.entries(KEYS))
      await cluster.founder.json([
        'key',
        'create',
        name,
        '--threshold',
        '2',
        '--parties',
        '3',
        '--guard',
        ...options,
      ]);
    await sh('lead', `bzzz login ${link}`);
  });

  afterAll(async () => {
    sshAgent?.kill();
    await transit?.stop();
    sshd?.stop();
    await cluster?.stop();
  });

  it('is added with two commands and removed with one, even from an offline host', async () => {
    await sh('lead', 'bzzz user add ben --ssh-key ../ben.pub --may write');
    await sh('ben', `bzzz login ${link}`);
    const write = ({ name }: TestNode) =>
      sh('ben', `echo ${name} | bzzz --endpoint ${name} put handbook/ben.md -`);
    for (const node of cluster.nodes) await write(node);
    const offline = cluster.node(2);
    await offline.kill();
    await expect(sh('lead', 'bzzz user remove ben')).rejects.toThrow(/exited with 6.*n3/s);
    await offline.start();
    for (const node of cluster.nodes.toReversed())
      await expect(write(node)).rejects.toThrow('no user of this cluster');
  });

  it('sets up ssh, SOPS and Vault', async () => {
    await sh(
      'lead',
      `bzzz user add ada --ssh-key ../ada.pub --may 'sign:ada,decrypt:secrets,write:handbook/**'
      bzzz user add vault --may decrypt:unseal --out ../ada/vault.login`,
    );
    await sh('ada', `bzzz login ${link}`);

    sshd = await Sshd.start(await sh('ada', 'bzzz key export ada --format ssh'));
    const socket = file('ada/agent.sock');
    sshAgent = spawn('bzzz', ['agent', '--listen', socket], { env: envOf('ada'), stdio: 'ignore' });
    await until('the ssh-agent', () => existsSync(socket));

    const line = `bzzz --token-file vault.login agent --transit --state agent --listen 127.0.0.1:${await freePort()}`;
    transit = await startAgent(line, envOf('ada'), file('ada'));
    await sh(
      'ada',
      `echo 'password: hunter2' > db.yaml
      bzzz agent --transit -- sops encrypt --in-place --hc-vault-transit ${transit.address}/v1/transit/keys/secrets db.yaml`,
    );
    expect(readFileSync(file('ada/db.yaml'), 'utf8')).not.toContain('hunter2');

    vaultAddress = `127.0.0.1:${await freePort()}`;
    const configuration = `
      disable_mlock = true
      api_addr = "http://${vaultAddress}"
      storage "file" { path = "data" }
      listener "tcp" {
        address = "${vaultAddress}"
        cluster_address = "127.0.0.1:${await freePort()}"
        tls_disable = true
      }
      seal "transit" {
        address = "${transit.address}"
        tls_ca_cert = "${transit.certificateFile}"
        token = "${readFileSync(transit.tokenFile, 'utf8').trim()}"
        disable_renewal = "true"
        mount_path = "transit/vault"
        key_name = "unseal"
      }`;
    writeFileSync(file('ada/vault.hcl'), configuration);
    await unsealVault('vault operator init');
    await expectAllToolsWork();
  });

  it.each([0, 1, 2])('keeps working while host %i is down', async (i) => {
    await cluster.node(i).kill();
    await expectAllToolsWork();
    await cluster.node(i).start();
    await cluster.meshed();
  });

  it('keeps working after a site restore, which does not undo a later removal', async () => {
    await sh('lead', 'bzzz user add ben --ssh-key ../ben.pub --may write');
    await cluster.founder.json(['snapshot', 'save', file('lab.snap')]);
    await sh('lead', 'bzzz user remove ben');
    for (const node of cluster.nodes) {
      await node.kill();
      rmSync(node.dataDir, { recursive: true });
    }
    await sh('lead', 'bzzz access export --history > ../lead.history');
    const restored = cluster.nodes.slice(1);
    const restore = ['snapshot', 'restore', file('lab.snap'), '--hosts', 'n2,n3', '--yes', 'lab'];
    for (const node of restored) {
      await node.json([...restore, '-i', recoveryKeys.get(node.name)!]);
      await node.start();
    }
    for (const node of restored) await holdsAllKeys(node, 2);
    await expect(sh('ben', 'bzzz whoami')).rejects.toThrow('bzzz resume');
    for (const node of restored) await node.json(['resume', file('lead.history'), '--yes']);
    await expectAllToolsWork();
    await expect(sh('ben', 'bzzz whoami')).rejects.toThrow('no user of this cluster');
  });

  it('keeps working after a host replacement, and uses the new host', async () => {
    const [cellar, office] = [cluster.node(1), cluster.node(2)];
    const shed = await cluster.add('persistent', {}, cellar);
    await cluster.meshed();
    await shed.json(['recovery', 'unlock', '-i', (await protect(cluster)).get(shed.name)!]);
    const replace = ['roster', 'replace', 'n1', 'n4', '--yes', 'n1'];
    await cellar.json([...replace, '--no-wait']);
    await office.json([...replace, '--timeout', '120s']);
    for (const node of [cellar, office, shed]) await holdsAllKeys(node, 3);
    await expectAllToolsWork();
    // Reading a file needs a majority of the voters.
    await haveVoters([cellar, office, shed], 3);
    await cellar.kill();
    await expectAllToolsWork();
    // `--endpoint` accepts only the hosts in her link, so leave the new host as the only choice.
    await office.kill();
    expect(JSON.parse(await sh('ada', 'bzzz whoami --json'))).toMatchObject({ host: shed.peerId });
  });
});
