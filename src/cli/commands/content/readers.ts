/**
 * Parses the `--for` option of `put`, which names the members that can decrypt the content.
 * @module
 */
import type { HostAddress } from '../../../access/types.ts';
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { matchesMember, type Named, resolveMember } from '../../../roster/reference.ts';
import { isRole } from '../../../roster/types.ts';

type Members = readonly (Named & { readonly role?: string | undefined })[];

const SELF = 'self';
const ALL = 'all';

/**
 * Resolves a list of peer ids, host names, roles (such as `observer`) and `self` to members. A role
 * stands for the members that currently have that role. This host is always included, because it
 * has the plaintext anyway.
 * @returns `all` if the content is to be stored unencrypted.
 * @throws BAD_USAGE, NOT_FOUND, or CONFLICT for an ambiguous word.
 */
export function resolveReaders(
  members: Members,
  self: string | undefined,
  words: readonly string[],
): 'all' | readonly PeerId[] {
  if (words.includes(ALL)) {
    requireUnambiguous(members, ALL, 'all hosts');
    if (words.length === 1) return ALL;
    throw new BzzzError('BAD_USAGE', '--for all cannot be combined with other readers', {
      why: '`all` already includes every host',
      hint: 'remove either `all` or the other readers',
    });
  }
  const readers = words.flatMap((word) => resolveWord(members, self, word));
  return [...new Set([self ?? [], readers].flat())].sort() as PeerId[];
}

/**
 * Like {@link resolveReaders}, for a login. Its serving host is arbitrary, so that host neither
 * becomes a reader nor decides which host has a name.
 */
export function resolveUserReaders(
  members: Members,
  known: readonly HostAddress[],
  words: readonly string[],
): 'all' | readonly PeerId[] {
  const hosts = new Map<string, Members[number]>(
    members.map(({ peerId, role }) => [peerId, { peerId, role }]),
  );
  for (const { peerId, name } of known) hosts.set(peerId, { ...hosts.get(peerId), peerId, name });
  return resolveReaders([...hosts.values()], undefined, words);
}

function resolveWord(members: Members, self: string | undefined, word: string): readonly string[] {
  if (word === SELF) {
    requireUnambiguous(members, word, 'this host');
    if (self !== undefined) return [self];
    throw new BzzzError('BAD_USAGE', '--for self does not work with a login', {
      why: 'a login uses any host of the cluster',
      hint: 'name the hosts; run `bzzz roster` to list them',
    });
  }
  if (isRole(word)) {
    requireUnambiguous(members, word, 'all hosts with that role');
    const found = members.filter(({ role }) => role === word);
    if (found.length > 0) return found.map(({ peerId }) => peerId);
    throw new BzzzError('NOT_FOUND', `no host has the role ${word}`, {
      why: 'a role selects the hosts that currently have that role',
      hint: 'run `bzzz roster` to list the hosts and their roles',
    });
  }
  const peer = resolveMember(members, word);
  if (members.some(({ peerId }) => peerId === peer)) return [peer];
  throw new BzzzError('NOT_FOUND', `${peer} is not a member of the cluster`, {
    why: 'content can only be encrypted for cluster members',
    hint: 'check `bzzz roster --full`; a new host appears within a few seconds of joining',
  });
}

/** Rejects a keyword that is also a host's name. A host may call itself `all`, for example. */
function requireUnambiguous(members: Members, word: string, meaning: string): void {
  if (!matchesMember(members, word)) return;
  throw new BzzzError(
    'CONFLICT',
    `"${word}" is ambiguous: it can mean ${meaning} or the host named ${word}`,
    {
      hint: 'list the hosts individually and use the peer ID for that host; see `bzzz roster --full`',
    },
  );
}
