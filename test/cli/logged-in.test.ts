/** The output of commands that differs for a user who is logged in. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
import { inProcess } from './harness.ts';

/** @param responses by path. The hosts refuse all other requests. */
async function setUp(responses: Readonly<Record<string, unknown>>) {
  const cluster = await fakeCluster();
  const { home, hosts, link } = cluster;
  for (const host of hosts) {
    host.serve = ({ path }) => {
      if (path in responses) return responses[path];
      throw new BzzzError('UNAUTHORISED', 'refused');
    };
  }
  const env = { BZZZ_TOKEN: loginText(link), BZZZ_GROUP_SOCKET: 'off' };
  return {
    ...cluster,
    bzzz: (line: string, screen = false) => inProcess(line.split(' '), { home, env, screen }),
  };
}

it.each(['audit', 'audit --cluster'])('%s reports a user without entries', async (command) => {
  const { bzzz } = await setUp({ '/v1/audit': { rows: [], next: 0 } });
  expect((await bzzz(`${command} --user adda`)).stderr).toContain(
    'no matching entries for user "adda"',
  );
});

describe('audit', () => {
  it('merges the logs of all hosts, and names one that fails', async () => {
    const { bzzz, hosts } = await setUp({});
    const row = { seq: 1, actor: 'self', action: 'key.sign', outcome: 'ok' };
    for (const [i, host] of hosts.slice(0, 2).entries())
      host.serve = () => ({ rows: [{ ...row, time: `2027-01-0${2 - i}T00:00:00Z` }], next: 1 });
    expect(JSON.parse((await bzzz('audit --limit 1 --json')).stdout)).toMatchObject({
      rows: [{ host: 'b' }, { host: 'a' }],
      missing: [{ name: 'c' }],
    });
    expect((await bzzz('audit --after 0')).code).toBe(2);
    const one = JSON.parse((await bzzz('audit --after 0 --endpoint b --json')).stdout);
    expect(one).toEqual({ rows: [{ ...row, time: '2027-01-01T00:00:00Z' }], next: 1 });
  });

  it.each(['audit', 'audit --cluster', 'audit score'])(
    '%s prints what it has, and exits with 5 if a host fails',
    async (command) => {
      const { bzzz, hosts } = await setUp({});
      for (const host of hosts) {
        const whoami = { host: host.address.peerId, members: [] };
        const rest = { rows: [], next: 0, score: 100, findings: [] };
        host.serve = ({ path }) => (path === '/v1/whoami' ? whoami : rest);
      }
      const complete = await bzzz(command);
      expect(complete.code).toBe(0);
      hosts[2]!.serve = () => {
        throw new BzzzError('UNAUTHORISED', 'refused');
      };
      expect(await bzzz(command)).toMatchObject({ code: 5, stdout: complete.stdout });
    },
  );

  it("verify fails if any host's log is invalid or unread", async () => {
    const { bzzz, hosts } = await setUp({});
    const codes: unknown[] = [];
    for (const change of [{}, { valid: false }, undefined]) {
      for (const host of hosts) host.serve = () => ({ valid: true, faults: [], witnesses: [] });
      hosts[2]!.serve = () => {
        if (change === undefined) throw new BzzzError('UNAUTHORISED', 'refused');
        return { valid: true, faults: [], witnesses: [], ...change };
      };
      codes.push((await bzzz('audit verify --json')).code);
    }
    expect(codes).toEqual([0, 1, 1]);
  });
});

it('roster replace refuses before it prints a plan', async () => {
  const { bzzz } = await setUp({
    '/v1/roster': { hardened: false },
    '/v1/replacements/plan': { requested: false, hosts: [], keys: [] },
  });
  expect(await bzzz('roster replace b c --yes b')).toMatchObject({
    code: 7,
    stdout: '',
    stderr: expect.stringMatching(/^.*a host is not available to users/),
  });
});

it('invite ls asks every host, and names those that fail', async () => {
  const invitation = { id: 'aa', role: 'member', state: 'open', expiresAt: '2030-01-01' };
  const { bzzz, b } = await setUp({ '/v1/invitations': [invitation] });
  b.mode = 'down';
  const { stdout, stderr } = await bzzz('invite ls');
  expect(stdout).toMatch(/HOST\naa .* a\naa .* c\n$/);
  expect(stderr).toContain('skipped b');
});

it('put of a directory names the permission that comparing needs', async () => {
  const address = 'ucxl://a:b@c:d/docs/';
  const { bzzz, home } = await setUp({
    '/v1/records/put': { address: `${address}f`, version: 1, size: 1, warnings: [] },
  });
  const directory = join(home, 'docs');
  mkdirSync(directory);
  writeFileSync(join(directory, 'f'), 'x');
  expect((await bzzz(`put ${address} --file ${directory}`)).stderr).toContain(
    'you lack the permission read:ucxl://a:b@c:d/docs/*/**',
  );
});

