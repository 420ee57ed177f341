/**
 * Resolves the member that a user refers to by peer id, name or abbreviated id. Pure.
 *
 * Hosts choose their own names and can change them at any time, so a host could take a name that
 * users know as another member's former name or abbreviated id. A reference that matches several
 * members is therefore an error, and no kind of match takes precedence.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** A member as the control API lists it. */
export interface Named {
  readonly peerId: string;
  readonly name?: string | undefined;
  /** The name that the host joined with, if it has since been renamed. */
  readonly formerName?: string | undefined;
  /** Set for a former member in a list that is used for display. */
  readonly isRemoved?: boolean;
}

/** Length of the prefix that all Ed25519 peer ids share. */
const COMMON_PREFIX_LENGTH = 8;
const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{46,64}$/;
/** The most names listed in an error. */
const MAX_LISTED = 8;
/** An abbreviated id as printed in tables: `12D3KooW..vQb2x1` or `..vQb2x1`. */
const ABBREVIATED_ID = /^((?:[1-9A-HJ-NP-Za-km-z]{8})?)\.\.([1-9A-HJ-NP-Za-km-z]{4,})$/;

/** Whether a reference has the form of a full peer id. */
export const isPeerId = (reference: string): boolean => PEER_ID.test(reference);

/**
 * Finds a member by id, current or former name, id prefix or abbreviated id. Names must match
 * exactly, so that `node-1` never means `node-10`.
 * @returns the peer id. A full peer id is returned unchecked, because `members` may be out of date.
 * @throws NOT_FOUND; CONFLICT if several members match.
 */
export function resolveMember(members: readonly Named[], reference: string): string {
  if (PEER_ID.test(reference)) return reference;
  const [found, ...more] = members.filter(matches(reference));
  if (found === undefined) {
    const names = members.slice(0, MAX_LISTED).map(({ peerId, name }) => name ?? peerId);
    throw new BzzzError('NOT_FOUND', `host "${reference}" not found`, {
      why: `the cluster members are ${names.join(', ')}${members.length > MAX_LISTED ? ' and others' : ''}`,
      hint: 'run `bzzz roster --full` to list all hosts',
    });
  }
  if (more.length > 0) {
    throw new BzzzError(
      'CONFLICT',
      `"${reference}" is ambiguous: it matches ${more.length + 1} hosts`,
      {
        why: [found, ...more].map(({ peerId }) => peerId).join(' '),
        hint: 'specify the end of the peer ID, such as ..nQ7vQb (run `bzzz roster` to list the IDs)',
      },
    );
  }
  return found.peerId;
}

/** Like {@link resolveMember}, but searches `all` only if none of the `preferred` hosts matches. */
export const resolvePreferring = (
  preferred: readonly Named[],
  all: readonly Named[],
  reference: string,
): string => resolveMember(matchesMember(preferred, reference) ? preferred : all, reference);

/** Like {@link resolveMember}, but searches the former members if no current member matches. */
export function resolveCurrentOrFormer(
  members: readonly Named[],
  former: readonly Named[],
  reference: string,
): string {
  const isFormer = !matchesMember(members, reference) && matchesMember(former, reference);
  return resolveMember(isFormer ? former : members, reference);
}

/** The member's name if it is unambiguous, and otherwise its peer id. */
export function shortNameOf(members: readonly Named[], peerId: string): string {
  const name = members.find((member) => member.peerId === peerId)?.name;
  const isOwn = name !== undefined && members.filter(matches(name)).length === 1;
  return isOwn && !PEER_ID.test(name) ? name : peerId;
}

/** Whether `reference` matches at least one member, other than as a full peer id. */
export const matchesMember = (members: readonly Named[], reference: string): boolean =>
  !PEER_ID.test(reference) && members.some(matches(reference));

function matches(reference: string): (member: Named) => boolean {
  const isPart = matchesPartOfId(reference);
  return (member) => member.name === reference || member.formerName === reference || isPart(member);
}

function matchesPartOfId(reference: string): (member: Named) => boolean {
  const [, head, tail] = ABBREVIATED_ID.exec(reference) ?? [];
  if (head !== undefined && tail !== undefined) {
    return ({ peerId }) => peerId.startsWith(head) && peerId.endsWith(tail);
  }
  return ({ peerId }) => reference.length > COMMON_PREFIX_LENGTH && peerId.startsWith(reference);
}
