/**
 * The edits behind `user add`, `user edit`, `user remove` and `access apply`. Each is idempotent,
 * so that repeating a command collects the confirmations that it lacked.
 * @module
 */
import { nextList, type SignedList, signersOf } from '../../../access/list.ts';
import { credentialText, maySignLists } from '../../../access/list-rules.ts';
import { findUser, isExpired } from '../../../access/permissions.ts';
import type { Credential, User } from '../../../access/types.ts';
import { joinNames } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { quoteIfOdd } from '../../../base/escape.ts';
import type { Edit, Proposal } from '../../../client/admin/change.ts';
import { differences, type Revival, revivals } from '../../../client/admin/differences.ts';
import { type AdminDeps, mainFailure } from '../../../client/admin/hosts.ts';
import { listName, type Survey } from '../../../client/admin/survey.ts';
import { type Draft, resolveDraft } from './draft.ts';
import type { ListFile } from './list-yaml.ts';

async function proposalOf(
  found: Survey,
  deps: AdminDeps,
  change: Partial<Draft>,
  parents: readonly SignedList[] = [found.base],
): Promise<Proposal | undefined> {
  const { base, heads, failures } = found;
  const draft = { ...base.list, ...change };
  const isMerge = parents.length > 1;
  if (!isMerge && differences(base.list, draft).length === 0) return undefined;
  if (heads.size === 0) throw mainFailure(failures);
  const { resolved, warnings } = await resolveDraft(deps, [...heads.keys()], base, draft);
  const [first = base, ...others] = parents;
  // One signature removes users only if the others keep their bytes, whatever their order in a file.
  const users = resolved.users.map((user) => {
    const old = findUser(base.list, user.name);
    const only = (one: User) => ({ ...base.list, users: [one] });
    return old && differences(only(old), only(user)).length === 0 ? old : user;
  });
  const next = nextList([first, ...others], { ...resolved, users });
  if (!isMerge && differences(base.list, next.list).length === 0) return undefined;
  const changed = users.filter((user) => !base.list.users.includes(user));
  const notes = changed.flatMap((user) => userWarnings(user, deps.clock.wallMs()));
  return { next, parents, warnings: [...warnings, ...notes] };
}

function userWarnings(user: User, wallMs: number): readonly string[] {
  const { name, admin, may, allow } = user;
  if (isExpired(user, wallMs)) return [`user ${name} has expired`];
  if (admin && !maySignLists(user))
    return [
      `administrator ${name} cannot change the access list, which takes an SSH key and no expiry`,
    ];
  return admin || may.length + allow.length > 0 ? [] : [`user ${name} has no permissions`];
}

const versionsOf = ({ past }: Survey, name: string): readonly User[] =>
  past.flatMap(({ list }) => findUser(list, name) ?? []);

export const noSuchUser = (name: string): BzzzError =>
  new BzzzError('NOT_FOUND', `user ${quoteIfOdd(name)} not found`, {
    why: 'the access list has no user with that name',
    hint: 'run `bzzz user ls` to list the users',
  });

export const addUser =
  (user: User): Edit =>
  async (found, deps) => {
    const { list } = found.base;
    const old = findUser(list, user.name);
    if (old === undefined) return proposalOf(found, deps, { users: [...list.users, user] });
    const users = list.users.map((one) => (one === old ? user : one));
    const withOldRules = users.map((one) => (one === user ? { ...user, allow: old.allow } : one));
    const isSameOtherwise = differences(list, { ...list, users: withOldRules }).length === 0;
    // The rules may differ only by their defaults.
    if (isSameOtherwise && (await proposalOf(found, deps, { users })) === undefined)
      return undefined;
    throw new BzzzError('CONFLICT', `user ${user.name} already exists`, {
      why: 'the existing user has other credentials, permissions or another expiry',
      hint: `change the user with \`bzzz user edit ${user.name}\`, or choose another name`,
    });
  };

export const removeUsers =
  (names: readonly string[]): Edit =>
  async (found, deps) => {
    const unknown = names.find((name) => versionsOf(found, name).length === 0);
    if (unknown !== undefined) throw noSuchUser(unknown);
    const users = found.base.list.users.filter(({ name }) => !names.includes(name));
    return proposalOf(found, deps, { users });
  };

