/**
 * Makes a release's data archive. Four real daemons store one of everything, and `expected.json`
 * says what later versions must do with it. When bzzz stores a new kind of data, create it in
 * `SETUP` or `USERS_SETUP`, and read it back in `STABLE_OUTPUTS`, `COMMANDS` or `SCRIPTS`.
 * @module
 */
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import type { ClusterId } from '../../src/base/brands.ts';
import { readState } from '../../src/mpc/keys/key-rows.ts';
import { dataDirPaths } from '../../src/storage/datadir-paths.ts';
import { openStore } from '../../src/storage/store.ts';
import { DECRYPTION_SUITES, isDecryptionSuite, SUITES } from '../../src/threshold/suite-names.ts';
import { withApprovals } from '../../test/support/approvals.ts';
import {
  ArchivedCluster,
  type Expected,
  type ExpectedCommand,
  SCRIPT_PROGRAMS,
} from '../../test/support/archived-cluster.ts';
import { type TestNode, until } from '../../test/support/cluster.ts';
import { progress } from '../program.ts';
import { storeUndecidedWrite } from './undecided-write.ts';

export const RECORDING_PROGRAMS: readonly string[] = [...SCRIPT_PROGRAMS, 'ssh-keygen'];

const LAYOUT = { http: true, hasDelegate: true } as const;
/** The index of the delegate, which follows the three voters. */
const DELEGATE = 3;

/** The address of a conditional write that the voters have accepted, but no host has stored. */
const UNDECIDED = 'ucxl://shared:notes@recorded:locks/undecided';

/** The keys with signing rules, and their options for `bzzz key create`. */
const RULED_KEYS: Readonly<Record<string, string>> = {
  jwt: '--allow jws:iss=lab,max=1h,claim=any',
  ssh: '--allow ssh-cert:principal=deploy,max=8h',
  derived: "--allow 'raw:path=m/0/*'",
};

/** Each suite has a key that is named after it. */
const KEYS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(SUITES.map((suite) => [suite, `--suite ${suite}`])),
  ...RULED_KEYS,
};

/** The epoch is not among them, because a later version may refresh old shares. */
const KEY_FIELDS = ['publicKey', 'suite', 'threshold', 'policy', 'status', 'address'];

/** A request to the first host's transit API, with the body on standard input. */
const transit = (operation: string): string =>
  `curl -sS --fail-with-body --noproxy '*' -X PUT -H "X-Vault-Token: $(cat app.token)" -d @- "http://$BZZZ_HTTP_LISTEN/v1/transit/prod/${operation}/tdh2"`;

/** Signs an Ethereum transaction that pays 1 ether. @param nonce from 1 to 9. */
const payEther = (nonce: number): string =>
  `bzzz sign wallet --hash keccak256 --hex 02e7010${nonce}010182520894${'11'.repeat(20)}880de0b6b3a764000080c0`;

/** Two signatures that share a session, and whose results are stored together. */
const BATCH = JSON.stringify({
  requests: ['0a', '0b'].map((message) => ({
    method: 'POST',
    path: '/v1/sign',
    body: { key: 'ed25519', message },
  })),
});

