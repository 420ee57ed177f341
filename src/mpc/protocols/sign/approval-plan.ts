/**
 * Works out which approvals a client's call needs. The inputs of a PSBT share theirs, but each can
 * fall under other rules, because it has its own path.
 * @module
 */
import { approvalLevels, type Payment, paymentOf } from '../../policy/rule-sets.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { ruleSetsFor } from '../../runtime/users.ts';
import type { CheckedRequest } from './plan-signature.ts';

/** The requests that one signed request of a user covers: one message, or the inputs of a PSBT. */
export type Approvable = readonly [CheckedRequest, ...CheckedRequest[]];

interface ApprovalPlan {
  /** Like `approvalLevels`. The first satisfies all requests. */
  readonly levels: readonly number[];
  /** Returns the distinct payments of the requests, if they have this many approvals. */
  paymentsWith(approvals: number): Iterable<Payment>;
}

const accountsOf = ({ choices }: Payment): string =>
  JSON.stringify(choices.map((set) => set.map((rule) => rule.map(({ total }) => total.account))));

export function approvalPlan(requests: Approvable, deps: PartyDeps): ApprovalPlan {
  const [{ key, requestedBy }] = requests;
  const wallMs = deps.clock.wallMs();
  const sets = key.guard ? ruleSetsFor(key, requestedBy, deps) : [];
  const each = requests.map((request) => approvalLevels(sets, key, request, wallMs));
  const least = Math.max(...each.map(([count]) => count));
  return {
    levels: [...new Set(each.flat())].filter((count) => count >= least).sort((a, b) => a - b),
    paymentsWith(approvals) {
      const all = requests.flatMap((one) => paymentOf(sets, key, one, approvals, wallMs) ?? []);
      return new Map(all.map((payment) => [accountsOf(payment), payment])).values();
    },
  };
}
