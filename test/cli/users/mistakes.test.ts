/** The advice that users and administrators get after common mistakes. */
import { Command, CommanderError } from 'commander';
import { expect, it } from 'vitest';
import { credentialText } from '../../../src/access/list-rules.ts';
import { userLacks } from '../../../src/auth/scope.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import {
  addUser,
  applyFile,
  editUser,
  removeUsers,
  setQuorum,
} from '../../../src/cli/commands/users/edits.ts';
import { usageError } from '../../../src/cli/terminal/usage.ts';
import { user } from '../../access/support.ts';
import { exported, FIRST, lab, RELEASE } from './lab.ts';

function shown(line: string, thrown: unknown): BzzzError {
  const program = new Command('bzzz').exitOverride();
  program.command('sign').argument('<key>');
  program.command('cert').command('issue').option('--ca <key>');
  program.command('access').command('init');
  const users = program.command('user');
  users.command('ls');
  users.command('edit').allowUnknownOption().allowExcessArguments();
  const argv = line.split(' ');
  return usageError(thrown, program.parse(argv, { from: 'user' }), argv);
}

it.each([
  ['sign release', 'sign:KEY', '--add sign:release`'],
  ['cert issue --ca tls', 'sign:KEY', '--add sign:tls`'],
  [`sign ${'a1'.repeat(32)}`, 'sign:KEY', '--add sign:KEY`'],
  ['user ls', 'operate', '--add operate`'],
  ['user edit', 'operate', 'ask an administrator to run this command'],
])('suggests a permission that is enough for `%s`', (line, permission, hint) => {
  const refusal = userLacks({ user: user('bob'), may: [] }, 'this', permission);
  expect(shown(line, refusal).hint).toContain(hint);
});

it('reports a missing login instead of a missing socket in the client package', () => {
  const failure = (details: object) =>
    new BzzzError('DAEMON_UNREACHABLE', 'no socket', { details: { socket: 'path', ...details } });
  const noLogin = failure({ loginMissing: true });
  expect(shown('user ls', noLogin).message).toBe('you are not logged in');
  expect(shown('access init', noLogin).hint).toContain('on each host');
  expect(shown('user ls', failure({})).message).toBe('no socket');
});

it('suggests --add for `user edit --may`', () => {
  const thrown = new CommanderError(1, 'commander.unknownOption', '');
  expect(shown('user edit bob --may read', thrown).hint).toContain('--add');
});

it('warns about a directory without its slash', async () => {
  const { ada } = lab();
  await ada.run(
    addUser(user('cy', { may: ['read:a/book', 'read:b/', 'write:c.txt', 'read:d/**'] })),
  );
  expect(ada.reviewed[0]?.warnings).toEqual([expect.stringContaining('use read:a/book/')]);
});

it('warns if an old file lowers the quorum, but not if a current file does', async () => {
  const { ada } = lab();
  await ada.run(setQuorum(2));
  const file = await exported(FIRST);
  await ada.run(applyFile(file));
  await ada.run(applyFile({ ...file, serial: 2 }));
  expect(ada.reviewed.slice(1).map(({ warnings }) => warnings)).toEqual([
    [expect.stringContaining('will be lowered to 1')],
    [],
  ]);
});

it('warns if a removal leaves too few approvers, and removes even if no host lists keys', async () => {
  const { ada, hosts, users } = lab();
  for (const host of hosts) host.clusterKeys = [{ ...RELEASE, guard: { approvals: 2 } }];
  for (const name of ['cy', 'di', 'ed'])
    await ada.run(addUser(user(name, { may: ['approve:release'] })));
  await ada.run(removeUsers(['cy']));
  await ada.run(removeUsers(['di']));
  for (const host of hosts) host.keys = () => Promise.reject(new BzzzError('BUSY', 'busy'));
  await ada.run(removeUsers(['ed']));
  expect(ada.reviewed.flatMap(({ warnings }) => warnings)).toEqual([
    expect.stringContaining('leaves 1 approver;'),
  ]);
  expect(users()).toBe('ada,bob,max');
});

it.each([
  ["the key's", ['raw:approvals=2'], [], ['leaves 1 approver;']],
  [
    "a user's",
    undefined,
    [['release', 'raw:approvals=2']],
    ['leaves 0 approvers;', 'leaves 1 approver;'],
  ],
] as const)('warns if too few users can approve under %s rule', async (_, allow, own, texts) => {
  const { ada, hosts } = lab();
  for (const host of hosts) host.clusterKeys = [{ ...RELEASE, guard: { approvals: 0 }, allow }];
  await ada.run(addUser(user('shop', { may: ['read'], allow: own })));
  for (const name of ['cy', 'di']) await ada.run(addUser(user(name, { may: ['approve:release'] })));
  await ada.run(removeUsers(['cy']));
  expect(ada.reviewed.flatMap(({ warnings }) => warnings)).toEqual(
    texts.map((text) => expect.stringContaining(text)),
  );
});

it("warns that a user's certificates outlast a withdrawn permission or an earlier expiry", async () => {
  const { ada, hosts } = lab();
  for (const host of hosts) host.clusterKeys = [{ ...RELEASE, ca: {} }];
  await ada.run(addUser(user('cy', { may: ['read', 'audit', 'sign:release'] })));
  await ada.run(editUser('cy', { remove: { may: ['read'] } }));
  await ada.run(editUser('cy', { expires: ada.clock.wallMs() + 86_400_000 }));
  await ada.run(editUser('cy', { remove: { may: ['sign:release'] } }));
  const warning = [expect.stringContaining('bzzz cert revoke --ca release --user cy')];
  expect(ada.reviewed.map(({ warnings }) => warnings)).toEqual([[], [], warning, warning]);
});

it("warns that a user's certificates outlast a removed credential", async () => {
  const { ada, hosts } = lab();
  const cy = user('cy', { may: ['sign:release'] });
  const none = { may: [], allow: [], credentials: [] };
  const rotate = (from: string, to: string) =>
    ada.run(
      editUser('cy', {
        add: { ...none, credentials: user(to).credentials },
        remove: { ...none, credentials: user(from).credentials.map(credentialText) },
      }),
    );
  await ada.run(addUser(cy));
  await rotate('cy', 'cy2');
  for (const host of hosts) host.clusterKeys = [{ ...RELEASE, ca: {} }];
  await rotate('cy2', 'cy3');
  expect(ada.reviewed.map(({ warnings }) => warnings)).toEqual([
    [],
    [],
    [expect.stringContaining('bzzz cert revoke --ca release --user cy')],
  ]);
});