export const setQuorum =
  (quorum: number): Edit =>
  (found, deps) =>
    proposalOf(found, deps, { quorum });

export interface UserEdit {
  readonly add?: Partial<Pick<User, 'credentials' | 'may' | 'allow'>>;
  /** A credential is a fingerprint, an issuer or a `credentialText`. A rule is KEY or KEY=RULE. */
  readonly remove?: Partial<Record<'credentials' | 'may' | 'allow', readonly string[]>>;
  readonly admin?: boolean | undefined;
  /** Null removes the expiry. */
  readonly expires?: number | null | undefined;
}

const credentialNames = (one: Credential): readonly [string, ...string[]] =>
  one.type === 'ssh' ? [one.fingerprint] : [credentialText(one), one.issuer];

export const editUser =
  (name: string, { add = {}, remove = {}, admin, expires }: UserEdit): Edit =>
  async (found, deps) => {
    const { list } = found.base;
    const old = findUser(list, name);
    if (old === undefined) throw noSuchUser(name);
    /** @param namesOf the texts that select an item. The first one identifies it. */
    const edited = <Field extends keyof typeof remove>(
      field: Field,
      noun: string,
      namesOf: (item: User[Field][number]) => readonly [string, ...string[]],
    ): User[Field][number][] => {
      const itemsOf = (user: typeof add): readonly User[Field][number][] => user[field] ?? [];
      const unwanted: readonly string[] = remove[field] ?? [];
      const everHad = new Set(versionsOf(found, name).flatMap(itemsOf).flatMap(namesOf));
      const unknown = unwanted.find((text) => !everHad.has(text));
      if (unknown !== undefined) {
        throw new BzzzError('NOT_FOUND', `user ${name} has no ${noun} ${quoteIfOdd(unknown)}`, {
          why: `the user has ${joinNames(itemsOf(old).map((item) => namesOf(item)[0])) || 'none'}`,
          hint: `specify the ${noun} exactly as \`bzzz user ls ${name}\` shows it`,
        });
      }
      const kept = itemsOf(old).filter((item) => !namesOf(item).some((n) => unwanted.includes(n)));
      return [
        ...new Map([...kept, ...itemsOf(add)].map((item) => [namesOf(item)[0], item])).values(),
      ];
    };
    const end = expires === undefined ? old.expires : expires;
    // A new rule replaces the unlimited permission, which cannot exist beside it.
    const isReplaced = (text: string): boolean =>
      !add.may?.includes(text) && (add.allow ?? []).some(([key]) => text === `sign:${key}`);
    const user: User = {
      name,
      admin: admin ?? old.admin,
      credentials: edited('credentials', 'credential', credentialNames),
      may: edited('may', 'permission', (text) => [text]).filter((text) => !isReplaced(text)),
      allow: edited('allow', 'rule', (pair) => [pair.join('='), pair[0]]),
      ...(typeof end === 'number' && { expires: end }),
    };
    const users = list.users.map((one) => (one === old ? user : one));
    const proposal = await proposalOf(found, deps, { users });
    // A repeated `--ttl` moves the expiry forward, which alone would look like a grant.
    const shortens =
      typeof expires === 'number' &&
      versionsOf(found, name).some((one) => !isExpired(one, expires));
    const withdraws = shortens || admin === false || Object.values(remove).flat().length > 0;
    return proposal && { ...proposal, withdraws };
  };

/** Finds the withdrawals since list `serial` that a proposal would undo. */
function undone({ next, parents }: Proposal, found: Survey, serial: number): readonly Revival[] {
  const { past, graph, base } = found;
  if (parents.length > 1) {
    return parents.flatMap((branch) =>
      revivals(graph.lineage(branch), branch.list, next.list).map(({ name, text }) => ({
        name,
        text: `${text} on the branch of ${listName(branch)}`,
      })),
    );
  }
  const since = past.filter(({ list }) => list.serial >= serial);
  // Hosts that joined later lack the early lists, in which the file's users may have been.
  const hasGap = serial > 0 && !since.some(({ list }) => list.serial === serial);
  if (!hasGap) return revivals(since, base.list, next.list);
  return revivals([next], base.list, next.list).map(({ name }) => ({
    name,
    text: `user ${name} may have lost access since list ${serial}, which this client has not seen`,
  }));
}

