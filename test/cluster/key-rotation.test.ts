/**
 * Follows "Replace the key" in the guides for age, SOPS, OpenTofu and cosign with the unmodified tools
 * and three daemons. Each test retires the old key, and then uses the data from before.
 */

import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { whileFrozen } from '../support/frozen.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { retire } from '../support/retire.ts';
import { type TestUser, Users } from '../support/users.ts';

/** For the keys that a host's owner or token uses. */
const UNGUARDED = { '--suite': '--no-guard --suite' };

let cluster: Cluster;
/** The host that age and the tokens use. Keys are retired from the other two. */
let a: TestNode;
let b: TestNode;
let c: TestNode;
/** Replaces the address of the HTTP listener in the guides. */
let attic: Record<string, string>;
let ada: TestUser;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  cluster = await Cluster.start(2);
  [b, c] = [cluster.node(0), cluster.node(1)];
  const listener = `127.0.0.1:${await freePort()}`;
  attic = { 'attic:8750': listener };
  a = await cluster.add('persistent', { BZZZ_HTTP_LISTEN: listener });
  await cluster.meshed();
  ada = (await Users.init(cluster, { ada: { admin: true } })).get('ada');
  // The developer's own settings must not direct a tool to a real server.
  const inherited = Object.keys(process.env).filter((name) =>
    /^(?:VAULT|BAO|SOPS|TF|COSIGN|SIGSTORE|TRANSIT|XDG)_|_proxy$/i.test(name),
  );
  const nowhere = `http://127.0.0.1:${await freePort()}`;
  env = {
    ...Object.fromEntries(inherited.map((name) => [name, undefined])),
    PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
    HTTP_PROXY: nowhere,
    HTTPS_PROXY: nowhere,
    TUF_MIRROR: nowhere,
    SOPS_DISABLE_VERSION_CHECK: '1',
    CHECKPOINT_DISABLE: '1',
    DBUS_SESSION_BUS_ADDRESS: 'disabled:',
    TF_CLI_ARGS: '-no-color',
  };
});
afterAll(() => cluster?.stop());

/** Returns a shell in a tool's directory. It throws with the output if a line fails. */
function shellOf(tool: string, machine: TestNode | TestUser = a) {
  const cwd = join(cluster.home, tool);
  mkdirSync(cwd, { recursive: true });
  const sh = async (...lines: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await run('bash', ['-ec', lines.join('\n')], {
      env: { ...env, ...machine.env },
      cwd,
    });
    if (code !== 0) throw new Error(`${tool} exited with ${code}\n${stdout}${stderr}`);
    return stdout + stderr;
  };
  return { sh, file: (name: string): string => join(cwd, name) };
}

const SECRET = 'password: hunter2';

it.skipIf(lacks('age') || lacks('sops'))('age, and SOPS with an age key', async () => {
  const { sh } = shellOf('age');
  const configure = `printf 'creation_rules:\\n  - age: %s\\n' "$(head -n 1 recipients.txt)" > .sops.yaml`;
  await sh(steps('age:key', UNGUARDED), steps('age:recovery-key'));
  await sh('mkdir documents; echo minutes > documents/a', steps('age:encrypt'));
  await sh(
    configure,
    `echo '${SECRET}' > db.yaml; sops encrypt --in-place db.yaml`,
    'cp backup.tar.gz.age missed',
  );

  await sh(steps('age:new-key', UNGUARDED));
  await sh('age -e -i identity.txt -i identity-2.txt -o both documents/a');
  expect(await sh(steps('age:check'))).toContain('FAILED: backup.tar.gz.age');
  await sh(steps('age:encrypt-again'));
  expect(await sh(steps('age:check'))).toBe('');
  await sh(configure, steps('sops:rotate-age'));
  await retire('backups', b, a);

  // The retired key comes first, and must not end the search.
  await sh('cat identity-2.txt >> identity.txt; rm -r documents');
  const restored = await sh(steps('age:decrypt'), 'cat documents/a');
  expect(restored).toMatch(/^minutes\n[\s\S]*key backups was retired/);
  expect(await sh('age -d -i identity.txt both')).toContain('minutes');
  expect(await sh('SOPS_AGE_KEY_FILE=identity.txt sops decrypt db.yaml')).toContain(SECRET);
  await expect(sh('age -d -i identity.txt missed')).rejects.toThrow('no identity matched');
  expect(await sh('age -d -i identity.txt -i offline.key missed | tar -xzO')).toContain('minutes');
});

