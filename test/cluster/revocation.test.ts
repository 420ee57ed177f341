/** Revocation on three real daemons, as OpenSSL, Go and sshd see it. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { parseLink } from '../../src/access/link.ts';
import { toBzzzError } from '../../src/base/errors.ts';
import type { AuthorityView } from '../../src/ca/api-schemas.ts';
import { formatOf } from '../../src/ca/key/format.ts';
import { readList, type SignedList } from '../../src/ca/state/revocations.ts';
import { caFromJson } from '../../src/mpc/ca-json.ts';
import { testCsr } from '../ca/support.ts';
import { Cluster, projectRoot, run, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
let users: Users;
let tls: AuthorityView;
const at = (name: string) => join(cluster.home, name);
const api = (node: TestNode) => node.control(120_000);
const inHome = (lines: string) => type(cluster.founder, `cd '${cluster.home}'\n${lines}`);
const params = { key: 'tls' };

beforeAll(async () => {
  cluster = await Cluster.start(3);
  users = await Users.init(cluster);
  tls = await api(cluster.founder).invoke('POST /v1/ca', {
    body: { name: 'tls', names: ['*.lab'], guard: null },
  });
  writeFileSync(at('tls.crt'), tls.chain!.pem);
  for (const name of ['good', 'bad']) {
    const issue = ['cert', 'issue', '--ca', 'tls', '--csr', '-', '--out', at(`${name}.crt`)];
    await cluster.founder.json(issue, testCsr([`${name}.lab`]));
  }
  await users.admin.json(['cert', 'revoke', at('bad.crt'), '--crl', at('tls.crl'), '--create']);
}, 600_000);
afterAll(() => cluster?.stop());

it.skipIf(lacksSsh())(
  "sshd refuses a revoked certificate and a removed user's, on a guarded CA",
  async () => {
    const { founder } = cluster;
    const deploy = userInfo().username;
    await inHome(users.admin.shell(steps('staff:init', { deploy })));
    const { keyId } = await founder.get<AuthorityView>('/v1/ca/staff');
    const bob = await users.add('bob', '--may', 'read:handbook/');
    await inHome(users.admin.shell(steps('staff:grant')));
    const eve = await users.add('eve', '--may', 'sign:staff', '--admin');
    const owners = { laptop: bob, lost: bob, desk: eve };
    for (const [name, user] of Object.entries(owners)) {
      await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', at(name)]);
      await user.json(['cert', 'ssh', 'staff', '--public-key', at(`${name}.pub`)]);
    }
    const sshd = await Sshd.start('');
    onTestFinished(() => sshd.stop());
    const [attic = '', cellar = '', shed = ''] = parseLink(users.link).hosts.map(
      ({ endpoints }) => `127.0.0.1:${endpoints[0]?.split(':').at(-1)}`,
    );
    const hosts = { 'attic:4750': attic, 'cellar:4750': cellar, 'shed:4750': shed };
    const update = `sh '${projectRoot}/packaging/bzzz-ssh-revoked' ${sshd.dir}/bzzz-revoked.conf ${sshd.dir}/krl`;
    const etc = { '/etc/ssh': sshd.dir };
    await inHome(`
      alias bzzz-ssh-revoked="${update}"
      systemctl() { [ $1 = enable ] || ${sshd.dir}/bin/systemctl; }
      ${steps('staff:list', { ...etc, ...hosts, KEYID: keyId })}
      ${steps('staff:sshd', { ...etc, '/var/lib/bzzz-ssh-revoked': sshd.dir })}
    `);
    const accepted = async () => {
      await inHome(update);
      await sshd.listening();
      const names: string[] = [];
      for (const name of Object.keys(owners))
        if ((await sshd.login('none', 'true', '-i', at(name))).code === 0) names.push(name);
      return names;
    };

    const revoke = ['cert', 'revoke', at('lost-cert.pub')];
    expect((await bob.cli(revoke)).stderr).toContain('needs the permission revoke:');
    await expect(founder.post('/v1/ca/staff/revoke', { serials: ['7'] })).rejects.toMatchObject({
      exit: 7,
    });
    expect(await accepted()).toEqual(['laptop', 'lost', 'desk']);
    await users.admin.json([...revoke, '--meta', 'left on a train']);
    expect(await accepted()).toEqual(['laptop', 'desk']);

    // The removal succeeds, but the revocation cannot.
    for (const node of cluster.nodes) await node.post('/v1/keys/staff/stop');
    const failed = await users.admin.cli(['user', 'remove', 'bob']);
    expect(failed.code).not.toBe(0);
    expect(failed.stderr).toMatch(/the removal is in effect.*bzzz user remove bob/s);
    expect((await eve.cli(['user', 'remove', 'eve'])).stderr).toContain('list was not changed');
    for (const node of cluster.nodes) await node.post('/v1/keys/staff/start');
    expect((await users.admin.cli(['user', 'remove', 'bob'])).stdout).toContain(
      'revoked 2 certificates of CA staff',
    );
    expect(await accepted()).toEqual(['desk']);

    const ssh = `ssh ${sshd.options('SSH_AUTH_SOCK').join(' ')} ${deploy}@127.0.0.1`;
    const max = await users.add('max', '--allow', `staff=ssh-cert:principal=${deploy}`);
    writeFileSync(
      at('login.sh'),
      `${max.shell(steps('staff:login', { 'ssh deploy@web1': ssh }))}
      ${users.admin.shell(steps('staff:revoke', { bob: 'max' }))}
      ${update}
      ! ${ssh} true`,
    );
    expect(await inHome('ssh-agent sh -e login.sh')).toContain('Permission denied');

    await eve.json(['user', 'remove', 'eve']);
    expect(await accepted()).toEqual([]);
  },
  600_000,
);

it("renews a server's certificate with its own login, until it is revoked", async () => {
  const setup = users.admin.shell(steps('manual:init') + steps('manual:user'));
  expect(await inHome(`${setup}\n${steps('manual:issue')}`)).toContain('main.crt: OK');
  const [, renew] = /^ExecStart=(.*)/m.exec(steps('manual:timer', { systemctl: 'echo' }))!;
  expect(await inHome(`${renew} --force`)).toContain('reload postgresql');
  await users.admin.json(['cert', 'revoke', at('main.crt')]);
  await expect(inHome(renew!)).rejects.toThrow('is revoked');
});

it('keeps every confirmed revocation in every later list, while daemons are killed', async () => {
  const groupKey = Buffer.from(tls.publicKey, 'hex');
  const format = formatOf({ ...tls, groupKey, ca: caFromJson(tls.ca) });
  const seen = new Map<string, SignedList>();
  const see = (base64: string): SignedList => {
    seen.set(base64, seen.get(base64) ?? readList(format, Buffer.from(base64, 'base64'))!);
    return seen.get(base64)!;
  };
  const poll = async (node: TestNode) => {
    const { newest, unmerged } = await api(node).invoke('GET /v1/ca/{key}/lists', { path: params });
    for (const list of unmerged) see(list);
    return see(newest!);
  };
  const confirmed = new Map<string, bigint>();
  const failures: Record<string, number> = {};
  const serials = Array.from({ length: 100 }, (_, i) => (0x1000 + i).toString(16));
  // Only requests with the same note share a list, so the hosts compete for about 30 lists.
  const requests = serials.map(async (serial, i) => {
    const body = { serials: [serial], meta: `group ${i % 10}`, timeoutMs: 100_000 };
    // Each of the three kills can interrupt a request.
    for (let attempt = 0; attempt < 6 && !confirmed.has(serial); attempt++) {
      await api(cluster.node((i + attempt) % 3))
        .invoke('POST /v1/ca/{key}/revoke', { path: params, body })
        .then(
          ({ list }) => confirmed.set(serial, see(list).number),
          (thrown) => {
            const { code } = toBzzzError(thrown);
            failures[code] = (failures[code] ?? 0) + 1;
          },
        );
    }
  });
  let isDone = false;
  const done = Promise.all(requests).finally(() => {
    isDone = true;
  });
  const watching = until(
    'the requests end',
    () => Promise.allSettled(cluster.nodes.map(poll)).then(() => isDone),
    400_000,
    200,
  );
  const pendingAtKill: number[] = [];
  for (const node of cluster.nodes) {
    const before = confirmed.size;
    await until('another confirmation', () => isDone || confirmed.size > before);
    if (isDone) break;
    pendingAtKill.push(serials.length - confirmed.size);
    await node.kill();
    await node.start();
    await cluster.meshed();
  }
  await Promise.all([done, watching]);
  for (const [i, node] of cluster.nodes.entries())
    see(
      (
        await api(node).invoke('POST /v1/ca/{key}/revoke', {
          path: params,
          body: { serials: [`0${i + 1}`] },
        })
      ).list,
    );

  console.log({ confirmed: confirmed.size, lists: seen.size, pendingAtKill, failures });
  for (const { number, entries } of seen.values())
    expect(
      [...confirmed].filter(([serial, since]) => since <= number && !entries.has(serial)),
    ).toEqual([]);
  for (const node of cluster.nodes)
    expect([...(await poll(node)).entries.keys()]).toEqual(
      expect.arrayContaining([...confirmed.keys()]),
    );
  expect(confirmed.size).toBeGreaterThanOrEqual(70);
  expect(failures.DAEMON_UNREACHABLE).toBeGreaterThan(0);
}, 600_000);

it('OpenSSL refuses only the revoked certificate, after a cron job has updated the list', async () => {
  const cron = ['--ca', 'tls', '--crl', at('tls.crl')];
  await cluster.node(1).json(['cert', 'revoke', ...cron]);
  const verify = (name: string) =>
    run('openssl', [
      'verify',
      '-crl_check',
      '-CAfile',
      at('tls.crt'),
      '-CRLfile',
      at('tls.crl'),
      at(name),
    ]);
  expect(await verify('good.crt')).toMatchObject({ code: 0 });
  expect((await verify('bad.crt')).stderr).toContain('certificate revoked');
});

/** Go's verifier leaves revocation to its caller. */
const GO_CHECK = `package main
import ("crypto/x509"; "encoding/pem"; "fmt"; "os"; "time")
func must[T any](v T, err error) T { if err != nil { panic(err) }; return v }
func der(path string) []byte { block, _ := pem.Decode(must(os.ReadFile(path))); return block.Bytes }
func main() {
  ca, list := must(x509.ParseCertificate(der("tls.crt"))), must(x509.ParseRevocationList(der("tls.crl")))
  must(0, list.CheckSignatureFrom(ca))
  if time.Now().Before(list.ThisUpdate) || time.Now().After(list.NextUpdate) { panic("not current") }
  roots := x509.NewCertPool()
  roots.AddCert(ca)
  for _, name := range []string{"good", "bad"} {
    leaf, verdict := must(x509.ParseCertificate(der(name + ".crt"))), "valid"
    must(leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name + ".lab"}))
    for _, entry := range list.RevokedCertificates {
      if entry.SerialNumber.Cmp(leaf.SerialNumber) == 0 { verdict = "revoked" }
    }
    fmt.Println(name, verdict)
  }
}
`;

it('Go finds only the revoked certificate in the list', async ({ skip }) => {
  if (spawnSync('go', ['version']).status !== 0) skip('there is no `go` on this machine');
  writeFileSync(at('check.go'), GO_CHECK);
  expect(await run('go', ['run', 'check.go'], { cwd: cluster.home })).toMatchObject({
    stdout: 'good valid\nbad revoked\n',
  });
});
