/** Follows docs/how-to/manage-people.md on three daemons, with real SSH keys. The tests build on each other. */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AccessResponse } from '../../src/schemas/access-schemas.ts';
import { bzzzPath, Cluster, run, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { TestUser } from '../support/users.ts';

let cluster: Cluster;
let ada: TestUser;
let bob: TestUser;
let max: TestUser;

/** Runs lines on a person's machine, checks the exit code, and returns the output. */
async function shell({ env, home }: TestUser, lines: string, expected = 0): Promise<string> {
  const { code, stdout, stderr } = await run('sh', ['-ec', lines], {
    env: { ...env, BZZZ_TOKEN_FILE: undefined, PATH: `${dirname(bzzzPath)}:${process.env.PATH}` },
    cwd: home,
  });
  expect(code, lines + stdout + stderr).toBe(expected);
  return stdout + stderr;
}

async function person(name: string): Promise<TestUser> {
  const user = new TestUser(cluster, name);
  mkdirSync(join(user.home, '.ssh'), { mode: 0o700 });
  await shell(user, "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519");
  for (const { home } of [...cluster.nodes, new TestUser(cluster, 'ada')])
    copyFileSync(join(user.home, '.ssh/id_ed25519.pub'), join(home, `${name}.pub`));
  return user;
}

const printedLogin = (output: string): string =>
  /^ {2}(bzzz login .*)$/m.exec(output)?.[1] ?? 'false';
const views = () =>
  Promise.all(cluster.nodes.map((node) => node.get<AccessResponse>('/v1/access')));

async function expectUsers(names: string): Promise<void> {
  const all = await views();
  expect(all.map(({ users }) => users.map(({ name }) => name).join())).toEqual([
    names,
    names,
    names,
  ]);
  expect(new Set(all.map(({ hash }) => hash)).size).toBe(1);
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  await cluster.founder.post('/v1/keys', {
    name: 'release',
    suite: 'ed25519',
    threshold: 2,
    parties: 3,
  });
  [ada, bob, max] = await Promise.all([person('ada'), person('bob'), person('max')]);
});
afterAll(() => cluster?.stop());

it('sets up the first administrator, and warns until every host has the list', async () => {
  const printed: string[] = [];
  for (const node of cluster.nodes) printed.push(await type(node, steps('people:init')));
  const [first = '', , last = ''] = printed;
  expect(first).toMatch(/no access list was reported by n. and n.[^$]*the link omits/);
  expect(last).not.toMatch(/no access list|omits|differs/);
  const other = await type(cluster.founder, 'bzzz access link -q');
  const links = [last, other].map((output) => /bzzz-link1\.\S+/.exec(output)?.[0]);
  await shell(ada, steps('people:login', { 'LINK LINK': links.join(' ') }));
  expect(await type(cluster.founder, steps('people:init'))).toContain('already has list 1');
  await expectUsers('ada');
});

it('adds a person with one command by the administrator and one by the person', async () => {
  const output = await shell(ada, steps('people:add'));
  expect(output).toContain('+ may sign:release');
  await shell(bob, printedLogin(output));
  await shell(bob, steps('people:use'));
  await shell(bob, 'bzzz --endpoint n3 whoami');
  await shell(bob, 'bzzz user edit bob --admin', 7);
});

it("edits users, and rotates a program's login file", async () => {
  await shell(ada, steps('people:program'));
  expect(statSync(join(ada.home, 'ci.login')).mode & 0o777).toBe(0o600);
  expect(await shell(ada, steps('people:edit'))).toMatch(/^bob .* sign:release, read$/m);
  const FINGERPRINT = (await views())[0]?.users.at(-1)?.credentials[0] ?? '';
  expect(await shell(ada, steps('people:rotate', { FINGERPRINT }))).toContain(
    `credential  ${FINGERPRINT}`,
  );
  await shell(ada, 'bzzz --token-file ci.login whoami', 7);
  await shell(ada, 'bzzz --token-file new.login whoami');
  expect(await shell(ada, steps('people:file'))).toContain('no changes; list 6');
});

