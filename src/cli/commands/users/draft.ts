/**
 * Turns the users that an administrator wants into a list. It resolves key names, and checks what
 * the rules in src/access cannot: new permissions (grants.ts) and the cluster's own keys.
 * @module
 */

import { createList, type SignedList } from '../../../access/list.ts';
import { credentialText } from '../../../access/list-rules.ts';
import {
  findUser,
  isExpired,
  keyIdIn,
  keyNamesOf,
  matchingPrefix,
  ownsPrefix,
  permissionsOf,
  prefixesOf,
} from '../../../access/permissions.ts';
import type { AccessList, User } from '../../../access/types.ts';
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { quoteIfOdd } from '../../../base/escape.ts';
import { limitedKeys, rulesOf } from '../../../client/admin/differences.ts';
import {
  type AdminDeps,
  askAll,
  type ClusterKey,
  type ListHost,
  mainFailure,
} from '../../../client/admin/hosts.ts';
import { checkSameKey } from '../../../client/known-names.ts';
import { ruleApprovals } from '../../../mpc/keys/key-labels.ts';
import { parseRule } from '../../../mpc/policy/formats/rule-text.ts';
import { isSpendingRule, requireTag } from '../../../mpc/policy/spending-support.ts';
import { checkGrants } from './grants.ts';

/** `keys` may lack names that the users' permissions have. */
export type Draft = Pick<AccessList, 'quorum' | 'keys' | 'users'>;

type HostKeys = ReadonlyMap<ListHost, readonly ClusterKey[]>;

const NO_ID = '0'.repeat(64);

/**
 * Checks the list's own rules and its size, without asking any host.
 * @throws BAD_REQUEST, TOO_LARGE.
 */
export function checkDraft({ quorum, users }: Draft): void {
  const keys = [...new Set(users.flatMap(keyNamesOf))].map(
    (name, i) => [name, String(i).padStart(NO_ID.length, '0') as KeyId] as const,
  );
  const clusterId = NO_ID as AccessList['clusterId'];
  createList({ clusterId, serial: 1, parents: [], quorum, keys, users });
}

/**
 * Checks only what `draft` adds to `current`, so that a removal depends on no host's keys.
 * @param hosts the hosts to ask for their keys.
 * @param stored a list that a new chain replaces. Its permissions and rules are kept as they are.
 * @throws BAD_REQUEST, BAD_USAGE, INVALID_ADDRESS, TOO_LARGE; NOT_FOUND or CONFLICT for a key.
 */
export async function resolveDraft(
  deps: AdminDeps,
  hosts: readonly ListHost[],
  current: SignedList | undefined,
  draft: Draft,
  stored?: AccessList,
): Promise<{ readonly resolved: Draft; readonly warnings: readonly string[] }> {
  checkDraft(draft);
  const before = new Map(current?.list.keys);
  const ids = new Map([...before, ...draft.keys]);
  const added = draft.users.map((user) =>
    keyNamesOf(user).some((name) => before.has(name) && before.get(name) !== ids.get(name))
      ? user
      : additions(current && findUser(current.list, user.name), user),
  );
  const needsKeys = added.some((user) => user.credentials.length + keyNamesOf(user).length > 0);
  const approvers = (users: readonly User[], key: string): number =>
    users.filter(
      (one) => one.may.includes(`approve:${key}`) && !isExpired(one, deps.clock.wallMs()),
    ).length;
  const losingApprovers = [...before].filter(
    ([name]) => approvers(draft.users, name) < approvers(current?.list.users ?? [], name),
  );
  const restricted = (current?.list.users ?? []).flatMap((old) => {
    const user = draft.users.find(({ name }) => name === old.name);
    return user === undefined
      ? []
      : restrictedKeys(old, user).map((key) => [old.name, key] as const);
  });
  const wantsKeys = needsKeys || losingApprovers.length + restricted.length > 0;
  const { answers, failures } = await askAll(deps, wantsKeys ? hosts : [], (host, signal) =>
    host.keys(signal),
  );
  if (needsKeys && answers.size === 0) throw mainFailure(failures);

  const warnings: string[] = [];
  const keys = new Map<string, ClusterKey>();
  for (const name of new Set(added.flatMap(keyNamesOf))) {
    const id = ids.get(name);
    const key = findKey(answers, name, id);
    if (key !== undefined) {
      ids.set(name, key.keyId);
      keys.set(name, key);
      if (id === undefined) await checkRebinding(deps, name, key.keyId);
    }
    if (key?.name === name) continue;
    warnings.push(
      `in the access list, ${name} means the key with ID ${id}, which ${key ? `is named ${key.name}` : 'was not found'}; to change that, edit "keys" in the output of \`bzzz access export\``,
    );
  }
  const users = draft.users.map((user, i) => {
    const gained = added[i] ?? user;
    checkNotClusterKey(gained, answers);
    warnings.push(
      ...missingSlashes(gained),
      ...sharedPrefixes(gained, draft),
      ...missingLimits(user, prefixesOf(gained), current?.list.users ?? []),
    );
    return checkGrants(user, additions(stored && findUser(stored, user.name), gained), keys);
  });
  await checkHolders(deps, [...answers.keys()], added, keys);
  warnings.push(...users.flatMap((user) => liftedLimits(current?.list, user)));
  const gainingRules = [...keys.keys()].filter((name) => ruleApprovals(userRules(added, name)) > 0);
  for (const name of new Set([...losingApprovers.map(([name]) => name), ...gainingRules])) {
    const { guard, allow = [] } = findKey(answers, name, ids.get(name)) ?? {};
    const rules = [...allow, ...userRules(draft.users, name)];
    const needed = Math.max(guard?.approvals ?? 0, ruleApprovals(rules));
    const left = approvers(draft.users, name);
    if (left >= needed) continue;
    warnings.push(
      `key ${name} requires ${counted(needed, 'approval')}, but this change leaves ${counted(left, 'approver')}; give more users the permission approve:${name}`,
    );
  }
  for (const [user, name] of restricted) {
    if (!findKey(answers, name, before.get(name))?.ca) continue;
    warnings.push(
      `the certificates that CA ${name} issued to ${user} remain valid; if they must not, as after the theft of a credential, run \`bzzz cert revoke --ca ${name} --user ${user}\``,
    );
  }
  return { resolved: { quorum: draft.quorum, users, keys: [...ids] }, warnings };
}

