import { describe, expect, it } from 'vitest';
import { oidcCredential } from '../../../src/access/claims.ts';
import { formatHistory } from '../../../src/access/history-file.ts';
import { type SignedList, whyNotSuccessor } from '../../../src/access/list.ts';
import { findUser } from '../../../src/access/permissions.ts';
import { fingerprintOfKey } from '../../../src/access/ssh-signature.ts';
import type { User } from '../../../src/access/types.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { D } from '../../../src/base/setting.ts';
import { resolveDraft } from '../../../src/cli/commands/users/draft.ts';
import {
  addUser,
  applyFile,
  editUser,
  removeUsers,
} from '../../../src/cli/commands/users/edits.ts';
import { fileInstallation, firstInstallation } from '../../../src/cli/commands/users/install.ts';
import { formatYaml } from '../../../src/cli/commands/users/list-yaml.ts';
import { statusOf } from '../../../src/cli/commands/users/show.ts';
import { differences, withdrawsRights } from '../../../src/client/admin/differences.ts';
import type { ClusterKey } from '../../../src/client/admin/hosts.ts';
import { admin, CLUSTER, firstList, keyOf, user } from '../../access/support.ts';
import { exported, FIRST, lab, minus, plus, RELEASE } from './lab.ts';

const OTHER = { ...RELEASE, keyId: 'ee'.repeat(32) as KeyId };
const signer = (name: string) => user(name, { may: ['sign:release'] });

