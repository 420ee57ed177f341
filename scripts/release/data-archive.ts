/**
 * Makes a release's data archive. Three real daemons store one of everything, and `expected.json`
 * says what later versions must do with it. When bzzz stores a new kind of data, create it in
 * `SETUP` or `HARDENED_SETUP`, and read it back in `STABLE_OUTPUTS`, `COMMANDS` or `SCRIPTS`.
 * @module
 */
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { DECRYPTION_SUITES, isDecryptionSuite, SUITES } from '../../src/threshold/suite-names.ts';
import {
  ArchivedCluster,
  type Expected,
  type ExpectedCommand,
  SCRIPT_PROGRAMS,
} from '../../test/support/archived-cluster.ts';
import { until } from '../../test/support/cluster.ts';
import { progress } from '../program.ts';

export const RECORDING_PROGRAMS: readonly string[] = [...SCRIPT_PROGRAMS, 'ssh-keygen'];

/** The keys with signing rules, and their options for `bzzz key create`. */
const RULED_KEYS: Readonly<Record<string, string>> = {
  tls: "--suite ecdsa-p256 --allow 'x509:dns=*.lab,max=90d,purpose=server'",
  jwt: '--allow jws:iss=lab,max=1h',
  ssh: '--allow ssh-cert:principal=deploy,max=8h',
};

/** Each suite has a key that is named after it. */
const KEYS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(SUITES.map((suite) => [suite, `--suite ${suite}`])),
  ...RULED_KEYS,
  approved: '--policy approve',
};

/** The epoch is not among them, because a later version may refresh old shares. */
const KEY_FIELDS = ['publicKey', 'suite', 'threshold', 'policy', 'status', 'address'];

/** A request to the first host's transit API, with the body on standard input. */
const transit = (operation: string): string =>
  `curl -sS --fail-with-body --noproxy '*' -X PUT -H "X-Vault-Token: $(cat app.token)" -d @- "http://$BZZZ_HTTP_LISTEN/v1/transit/prod/${operation}/tdh2"`;

/** Commands for the first host. The files that they leave become part of the archive. */
const SETUP: readonly string[] = [
  ...Object.entries(KEYS).map(
    ([name, options]) => `bzzz key create ${name} --threshold 2 --parties 3 ${options}`,
  ),
  'bzzz key refresh ed25519',
  "echo one | bzzz put 'notes/Küche 1.md' - --ack quorum",
  "echo two | bzzz put 'notes/Küche 1.md' - --ack quorum",
  "printf '%600000s' end | bzzz put files/large.txt - --ack quorum",
  'echo secret | bzzz put db/password - --for cellar --ack quorum',
  'bzzz token create --name app --may read,sign:ed25519,decrypt:tdh2 --ttl 3650d --out app.token',
  `echo '{"plaintext":"aGVsbG8="}' | ${transit('encrypt')} | jq '.data | {ciphertext}' > ciphertext.json`,
  'bzzz key export x25519 --format age-identity --out identity.txt',
  'echo secret | age -r "$(bzzz key export x25519 --format age)" -o secret.age',
  "bzzz cert ca tls --subject 'O=Lab,CN=Lab CA'",
  'openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout wiki.key -subj /CN=wiki.lab -out wiki.csr; rm wiki.key',
  'bzzz cert issue --ca tls --csr wiki.csr --days 30 --out revoked.crt',
  'bzzz cert revoke --ca tls --crl tls.crl --create revoked.crt',
  "bzzz cert init confined --names '*.lab' --max 3000d --name-constraints",
  'bzzz cert issue --ca confined --csr wiki.csr --days 3000 --out listed.crt',
  "mkdir -p ada/.ssh; ssh-keygen -q -t ed25519 -N '' -C ada -f ada/.ssh/id_ed25519",
];

/** Commands that follow `SETUP`, and the hosts that run each. */
const HARDENING: readonly { readonly hosts: readonly number[]; readonly script: string }[] = [
  { hosts: [0, 1, 2], script: 'bzzz access init ada --ssh-key ada/.ssh/id_ed25519.pub' },
  { hosts: [0, 1], script: 'bzzz harden --yes recorded' },
];

/** Commands for the first host, once the cluster is hardened. */
const HARDENED_SETUP: readonly string[] = [
  'bzzz key create guarded',
  'bzzz access link --json | jq -er .link > link',
];

/** Runs `bzzz` as the administrator, without the environment of a host. */
const AS_ADA = 'env -i PATH="$PATH" HOME="$PWD/ada" bzzz';

/** Commands whose output must stay the same, byte for byte. */
const STABLE_OUTPUTS: readonly ExpectedCommand[] = [
  { host: 2, args: ['get', 'notes/Küche 1.md'] },
  { host: 1, args: ['get', 'notes/Küche 1.md', '--at', '1'] },
  { host: 2, args: ['get', 'files/large.txt'] },
  { host: 1, args: ['get', 'db/password'] },
  { host: 2, args: ['key', 'export', 'ed25519', '--format', 'pem'] },
  { host: 2, args: ['key', 'export', 'ssh', '--format', 'ssh'] },
  { host: 2, args: ['key', 'export', 'jwt', '--format', 'jwks'] },
  { host: 2, args: ['key', 'export', 'ecdsa-secp256k1', '--format', 'xpub'] },
  { host: 2, args: ['key', 'export', 'x25519', '--format', 'age'] },
];