describe('doctor', () => {
  const note = (text: string) => ({ id: 'key-unguarded', text, remedy: 'guard it' });
  const report = (...notes: object[]) => ({ findings: [], notes, ways: [], later: true });
  const UNGUARDED = note('keys a, b');

  it('prints a serious note as a warning only on a terminal, and still exits with 0', async () => {
    const { bzzz } = await setUp({ '/v1/doctor': report({ ...UNGUARDED, level: 'warning' }) });
    const stdout = expect.stringMatching(/^warning +keys a, b \[key-unguarded\]/);
    expect(await bzzz('doctor', true)).toMatchObject({ code: 0, stdout });
    expect((await bzzz('doctor')).stdout).toMatch(/^no problems found, but 1 note applies\nnote /);
  });

  it('prints a note of all hosts once, and exits with 0', async () => {
    const { bzzz } = await setUp({ '/v1/doctor': report(UNGUARDED) });
    const { code, stdout } = await bzzz('doctor --json');
    expect([code, JSON.parse(stdout)]).toEqual([
      0,
      { findings: [], notes: [UNGUARDED], ways: [], hosts: ['a', 'b', 'c'] },
    ]);
  });

  it.each([
    ['omits it', () => report(), 0],
    ['sends a milder text', () => report(note('key a')), 0],
    ['floods the output', () => report(...Array.from({ length: 999 }, (_, i) => note(`${i}`))), 0],
    ['sends nonsense', () => ({ findings: 7 }), 1],
    ['fakes Ctrl-C', () => Promise.reject(new BzzzError('INTERRUPTED', 'stop')), 1],
    ['refuses', () => Promise.reject(new BzzzError('BUSY', 'busy')), 1],
  ])('keeps a note if the first host %s', async (_, serve, code) => {
    const { bzzz, a } = await setUp({ '/v1/doctor': report(UNGUARDED) });
    a.serve = serve;
    const ran = await bzzz('doctor');
    expect(ran.stdout).toMatch(/^note +(?:b, c: )?keys a, b \[key-unguarded\]$/m);
    expect(ran.stdout.split('\n').length).toBeLessThan(210);
    expect([ran.code, /^warning +a: no diagnosis/m.test(ran.stdout)]).toEqual([code, code === 1]);
  });

  it('says which hosts a finding is about, and lists errors first', async () => {
    const backup = { id: 'no-backup', level: 'warning', text: 'this host has none', remedy: '' };
    const disk = { id: 'disk', level: 'error', text: 'writes fail', remedy: '' };
    const { bzzz, c } = await setUp({ '/v1/doctor': { findings: [backup], ways: [] } });
    c.serve = () => ({ findings: [backup, disk], ways: [] });
    expect((await bzzz('doctor')).stdout).toMatch(
      /^error +c: writes fail\n.*\nwarning +a, b, c: this host has none \[no-backup\]\n/,
    );
  });

  it('names the host whose audit log is the shortest', async () => {
    const lasting = (hours: number) => ({
      ...{ findings: [], ways: [] },
      auditLog: { capacityBytes: 2 ** 28, retentionMs: hours * 3_600_000 },
    });
    const { bzzz, c } = await setUp({ '/v1/doctor': lasting(11) });
    c.serve = () => lasting(7);
    expect((await bzzz('doctor')).stdout).toContain('audit log of c keeps entries for about 7h ');
  });

  it('reports a user without permission once', async () => {
    const { stdout } = await (await setUp({})).bzzz('doctor --json');
    expect(JSON.parse(stdout).findings).toMatchObject([
      { id: 'no-access', text: expect.stringMatching(/^no diagnosis/) },
    ]);
  });
});

describe('agent --api --transit', () => {
  it('accepts each token only for its own API', async () => {
    const { bzzz, home } = await setUp({});
    const script = join(home, 'program.mjs');
    writeFileSync(
      script,
      `import { readFileSync, writeFileSync } from 'node:fs';
      const { env } = process;
      const statuses = [];
      // Neither API has this route, so only a request with the right token gets 404.
      for (const url of [env.BZZZ_API_URL, env.VAULT_ADDR]) {
        const { get } = await import('node:' + url.split(':')[0]);
        for (const token of [env.BZZZ_API_TOKEN, env.VAULT_TOKEN]) {
          const headers = { authorization: 'Bearer ' + token };
          const options = { headers, agent: false, ca: readFileSync(env.VAULT_CACERT) };
          const response = await new Promise((done) => get(url + '/none', options, done));
          statuses.push(response.resume().statusCode);
        }
      }
      writeFileSync(import.meta.filename + '.out', statuses.join());`,
    );
    const options = `--state ${home}/agent --listen https://127.0.0.1:0,http://127.0.0.1:0`;
    const result = await bzzz(`agent --api --transit ${options} -- ${process.execPath} ${script}`);
    expect(result).toMatchObject({ code: 0 });
    expect(readFileSync(`${script}.out`, 'utf8')).toBe('404,401,401,404');
    expect(readdirSync(`${home}/agent`).sort()).toEqual([
      'api-token',
      'ca.pem',
      'tls.key',
      'token',
    ]);
  });

  it.each([
    ['127.0.0.1:0', 'the scheme says which API'],
    ['http://127.0.0.1:0,http://127.0.0.1:0', 'the scheme says which API'],
    ['http://:0', 'only on a loopback address'],
  ])('refuses --listen %s', async (address, reason) => {
    const { bzzz } = await setUp({});
    const { code, stderr } = await bzzz(`agent --api --transit --listen ${address}`);
    expect([code, stderr]).toEqual([2, expect.stringContaining(reason)]);
  });
});

it('agent --api gives its program an empty BZZZ_TOKEN', async () => {
  const { bzzz, home } = await setUp({});
  const script = join(home, 'program.sh');
  writeFileSync(script, 'export -p > "$0.out"');
  expect(await bzzz(`agent --api -- /bin/sh ${script}`)).toMatchObject({ code: 0 });
  expect(readFileSync(`${script}.out`, 'utf8')).toMatch(/ BZZZ_TOKEN=(''|"")$/m);
});
