/**
 * Follows the guides for age, SOPS, Vault, OpenTofu and cosign with the unmodified tools and three
 * daemons. The tests are consecutive stages of one cluster, and the tools of a stage run
 * concurrently.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { verify } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { AuditPage } from '../../src/audit/schemas.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { readPage, steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { type RunningAgent, startAgent } from '../support/transit-agent.ts';
import { type TestUser, Users } from '../support/users.ts';

const WAIT_MS = 60_000;
const NO_QUORUM = /INSUFFICIENT_PARTIES/;

/** These keys are also used with host tokens, or by the owner. */
const FOR_TOKENS = { '--suite': '--no-guard --suite' };

let cluster: Cluster;
let a: TestNode;
let b: TestNode;
let c: TestNode;
/** Replaces the address of the HTTP listener in the guides. */
let attic: Record<string, string>;
let port: number;
let ada: TestUser;
let agent: RunningAgent | undefined;
let env: NodeJS.ProcessEnv;

/** The tools' proxy for everything but loopback. It records each request and forwards nothing. */
const outside: string[] = [];
const proxy = createServer((socket) => {
  socket.once('data', (data) => {
    outside.push(String(data).split('\r')[0] ?? '');
    socket.destroy();
  });
});

const file = (tool: string, name = ''): string => join(cluster.home, tool, name);

/** Runs shell lines in a tool's directory. @throws with the output if a line fails. */
async function sh(tool: string, ...lines: readonly string[]): Promise<string> {
  const script = lines.join('\n');
  // age runs on a host, and the other tools on a user's machine.
  const options = { env: { ...env, ...(tool === 'age' ? a : ada).env }, cwd: file(tool) };
  const { code, stdout, stderr } = await run('sh', ['-ec', script], options);
  if (code !== 0) throw new Error(`${tool} exited with ${code}\n${stdout}${stderr}`);
  return stdout + stderr;
}

interface Tool {
  readonly name: string;
  readonly programs: readonly string[];
  readonly key: string;
  setUp(): Promise<void>;
  /** Uses the key, and checks the result. */
  use(): Promise<void>;
  /** Checks the failure without a quorum, and the guide's remedy. */
  useWithoutQuorum(): Promise<void>;
}

const age: Tool = {
  name: 'age',
  programs: ['age'],
  key: 'backups',
  async setUp() {
    await sh('age', steps('age:key', FOR_TOKENS), steps('age:recovery-key'));
    await sh('age', 'mkdir documents; echo minutes > documents/a', steps('age:encrypt'));
  },
  async use() {
    const clean = 'rm -rf documents backup.tar.gz';
    expect(await sh('age', clean, steps('age:decrypt'), 'cat documents/a')).toContain('minutes');
  },
  async useWithoutQuorum() {
    const failed = sh('age', 'rm backup.tar.gz', steps('age:decrypt'));
    await expect(failed).rejects.toThrow(
      /waiting for the key's holders[\s\S]*INSUFFICIENT_PARTIES/,
    );
    const recover = ['test ! -s backup.tar.gz', steps('age:recover'), 'tar -xzOf backup.tar.gz'];
    expect(await sh('age', ...recover)).toContain('minutes');
  },
};

const sops: Tool = {
  name: 'sops',
  programs: ['sops', 'age'],
  key: 'secrets',
  async setUp() {
    await sh('sops', steps('sops:key', FOR_TOKENS), steps('sops:configure'));
    await sh('sops', steps('sops:encrypt'));
    expect(readFileSync(file('sops', 'db.yaml'), 'utf8')).not.toContain('hunter2');
  },
  async use() {
    const printed = await sh('sops', steps('sops:decrypt'));
    expect(printed).toContain('password: hunter2');
  },
  async useWithoutQuorum() {
    const failed = sh('sops', steps('sops:decrypt'));
    await expect(failed).rejects.toThrow(NO_QUORUM);
    expect(await sh('sops', steps('sops:recover'))).toContain('password: hunter2');
  },
};