describe('adding and editing users', () => {
  it.each<[Partial<User>, string]>([
    [{ may: ['owner'] }, 'invalid permission'],
    [{ may: ['sign:relase'] }, 'key relase not found'],
    [{ may: ['sign:backups'] }, 'key backups cannot sign'],
    [{ may: ['decrypt:release'] }, 'key release cannot decrypt'],
    [{ may: ['read:docs/*.md'] }, 'user cy: invalid'],
    [{ may: ['write:ucxl://'] }, 'user cy: invalid'],
    [{ allow: [['release', 'x509:dsn=a']] }, 'unknown limit'],
    [{ allow: [['release', 'eth-tx']] }, 'do not support the eth-tx format'],
    [{ allow: [['release', 'x509']], may: ['sign:release'] }, 'both a limited and an unlimited'],
    [{ allow: [['release', 'x509:dns=a']] }, 'never expire'],
    [{ allow: [['release', 'x509:dns=a,max=1d,acme=any']] }, 'would have no effect'],
    [{ may: ['keys:rel'], allow: [['release', 'raw']] }, 'needs the limit path'],
    [{ allow: [['release', 'raw:approvals=1']] }, 'would allow nothing'],
    [{ may: ['revoke:release'] }, 'revoke:release would have no effect'],
    [{ may: ['decrypt:backups/db'] }, 'decrypt:backups/db would have no effect'],
    [{ may: ['write', 'write:a/'] }, 'write:a/ would have no effect'],
    [{ may: ['read:a/'], admin: true }, 'read:a/ would have no effect'],
    [
      { credentials: [oidcCredential('https://gitlab.com', undefined, [['ref', 'main']])] },
      'anyone who can run a job',
    ],
    [{ credentials: user('bob').credentials }, 'already belongs to user bob'],
    [{ name: 'bob' }, 'user bob already exists'],
  ])('refuses an invalid user before signing: %j', async (fields, message) => {
    const { ada } = lab();
    await expect(ada.run(addUser(user('cy', fields)))).rejects.toThrow(message);
    expect(ada.reviewed).toEqual([]);
  });

  it('stores a new ECDSA rule with path=m, and keeps the meaning of a stored one', async () => {
    const { ada, attic, hosts } = lab();
    const rulesOf = (name: string) => findUser(attic.head.list, name)?.allow.map(([, one]) => one);
    await ada.run(addUser(user('old', { allow: [['release', 'raw']] })));
    for (const host of hosts) host.clusterKeys = [{ ...RELEASE, suite: 'ecdsa-secp256k1' }];
    await ada.run(editUser('old', { add: { allow: [['release', 'eth-message']] } }));
    expect(rulesOf('old')).toEqual(['raw', 'eth-message:path=m']);

    const target = { deps: ada, clusterId: CLUSTER, past: [attic.head] };
    const { list } = await fileInstallation(target, formatYaml(attic.head.list), 'team.yaml');
    expect(findUser(list.list, 'old')?.allow).toContainEqual(['release', 'raw']);

    for (const _ of [1, 2]) await ada.run(addUser(user('cy', { allow: [['release', 'raw']] })));
    expect(rulesOf('cy')).toEqual(['raw:path=m']);
  });

  it("does not ask for a limit that the key's own rules impose", async () => {
    const { ada, attic, hosts } = lab();
    for (const host of hosts)
      host.clusterKeys = [{ ...RELEASE, allow: ['x509:name=any,max=90d,purpose=server'] }];
    const allow = [['release', 'x509:dns=a']] as const;
    await ada.run(addUser(user('cy', { allow })));
    expect(findUser(attic.head.list, 'cy')).toMatchObject({ allow });
  });

  it('refuses a workload without an owner, unless it marks a private issuer', async () => {
    const { ada } = lab();
    const add = (issuer: string, ...more: [string, string][]) => {
      const credentials = [oidcCredential(issuer, undefined, [['ref', 'main'], ...more])];
      return ada.run(addUser(user('ci', { credentials, may: ['read'] })));
    };
    const [own, shared] = ['https://ci.test', 'https://gitlab.com'];
    await expect(add(own)).rejects.toThrow('anyone who can run a job');
    await expect(add(shared, ['iss', shared])).rejects.toThrow('anyone who can run a job');
    await add(own, ['iss', own]);
    expect(ada.reviewed.map(({ warnings }) => warnings)).toEqual([[]]);
  });

  it('gives a stored workload without an owner no new rights', async () => {
    const { ada } = lab();
    const issuer = 'https://ci.test';
    const job = (...more: [string, string][]) => ({
      credentials: [oidcCredential(issuer, undefined, [['ref', 'main'], ...more])],
    });
    const current = firstList([admin('ada'), user('ci', { ...job(), may: ['read'] })]);
    const edit = (fields: Partial<User>) => {
      const users = current.list.users.map((one) => (one.admin ? one : { ...one, ...fields }));
      return resolveDraft(ada, ada.hosts, current, { ...current.list, users });
    };
    await edit({});
    await edit({ may: [] });
    await edit({ ...job(['repository_id', '42']), may: ['write'] });
    for (const fields of [{ may: ['write'] }, { admin: true, may: [] }])
      await expect(edit(fields)).rejects.toThrow('anyone who can run a job');
  });

  it('exports and applies a person with only the claim oid, without a change', async () => {
    const { ada, attic } = lab();
    const credentials = [oidcCredential('https://sso.test', 'bzzz', [['oid', '5f']])];
    await ada.run(addUser(user('cy', { credentials })));
    expect(formatYaml(attic.head.list)).not.toContain('sub');
    expect((await exported(attic.head)).draft.users).toEqual(attic.head.list.users);
  });

  it('keeps the key of a listed name, and refuses a name that returns with another key', async () => {
    const { ada, attic, hosts } = lab();
    const permission = { may: ['sign:release'] };
    await ada.run(addUser(user('cy', { may: ['read', 'sign:release'] })));
    for (const host of hosts) host.clusterKeys = [OTHER];
    await ada.run(addUser(signer('di')));
    expect(attic.head.list.keys).toEqual([['release', RELEASE.keyId]]);
    for (const name of ['cy', 'di']) await ada.run(editUser(name, { remove: permission }));
    await expect(ada.run(editUser('cy', { add: permission }))).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining(`bzzz key pin ${OTHER.keyId}`),
    });
  });

  it('accepts directories, patterns and labels', async () => {
    const { ada, attic, hosts } = lab();
    for (const host of hosts) host.clusterKeys = [{ ...RELEASE, name: 'backups', suite: 'tdh2' }];
    const may = ['read:a/', 'write:b/**', 'unseal:c.txt', 'decrypt:backups/db', 'approve:backups'];
    await ada.run(addUser(user('cy', { may })));
    expect(findUser(attic.head.list, 'cy')?.may).toEqual(may);
  });

  it("refuses the cluster's own key, even if only one host reports it", async () => {
    const { ada, cellar } = lab();
    cellar.clusterKeys = [{ ...RELEASE, fingerprint: fingerprintOfKey(keyOf('cy')) }];
    for (const edit of [addUser(user('cy')), editUser('bob', { add: user('cy') })])
      await expect(ada.run(edit)).rejects.toThrow("cluster's own keys");
  });

  it('does not let a lie about keys block a removal', async () => {
    const { ada, cellar, users } = lab();
    cellar.clusterKeys = [{ ...RELEASE, fingerprint: fingerprintOfKey(keyOf('max')) }];
    await ada.run(removeUsers(['bob']));
    expect(users()).toBe('ada,max');
  });

  it.each([[[OTHER]], [[RELEASE, OTHER]], [[]]])(
    'refuses a key name on which the hosts disagree (%#)',
    async (keys) => {
      const { ada, shed } = lab();
      shed.clusterKeys = keys;
      await expect(ada.run(addUser(signer('cy')))).rejects.toThrow('do not agree');
    },
  );

  it('keeps the key ID when another key takes the name', async () => {
    const { ada, attic, hosts } = lab();
    await ada.run(addUser(signer('cy')));
    for (const host of hosts) host.clusterKeys = [OTHER];
    await ada.run(addUser(signer('di')));
    expect(attic.head.list.keys).toEqual([['release', RELEASE.keyId]]);
    expect(ada.reviewed[1]?.warnings.join()).toContain('was not found');
  });

  it('rotates a credential, replaces rules and keeps an expiry until it is removed', async () => {
    const { ada, attic } = lab();
    const bob = () => findUser(attic.head.list, 'bob');
    const { credentials } = user('new');
    await ada.run(
      editUser('bob', { add: { credentials, allow: [['release', 'x509']] }, expires: 9 }),
    );
    expect(bob()?.credentials).toHaveLength(2);
    const remove = { credentials: [fingerprintOfKey(keyOf('bob'))], allow: ['release'] };
    await ada.run(editUser('bob', { remove, add: { allow: [['release', 'ssh']] } }));
    expect(bob()).toMatchObject({ credentials, allow: [['release', 'ssh']], expires: 9 });
    await ada.run(editUser('bob', { expires: null }));
    expect(bob()).not.toHaveProperty('expires');
  });

  it('does not report success for a misspelled withdrawal', async () => {
    const { ada } = lab();
    for (const edit of [
      removeUsers(['bob', 'bbo']),
      editUser('bob', { remove: { may: ['write:a/'] } }),
    ])
      await expect(ada.run(edit)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(ada.run(removeUsers(['ada', 'max']))).rejects.toThrow('must keep at least');
  });

  it('reports an expiry 14 days ahead', () => {
    const statuses = [0, 6 * D, 20 * D].map((now) =>
      statusOf(user('cy', { expires: 20 * D }), now),
    );
    expect(statuses).toEqual(['active', 'expiring', 'expired']);
  });

  it('shows a change of key ID, and escapes invisible characters', () => {
    const { list } = firstList([admin('ada'), signer('cy')], {
      keys: [['release', RELEASE.keyId]],
    });
    const users = [admin('ada', { may: ['read:a\u202eb'] }), signer('cy')];
    const next = firstList(users, { keys: [['release', OTHER.keyId]] }).list;
    expect(differences(list, next)).toEqual([
      `change key release from ID ${RELEASE.keyId} to ${OTHER.keyId}`,
      'change user ada',
      '  + may read:a\\u202eb',
    ]);
    expect(withdrawsRights(list, next)).toBe(true);
  });
});