/** Commands for the first host. The files that they leave become part of the archive. */
const SETUP: readonly string[] = [
  ...Object.entries(KEYS).map(
    ([name, options]) => `bzzz key create ${name} --threshold 2 --parties 3 ${options}`,
  ),
  'bzzz key refresh ed25519',
  'bzzz key refresh compacted',
  'bzzz key create delegated --suite ecdsa-secp256k1 --threshold 2 --role persistent=3 --role delegate=1',
  'bzzz sign derived --path m/0/7 --message kept --json | jq -er .signature > derived.sig',
  "bzzz key create wallet --suite ecdsa-secp256k1 --allow 'eth-tx:chain=1,fee=0.01ether,total=1.5ether/366d'",
  `${payEther(1)}; date -d '365 days' +%s > total.end`,
  'bzzz key create reviewed --require-policy-program',
  `curl -sS --fail-with-body --unix-socket "$BZZZ_DATA_DIR/control.sock" http://bzzz/v1/batch --json '${BATCH}' | jq -er '.body | "\\(.address) \\(.signature)"' > batch.txt`,
  'for n in 1 2 3 4 5; do echo $n | bzzz put counter - --keep 2; done',
  'echo alive | bzzz put workers/ada - --ttl 1h',
  "bzzz lock locks/migrate -- sh -c 'echo $BZZZ_LOCK_TOKEN' > lock.token",
  'echo first | bzzz put locks/decided - --if-version 0',
  "echo one | bzzz put 'notes/Küche 1.md' - --ack quorum",
  "echo two | bzzz put 'notes/Küche 1.md' - --ack quorum",
  "printf '%600000s' end | bzzz put files/large.txt - --ack quorum",
  'echo secret | bzzz put db/password - --for cellar --ack quorum',
  'bzzz token create --name app --may read,sign:ed25519,decrypt:tdh2 --ttl 3650d --out app.token',
  `echo '{"plaintext":"aGVsbG8="}' | ${transit('encrypt')} | jq '.data | {ciphertext}' > ciphertext.json`,
  'bzzz key export x25519 --format age-identity --out identity.txt',
  'echo secret | age -r "$(bzzz key export x25519 --format age)" -o secret.age',
  "bzzz cert init tls --names '*.lab' --wildcards --max 90d --subject 'O=Lab,CN=Lab CA' --threshold 2 --parties 3",
  'openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout wiki.key -subj /CN=wiki.lab -out wiki.csr; rm wiki.key',
  'openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout old.key -subj /CN=old.lab -out old.csr; rm old.key',
  'bzzz cert issue --ca tls --csr old.csr --days 30 --out revoked.crt',
  'bzzz cert revoke --ca tls --crl tls.crl --create revoked.crt',
  "bzzz cert init confined --names '*.lab' --max 3000d --name-constraints",
  'bzzz cert issue --ca confined --csr wiki.csr --days 3000 --out listed.crt',
  'bzzz cert init addressed --names 10.0.0.7 --name-constraints',
  'openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ip.key -subj /CN=10.0.0.7 -out ip.csr; rm ip.key',
  "mkdir -p ada/.ssh; ssh-keygen -q -t ed25519 -N '' -C ada -f ada/.ssh/id_ed25519",
];

/** Commands that follow `SETUP`, and the hosts that run each. */
const HOST_SETUP: readonly { readonly hosts: readonly number[]; readonly script: string }[] = [
  { hosts: [DELEGATE], script: 'bzzz key share delegated --out delegated.share' },
  { hosts: [0, 1, 2, DELEGATE], script: 'bzzz access init ada --ssh-key ada/.ssh/id_ed25519.pub' },
];

/** Runs `bzzz` as the administrator, without the environment of a host. */
const AS_ADA = 'env -i PATH="$PATH" HOME="$PWD/ada" bzzz';
/** Runs `bzzz` as a program that owns keys. */
const AS_SHOP = 'env -i PATH="$PATH" HOME="$PWD/shop" bzzz --token-file shop.login';

/** Commands for the first host, once the cluster has users. */
const USERS_SETUP: readonly string[] = [
  'bzzz key create guarded',
  'bzzz access link --json | jq -er .link > link',
  `${AS_ADA} login "$(cat link)"; ${AS_ADA} user add shop --may keys:customer- --out shop.login`,
  // A saved login depends on the path of the SSH key, so the tests log in again.
  'find ada -mindepth 1 -maxdepth 1 ! -name .ssh -exec rm -r {} +',
  `mkdir shop; ${AS_SHOP} key create customer-1 --json | jq -er .keyId > customer-1.id`,
  `${AS_SHOP} sign customer-1 --message kept --json | jq -er .signature > customer-1.sig`,
];

/** Commands whose output must stay the same, byte for byte. */
const STABLE_OUTPUTS: readonly ExpectedCommand[] = [
  { host: 2, args: ['get', 'notes/Küche 1.md'] },
  { host: 1, args: ['get', 'notes/Küche 1.md', '--at', '1'] },
  { host: 2, args: ['get', 'files/large.txt'] },
  { host: 2, args: ['get', 'counter', '--at', '4'] },
  { host: 1, args: ['get', 'db/password'] },
  { host: 2, args: ['key', 'export', 'ed25519', '--format', 'pem'] },
  { host: 2, args: ['key', 'export', 'ssh', '--format', 'ssh'] },
  { host: 2, args: ['key', 'export', 'jwt', '--format', 'jwks'] },
  { host: 2, args: ['key', 'export', 'ecdsa-secp256k1', '--format', 'xpub'] },
  { host: 2, args: ['key', 'export', 'x25519', '--format', 'age'] },
  { host: 2, args: ['key', 'export', 'ed25519', '--format', 'solana', '--path', 'm/0/7'] },
  { host: 2, args: ['key', 'export', 'secp256k1-tr', '--format', 'taproot', '--path', 'm/0/7'] },
];