const tofu: Tool = {
  name: 'tofu',
  programs: ['tofu'],
  key: 'state',
  async setUp() {
    writeFileSync(file('tofu', 'encryption.tf'), steps('tofu:configuration'));
    writeFileSync(file('tofu', 'main.tf'), 'output "password" { value = "hunter2" }\n');
    await sh(
      'tofu',
      steps('tofu:key', FOR_TOKENS),
      'bzzz agent --transit -- tofu apply -auto-approve',
    );
    expect(readFileSync(file('tofu', 'terraform.tfstate'), 'utf8')).not.toContain('hunter2');
  },
  async use() {
    expect(await sh('tofu', steps('tofu:read'))).toContain('hunter2');
  },
  async useWithoutQuorum() {
    const state = readFileSync(file('tofu', 'terraform.tfstate'));
    const failed = sh('tofu', 'bzzz agent --transit -- tofu apply -auto-approve');
    await expect(failed).rejects.toThrow(NO_QUORUM);
    expect(readFileSync(file('tofu', 'terraform.tfstate'))).toEqual(state);
  },
};

let release = 0;
/** Each file is different, because the daemon caches signatures. */
const signNewFile = (): Promise<string> =>
  sh('cosign', `echo ${release++} > app.tar.gz`, steps('cosign:sign'));

const cosign: Tool = {
  name: 'cosign',
  programs: ['cosign'],
  key: 'artifacts',
  async setUp() {
    await sh('cosign', steps('cosign:key', FOR_TOKENS));
  },
  async use() {
    await signNewFile();
    expect(await sh('cosign', steps('cosign:verify'))).toContain('Verified OK');
    const { text } = await a.get<{ text: string }>('/v1/keys/artifacts/export?format=pem');
    expect(readFileSync(file('cosign', 'cosign.pub'), 'utf8').trim()).toBe(text.trim());
  },
  useWithoutQuorum: () => expect(signNewFile()).rejects.toThrow(NO_QUORUM),
};

let server: { readonly child: ChildProcess; log: string } | undefined;
let vaultAddress: string;

