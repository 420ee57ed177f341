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
import { endorsersOf, openEndorsement } from '../../roster/endorsement.ts';
import { ENDORSEMENTS_NEEDED } from '../../roster/entry.ts';
import { isPeerId } from '../../roster/reference.ts';
import type { Member, Role } from '../../roster/types.ts';

export interface Difference {
  readonly text: string;
  /** What to do if the cause is an honest mistake. Absent if it cannot be one. */
  readonly ifMistaken?: string;
}

const JOIN_AGAIN = 'then join with a new invitation';
const CORRECT_ADMINS =
  'if --admin was wrong or incomplete, repeat `bzzz join` with public keys from the administrators themselves, never from a host';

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
  if (quorum !== 1) return `a quorum of ${quorum}`;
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
  /** The names and peer IDs in the owners' recovery list. Empty without `--recovery`. */
  readonly listed: readonly string[];
}

/** Hosts choose their names, so the end of the peer ID follows. Commands accept it too. */
export const hostText = ({ peerId, name }: Pick<Member, 'peerId' | 'name'>): string =>
  name === undefined ? peerId : `${name} (..${peerId.slice(-6)})`;

/** Checks a roster before the applicant's admission, or with it. */
export function rosterDifference(chain: Chain, self: Applicant): Difference | undefined {
  if (chain.view.hardenedAt === undefined) return NOT_HARDENED;
  const own = chain.view.members.get(self.peerId);
  if (own && (own.name !== self.name || own.role !== self.role))
    return { text: `it admitted this host as ${own.name ?? 'unnamed'}, with the role ${own.role}` };
  if (own?.isPlaceholder || own?.wasLeftOut)
    return { text: 'it admitted this host without the right to endorse changes' };
  if (self.listed.length === 0) return undefined;
  return memberDifference(chain, self) ?? endorserDifference(chain, self);
}

/** A host can choose another's peer ID as its name. */
const isListedName = ({ listed }: Applicant, name: string | undefined): boolean =>
  name !== undefined && !isPeerId(name) && listed.includes(name);

function memberDifference(chain: Chain, self: Applicant): Difference | undefined {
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
  const listed = listedHosts(chain, self);
  const rest = others.filter(({ peerId }) => !listed.has(peerId));
  if (rest.length === 0) return undefined;
  const endorsed = endorsedHosts(chain, listed);
  const unknown = rest.find(({ peerId }) => !endorsed.has(peerId));
  if (unknown === undefined) return undefined;
  const unvouched = 'and was not admitted by two hosts that --recovery identifies';
  if (named.includes(unknown)) {
    return {
      text: `its member ${hostText(unknown)} took the name of a former member, ${unvouched}`,
      ifMistaken:
        "if you replaced that host yourself, run `bzzz status` on its successor, write that peer ID instead of the name in the owners' list, and repeat `bzzz join`",
    };
  }
  return {
    text: `its member ${hostText(unknown)} has no line in the recovery list, ${unvouched}`,
    ifMistaken:
      "if you set up that host yourself, repeat `bzzz join` with the owners' complete list, never one from a host",
  };
}

/**
 * Returns the current and former members that the list identifies. A name counts only if no other host
 * has ever had it. The founder could otherwise admit its own host under the name of one that joins
 * later, and use that second endorsement to add another, or to swap an honest host for a namesake.
 */
function listedHosts({ genesis, links }: Chain, self: Applicant): ReadonlySet<string> {
  const admissions = [
    { peer: genesis.founder, name: genesis.founderName },
    { peer: self.peerId, name: self.name },
    ...links.flatMap(({ entry: { body } }) => (body.change.kind === 'admit' ? body.change : [])),
  ];
  const listed = new Set(self.listed.filter(isPeerId));
  for (const [name, hosts] of Map.groupBy(admissions, (one) => one.name)) {
    const [only, other] = new Set(hosts.map(({ peer }) => peer));
    if (only && !other && isListedName(self, name)) listed.add(only);
  }
  return listed;
}

/**
 * Returns the members whose admission two listed hosts endorsed, or that were members when two listed
 * hosts hardened the cluster. The endorsement of such a member then counts too.
 */
function endorsedHosts(
  { genesis, links }: Chain,
  listed: ReadonlySet<string>,
): ReadonlySet<PeerId> {
  const members = new Set([genesis.founder]);
  const endorsed = new Set<PeerId>();
  for (const { body } of links.map(({ entry }) => entry)) {
    const { change, endorsements = [] } = body;
    if (change.kind === 'remove') {
      members.delete(change.peer);
      endorsed.delete(change.peer);
    }
    if (change.kind !== 'admit' && change.kind !== 'harden') continue;
    const known = endorsements
      .map((one) => openEndorsement(genesis.clusterId, body, one))
      .filter((peer) => members.has(peer) && (listed.has(peer) || endorsed.has(peer)));
    if (change.kind === 'admit') members.add(change.peer);
    if (new Set(known).size < ENDORSEMENTS_NEEDED) continue;
    for (const peer of change.kind === 'admit' ? [change.peer] : members) endorsed.add(peer);
  }
  return endorsed;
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
