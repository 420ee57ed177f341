/**
 * `cert init`, `adopt`, `ls` and `show` on real daemons, checked with OpenSSL. A URL or an SSH CA would
 * start the shared daemons' listeners, so test/api/authorities.test.ts covers those.
 */
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { listCopyAddress } from '../../src/ca/key/adoption.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { pemText } from '../../src/ca/x509/pem.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { testCa, testCsr } from '../ca/support.ts';
import { inProcess } from '../cli/harness.ts';
import type { Cluster } from '../support/cluster.ts';
import { lacks } from '../support/programs.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

const HOLDERS = '--threshold 2 --participants n1,n2,n3';

let cluster: Cluster;
let dir: string;

/** `@name` is a file in the test's folder. */
const words = (line: string): string[] => line.replaceAll(/(?<!\w)@/g, `${dir}/`).split(' ');
const read = (name: string): string => readFileSync(join(dir, name), 'utf8');
const run = (line: string, host = 0) =>
  inProcess(words(line), { home: dir, env: cluster.nodes[host]?.env ?? {} });

async function json(line: string, host = 0) {
  const { code, stdout, stderr } = await run(`${line} --json`, host);
  expect(code, stdout + stderr).toBe(0);
  return JSON.parse(stdout);
}

function openssl(line: string): string {
  const { stdout, stderr } = spawnSync('openssl', words(line), { encoding: 'utf8' });
  return stdout + stderr;
}

function issue(name: string, options: string) {
  writeFileSync(join(dir, `${name}.csr`), testCsr([`${name}.lab`]));
  return json(`cert issue --csr @${name}.csr --out @${name}.crt ${options}`);
}

const listed = async (options: string, host = 0): Promise<string[]> =>
  (await json(`cert ls ${options}`, host)).certificates
    .map(({ names, state }: { names: string[]; state: string }) => `${names} ${state}`)
    .sort();

