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

export interface Enrollment {
  readonly phase: 'open' | 'complete' | 'ended';
  readonly byRole: Counts;
  /** The proposer if it is to be a party, and members that joined; once complete, the parties. */
  readonly enrolled: ReadonlyMap<PeerId, Role>;
}

export type EndReason = 'deadline' | 'gone' | 'draining';

export type EnrollmentInput =
  | { readonly type: 'join'; readonly peer: PeerId; readonly role: Role | undefined }
  | { readonly type: 'look'; readonly eligible: Eligible }
  | { readonly type: 'end'; readonly reason: EndReason };

export type EnrollmentEffect =
  | { readonly type: 'seated' }
  | { readonly type: 'refuse'; readonly error: BzzzError }
  | { readonly type: 'complete'; readonly parties: ReadonlySet<PeerId> }
  | { readonly type: 'ended'; readonly reason: EndReason };

type EnrollmentStep = Step<Enrollment, EnrollmentEffect>;

export const newEnrollment = (byRole: Counts, enrolled: Enrollment['enrolled']): Enrollment => ({
  phase: 'open',
  byRole,
  enrolled,
});

/** One step; see the table above. */
export function stepEnrollment(state: Enrollment, input: EnrollmentInput): EnrollmentStep {
  if (state.phase !== 'open') {
    if (input.type !== 'join') return { state, effects: [] };
    const isParty = state.phase === 'complete' && state.enrolled.has(input.peer);
    return isParty ? { state, effects: [{ type: 'seated' }] } : refuse(state, enrollmentEnded());
  }
  if (input.type === 'join') return join(state, input.peer, input.role);
  if (input.type === 'look') return checkComplete(state, input.eligible);
  const { reason } = input;
  return { state: { ...state, phase: 'ended' }, effects: [{ type: 'ended', reason }] };
}

function join(state: Enrollment, peer: PeerId, role: Role | undefined): EnrollmentStep {
  const { enrolled, byRole } = state;
  if (role === undefined) {
    return refuse(state, new BzzzError('NOT_A_MEMBER', `${peer} is no member`));
  }
  if (enrolled.has(peer)) return { state, effects: [{ type: 'seated' }] };
  if (!byRole.has(role)) {
    const message = `the key is to have no ${role} party`;
    return refuse(state, new BzzzError('INVALID_COMPOSITION', message, { hint: OTHER_ROLE_HINT }));
  }
  const next = { ...state, enrolled: new Map([...enrolled, [peer, role]]) };
  return { state: next, effects: [{ type: 'seated' }] };
}

function checkComplete(state: Enrollment, eligible: Eligible): EnrollmentStep {
  const { byRole, enrolled } = state;
  const chosen = new Map<PeerId, Role>();
  for (const [role, count] of byRole) {
    const candidates = [...(eligible.get(role) ?? [])].sort(
      (a, b) => Number(enrolled.has(b)) - Number(enrolled.has(a)) || compareText(a, b),
    );
    if (candidates.length < count) return { state, effects: [] };
    for (const peer of candidates.slice(0, count)) chosen.set(peer, role);
  }
  const next: Enrollment = { ...state, phase: 'complete', enrolled: chosen };
  return { state: next, effects: [{ type: 'complete', parties: new Set(chosen.keys()) }] };
}

/** How many parties are needed, and how many are available now. */
export function countEnrolled(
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
export const enrollmentEnded = (): BzzzError =>
  new BzzzError('SESSION_EXPIRED', 'nobody is gathered for this key any more', {
    hint: 'see `bzzz key ls`; whoever asks for the key again gets a new token',
  });

const OTHER_ROLE_HINT = 'run the command on a host with another role; `bzzz roster` lists them';

const refuse = (state: Enrollment, error: BzzzError): EnrollmentStep => ({
  state,
  effects: [{ type: 'refuse', error }],
});
