/**
 * Parses the `--for` option of `put`, which names the members that can decrypt the content.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { matchesMember, resolveMember } from '../../../net/members/reference.ts';
import type { RosterResponse } from '../../../node/schemas/schemas.ts';
import { isRole } from '../../../roster/types.ts';

type Members = RosterResponse['members'];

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
  self: string,
  words: readonly string[],
): 'all' | readonly PeerId[] {
  if (words.length === 0) {
    throw new BzzzError('BAD_USAGE', '--for names nobody', {
      hint: 'give members or roles, separated by commas; `bzzz roster` lists them',
    });
  }
  if (words.includes(ALL)) {
    requireUnambiguous(members, ALL, 'every member');
    if (words.length === 1) return ALL;
    throw new BzzzError('BAD_USAGE', '--for all stands alone', {
      why: 'everybody includes the others that you named',
      hint: 'leave `all` away, or the others',
    });
  }
  const readers = words.flatMap((word) => resolveWord(members, self, word));
  return [...new Set([self, ...readers])].sort() as PeerId[];
}

function resolveWord(members: Members, self: string, word: string): readonly string[] {
  if (word === SELF) {
    requireUnambiguous(members, word, 'this host');
    return [self];
  }
  if (isRole(word)) {
    requireUnambiguous(members, word, 'all hosts with that role');
    const found = members.filter(({ role }) => role === word);
    if (found.length > 0) return found.map(({ peerId }) => peerId);
    throw new BzzzError('NOT_FOUND', `no member is ${word}`, {
      why: 'a role stands for the members that have it now',
      hint: '`bzzz roster` lists the members with their roles',
    });
  }
  const peer = resolveMember(members, word);
  if (members.some(({ peerId }) => peerId === peer)) return [peer];
  throw new BzzzError('NOT_FOUND', `${peer} is no member`, {
    why: 'only a member can be given something to read',
    hint: 'see `bzzz roster --full`; a host that has just joined is there within seconds',
  });
}

/** Rejects a keyword that is also a host's name. A host may call itself `all`, for example. */
function requireUnambiguous(members: Members, word: string, meaning: string): void {
  if (!matchesMember(members, word)) return;
  throw new BzzzError('CONFLICT', `${word} could be ${meaning}, or the host of that name`, {
    hint: 'name the hosts one by one, and that one by its id; `bzzz roster --full` lists the ids',
  });
}