describe('limiting a user', () => {
  const RULE = 'sol-tx:value=1sol,fee=0.001sol,path=any';
  const limit = (rule = RULE) => editUser('shop', { add: { allow: [['release', rule]] } });
  async function withShop(may: string, key: Partial<ClusterKey> = {}) {
    const cluster = lab();
    for (const host of cluster.hosts) host.clusterKeys = [{ ...RELEASE, ...key }];
    await cluster.ada.run(addUser(user('shop', { may: [may] })));
    return cluster;
  }

  it('replaces the unlimited permission', async () => {
    const { ada, attic } = await withShop('sign:release');
    await ada.run(limit());
    expect(findUser(attic.head.list, 'shop')).toMatchObject({
      may: [],
      allow: [['release', RULE]],
    });
  });

  it("fails if a host misses the first limit on a key's owner", async () => {
    const { ada, shed } = await withShop('keys:rel');
    shed.isOnline = false;
    await expect(ada.run(limit())).rejects.toThrow('shed did not confirm');
  });

  it("warns that removing an owner's last rule lifts the limit", async () => {
    const { ada } = await withShop('keys:rel');
    await ada.run(limit());
    await ada.run(editUser('shop', { remove: { allow: ['release'] } }));
    expect(ada.reviewed.at(-1)?.warnings.join()).toContain('so keys:rel allows everything');
  });

  it('refuses a smaller total beside the old one, because they would add up', async () => {
    const { ada } = await withShop('sign:release');
    await ada.run(limit('sol-tx:total=10sol/24h'));
    const allow = [['release', 'sol-tx:total=1sol/24h']] as const;
    await expect(ada.run(editUser('shop', { add: { allow } }))).rejects.toThrow(
      'adds to the total',
    );
    await ada.run(editUser('shop', { add: { allow }, remove: { allow: ['release'] } }));
  });

  it('needs holders that know the rule', async () => {
    const parties = [{ peerId: 'peer-attic' }, { peerId: 'peer-shed' }];
    const { ada, attic, cellar } = await withShop('keys:rel', { parties });
    attic.announced = [{ peerId: 'peer-shed', capabilities: [] }];
    await expect(ada.run(limit())).rejects.toThrow('needs a newer version of bzzz on shed');
    await ada.run(limit('jws:iss=lab,aud=wiki,max=1h,claim=none,path=m'));
    cellar.announced = [{ peerId: 'peer-shed', capabilities: ['spending/1'] }];
    await ada.run(limit());
  });

  it("does not take the token from the key's rule, because that would allow nothing", async () => {
    const mint = 'EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v';
    const allow = [`sol-tx:value=1sol,fee=0.01sol,token=${mint},token-to=any,token-amount=9`];
    const { ada } = await withShop('sign:release', { allow });
    await expect(ada.run(limit('sol-tx:token-amount=5'))).rejects.toThrow('allows no token');
    await ada.run(limit(`sol-tx:token=${mint},token-amount=5`));
    await ada.run(limit('sol-tx:value=0.5sol,path=m/0/*'));
  });
});

