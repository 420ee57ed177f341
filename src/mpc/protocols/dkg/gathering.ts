/**
 * A key whose parties are still being gathered, because discovery fails. Name, suite, threshold and
 * roles are fixed; the seats are open. Pure; gatherings.ts runs it.
 *
 * | open, and       | input                        | then                                        |
 * | --------------- | ---------------------------- | ------------------------------------------- |
 * | role wanted     | a member joins               | it has a seat, or is a spare                |
 * | it has a seat   | it joins again               | as before                                   |
 * | role not wanted | a member joins               | refused: INVALID_COMPOSITION                |
 * | -               | a stranger joins             | refused: NOT_A_MEMBER                       |
 * | -               | enough of each role eligible | complete: seats first, then near members    |
 * | -               | deadline, client gone, drain | ended                                       |
 *
 * The proposal follows once the parties are known, and is checked like every other. A session that
 * grows while it runs would need an agreement on its own members first.
 *
 * More members may join than are needed, because one that joined may leave before the others
 * arrive. A joining host connects first, and that alone may complete the gathering; if it became a
 * party, its later request is answered with its seat. All other requests after the end are refused
 * with SESSION_EXPIRED.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { compareText } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { Step } from '../../../base/machine-runner.ts';
import type { Role } from '../../../roster/types.ts';

/** The number of parties of each role. */
export type Counts = ReadonlyMap<Role, number>;

/** Members that could be parties now, by role. */
export type Eligible = ReadonlyMap<Role, readonly PeerId[]>;

export interface Gathering {
  readonly phase: 'open' | 'complete' | 'ended';
  readonly byRole: Counts;
  /** The proposer if it is to be a party, and members that joined; once complete, the parties. */
  readonly seats: ReadonlyMap<PeerId, Role>;
}

export type EndReason = 'deadline' | 'gone' | 'draining';

export type GatheringInput =
  | { readonly type: 'join'; readonly peer: PeerId; readonly role: Role | undefined }
  | { readonly type: 'look'; readonly eligible: Eligible }
  | { readonly type: 'end'; readonly reason: EndReason };

export type GatheringEffect =
  | { readonly type: 'seated' }
  | { readonly type: 'refuse'; readonly error: BzzzError }
  | { readonly type: 'complete'; readonly parties: ReadonlySet<PeerId> }
  | { readonly type: 'ended'; readonly reason: EndReason };

type GatheringStep = Step<Gathering, GatheringEffect>;

export const newGathering = (byRole: Counts, seats: Gathering['seats']): Gathering => ({
  phase: 'open',
  byRole,
  seats,
});

/** One step; see the table above. */
export function stepGathering(state: Gathering, input: GatheringInput): GatheringStep {
  if (state.phase !== 'open') {
    if (input.type !== 'join') return { state, effects: [] };
    const isParty = state.phase === 'complete' && state.seats.has(input.peer);
    return isParty ? { state, effects: [{ type: 'seated' }] } : refuse(state, over());
  }
  if (input.type === 'join') return join(state, input.peer, input.role);
  if (input.type === 'look') return look(state, input.eligible);
  const { reason } = input;
  return { state: { ...state, phase: 'ended' }, effects: [{ type: 'ended', reason }] };
}

function join(state: Gathering, peer: PeerId, role: Role | undefined): GatheringStep {
  const { seats, byRole } = state;
  if (role === undefined) {
    return refuse(state, new BzzzError('NOT_A_MEMBER', `${peer} is no member`));
  }
  if (seats.has(peer)) return { state, effects: [{ type: 'seated' }] };
  if (!byRole.has(role)) {
    const message = `the key is to have no ${role} party`;
    return refuse(state, new BzzzError('INVALID_COMPOSITION', message, { hint: USE_ANOTHER }));
  }
  const next = { ...state, seats: new Map([...seats, [peer, role]]) };
  return { state: next, effects: [{ type: 'seated' }] };
}

function look(state: Gathering, eligible: Eligible): GatheringStep {
  const { byRole, seats } = state;
  const chosen = new Map<PeerId, Role>();
  for (const [role, count] of byRole) {
    const able = [...(eligible.get(role) ?? [])].sort(
      (a, b) => Number(seats.has(b)) - Number(seats.has(a)) || compareText(a, b),
    );
    if (able.length < count) return { state, effects: [] };
    for (const peer of able.slice(0, count)) chosen.set(peer, role);
  }
  const next: Gathering = { ...state, phase: 'complete', seats: chosen };
  return { state: next, effects: [{ type: 'complete', parties: new Set(chosen.keys()) }] };
}

/** How many parties are needed, and how many are available now. */
export function countGathered(
  byRole: Counts,
  eligible: Eligible,
): { readonly need: number; readonly have: number } {
  const rows = [...byRole].map(([role, count]) => ({
    need: count,
    have: Math.min(count, eligible.get(role)?.length ?? 0),
  }));
  const sum = (part: 'need' | 'have'): number => rows.reduce((all, row) => all + row[part], 0);
  return { need: sum('need'), have: sum('have') };
}

/** The token names no gathering, or one that has ended. */
export const over = (): BzzzError =>
  new BzzzError('SESSION_EXPIRED', 'nobody is gathered for this key any more', {
    hint: 'see `bzzz key ls`; whoever asks for the key again gets a new token',
  });

const USE_ANOTHER = 'run the command on a host with another role; `bzzz roster` lists them';

const refuse = (state: Gathering, error: BzzzError): GatheringStep => ({
  state,
  effects: [{ type: 'refuse', error }],
});