const COMMANDS: readonly ExpectedCommand[] = [
  { host: 2, args: ['get', 'db/password'], code: 7 },
  { host: 1, args: ['sign', 'guarded', '--message', 'unauthorized'], code: 7 },
  { host: 0, args: ['audit', 'verify'] },
  { host: 0, args: ['audit', '--action', 'token.', '--json'], contains: ['app'] },
  { host: 2, args: ['key', 'show', 'ssh', '--json'], contains: ['principal=deploy'] },
  { host: 2, args: ['--token-file', '{root}/app.token', 'sign', 'ed25519', '--message', 'token'] },
  {
    host: 1,
    args: ['sign', 'jwt', '--format', 'jws', '--ttl', '5m', '--message', '{"iss":"lab"}'],
  },
];

const SCRIPTS: NonNullable<Expected['scripts']> = [
  { host: 2, script: 'test "$(age -d -i identity.txt secret.age)" = secret' },
  {
    host: 0,
    script: `${transit('decrypt')} < ciphertext.json | jq -e '.data.plaintext == "aGVsbG8="'`,
  },
  {
    host: 1,
    script:
      'bzzz cert issue --ca tls --csr wiki.csr --days 30 --out new.crt; openssl verify -CAfile tls.crt new.crt',
  },
  {
    host: 1,
    script:
      'bzzz cert revoke --ca tls --crl tls.crl; openssl crl -in tls.crl -CAfile tls.crt -noout -text | grep "$(openssl x509 -in revoked.crt -noout -serial | cut -d= -f2)"',
  },
  {
    host: 2,
    script:
      'bzzz cert ls --ca confined | grep wiki.lab; bzzz cert issue --ca confined --csr wiki.csr --days 30 --out later.crt; openssl verify -CAfile confined.crt later.crt',
  },
  {
    host: 0,
    script: `${AS_ADA} login "$(cat link)"; ${AS_ADA} user edit ada --add sign:guarded; ${AS_ADA} sign guarded --message today`,
  },
];

/** Creates a cluster of three voters. */
async function createCluster(cluster: ArchivedCluster): Promise<void> {
  writeFileSync(cluster.passphraseFile, 'a public passphrase for test data\n', { mode: 0o600 });
  const founder = cluster.node(0);
  await founder.json(['init', '--cluster', 'recorded']);
  await founder.start();
  for (const node of cluster.nodes.slice(1)) {
    const { invitation } = await founder.json<{ invitation: string }>(['invite']);
    await node.json(['join', invitation]);
  }
  await cluster.start();
  await until('three voters', async () => {
    const roster = await founder.get<{ members: { voter: boolean }[] }>('/v1/roster');
    return roster.members.filter(({ voter }) => voter).length === 3;
  });
}

/** Runs the setup commands, and returns the resulting roster. */
async function fillCluster(cluster: ArchivedCluster): Promise<Expected['roster']> {
  const shell = (host: number, script: string): Promise<void> => {
    progress(script);
    return cluster.shell(host, script);
  };
  for (const script of SETUP) await shell(0, script);
  for (const { hosts, script } of HARDENING) for (const host of hosts) await shell(host, script);
  await cluster.untilHardened();
  for (const script of HARDENED_SETUP) await shell(0, script);
  return cluster.node(0).get('/v1/roster');
}

async function describeKeys(cluster: ArchivedCluster): Promise<Expected['keys']> {
  const keys: Record<string, Record<string, unknown>> = {};
  for (const name of Object.keys(KEYS)) {
    const key = await cluster.node(0).get<Record<string, unknown>>(`/v1/keys/${name}`);
    keys[name] = Object.fromEntries(KEY_FIELDS.map((field) => [field, key[field]]));
  }
  return keys;
}

async function signWithEachSuite(cluster: ArchivedCluster): Promise<Expected['signatures']> {
  const signatures: Expected['signatures'][number][] = [];
  for (const name of SUITES.filter((suite) => !isDecryptionSuite(suite))) {
    const message = `recorded for ${name}`;
    const { signature, address } = await cluster
      .node(0)
      .json<{ signature: string; address: string }>(['sign', name, '--message', message]);
    signatures.push({ name, message, signature, address });
  }
  return signatures;
}

async function hashOutputs(cluster: ArchivedCluster): Promise<readonly ExpectedCommand[]> {
  const commands: ExpectedCommand[] = [];
  for (const { host, args } of STABLE_OUTPUTS) {
    const { code, stdout, stderr } = await cluster.node(host).cli(args);
    if (code !== 0) throw new Error(`bzzz ${args.join(' ')} exited with ${code}\n${stderr}`);
    commands.push({ host, args, sha256: hash('sha256', stdout) });
  }
  return commands;
}

/** Writes the archive to a path. */
export async function recordData(archive: string): Promise<void> {
  const missing = RECORDING_PROGRAMS.filter((program) => spawnSync(program, ['--version']).error);
  if (missing.length > 0) throw new Error(`install these programs first: ${missing.join(', ')}`);
  const cluster = await ArchivedCluster.create({ http: true });
  try {
    progress('starting three daemons');
    await createCluster(cluster);
    const roster = await fillCluster(cluster);
    progress('recording the results and making backups');
    const expected: Expected = {
      http: true,
      roster,
      keys: await describeKeys(cluster),
      restricted: [...Object.keys(RULED_KEYS), ...DECRYPTION_SUITES],
      signatures: await signWithEachSuite(cluster),
      commands: [...(await hashOutputs(cluster)), ...COMMANDS],
      scripts: SCRIPTS,
    };
    for (const host of cluster.nodes.keys()) {
      await cluster.shell(host, `bzzz backup n${host}.backup --passphrase-file pass`);
    }
    await cluster.pack(archive, expected);
  } finally {
    await cluster.stop();
  }
}