/**
 * Checks that the holders of each key can enforce the new rules for it. No host reports on itself, so
 * the only host that responds is taken to support them.
 * @throws the errors of `requireTag`.
 */
async function checkHolders(
  deps: AdminDeps,
  hosts: readonly ListHost[],
  added: readonly User[],
  keys: ReadonlyMap<string, ClusterKey>,
): Promise<void> {
  const rules = added
    .flatMap(({ allow }) => allow)
    .filter(([name, rule]) => keys.has(name) && isSpendingRule(parseRule(rule)));
  if (rules.length === 0) return;
  const { answers, failures } = await askAll(deps, hosts, (host, signal) => host.peers(signal));
  if (answers.size === 0) throw mainFailure(failures);
  const reports = Map.groupBy([...answers.values()].flat(), ({ peerId }) => peerId);
  const supports = (peer: string, tag: string): boolean =>
    reports.get(peer)?.some(({ capabilities }) => capabilities.includes(tag)) ?? true;
  const nameOf = (peer: string): string =>
    deps.hosts.find(({ peerId }) => peerId === peer)?.name ?? peer;
  for (const [name, rule] of rules) {
    const holders = keys.get(name)?.parties?.map(({ peerId }) => peerId as PeerId) ?? [];
    requireTag(`rule ${rule}`, holders, { tags: { supports }, nameOf });
  }
}

/** For the owner of a key, removing the last rule looks like a withdrawal, but is a grant. */
function liftedLimits(current: AccessList | undefined, user: User): readonly string[] {
  const old = current && findUser(current, user.name);
  const lifted = new Set(old && limitedKeys(old)).difference(new Set(limitedKeys(user)));
  return [...lifted].flatMap((name) => {
    const prefix = matchingPrefix(prefixesOf(user), name);
    return prefix === undefined
      ? []
      : `this removes the last limit of user ${user.name} on key ${name}, so keys:${prefix} allows everything that the key's own rules allow`;
  });
}

const userRules = (users: readonly User[], key: string): readonly string[] =>
  users.flatMap(({ allow }) => allow.flatMap(([name, rule]) => (name === key ? rule : [])));

/** Returns the keys for which a user loses a credential, a permission or time. */
function restrictedKeys(old: User, user: User): readonly string[] {
  const lost = additions(user, old);
  const endsEarlier = (user.expires ?? Infinity) < (old.expires ?? Infinity);
  const may = lost.may.filter((text) => text.startsWith('sign:'));
  return [
    ...new Set(keyNamesOf(endsEarlier || lost.credentials.length > 0 ? old : { ...lost, may })),
  ];
}