const COMMANDS: readonly ExpectedCommand[] = [
  { host: 2, args: ['get', 'db/password'], code: 7 },
  { host: 1, args: ['sign', 'guarded', '--message', 'unauthorized'], code: 7 },
  { host: 1, args: ['sign', 'customer-1', '--message', 'unauthorized'], code: 7 },
  { host: 1, args: ['sign', 'reviewed', '--message', 'without a program'], code: 7 },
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
  {
    host: 0,
    script: `${AS_SHOP} key create customer-1 --json | jq -r .keyId | cmp - customer-1.id; ${AS_SHOP} verify customer-1 --message kept --signature "$(cat customer-1.sig)"; ${AS_SHOP} sign customer-1 --message today; ${AS_SHOP} key create customer-2`,
  },
  {
    host: DELEGATE,
    script: 'bzzz sign delegated --message offline --share delegated.share',
  },
  {
    host: 2,
    script:
      'bzzz cert issue --ca addressed --csr ip.csr --days 30 --out ip.crt; openssl verify -CAfile addressed.crt -verify_ip 10.0.0.7 ip.crt',
  },
  {
    host: 0,
    script:
      'bzzz sign derived --path m/0/7 --message kept --json | jq -r .signature | cmp - derived.sig; bzzz sign derived --path m/0/8 --message today',
  },
  {
    // The recorded payment counts toward the total for 366 days.
    host: 2,
    script: `if ${payEther(2)}; then test "$(date +%s)" -gt "$(cat total.end)"; else test $? = 7; fi`,
  },
  {
    host: 2,
    script:
      'test "$(wc -l < batch.txt)" = 2; while read -r address signature; do bzzz resolve "$address" --full | grep "$signature"; done < batch.txt',
  },
  {
    host: 1,
    script:
      'echo 6 | bzzz put counter - --if-version 5; test "$(bzzz get counter --at 5)" = 5; if bzzz get counter --at 4; then exit 1; fi',
  },
  { host: 1, script: "echo again | bzzz put workers/ada - --ttl 1h --json | jq -e '.version > 1'" },
  {
    host: 1,
    script: `bzzz lock locks/migrate -- sh -c 'test "$BZZZ_LOCK_TOKEN" -gt "$(cat lock.token)"'`,
  },
  { host: 2, script: 'echo second | bzzz put locks/decided - --if-version 1' },
  {
    host: 2,
    script: `if echo rival | bzzz put ${UNDECIDED} - --if-version 0; then exit 1; fi; test "$(bzzz get ${UNDECIDED} --consistent)" = accepted`,
  },
  { host: 0, script: 'bzzz snapshot verify recorded.snap -i keys/attic.key' },
];

/** Creates a cluster of three voters and a delegate. */
async function createCluster(cluster: ArchivedCluster): Promise<void> {
  writeFileSync(cluster.passphraseFile, 'a public passphrase for test data\n', { mode: 0o600 });
  const founder = cluster.node(0);
  await founder.json(['init', '--cluster', 'recorded']);
  // An automatic snapshot would leave a path of this machine in the database.
  const env = { BZZZ_SNAPSHOT_DIR: 'off' };
  await founder.start(env);
  for (const node of cluster.nodes.slice(1)) {
    const role = node === cluster.node(DELEGATE) ? 'delegate' : 'persistent';
    const { invitation } = await founder.json<{ invitation: string }>(['invite', '--role', role]);
    const { peerId: peer } = await node.json<{ peerId: string }>(['join', invitation]);
    node.spawn(env);
    const second = cluster.node(1);
    if (node !== second) await second.post('/v1/roster/approve', { change: 'admit', peer });
    await node.ready();
  }
  await cluster.start(env);
  for (const node of cluster.nodes)
    node.peerId = (await node.get<{ peerId: string }>('/v1/status')).peerId;
  await until('three voters', async () => {
    const roster = await founder.get<{ members: { voter: boolean }[] }>('/v1/roster');
    return roster.members.filter(({ voter }) => voter).length === 3;
  });
}