it.skipIf(lacks('age') || lacks('sops'))('SOPS with the transit API', async () => {
  const { sh } = shellOf('sops', ada);
  const { sh: onHost } = shellOf('sops');
  await sh(steps('sops:key', UNGUARDED), steps('sops:configure'), steps('sops:encrypt'));
  await onHost(
    'cp db.yaml earlier.yaml',
    steps('transit:token'),
    steps('transit:environment', attic),
    'sops decrypt db.yaml',
  );

  await sh(steps('sops:new-key'), steps('sops:rotate'));
  expect(await sh('grep key_name db.yaml')).toMatch(/^ +key_name: secrets-2\n$/);

  // The use and the tokens are on a third host, and the proposer and the approver both see them.
  const usage =
    /used by [\s\S]*n3 \(.*token sops.*\): \d+ decryption[\s\S]*sops on n3[\s\S]*rare use proves nothing/;
  expect(await type(b, 'bzzz key retire secrets')).toMatch(usage);
  const approve = await until(
    'the approver is asked',
    async () => /^pending approval: (.*)$/m.exec(await type(c, 'bzzz session ls'))?.[1],
  );
  await expect(type(c, approve)).rejects.toThrow(usage);
  await type(c, `${approve} --yes secrets`);
  await until('the key is retired', async () =>
    /^secrets .*retired/m.test(await onHost('bzzz key ls')),
  );

  expect(await sh(steps('sops:decrypt'))).toContain(SECRET);
  await expect(sh(steps('sops:decrypt', { 'db.yaml': 'earlier.yaml' }))).rejects.toThrow(
    'was retired',
  );
  const recover = steps('sops:recover', { 'db.yaml': 'earlier.yaml' });
  expect(await sh(recover)).toContain(SECRET);

  await onHost('bzzz token create --may read --name reader --out reader.token');
  expect(await sh('bzzz --token-file reader.token key retire secrets-2 --dry-run')).toMatch(
    /last used +unknown\n +not checked +audit logs: .*operate\n +API tokens: /,
  );
});

it.skipIf(lacks('tofu'))('OpenTofu with a remote backend', async () => {
  let state = '';
  const backend = createServer(async (request, response) => {
    if (request.method === 'POST') state = await text(request);
    response.writeHead(state === '' ? 404 : 200).end(state);
  });
  await once(backend.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void backend.close());
  const address = `http://127.0.0.1:${(backend.address() as AddressInfo).port}`;
  const { sh, file } = shellOf('tofu', ada);
  const configure = (hcl: string): void => writeFileSync(file('encryption.tf'), hcl);
  configure(steps('tofu:configuration'));
  writeFileSync(file('backend.tf'), `terraform {\n backend "http" { address = "${address}" }\n}\n`);
  writeFileSync(file('main.tf'), 'output "password" { value = "hunter2" }\n');
  await sh(
    steps('tofu:key'),
    "bzzz agent --transit -- sh -ec 'tofu init; tofu apply -auto-approve'",
  );
  await sh(steps('tofu:new-key'));

  // A new key name alone cannot read the state.
  const before = state;
  configure(steps('tofu:configuration').replace('= "state"', '= "state-2"'));
  await expect(sh(steps('tofu:rotate'))).rejects.toThrow('NOT_DECRYPTABLE');
  expect(state).toBe(before);

  const both = steps('tofu:both-keys');
  configure(both);
  await sh(steps('tofu:rotate'));
  configure(both.replaceAll(/^.*\{ # old\n[^}]*\}\n/gm, ''));
  await retire('state', b, a);
  expect(await sh(steps('tofu:read'))).toContain('hunter2');

  // The guide's advice for projects whose `VAULT_` variables belong to a real Vault.
  const separate =
    'env -u VAULT_AGENT_ADDR -u VAULT_CACERT BAO_ADDR=$VAULT_ADDR BAO_TOKEN=$VAULT_TOKEN BAO_CACERT=$VAULT_CACERT';
  const other = `VAULT_ADDR=${address} VAULT_TOKEN=other`;
  expect(await sh(`bzzz agent --transit -- sh -c '${separate} ${other} tofu output'`)).toContain(
    'hunter2',
  );
});

it.skipIf(lacks('cosign'))('cosign', async () => {
  const { sh } = shellOf('cosign', ada);
  await sh(steps('cosign:key'), 'echo 1 > app.tar.gz', steps('cosign:sign'));
  await sh(steps('cosign:new-key'), steps('cosign:rotate'));
  await retire('artifacts', b, a);
  expect(await sh(steps('cosign:verify'))).toContain('Verified OK');

  const sign = steps('cosign:sign', { artifacts: 'artifacts-2', 'cosign.pub': '/dev/null' });
  await sh(steps('cosign:rotate'), sign);
  expect(await sh(steps('cosign:verify', { 'cosign.pub': 'cosign-2.pub' }))).toContain(
    'Verified OK',
  );
});

it('a request counts as pending only while it waits', async () => {
  const shape = { threshold: 2, parties: 3, guard: null };
  await a.post('/v1/keys', { name: 'gate', suite: 'ed25519', ...shape });
  const report = (): Promise<string> => type(a, 'bzzz key retire gate --dry-run');
  const { signed } = await whileFrozen([b, c], async () => {
    const request = a.post('/v1/sign', { key: 'gate', message: '00', timeoutMs: 120_000 });
    await until('it is pending', async () => /pending +\w{16} from n3/.test(await report()));
    return { signed: request };
  });
  await signed;
  await until('it is not pending', async () => !(await report()).includes('pending'));
  expect(await report()).toMatch(/used by +n3 .*: 1 signature,/);
});

it.skipIf(lacks('age'))('age reaches a later identity without holders or a daemon', async () => {
  const { sh } = shellOf('offline');
  await sh(steps('age:key', { backups: 'archive', ...UNGUARDED }), steps('age:recovery-key'));
  await sh('echo minutes | age -R recipients.txt -o file.age');
  const decrypt = (): Promise<string> => sh('age -d -i identity.txt -i offline.key file.age');
  await Promise.all([b.kill(), c.kill()]);
  expect(await decrypt()).toMatch(/^minutes\n/);
  await a.kill();
  expect(await decrypt()).toMatch(/^minutes\n/);
});