async function stopVault(): Promise<void> {
  const child = server?.child;
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

const vaultLogs = (pattern: RegExp): Promise<boolean> =>
  until(
    () => `Vault logs ${pattern}\n${server?.log}`,
    () => pattern.test(server?.log ?? ''),
    WAIT_MS,
  );

async function restartVault(): Promise<void> {
  await stopVault();
  const child = spawn('sh', ['-c', `exec ${steps('vault:start')}`], {
    env: { ...process.env, ...env },
    cwd: file('vault'),
  });
  const started = { child, log: '' };
  for (const output of [child.stdout, child.stderr]) {
    output.on('data', (chunk) => (started.log += chunk));
  }
  server = started;
  await vaultLogs(/server started/);
}

const askVault = (lines: string): Promise<string> =>
  sh('vault', `export VAULT_ADDR=http://${vaultAddress}`, lines);

async function expectUnsealed(): Promise<void> {
  await vaultLogs(/vault is unsealed/);
  expect(await askVault(steps('vault:status'))).toMatch(/Sealed +false/);
}

const vault: Tool = {
  name: 'vault',
  programs: ['vault'],
  /** The key that replaces the guide's first one. */
  key: 'unseal-2',
  async setUp() {
    vaultAddress = `127.0.0.1:${await freePort()}`;
    const configuration = `
      disable_mlock = true
      api_addr = "http://${vaultAddress}"
      storage "file" { path = "data" }
      listener "tcp" {
        address = "${vaultAddress}"
        cluster_address = "127.0.0.1:${await freePort()}"
        tls_disable = true
      }`;
    writeFileSync(file('vault', 'vault.hcl'), configuration);
    const [state, agentPort] = [file('vault', 'agent'), `${await freePort()}`];
    const install = steps('vault:agent', { '/etc/bzzz/agent.login': 'credentials/login' });
    await sh('vault', steps('vault:key'), 'sudo() { "$@"; }; systemctl() { :; }', install);
    const [, start = ''] = /^ExecStart=(.*)/m.exec(readPage('packaging/bzzz-agent.service')) ?? [];
    agent = await startAgent(
      `${start.replace('/var/lib/bzzz-agent', state)} --listen 127.0.0.1:${agentPort}`,
      { ...env, HOME: state, CREDENTIALS_DIRECTORY: 'credentials' },
      file('vault'),
    );
    await sh(
      'vault',
      steps('vault:seal', {
        8751: agentPort,
        '/var/lib/bzzz-agent': state,
        'chown vault': 'chown "$(id -u)"',
      }),
    );
    await restartVault();
    await askVault(steps('vault:init'));
    await vaultLogs(/unsealed with stored key/);
  },
  async use() {
    await restartVault();
    await expectUnsealed();
  },
  async useWithoutQuorum() {
    await restartVault();
    await vaultLogs(NO_QUORUM);
    expect(server?.log).not.toMatch(/vault is unsealed/);
  },
};

const TOOLS = [age, sops, tofu, cosign, vault];
const installed = TOOLS.filter((tool) => !tool.programs.some(lacks));

/** Declares a test for each tool. */
function forEachTool(title: string, test: (tool: Tool) => Promise<void>): void {
  for (const tool of TOOLS) {
    it.skipIf(!installed.includes(tool)).concurrent(`${tool.name} ${title}`, () => test(tool));
  }
}

/** Approves the next request that waits on a host. */
async function approveOn(node: TestNode, key: string): Promise<void> {
  const { sessionId } = await until(
    `${node.name} has an approval request for ${key}`,
    async () => {
      type Overview = { questions: { sessionId: string; key: string }[] };
      const { questions } = await node.get<Overview>('/v1/overview');
      return questions.find((question) => question.key === key);
    },
    WAIT_MS,
  );
  await node.post(`/v1/sessions/${sessionId}/approve`);
}

beforeAll(async () => {
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const proxyUrl = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  cluster = await Cluster.start(2);
  [b, c] = [cluster.node(0), cluster.node(1)];
  port = await freePort();
  attic = { 'attic:8750': `127.0.0.1:${port}` };
  a = await cluster.add('persistent', { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  await cluster.meshed();
  ada = (await Users.init(cluster, { ada: { admin: true } })).get('ada');
  for (const { name } of installed) mkdirSync(file(name));
  // The developer's own settings must not direct a tool to a real server.
  const inherited = Object.keys(process.env).filter((name) =>
    /^(?:VAULT|BAO|SOPS|TF|COSIGN|SIGSTORE|TRANSIT|XDG)_|_proxy$/i.test(name),
  );
  env = {
    ...Object.fromEntries(inherited.map((name) => [name, undefined])),
    HOME: ada.home,
    PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
    HTTP_PROXY: proxyUrl,
    HTTPS_PROXY: proxyUrl,
    TUF_MIRROR: proxyUrl,
    SOPS_DISABLE_VERSION_CHECK: '1',
    CHECKPOINT_DISABLE: '1',
    DBUS_SESSION_BUS_ADDRESS: 'disabled:',
    TF_CLI_ARGS: '-no-color',
  };
});
afterAll(async () => {
  await stopVault();
  await agent?.stop();
  await cluster?.stop();
  proxy.close();
});

describe('with all hosts', () => {
  // One at a time, because an overloaded host refuses to generate keys.
  for (const tool of installed) it(`${tool.name} is set up`, () => tool.setUp());
  forEachTool('works', (tool) => tool.use());
});

describe('without the agent', () => {
  const uses = [
    [sops, 'decrypt:secrets', 'sops decrypt db.yaml', 'hunter2'],
    [tofu, 'decrypt:state', 'tofu output', 'hunter2'],
    [
      cosign,
      'sign:artifacts',
      steps('cosign:sign').replaceAll('bzzz agent --transit --', ''),
      'Wrote bundle',
    ],
  ] as const;
  for (const [tool, may, command, output] of uses) {
    it.runIf(installed.includes(tool))(`${tool.name} works with a host token`, async () => {
      const named = { sops: tool.name };
      await type(
        a,
        `cd ${file(tool.name)}\n${steps('transit:token', { ...named, 'decrypt:secrets': may })}`,
      );
      expect(
        await sh(tool.name, steps('transit:environment', { ...named, ...attic }), command),
      ).toContain(output);
    });
  }
});

it.runIf(installed.includes(vault))('Vault moves to a new seal key', async () => {
  expect(await sh('vault', steps('vault:new-key'))).toMatch(/transitVersion": ?\d{6}/);
  await sh('vault', steps('vault:new-seal'));
  await restartVault();
  await vaultLogs(/upgrading stored keys/);
  await expectUnsealed();
  await sh('vault', steps('vault:stop-key'));
  await vault.use();
  await type(a, steps('vault:retire'));
  await b.post('/v1/keys/unseal/retire', {});
  await until('the old key is retired', async () => {
    const key = await a.get<{ status: string; waitingFor?: unknown }>('/v1/keys/unseal');
    return key.status === 'retired' && key.waitingFor === undefined;
  });
});

describe('the age plugin', () => {
  const has = (tool: Tool): boolean => installed.includes(tool);
  const decrypt = 'age -d -i identity.txt';

  it.runIf(has(age))('encrypts to an identity, and declines files for others', async () => {
    expect(await sh('age', `echo hello | age -e -i identity.txt | ${decrypt}`)).toBe('hello\n');
    await expect(sh('age', `echo hello | age -e -i offline.key | ${decrypt}`)).rejects.toThrow(
      'no identity matched',
    );
  });

  it.runIf(has(age))('reads an identity file with comments and CRLF', async () => {
    const rewrite = `printf '# backups\\r\\n%s\\r\\n' "$(cat identity.txt)" > crlf.txt`;
    const printed = await sh('age', rewrite, 'age -d -i crlf.txt backup.tar.gz.age | tar -xzO');
    expect(printed).toContain('minutes');
  });

  it.runIf(has(sops))('serves SOPS', async () => {
    const recipients = `"$(age-keygen -y offline.key),$(head -n 1 recipients.txt)"`;
    const printed = await sh(
      'age',
      `echo 'password: hunter2' > s.yaml; sops encrypt --in-place --age ${recipients} s.yaml`,
      'SOPS_AGE_KEY_FILE=identity.txt sops decrypt s.yaml',
    );
    expect(printed).toContain('password: hunter2');
  });
});

describe('the transit API', () => {
  const tokens = new Map<string, string>();
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const plaintext = base64('a secret');
  const input = base64('a message');

  /** Sends a request as Vault's clients do, without a content type. */
  async function transit(may: string, path: string, body?: object | null) {
    const response = await fetch(`http://127.0.0.1:${port}/v1/transit/${path}`, {
      headers: { 'x-vault-token': tokens.get(may) ?? may },
      ...(body !== undefined && { method: 'PUT', body: Buffer.from(JSON.stringify(body)) }),
    });
    const json = (await response.json()) as { data: Record<string, string>; errors?: string[] };
    return { status: response.status, cache: response.headers.get('cache-control'), ...json };
  }
  const failure = (status: number, text: string) => ({
    status,
    errors: [expect.stringContaining(text)],
  });

  beforeAll(async () => {
    const suites = { one: 'tdh2', two: 'tdh2', files: 'x25519', ed: 'ed25519', ec: 'ecdsa-p256' };
    for (const [name, suite] of Object.entries(suites)) {
      await a.post('/v1/keys', { name, suite, threshold: 2, parties: 3, guard: null });
    }
    const scopes = ['read', 'sign', 'sign:ed', 'decrypt:one', 'decrypt:two', 'decrypt:files'];
    for (const may of scopes) {
      const request = { name: may.replace(':', '-'), may: [may] };
      tokens.set(may, (await a.post<{ token: string }>('/v1/tokens', request)).token);
    }
  });

  it('returns only the plaintext, forbids caching, and audits the label', async () => {
    const context = { associated_data: base64('row 7') };
    const wrapped = `${plaintext.slice(0, 4)}\r\n${plaintext.slice(4)}\n`;
    const { data } = await transit('read', 'a/b/encrypt/one', { plaintext: wrapped, ...context });
    const decrypted = await transit('decrypt:one', 'a/b/decrypt/one', { ...data, ...context });
    expect([decrypted.cache, decrypted.data]).toEqual(['no-store', { plaintext }]);
    const rows = await until('the decryption is audited', async () => {
      const page = await a.get<AuditPage>('/v1/audit?key=one&action=key.decrypt');
      return page.rows.length > 0 && page.rows;
    });
    expect(rows).toMatchObject([{ actor: 'token decrypt-one', details: { label: 'a/b' } }]);
    expect(JSON.stringify(await a.get('/v1/audit?limit=1000'))).not.toContain(plaintext);
    const altered = [
      ['a/decrypt/one', context],
      ['decrypt/one', context],
      ['a/b/decrypt/one', {}],
    ] as const;
    for (const [path, fields] of altered) {
      expect(await transit('decrypt:one', path, { ...data, ...fields })).toMatchObject({
        ...failure(400, 'NOT_DECRYPTABLE'),
        cache: 'no-store',
      });
    }
  });

  it('needs the key of the ciphertext in the path, and a token for it', async () => {
    const { data } = await transit('decrypt:one', 'encrypt/one', { plaintext });
    expect(await transit('decrypt:one', 'decrypt/two', data)).toMatchObject(
      failure(400, 'NOT_DECRYPTABLE'),
    );
    for (const may of ['decrypt:two', 'read', 'sign']) {
      expect(await transit(may, 'decrypt/two,one', data)).toMatchObject(
        failure(403, 'UNAUTHORISED'),
      );
    }
    expect((await transit('decrypt:two', 'encrypt/one', { plaintext })).status).toBe(403);
  });

  it('generates a new data key for each request', async () => {
    const { data } = await transit('decrypt:one', 'datakey/plaintext/one', null);
    const other = await transit('decrypt:one', 'datakey/plaintext/one', { bits: '512' });
    const [first, second] = [data, other.data].map((d) => Buffer.from(d.plaintext ?? '', 'base64'));
    expect([first?.length, second?.length, other.cache]).toEqual([32, 64, 'no-store']);
    expect(second?.subarray(0, 32)).not.toEqual(first);
    const decrypted = await transit('decrypt:one', 'decrypt/one', { ciphertext: data.ciphertext });
    expect(decrypted.data.plaintext).toBe(data.plaintext);
  });

  it.each(['ed', 'ec'])('signs with the key %s, and verifies as OpenSSL does', async (key) => {
    const { signature = '' } = (await transit('sign', `sign/${key}`, { input })).data;
    const { text } = await a.get<{ text: string }>(`/v1/keys/${key}/export?format=pem`);
    const bytes = Buffer.from(signature.replace('vault:v1:', ''), 'base64');
    expect(verify(key === 'ec' ? 'sha256' : null, Buffer.from('a message'), text, bytes)).toBe(
      true,
    );
    const check = async (message: string) =>
      (await transit('sign', `verify/${key}/sha2-256`, { input: message, signature })).data.valid;
    expect([await check(input), await check(plaintext)]).toEqual([true, false]);
  });

  it('limits sign:KEY to that key', async () => {
    expect((await transit('sign:ed', 'keys/ed')).data).toMatchObject({ type: 'ed25519' });
    expect((await transit('read', 'keys/ec')).data).toMatchObject({ type: 'ecdsa-p256' });
    const refused = [
      transit('sign:ed', 'keys/ec'),
      transit('sign:ed', 'sign/ec', { input }),
      transit('sign:ed', 'verify/ec', { input, signature: 'vault:v1:AAAA' }),
      transit('read', 'sign/ed', { input }),
    ];
    expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([403, 403, 403, 403]);
  });

  it.each([
    ['decrypt:files', 'encrypt/files', { plaintext }, 501, 'NOT_SUPPORTED'],
    ['read', 'datakey/plaintext/ed', {}, 501, 'NOT_SUPPORTED'],
    ['sign', 'sign/one', { input }, 501, 'NOT_SUPPORTED'],
    ['sign', 'sign/ed', { input, prehashed: true }, 501, 'NOT_SUPPORTED'],
    ['sign', 'sign/ec', { input, prehashed: 'true' }, 400, 'invalid digest length'],
    ['sign', 'sign/ec?hash=none', { input }, 400, 'unknown parameter hash'],
    ['sign', 'sign/ec/sha2-512', { input }, 404, 'unknown transit route'],
    ['read', 'keys/one', {}, 404, 'unknown transit route PUT'],
    ['read', 'encrypt/missing', { plaintext }, 404, 'missing'],
    ['read', 'a b/encrypt/one', { plaintext }, 400, 'label'],
    ['read', 'encrypt/one', { plaintext, context: 'YQ==' }, 400, 'unknown field context'],
    ['read', 'encrypt/one', { plaintext, key_version: 2 }, 400, 'key_version'],
    ['read', 'encrypt/one', { plaintext: 'not base64' }, 400, 'plaintext is not valid base64'],
    ['read', 'datakey/plaintext/one', { bits: 2 ** 40 }, 400, 'bits'],
    ['decrypt:one', 'decrypt/one', { ciphertext: 'vault:AA' }, 400, 'must start with vault:vN:'],
    ['', 'encrypt/one', { plaintext }, 401, 'requires an API token'],
    ['hvs.other', 'encrypt/one', { plaintext }, 401, 'X-Vault-Token header is malformed'],
  ])('refuses the token "%s" on %s with %j', async (may, path, body, status, text) => {
    expect(await transit(may, path, body)).toMatchObject(failure(status, text));
  });
});

describe('with one host down', () => {
  beforeAll(() => c.kill().then(() => undefined));
  forEachTool('works', (tool) => tool.use());
});

describe('after a reshare to the remaining hosts', () => {
  beforeAll(async () => {
    const holders = { threshold: 2, participants: [a.peerId, b.peerId] };
    for (const { key } of installed) {
      const { transitVersion } = await b.get<KeyView>(`/v1/keys/${key}`);
      const reshared = a.post<KeyView>(`/v1/keys/${key}/reshare`, holders);
      const [after] = await Promise.all([reshared, approveOn(b, key)]);
      expect([after.epoch, after.transitVersion]).toEqual([1, transitVersion]);
    }
  });
  forEachTool('works', (tool) => tool.use());
});

describe('with two hosts down', () => {
  beforeAll(async () => {
    await b.kill();
    // Each attempt waits ten seconds for the holders.
    env = { ...env, VAULT_MAX_RETRIES: '0', BAO_MAX_RETRIES: '0' };
  });
  forEachTool('fails and names the cause', (tool) => tool.useWithoutQuorum());
});

it.runIf(installed.includes(vault))('Vault unseals itself when a holder returns', async () => {
  b.spawn();
  await expectUnsealed();
});

it('no tool tried to reach another machine', () => {
  expect(outside).toEqual([]);
});