it("refuses the cluster's own key and an existing file, and changes nothing", async () => {
  const { text } = await cluster.founder.get<{ text: string }>(
    '/v1/keys/release/export?format=ssh',
  );
  expect(await shell(ada, `bzzz user add eve --ssh-key '${text}' --out eve.login`, 2)).toContain(
    'own keys',
  );
  expect(existsSync(join(ada.home, 'eve.login'))).toBe(false);
  await shell(ada, 'bzzz user add eve --out ci.login', 8);
  expect(await shell(ada, 'bzzz user edit ci --out new.login')).toContain('kept the existing key');
  await expectUsers('ada,bob,ci');
});

it('removes a person from every host with one command, including a host that was offline', async () => {
  await cluster.node(2).kill();
  expect(await shell(ada, steps('people:remove'), 6)).toContain('n3 did not confirm');
  await cluster.node(2).start();
  for (const host of ['n3', 'n2', 'n1'])
    expect(await shell(bob, `bzzz --endpoint ${host} sign release --message hello`, 7)).toContain(
      'no user of this cluster',
    );
  expect(await shell(ada, steps('people:remove'))).toContain('no changes');
  expect(await shell(ada, 'bzzz access apply team.yaml', 8)).toContain('user bob was removed');
});

it('needs a second administrator under a quorum of two', async () => {
  await shell(max, printedLogin(await shell(ada, steps('people:quorum'))));
  const file = (await shell(ada, 'bzzz -q user add di --may read --out di.login', 5)).trim();
  await expectUsers('ada,ci,max');
  expect(await shell(max, steps('people:cosign', { FILE: join(ada.home, file) }))).toContain(
    'add user di',
  );
  await expectUsers('ada,ci,di,max');
});

it('lets the owners replace the list, from YAML or from a history', async () => {
  const { founder, nodes } = cluster;
  const [first, second, , compare] = steps('people:owner-export').split('\n');
  const toLaptop = `cd '${ada.home}'\n`;
  await type(founder, `${toLaptop}${first}\nsed -i 's/name: max/name: eve/' attic.yaml`);
  await type(cluster.node(1), toLaptop + second);
  expect(await shell(ada, compare!, 1)).toContain('name: eve');
  expect(existsSync(join(ada.home, 'replacement.yaml'))).toBe(false);
  await type(founder, toLaptop + first);
  await shell(ada, compare!);
  const yaml = readFileSync(join(ada.home, 'replacement.yaml'), 'utf8').replace(
    'quorum: 2',
    'quorum: 1',
  );
  for (const node of nodes.slice(0, 2)) {
    // PowerShell saves redirected output like this.
    writeFileSync(
      join(node.home, 'replacement.yaml'),
      `\ufeff${yaml.replaceAll('\n', '\r\n')}`,
      'utf16le',
    );
    expect(await type(node, steps('people:owner-install'))).toMatch(
      /the access list on .*n3.* differs/,
    );
  }
  await shell(ada, steps('people:history'));
  await type(cluster.node(2), `bzzz access init --from ${join(ada.home, 'team.history')}`);
  await expectUsers('ada,ci,di,max');
});

it('merges the changes from both sides of a partition', async () => {
  await shell(max, 'bzzz user ls');
  const [n1, n2, n3] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await n3.kill();
  await shell(ada, 'bzzz user remove di', 6);
  await Promise.all([n1.kill(), n2.kill()]);
  expect(await shell(ada, 'bzzz access export --history')).toContain(
    'the latest that this client has verified',
  );
  n3.spawn();
  await until(
    'n3 serves alone',
    async () => (await n3.get<AccessResponse>('/v1/access')).mode === 'serving',
  );
  await shell(max, 'bzzz user edit ci --add audit');
  await Promise.all([n1.start(), n2.start()]);
  await until('n3 is outvoted', async () => (await views())[2]?.mode === 'forked');
  const output = await shell(ada, steps('people:merge'));
  expect(output).toContain('n3 has the conflicting list');
  expect(output).toMatch(/remove user di\n {2}change user ci\n {4}- may audit/);
  await expectUsers('ada,ci,max');
});
