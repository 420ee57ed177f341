/**
 * The rules by which `bzzz join --admin` compares a cluster with the files of this host's owner. Pure.
 *
 * Only the access list that the invitation names is checked. The host starts from that list, and
 * adopts a successor only if its administrators signed it, so the inviter cannot change it later.
 *
 * A remedy never tells the owner to accept a key or a host because the cluster has it.
 * @module
 */
import { type SignedList, signersOf } from '../../access/list.ts';
import { credentialText } from '../../access/list-rules.ts';
import type { AccessList, User } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import type { Chain } from '../../roster/chain.ts';
import { endorsersOf } from '../../roster/endorsement.ts';
import { DEFAULT_POLICY } from '../../roster/genesis.ts';
import { isPeerId } from '../../roster/reference.ts';
import type { Member, Role } from '../../roster/types.ts';

export interface Difference {
  readonly text: string;
  /** What to do if the cause is an honest mistake. Absent if it cannot be one. */
  readonly ifMistaken?: string;
}

const JOIN_AGAIN = 'then revoke this invitation, and join with a new one from the same inviter';
const CORRECT_ADMINS =
  'if --admin was wrong or incomplete, repeat `bzzz join` with public keys from the administrators themselves, never from a host; if you gave `bzzz init` the wrong key, reset the inviting host';

export const NOT_HARDENED: Difference = {
  text: 'it is not hardened',
  ifMistaken: `if you created it without --admin, run \`sudo bzzz harden\` on its hosts, ${JOIN_AGAIN}`,
};

export const NO_ACCESS_LIST: Difference = {
  text: 'it has no access list',
  ifMistaken: `if you created it without --admin, run \`sudo bzzz access init\` on its hosts, ${JOIN_AGAIN}`,
};

const sshKeysOf = (user: User | undefined): readonly string[] =>
  user?.credentials.flatMap((one) => (one.type === 'ssh' ? one.fingerprint : [])) ?? [];

const adminIn = ({ users }: AccessList, name: string): User | undefined =>
  users.find((user) => user.admin && user.name === name);

/** Returns the first administrator's SSH key in `list` that `other` lacks. */
function extraKey(list: AccessList, other: AccessList): { name: string; key: string } | undefined {
  for (const user of list.users.filter(({ admin }) => admin)) {
    const known = sshKeysOf(adminIn(other, user.name));
    const key = sshKeysOf(user).find((one) => !known.includes(one));
    if (key !== undefined) return { name: user.name, key };
  }
  return undefined;
}

/** Describes the first part of a list that `--admin` cannot express. */
function extraContent({ users, quorum, keys }: AccessList): string | undefined {
  for (const { name, admin, credentials, may, allow, expires } of users) {
    if (!admin) return `the user ${name}`;
    const other = credentials.find(({ type }) => type !== 'ssh');
    if (other) return `the credential ${credentialText(other)} of administrator ${name}`;
    if (may.length + allow.length > 0) return `permissions for ${name}`;
    if (expires !== undefined) return `an expiry for ${name}`;
  }
  if (quorum !== 1) return `${quorum} required signers`;
  return keys[0] && `the key name ${keys[0][0]}`;
}

/**
 * The administrators' SSH keys must be exactly the expected ones. Anything else needs a signature by
 * one of those keys. One suffices, because it also suffices to remove a user.
 * @param expected the list that `init` would create from the same options.
 */
export function listDifference(expected: AccessList, found: SignedList): Difference | undefined {
  const added = extraKey(found.list, expected);
  if (added !== undefined) {
    // Abbreviated, because --admin also accepts a pasted fingerprint.
    const text = `its administrator ${added.name} has the SSH key ${added.key.slice(0, 23)}..., which is not in --admin`;
    return { text, ifMistaken: CORRECT_ADMINS };
  }
  const missing = extraKey(expected, found.list);
  if (missing !== undefined) {
    const text = `it has no administrator ${missing.name} with the SSH key ${missing.key}`;
    return { text, ifMistaken: CORRECT_ADMINS };
  }
  const extra = extraContent(found.list);
  if (extra === undefined || signersOf(expected, found).length > 0) return undefined;
  return {
    text: `its access list has ${extra}, and no key in --admin has signed that list`,
    ifMistaken: `if you installed that list yourself or have just replaced an administrator's key, have an administrator review every user and sign any change to the list, ${JOIN_AGAIN}`,
  };
}

export interface Applicant {
  readonly peerId: PeerId;
  readonly name: string;
  /** The role in its invitation. */
  readonly role: Role;
  /** The names and peer IDs in the owners' recovery list, in the order of joining. Empty without `--recovery`. */
  readonly listed: readonly string[];
}

/** Hosts choose their names, so the end of the peer ID follows. Commands accept it too. */
export const hostText = ({ peerId, name }: Pick<Member, 'peerId' | 'name'>): string =>
  name === undefined ? peerId : `${name} (..${peerId.slice(-6)})`;