describe.skipIf(lacks('openssl'))('a managed CA', () => {
  beforeAll(async () => {
    cluster = await sharedCluster();
    dir = mkdtempSync(join(cluster.home, 'managed-ca-'));
  });

  it('is not created if its file cannot be written', async () => {
    writeFileSync(join(dir, 'notes'), 'important');
    const init = 'cert init mca-none --names *.lab --out';
    expect((await run(`${init} @notes`)).stderr).toContain('already exists');
    expect((await run(`${init} @missing/ca.crt`)).stderr).toContain('does not exist');
    expect((await run('key show mca-none')).stderr).toContain('not found');
  });

  it('issues and lists certificates after one command', async () => {
    const line = `cert init mca --names *.lab ${HOLDERS} --out @mca.crt`;
    const { fingerprint } = await json(line);
    expect(openssl('x509 -in @mca.crt -noout -fingerprint -sha256')).toContain(fingerprint);
    expect(await json(line)).toMatchObject({ fingerprint });
    expect((await run('key show mca')).stdout).toContain('managed CA');

    const { serial } = await issue('wiki', '--ca mca --days 5');
    await issue('db', '--ca mca --days 60');
    expect(openssl('verify -x509_strict -CAfile @mca.crt @wiki.crt')).toContain(': OK');
    expect(await listed('--ca mca', 4)).toEqual(['db.lab valid', 'wiki.lab valid']);
    expect((await run('cert show mca --out -', 4)).stdout).toBe(read('mca.crt'));
    for (const filter of ['--expiring 14d', '--name WIKI.lab', `--serial ${serial.toUpperCase()}`])
      expect(await listed(`--ca mca ${filter}`)).toEqual(['wiki.lab valid']);
    expect(await listed('--ca mca --user nobody')).toEqual([]);
    expect((await run('cert ls')).stdout).toMatch(/^mca +x509 +active +2 +0 /m);
    expect((await run('cert ls --all')).stdout).toMatch(
      new RegExp(`^mca +${serial} .* valid `, 'm'),
    );
  });

  it("keeps an adopted root's revocations, from its file and from the cluster's latest copy", async () => {
    const old = testCa({}, { suite: 'ed25519' });
    const save = (name: string, content: string | Uint8Array) =>
      writeFileSync(join(dir, name), content, { mode: 0o600 });
    const listOf = (name: string): Uint8Array => {
      const { serialNumber } = new X509Certificate(read(`${name}.crt`));
      const entries = new Map([[serialNumber.toLowerCase(), Date.now()]]);
      const validity = validityFrom(Date.now(), DAY_MS);
      return old.signed(old.format.listMessage({ number: 1n, ...validity, entries }));
    };
    const putCopy = (name: string) => {
      save('copy.crl', listOf(name));
      return json(`put ${listCopyAddress(old.key)} --file @copy.crl`);
    };
    save('old.key', old.privateKey.export({ type: 'pkcs8', format: 'pem' }));
    save('old.crt', pemText('certificate', old.root()));
    for (const name of ['a', 'b', 'c'])
      save(`${name}.crt`, pemText('certificate', old.signed(old.leaf(`${name}.lab`))));
    save('old.crl', pemText('revocation list', listOf('a')));
    await json(
      `key import @old.key --name mca-old ${HOLDERS} --allow x509:dns=*.lab,wildcard=no,max=any,purpose=server`,
    );
    const key = () => cluster.founder.get<KeyView>('/v1/keys/mca-old');

    const adopt = 'cert adopt mca-old --names *.lab --ca-cert';
    expect((await run('cert adopt mca-old')).stderr).toContain('has no maximum lifetime');
    expect((await run(`${adopt} @a.crt`)).stderr).toContain('no certificate for key mca-old');
    expect((await run(`${adopt} @old.crt --crl @a.crt`)).stderr).toContain(
      'not a valid revocation',
    );
    expect((await run(`${adopt} @old.crt @old.crt`)).stderr).toContain('has no certificate that');
    expect((await key()).changes).toBeUndefined();

    expect((await run(`${adopt} @old.crt --crl @old.crl --timeout 1s`)).stderr).toContain(
      'run this command again',
    );
    writeFileSync(
      join(dir, 'saved.crl'),
      `\ufeff${read('old.crl').replaceAll('\n', '\r\n')}`,
      'utf16le',
    );
    const adopting = json(`${adopt} @old.crt --crl @saved.crl @a.crt @b.crt @c.crt`);
    await putCopy('b');
    await json(`session approve ${(await key()).changes?.[0]?.sessionId}`, 1);
    expect(await adopting).toMatchObject({ revoked: 2, certificates: 3 });
    expect(await listed('--ca mca-old', 2)).toEqual([
      'a.lab revoked',
      'b.lab revoked',
      'c.lab valid',
    ]);

    await json('cert revoke --ca mca-old --crl @new.crl --create', 2);
    const verify = 'verify -crl_check -CAfile @old.crt -CRLfile @new.crl';
    expect(openssl(`${verify} @b.crt`)).toContain('certificate revoked');
    expect(openssl(`${verify} @c.crt`)).toContain(': OK');
  });

  it('can be an intermediate, whose certificate is renewed under the same root', async () => {
    await json(
      `key create mca-sub ${HOLDERS} --allow x509:dns=*.lab,wildcard=no,max=5d,purpose=server`,
    );
    await json('cert request mca-sub --subject Sub --out @sub.csr');
    for (const root of ['root', 'rogue'])
      openssl(
        `req -x509 -newkey ed25519 -nodes -subj /CN=Root -days 99 -keyout @${root}.key -out @${root}.crt`,
      );
    const certify = (root: string, days: number): void => {
      openssl(
        `x509 -req -in @sub.csr -copy_extensions copy -CA @${root}.crt -CAkey @${root}.key -days ${days} -out @sub.crt`,
      );
      writeFileSync(join(dir, 'chain.crt'), read(`${root}.crt`) + read('sub.crt'));
    };
    certify('root', 10);
    expect((await run('cert adopt mca-sub --ca-cert @sub.crt')).stderr).toContain(
      'not reach a root',
    );
    const adopt = 'cert adopt mca-sub --ca-cert @chain.crt';
    expect((await run(adopt)).stderr).toMatch(/No revocation list.*--yes mca-sub/s);
    await Promise.all([0, 1].map((host) => json(`${adopt} --yes mca-sub`, host)));
    await issue('leaf', '--ca mca-sub --days 1');
    expect(openssl('verify -CAfile @root.crt -untrusted @leaf.crt @leaf.crt')).toContain(': OK');

    certify('rogue', 50);
    expect((await run(adopt)).stderr).toContain("does not end with the CA's root");
    certify('root', 20);
    await json(adopt);
    expect((await run('cert ca mca-sub --out @sub.crt')).stderr).toContain('cert request mca-sub');
    // Without --ca-cert, a renewed certificate is read from KEY.crt.
    certify('root', 25);
    writeFileSync(join(dir, 'mca-sub.crt'), read('chain.crt'));
    const cwd = process.cwd();
    process.chdir(dir);
    await json('cert adopt mca-sub').finally(() => process.chdir(cwd));
    expect((await run('cert show mca-sub --out -')).stdout).toBe(
      read('sub.crt') + read('root.crt'),
    );
  });

  it('names a holder that does not respond', async () => {
    await json(`cert init mca-down --names *.lab --suite ed25519 ${HOLDERS} --out -`);
    await cluster.nodes.find(({ name }) => name === 'n3')?.kill('SIGTERM');
    expect((await run('cert ls --ca mca-down')).stderr).toContain('no response from n3');
  });
});