describe('applying a file', () => {
  it.each([
    ['a removal', removeUsers(['bob'])],
    ['a withdrawn permission', editUser('bob', { remove: { may: ['write'] } })],
    ['an expiry', editUser('bob', { expires: 9 })],
  ])('a stale export undoes %s only with --restore', async (_, edit) => {
    const { ada, client, attic } = lab();
    const file = await exported(FIRST);
    await client('max').run(edit);
    for (const serial of [1, 0, 99])
      await expect(ada.run(applyFile({ ...file, serial }))).rejects.toThrow('withdrawn from bob');
    await ada.run(applyFile(file, { restore: ['bob'] }));
    expect(attic.head.list.users).toEqual(FIRST.list.users);
  });

  it('distrusts a file that is older than all known lists', async () => {
    const { ada } = lab(minus(FIRST, 'bob'));
    await expect(ada.run(applyFile(await exported(FIRST)))).rejects.toThrow('withdrawn from bob');
  });

  it('applies one file repeatedly, and warns about users that it lacks', async () => {
    const { ada, users } = lab();
    const file = { ...(await exported(plus(FIRST, user('cy')))), serial: 1 };
    await ada.run(addUser(user('di')));
    await expect(ada.run(applyFile(file, { isUnconfirmed: true }))).rejects.toThrow(
      'later changes',
    );
    await ada.run(applyFile(file));
    expect(ada.reviewed[1]?.warnings.join()).toContain('user di was added after');
    expect([(await ada.run(applyFile(file))).status, users()]).toEqual([
      'unchanged',
      'ada,bob,cy,max',
    ]);
  });
});

describe('access init', () => {
  const host = (...past: SignedList[]) => ({ deps: lab().ada, clusterId: CLUSTER, past });
  const second = minus(FIRST, 'bob');

  it('is harmless when repeated, and refuses another first list', async () => {
    const { list } = await firstInstallation(host(), admin('ada'));
    expect(list).toEqual(firstList([admin('ada')]));
    const later = plus(list, user('cy'), 'ada');
    expect((await firstInstallation(host(list, later), admin('ada'))).list).toEqual(later);
    await expect(firstInstallation(host(list), admin('eve'))).rejects.toThrow(
      'already has a different',
    );
  });

  it('starts the same new chain on every host, to which old changes do not apply', async () => {
    const install = async (...past: SignedList[]) =>
      (await fileInstallation(host(...past), formatYaml(FIRST.list), 'f')).list;
    const list = await install();
    expect(list.list).toMatchObject({ parents: [], serial: 2 });
    expect(await install(FIRST, plus(FIRST, admin('eve')))).toEqual(list);
    expect(whyNotSuccessor(list, plus(FIRST, admin('eve')))?.code).toBe('CONFLICT');
    await expect(install(FIRST, second)).rejects.toThrow('withdrawn from bob');
  });

  it("installs a history's last list exactly", async () => {
    const { list } = await fileInstallation(host(), formatHistory([FIRST, second]), 'f');
    expect([list.hash, whyNotSuccessor(FIRST, list)]).toEqual([second.hash, undefined]);
  });

  it("refuses another cluster's file", async () => {
    const text = formatYaml(FIRST.list).replace(CLUSTER, OTHER.keyId);
    await expect(fileInstallation(host(), text, 'f')).rejects.toThrow('another cluster');
  });
});