/** Checks a roster before the applicant's admission, or with it. */
export function rosterDifference(chain: Chain, self: Applicant): Difference | undefined {
  if (chain.view.hardenedAt === undefined) return NOT_HARDENED;
  const { maxVoters, maxMembers } = chain.genesis.policy;
  // No release creates such a cluster, in which the founder could not be outvoted or replaced.
  if (maxVoters < DEFAULT_POLICY.maxVoters || maxMembers < DEFAULT_POLICY.maxMembers)
    return { text: `it limits the voters to ${maxVoters} and the members to ${maxMembers}` };
  const own = chain.view.members.get(self.peerId);
  if (own && (own.name !== self.name || own.role !== self.role))
    return { text: `it admitted this host as ${own.name ?? 'unnamed'}, with the role ${own.role}` };
  if (own?.isPlaceholder || own?.wasLeftOut)
    return { text: 'it admitted this host without the right to endorse changes' };
  if (self.listed.length === 0) return undefined;
  return (
    nameDifference(chain, self) ?? lineDifference(chain, self) ?? endorserDifference(chain, self)
  );
}

/** A host can choose another's peer ID as its name. */
const isListedName = ({ listed }: Applicant, name: string | undefined): boolean =>
  name !== undefined && !isPeerId(name) && listed.includes(name);

function nameDifference(chain: Chain, self: Applicant): Difference | undefined {
  const others = [...chain.view.members.values()].filter(
    ({ peerId }) => peerId !== self.peerId && !self.listed.includes(peerId),
  );
  const namesake = others.find(({ name }) => name === self.name);
  if (namesake !== undefined) {
    return {
      text: `its member ${hostText(namesake)} already has this host's name`,
      ifMistaken: `if this host replaces a host that you added under that name, first remove that one with \`sudo bzzz roster remove HOST\`, ${JOIN_AGAIN}`,
    };
  }
  const named = others.filter(({ name }) => isListedName(self, name));
  for (const hosts of Map.groupBy(named, ({ name }) => name).values()) {
    if (hosts.length === 1) continue;
    return {
      text: `several members have the same name: ${hosts.map(hostText).join(', ')}`,
      ifMistaken: `if you are replacing that host, finish the replacement, ${JOIN_AGAIN}`,
    };
  }
  return undefined;
}

/** Returns the other hosts whose lines precede this host's. Of several lines for a name, the last counts. */
function earlierLines({ listed, peerId, name }: Applicant): ReadonlySet<string> {
  const own = listed.lastIndexOf(listed.includes(peerId) ? peerId : name);
  return new Set(listed.slice(0, Math.max(0, own)).filter((host) => host !== name));
}

/**
 * The founder can invent any names and any history until the second host joins. That host therefore
 * knows from the list that it is the second, and accepts only one other member. Every later admission
 * then needs an honest endorser, so the order of the later hosts does not matter.
 */
function lineDifference({ view }: Chain, self: Applicant): Difference | undefined {
  const earlier = earlierLines(self);
  const isSecond = earlier.size < 2;
  const others = [...view.members.values()].filter(({ peerId }) => peerId !== self.peerId);
  const isPersistent = ({ role }: Member): boolean => role === 'persistent';
  const isNew =
    others.filter(isPersistent).length < 2 &&
    (isSecond || ![...view.formerMembers.values()].some(isPersistent));
  const checked = isNew ? others : others.filter(isPersistent);
  const byName = checked.filter(({ peerId }) => !self.listed.includes(peerId));
  const unlisted = byName.find(({ name }) => !isListedName(self, name));
  if (unlisted !== undefined) {
    return {
      text: `its member ${hostText(unlisted)} has no line in the recovery list`,
      ifMistaken:
        'if you set up that host yourself, repeat `bzzz join` with your complete list, never one from a host; if you have renamed it, first replace the name in its line with the peer ID from `bzzz status` on that host',
    };
  }
  if (!isSecond || checked.length < 2) return undefined;
  // The founder's line gets no exception, because the founder can take a later host's name too.
  const early = byName.find(({ name = '' }) => !earlier.has(name));
  return (
    early && {
      text: `it already has a member ${hostText(early)}, although the recovery list puts that host after this one`,
      ifMistaken:
        "if you set up that member yourself, move its line above this host's in your recovery list, copy the list here, and repeat `bzzz join`",
    }
  );
}

/** Any member can forge a recovery that names only itself, and a new host accepts it unasked. */
function endorserDifference({ view }: Chain, self: Applicant): Difference | undefined {
  if (endorsersOf(view).filter((peer) => peer !== self.peerId).length > 1) return undefined;
  const leftOut = [...view.members.values()].find(
    ({ role, wasLeftOut }) => role === 'persistent' && wasLeftOut,
  );
  if (leftOut !== undefined) {
    return {
      text: `a roster recovery has left one host in control, without ${hostText(leftOut)}`,
      ifMistaken: `if you ran that recovery, first remove or promote the hosts that it left out, ${JOIN_AGAIN}`,
    };
  }
  if (self.role === 'persistent') return undefined;
  return {
    text: `the invitation has the role ${self.role}, which would leave one host in control`,
    ifMistaken: `if you chose that role, first add a second persistent host, ${JOIN_AGAIN}`,
  };
}