/** Reshares a new key until its certificate is compacted. */
async function createCompactedKey(cluster: ArchivedCluster): Promise<void> {
  const founder = cluster.node(0);
  const holders = cluster.nodes.slice(0, DELEGATE);
  const participants = holders.map(({ peerId }) => peerId);
  await cluster.shell(0, 'bzzz key create compacted --threshold 2 --parties 3');
  while (!(await hasCompactedKey(cluster.node(DELEGATE)))) {
    for (const threshold of [3, 2]) {
      const reshare = founder.post('/v1/keys/compacted/reshare', { threshold, participants });
      await withApprovals(holders, 'compacted', reshare);
    }
  }
}

/** Only the stored state shows a compaction, so this restarts the host. */
async function hasCompactedKey(node: TestNode): Promise<boolean> {
  const { clusterId } = await node.get<{ clusterId: ClusterId }>('/v1/status');
  await node.kill('SIGTERM');
  const store = await openStore(dataDirPaths(node.dataDir).db, 'existing');
  const rows = await Array.fromAsync(store.root.sub('keys').entries('h/')).finally(store.close);
  await node.start();
  return rows.some(([, state]) => readState(state, { clusterId }).isCompacted);
}

/** Runs the setup commands, and returns the resulting roster. */
async function fillCluster(cluster: ArchivedCluster): Promise<Expected['roster']> {
  const shell = (host: number, script: string): Promise<void> => {
    progress(script);
    return cluster.shell(host, script);
  };
  await shell(0, 'bzzz recovery keygen kitchen cellar attic --out-dir keys > hosts.txt');
  for (const host of cluster.nodes.keys()) await shell(host, 'bzzz recovery set hosts.txt');
  for (const script of SETUP) await shell(0, script);
  for (const { hosts, script } of HOST_SETUP) for (const host of hosts) await shell(host, script);
  for (const script of USERS_SETUP) await shell(0, script);
  return cluster.node(0).get('/v1/roster');
}

async function describeKeys(cluster: ArchivedCluster): Promise<Expected['keys']> {
  const keys: Record<string, Record<string, unknown>> = {};
  for (const name of [...Object.keys(KEYS), 'tls', 'compacted', 'delegated']) {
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

/** Deletes 2 MB of overwritten key certificates from the database of the stopped delegate. */
async function sweepDelegate(cluster: ArchivedCluster): Promise<void> {
  const store = await openStore(dataDirPaths(cluster.node(DELEGATE).dataDir).db, 'existing');
  await store.sweep('keys').finally(() => store.close());
}

/** Writes the archive to a path. */
export async function recordData(archive: string): Promise<void> {
  const missing = RECORDING_PROGRAMS.filter((program) => spawnSync(program, ['--version']).error);
  if (missing.length > 0) throw new Error(`install these programs first: ${missing.join(', ')}`);
  const cluster = await ArchivedCluster.create(LAYOUT);
  try {
    progress('starting four daemons');
    await createCluster(cluster);
    progress('resharing a key until its history is compacted');
    await createCompactedKey(cluster);
    const roster = await fillCluster(cluster);
    progress('recording the results and saving a snapshot');
    const expected: Expected = {
      ...LAYOUT,
      roster,
      keys: await describeKeys(cluster),
      restricted: [...Object.keys(RULED_KEYS), 'tls', ...DECRYPTION_SUITES],
      signatures: await signWithEachSuite(cluster),
      commands: [...(await hashOutputs(cluster)), ...COMMANDS],
      scripts: SCRIPTS,
    };
    await cluster.shell(0, 'bzzz snapshot save recorded.snap');
    await cluster.shutDown();
    await storeUndecidedWrite(cluster, UNDECIDED, 'accepted');
    await sweepDelegate(cluster);
    cluster.pack(archive, expected);
  } finally {
    await cluster.stop();
  }
}