/** A list drops a name with its last permission, so the next permission may get another key. */
async function checkRebinding(deps: AdminDeps, name: string, keyId: KeyId): Promise<void> {
  const lists = (await deps.history.read()).toSorted((a, b) => b.list.serial - a.list.serial);
  const [listed] = lists.flatMap(({ list }) => keyIdIn(list, name) ?? []);
  checkSameKey(name, keyId, deps.knownKeyId?.(name) ?? listed);
}

const sharedPrefixes = (user: User, { users }: Draft): readonly string[] =>
  prefixesOf(user).flatMap((prefix) =>
    users
      .filter((other) => other.name !== user.name && ownsPrefix(other, prefix))
      .map(
        ({ name }) =>
          `users ${user.name} and ${name} can both use every key under ${prefix}; to complete a handover, run \`bzzz user edit ${name} --remove keys:${prefix}\``,
      ),
  );

/** A user's rules do not pass to another user with the same prefix, as in a handover. */
function missingLimits(user: User, prefixes: readonly string[], old: readonly User[]): string[] {
  return old.flatMap((other) =>
    [...new Set(limitedKeys(other)).difference(new Set(limitedKeys(user)))]
      .filter((key) => other.name !== user.name && matchingPrefix(prefixes, key) !== undefined)
      .map(
        (key) =>
          `the limits of user ${other.name} on key ${key} do not apply to ${user.name}; see them with \`bzzz user ls ${other.name}\`, and repeat them with \`bzzz user edit ${user.name}\``,
      ),
  );
}

/** A path without an extension or a trailing slash was probably meant as a directory. */
const missingSlashes = (user: User): readonly string[] =>
  permissionsOf(user).flatMap((one) =>
    'path' in one && !one.path.includes('://') && /(?:^|\/)[^/.*]+$/.test(one.path)
      ? `${one.scope}:${one.path} gives user ${user.name} only one file; for a directory, use ${one.scope}:${one.path}/`
      : [],
  );

/** Returns the user with only the credentials and permissions that are new. */
function additions(old: User | undefined, user: User): User {
  if (old === undefined) return user;
  const credentials = old.credentials.map(credentialText);
  const rules = rulesOf(old);
  return {
    ...user,
    admin: user.admin && !old.admin,
    credentials: user.credentials.filter((one) => !credentials.includes(credentialText(one))),
    may: user.may.filter((text) => !old.may.includes(text)),
    allow: user.allow.filter((pair) => !rules.includes(pair.join('='))),
  };
}

/** Finds a key by its ID if the list or the file has one. Otherwise all hosts must agree on it. */
function findKey(answers: HostKeys, name: string, id: KeyId | undefined): ClusterKey | undefined {
  const views = [...answers].map(([host, keys]) => ({
    host,
    matches: keys.filter((key) => (id === undefined ? key.name === name : key.keyId === id)),
  }));
  const [key] = views.flatMap(({ matches }) => matches);
  if (id !== undefined) return key;
  if (key === undefined) {
    throw new BzzzError('NOT_FOUND', `key ${quoteIfOdd(name)} not found`, {
      why: 'a permission can name only an existing key',
      hint: 'run `bzzz key ls` to list the keys',
    });
  }
  if (views.every(({ matches }) => matches.length === 1 && matches[0]?.keyId === key.keyId))
    return key;
  throw new BzzzError('CONFLICT', `the hosts do not agree on one key named ${name}`, {
    why: views
      .map(
        ({ host, matches }) =>
          `${host.name} has ${matches.map((k) => k.keyId).join(' and ') || 'none'}`,
      )
      .join('; '),
    hint: 'retry if the key is new; otherwise put its ID under "keys" in a file for `bzzz access apply`',
  });
}

function checkNotClusterKey({ name, credentials }: User, answers: HostKeys): void {
  const fingerprints = credentials.map(credentialText);
  for (const [host, keys] of answers) {
    const own = keys.find(({ fingerprint = '' }) => fingerprints.includes(fingerprint));
    if (own === undefined) continue;
    throw new BzzzError(
      'BAD_REQUEST',
      `an SSH key of user ${name} is one of the cluster's own keys`,
      {
        why: `${host.name} has ${own.fingerprint} as key ${own.name}, so a host could log in as this user`,
        hint: 'use a key that only the user has; `ssh-keygen -t ed25519` creates one',
      },
    );
  }
}