export interface ApplyOptions {
  readonly merge?: boolean;
  /** The users who may get back what was withdrawn from them. */
  readonly restore?: readonly string[];
  /** Set if there is neither a prompt nor `--yes`. */
  readonly isUnconfirmed?: boolean;
}

/** Makes the list equal to a YAML file. */
export const applyFile =
  ({ serial, draft }: ListFile, { merge, restore = [], isUnconfirmed }: ApplyOptions = {}): Edit =>
  async (found, deps) => {
    const { base, branches } = found;
    const proposal = await proposalOf(found, deps, draft, merge ? branches : [base]);
    if (proposal === undefined) return undefined;
    const restored = checkRevivals(undone(proposal, found, serial), restore);
    const exported = found.past.findLast(({ list }) => list.serial === serial)?.list;
    const dropped = base.list.users
      .filter(
        ({ name }) => exported && !findUser(exported, name) && !findUser(proposal.next.list, name),
      )
      .map(({ name }) => `user ${name} was added after the file was exported, and will be removed`);
    const { quorum } = base.list;
    const lowered =
      exported && exported.quorum < quorum && draft.quorum < quorum
        ? [
            `the number of required signers was raised to ${quorum} after the file was exported, and will be lowered to ${draft.quorum}`,
          ]
        : [];
    const lost = [...dropped, ...lowered];
    if (isUnconfirmed && lost.length > 0) {
      throw new BzzzError('CONFLICT', 'the file would undo later changes', {
        why: lost.join('; '),
        hint: 'export the list again, or add --yes if that is intended',
      });
    }
    return { ...proposal, warnings: [...proposal.warnings, ...restored, ...lost] };
  };

/**
 * @returns a warning for each revival.
 * @throws CONFLICT unless `restore` names all their users.
 */
export function checkRevivals(
  revived: readonly Revival[],
  restore: readonly string[],
): readonly string[] {
  const refused = revived.filter(({ name }) => !restore.includes(name));
  if (refused.length > 0) {
    const names = [...new Set(refused.map(({ name }) => name))];
    throw new BzzzError(
      'CONFLICT',
      `the file would restore access that was withdrawn from ${joinNames(names)}`,
      {
        why: refused.map(({ text }) => text).join('; '),
        hint: `delete that from the file, or add --restore ${names.join()} if it is intended`,
        details: { users: names },
      },
    );
  }
  return revived.map(revivalWarning);
}

const revivalWarning = ({ text }: Revival): string => `${text}, and this change undoes that`;

/** Adds a signature to another administrator's change. */
export const cosign =
  (next: SignedList): Edit =>
  async (found, deps) => {
    const { base, branches, graph, heads } = found;
    if (graph.descends(base, next)) return undefined;
    const parents = branches.filter(({ hash }) => next.list.parents.includes(hash));
    const [first, ...others] = parents;
    // Rebuilding the list also checks the fields that a review does not show.
    const isExact = first && nextList([first, ...others], next.list).hash === next.hash;
    if (!isExact || !parents.some((parent) => graph.descends(parent, base))) {
      throw new BzzzError('CONFLICT', 'the change is not based on the current access list', {
        why: `the hosts now have ${listName(base)}`,
        hint: 'ask its author to repeat their command, and to send you the new file',
      });
    }
    if (parents.every(({ list }) => signersOf(list, next).length === 0)) {
      throw new BzzzError('UNAUTHORISED', 'no administrator has signed the change', {
        why: 'the file was altered, or does not come from an administrator',
        hint: 'ask its author to send the file again',
      });
    }
    const { resolved, warnings } = await resolveDraft(deps, [...heads.keys()], base, next.list);
    const defaults = differences(next.list, { ...next.list, users: resolved.users });
    if (defaults.length > 0) {
      throw new BzzzError(
        'BAD_REQUEST',
        'the change has a rule that allows every derivation path',
        {
          why: `it should be: ${defaults.join('; ')}`,
          hint: 'ask its author to add path=m or path=any to the rule, and to send you the new file',
        },
      );
    }
    const proposal = { next, parents, warnings };
    return {
      ...proposal,
      warnings: [...warnings, ...undone(proposal, found, 0).map(revivalWarning)],
    };
  };
