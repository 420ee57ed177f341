/**
 * What remains of a key's totals, for `key show`.
 * @module
 */
import type { TotalView } from '../api/responses.ts';
import { isHolder } from '../keys/key-entry.ts';
import { ruleText } from '../policy/formats/rule-text.ts';
import { allTotals } from '../policy/rule-sets.ts';
import type { Services } from '../runtime/services.ts';
import type { KeyInfo } from '../types.ts';

/** @param maySee selects the users whose own totals are included. */
export async function totalViews(
  key: KeyInfo,
  maySee: (user: string) => boolean,
  { deps, spending, self }: Services,
): Promise<readonly TotalView[]> {
  const totals = allTotals(key, deps.access?.lists.current?.list).filter(
    ({ user }) => user === undefined || maySee(user),
  );
  // Holders show their ledgers to no other hosts.
  const mayAsk = key.requesters.includes(self) || isHolder(key, self);
  if (totals.length === 0 || !mayAsk) return [];
  const sums = await spending.spent(key, totals);
  return totals.map(({ user, rule, text, most, measure }, i) => {
    const spent = sums[i] ?? 0n;
    const left = spent < most ? most - spent : 0n;
    return {
      rule: ruleText(rule),
      ...(user !== undefined && { user }),
      limit: text,
      spent: String(spent),
      remaining: String(left),
      text: `${measure.format(left)} of ${text}`,
    };
  });
}
