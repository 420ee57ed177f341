/**
 * The rule that turns the holders' reports into the state of an authorization. Pure.
 *
 * | From | To | When |
 * | --- | --- | --- |
 * | `pending` | `processing` | The client responds to a challenge. |
 * | `processing` | `valid` | A threshold of holders has passed, and no holder is still probing. |
 * | `processing` | `invalid` | The holders that have not failed are too few to sign, or the retries are used up. |
 *
 * Success waits for the other holders because the client withdraws its response next, and the fastest
 * holders may include one that will not sign. It does not wait for a holder that is known to be slow.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { ACME_CHALLENGES } from '../../mpc/policy/formats/x509-limits.ts';
import type { ChallengeId, Report } from './messages.ts';
import type { ChallengeType } from './ports.ts';

export type Verdict =
  /** `holders` are those that are known to have validated the name. */
  | { readonly status: 'valid'; readonly type: ChallengeType; readonly holders: readonly PeerId[] }
  | {
      readonly status: 'invalid';
      readonly type: ChallengeType;
      readonly failure: { readonly type: string; readonly detail: string };
    };

/** `type` is the challenge to which the client has responded. */
export type AuthorizationState =
  | { readonly status: 'pending'; readonly type?: undefined }
  | { readonly status: 'processing'; readonly type: ChallengeType }
  | Verdict;

type Reports = ReadonlyMap<PeerId, Pick<Report, 'results' | 'probing'>>;

export const isSameChallenge = (a: ChallengeId, b: ChallengeId): boolean =>
  a.index === b.index && a.type === b.type;

export const isProbing = (reports: Reports, index: number): boolean =>
  [...reports.values()].some(({ probing }) => probing?.some((one) => one.index === index));

/**
 * Counts one vote per holder and challenge. It does not wait for slow holders.
 * @param explain describes a failure.
 */
export function tally(
  reports: Reports,
  index: number,
  { threshold, parties }: { readonly threshold: number; readonly parties: readonly unknown[] },
  explain: () => string,
): AuthorizationState {
  let state: AuthorizationState = { status: 'pending' };
  for (const type of ACME_CHALLENGES) {
    const isThis = (one: ChallengeId): boolean => isSameChallenge(one, { index, type });
    const votes = [...reports].flatMap(([peer, { results }]) => {
      const result = results.find(isThis);
      return result ? [{ peer, failure: result.failure }] : [];
    });
    const holders = votes.filter(({ failure }) => !failure).map(({ peer }) => peer);
    if (holders.length >= threshold) return { status: 'valid', type, holders };
    const failures = votes.flatMap(({ failure }) => failure ?? []);
    const [first] = failures;
    if (first !== undefined && parties.length - failures.length < threshold) {
      const detail = `too few holders validated the name (${explain()})`;
      state = { status: 'invalid', type, failure: { type: first.type, detail } };
    }
    // One holder's word is not enough: a client that sees `processing` may never respond.
    const busy = [...reports.values()].filter(({ results, probing = [] }) =>
      [...results, ...probing].some(isThis),
    );
    if (state.status === 'pending' && busy.length >= threshold)
      state = { status: 'processing', type };
  }
  return state;
}
