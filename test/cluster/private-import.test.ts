/**
 * Imports keys from ssh-keygen, openssl and age-keygen into real daemons, and uses them with those
 * tools. The tests are consecutive stages of one cluster.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { readPrivateKey } from '../../src/cli/private-key/read.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { reveal } from '../../src/threshold/secret.ts';
import { privateScalar } from '../../src/threshold/suites/private-scalar.ts';
import { inProcess } from '../cli/harness.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { agree, type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { leaksIn } from '../support/private-key.ts';
import { lacks } from '../support/programs.ts';
import { protect } from '../support/recovery.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';

const PASSPHRASE = 'open sesame';
const HOLDERS = '--threshold 2 --parties 3';
const ORIGIN = /^origin +the private key once existed in full/m;

describe.skipIf(lacksSsh() || lacks('age') || lacks('openssl'))('an imported private key', () => {
  let cluster: Cluster;
  let a: TestNode;
  let sshd: Sshd | undefined;
  const file = (name: string): string => join(a.home, name);
  const bzzz = (node: TestNode, ...args: readonly string[]) =>
    inProcess(args, { home: node.home, env: node.env });

  beforeAll(async () => {
    cluster = await Cluster.start(3, { BZZZ_LOG_LEVEL: 'debug' });
    a = cluster.founder;
    mkdirSync(file('.ssh'));
    writeFileSync(file('pass'), `${PASSPHRASE}\r\n`, { mode: 0o600 });
  });
  afterAll(async () => {
    sshd?.stop();
    await cluster?.stop();
  });

  it('logs in with the unchanged authorized_keys', async () => {
    await type(a, `ssh-keygen -q -a 2 -t ed25519 -N '${PASSPHRASE}' -f .ssh/id_ed25519`);
    const authorized = readFileSync(file('.ssh/id_ed25519.pub'), 'utf8');
    sshd = await Sshd.start(authorized);
    const printed = await type(a, steps('import:private'), `${PASSPHRASE}\n`);
    expect(printed).toMatch(ORIGIN);
    expect(printed).toMatch(/id_ed25519 still contains the full private key/);
    expect(printed).toMatch(/only signs: it cannot decrypt files that age, SOPS or agenix/);
    expect(printed).toContain(authorized.split(' ')[1]);
    const socket = (await bzzz(a, 'agent', '--quiet')).stdout.trim();
    expect(await sshd.login(socket, 'echo in')).toMatchObject({ code: 0, stdout: 'in\n' });
  });

  it('issues certificates under the existing CA certificate', async () => {
    const printed = await type(
      a,
      `openssl ecparam -name prime256v1 -genkey | openssl ec -aes256 -passout 'pass:${PASSPHRASE}' -out old.key
      openssl req -x509 -key old.key -passin 'pass:${PASSPHRASE}' -subj /CN=Old -out old.crt
      openssl req -new -newkey ed25519 -nodes -keyout wiki.key -subj /CN=wiki.lab -out wiki.csr
      echo subjectAltName=DNS:wiki.lab > wiki.ext
      openssl x509 -req -in wiki.csr -CA old.crt -CAkey old.key -passin 'pass:${PASSPHRASE}' -extfile wiki.ext -out wiki.crt
      printf '[ca]\\ndefault_ca=old\\n[old]\\ndatabase=index\\ndefault_md=sha256\\n' > old.cnf; touch index
      openssl ca -config old.cnf -gencrl -crldays 7 -cert old.crt -keyfile old.key -passin 'pass:${PASSPHRASE}' -out old.crl
      cat old.crt old.key | bzzz key import - --name old ${HOLDERS} --passphrase-file pass --allow 'x509:dns=*.lab,wildcard=no,max=90d,purpose=server'`,
    );
    expect(printed).toMatch(/^suite +ecdsa-p256$/m);
    const [listed] = await Promise.all([type(a, steps('tls:adopt')), agree(cluster.node(1))]);
    expect(listed).toMatch(/ valid .*wiki.lab|wiki.lab.* valid/);
    const issue = 'bzzz cert issue --ca old --csr wiki.csr --days 7 --out new.crt';
    expect(await type(a, `${issue}; openssl verify -CAfile old.crt new.crt`)).toContain(': OK');
  });

  it('decrypts files that were encrypted to the age identity', async () => {
    const printed = await type(
      a,
      `age-keygen > age.key; chmod 644 age.key
      echo 'from before' | age -r "$(age-keygen -y age.key)" -o old.age
      bzzz key import age.key --name files ${HOLDERS}
      test "$(bzzz key export files --format age)" = "$(age-keygen -y age.key)"
      bzzz key export files --format age-identity > identity
      age -d -i identity old.age`,
    );
    expect(printed).toContain('age.key has permissions that let other users read it');
    expect(printed).toMatch(/^from before$/m);
  });

  it('is refused a second time, and is in the audit log of every holder', async () => {
    const args = ['key', 'import', file('age.key'), '--name', 'again', ...HOLDERS.split(' ')];
    expect((await bzzz(a, ...args)).stderr).toContain('this key already exists as files');
    const { stdout } = await bzzz(a, 'audit', '--action', 'key.import-private', '--json');
    expect(stdout.match(/"key\.import-private"/g)).toHaveLength(4);
    const created = await bzzz(cluster.node(1), 'audit', '--action', 'key.created', '--json');
    expect(created.stdout).toContain('"imported":true');
  });

  it('stays marked on every holder after a refresh and a snapshot restore', async () => {
    const keys = await protect(cluster);
    await a.post('/v1/keys/desk/refresh');
    const snapshot = join(cluster.home, 'lab.snap');
    await until('a snapshot', async () => (await bzzz(a, 'snapshot', 'save', snapshot)).code === 0);
    const restored = cluster.node(2);
    await restored.kill();
    renameSync(restored.dataDir, join(restored.home, 'lost'));
    await restored.json(['snapshot', 'restore', snapshot, '-i', keys.get(restored.name) ?? '']);
    await restored.start();
    for (const node of cluster.nodes) {
      expect((await bzzz(node, 'key', 'show', 'desk')).stdout).toMatch(ORIGIN);
      expect(await node.get<KeyView>('/v1/keys/desk')).toMatchObject({ existedInFull: true });
    }
  });

  it('is in no data directory or log after the daemons are killed', async () => {
    const secrets: Uint8Array[] = [];
    for (const [name, suite] of [
      ['.ssh/id_ed25519', 'ed25519'],
      ['old.key', 'ecdsa-p256'],
      ['age.key', 'x25519'],
    ] as const) {
      const passphrases = async () => [utf8Bytes(PASSPHRASE)];
      const { secret } = await readPrivateKey(readFileSync(file(name)), { name, passphrases });
      secrets.push(reveal(secret), reveal(privateScalar(suite, secret)));
    }
    const data: Buffer[] = [readFileSync(join(cluster.home, 'lab.snap'))];
    for (const node of cluster.nodes) await node.kill();
    for (const node of cluster.nodes) data.push(readFileSync(node.logFile));
    for (const dir of [
      ...cluster.nodes.map((n) => n.dataDir),
      join(cluster.node(2).home, 'lost'),
    ]) {
      for (const entry of readdirSync(dir, { recursive: true, withFileTypes: true }))
        if (entry.isFile()) data.push(readFileSync(join(entry.parentPath, entry.name)));
      // LevelDB compresses its files, so read the rows too.
      const encodings = { keyEncoding: 'buffer', valueEncoding: 'buffer' };
      const db = new Level<Buffer, Buffer>(join(dir, 'db'), encodings);
      data.push(...(await db.iterator().all()).flat());
      await db.close();
    }
    const all = Buffer.concat(data);
    const publicKey = readFileSync(file('.ssh/id_ed25519.pub'), 'utf8').split(' ')[1] ?? '';
    expect(leaksIn(all, [Buffer.from(publicKey, 'base64').subarray(-32)])).not.toEqual([]);
    expect(leaksIn(all, secrets)).toEqual([]);
    expect([PASSPHRASE, 'AGE-SECRET-KEY-1'].filter((text) => all.includes(text))).toEqual([]);
  });
});
