/**
 * Finds the member that a request refers to by peer id, name, or part of an id. Pure.
 *
 * A host chooses its name itself, and may change it at any time. So a name never counts more than
 * another member's former name or part of an id: where both fit, the request is refused.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/** As in the documents of the control API. */
export interface Named {
  readonly peerId: string;
  readonly name?: string | undefined;
  /** The name with which the host was admitted, if it has another one now. */
  readonly formerName?: string | undefined;
}

/** Characters at the beginning that the ids of all Ed25519 peers have in common. */
const COMMON = 8;
const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{46,64}$/;
/** How many names an error lists. */
const SHOWN = 8;
/** A shortened id as tables print it, such as `12D3KooW..vQb2x1`, or its end beside a name. */
const CUT = /^((?:[1-9A-HJ-NP-Za-km-z]{8})?)\.\.([1-9A-HJ-NP-Za-km-z]{4,})$/;

/**
 * Finds a member by its id, its present or former name, a prefix of its id, or its shortened id.
 * Names must match in full, because `node-1` must never mean `node-10`.
 * @returns the peer id. A whole peer id is returned unchecked, because this node's roster may be
 *   older than those of others.
 * @throws NOT_FOUND; CONFLICT if several members match.
 */
export function memberCalled(members: readonly Named[], who: string): string {
  if (PEER_ID.test(who)) return who;
  const [found, ...more] = members.filter(fits(who));
  if (found === undefined) {
    const names = members.slice(0, SHOWN).map(({ peerId, name }) => name ?? peerId);
    throw new BzzzError('NOT_FOUND', `there is no member ${who}`, {
      why: `the members are ${names.join(', ')}${members.length > SHOWN ? ' and others' : ''}`,
      hint: 'see `bzzz roster --full`',
    });
  }
  if (more.length > 0) {
    throw new BzzzError('CONFLICT', `${who} could be any of ${more.length + 1} members`, {
      why: [found, ...more].map(({ peerId }) => peerId).join(' '),
      hint: 'give the end of its id, as in ..nQ7vQb; `bzzz roster` lists the ids',
    });
  }
  return found.peerId;
}

/** The shortest text that commands accept for a member: its name if that fits no other one. */
export function shortNameOf(members: readonly Named[], peerId: string): string {
  const name = members.find((member) => member.peerId === peerId)?.name;
  const isOwn = name !== undefined && members.filter(fits(name)).length === 1;
  return isOwn && !PEER_ID.test(name) ? name : peerId;
}

/** Finds a member in the roster of this node. @throws as {@link memberCalled}. */
export const peerOf = (
  node: { roster(): { readonly members: readonly Named[] } },
  who: string,
): string => memberCalled(node.roster().members, who);

/** Whether `who` refers to at least one member by something other than its whole id. */
export const isCalled = (members: readonly Named[], who: string): boolean =>
  !PEER_ID.test(who) && members.some(fits(who));

function fits(who: string): (member: Named) => boolean {
  const isPart = byPart(who);
  return (member) => member.name === who || member.formerName === who || isPart(member);
}

function byPart(who: string): (member: Named) => boolean {
  const [, head, tail] = CUT.exec(who) ?? [];
  if (head !== undefined && tail !== undefined) {
    return ({ peerId }) => peerId.startsWith(head) && peerId.endsWith(tail);
  }
  return ({ peerId }) => who.length > COMMON && peerId.startsWith(who);
}
