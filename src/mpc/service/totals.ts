/**
 * All totals of a key, including those of its users: what remains of them, and their move to new holders.
 * @module
 */
import type { TotalView } from '../api/responses.ts';
import { sameHolders } from '../key-config.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import { ruleText } from '../policy/formats/rule-text.ts';
import { ruleSetsOf, type Total, totalsOf } from '../policy/rule-sets.ts';
import type { Services } from '../runtime/services.ts';
import type { KeyInfo } from '../types.ts';

/** @param maySee selects the users whose own totals are included. */
function totalsOfKey(
  key: KeyInfo,
  maySee: (user: string) => boolean,
  { access }: Services['deps'],
): readonly Total[] {
  const list = access?.lists.current?.list;
  const users = (list?.users ?? []).filter(({ name, allow }) => allow.length > 0 && maySee(name));
  return ruleSetsOf(key, list, ...users.map(({ name }) => name)).flatMap(({ user, rules }) =>
    rules.flatMap((rule) => totalsOf(rule, user)),
  );
}

/** Makes this holder catch up with the others, if the key has totals and its holders have just changed. */
export async function inheritTotals(
  { key, earlierEpochs }: KeyEntry,
  { deps, spending, self }: Services,
): Promise<void> {
  const previous = earlierEpochs.at(-1);
  if (previous === undefined || sameHolders(previous, key) || !isHolder(key, self)) return;
  if (totalsOfKey(key, () => true, deps).length > 0) await spending.inherit(key, previous);
}

export async function totalViews(
  key: KeyInfo,
  maySee: (user: string) => boolean,
  { deps, spending, self }: Services,
): Promise<readonly TotalView[]> {
  const totals = totalsOfKey(key, maySee, deps);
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
