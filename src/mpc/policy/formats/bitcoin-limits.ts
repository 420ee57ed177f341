/**
 * The limits of the rules for Bitcoin transactions. Every limit covers the whole transaction.
 * @module
 */
import { BTC } from '../../../formats/amounts.ts';
import { addressOf, scriptOf } from '../../../formats/bitcoin-address.ts';
import { formatList } from '../../../formats/display-text.ts';
import type { BitcoinNetwork } from '../../../formats/types.ts';
import { parsePath } from '../../../threshold/derivation/path.ts';
import { coinTotal, maxAmount } from './amount-limits.ts';
import { type Limit, type LimitInput, limits, orAny, textsOf } from './limit.ts';
import { PATH_LIMIT } from './path-limit.ts';

/** Each input is checked several times, so a check of all outputs would take quadratic time. */
function oncePerTransaction(check: Limit['violation']): Limit['violation'] {
  const results = new WeakMap<LimitInput['fields'], Map<string, string | undefined>>();
  return (input) =>
    results
      .getOrInsert(input.fields, new Map())
      .getOrInsertComputed(input.values.join(), () => check(input));
}

/** The requester chooses the network, so an address stands for its script on all of them. */
const to: Limit = {
  isValid: (value) => scriptOf(value) !== undefined,
  expects: 'a Bitcoin address with a valid checksum, in lowercase if it is Bech32',
  violation: oncePerTransaction(({ fields, values }) => {
    const scripts = values.flatMap((value) => scriptOf(value) ?? []);
    const listed = scripts.map((script) => addressOf(script, fields.network as BitcoinNetwork));
    const others = [...new Set(textsOf(fields.to))].filter((one) => !listed.includes(one));
    if (others.length === 0) return undefined;
    return `the rule does not allow recipient ${formatList(others, 150)}`;
  }),
};

/** Otherwise a requester could move funds to a path that nobody watches, or that another user has. */
const changeViolation = oncePerTransaction((input) => {
  const { suite } = input.signer;
  for (const text of textsOf(input.fields.changePaths)) {
    const why = PATH_LIMIT.violation({ ...input, signer: { suite, path: parsePath(suite, text) } });
    if (why !== undefined) return `for its change, ${why}`;
  }
  return undefined;
});

export const BTC_TX_LIMITS = limits({
  to: orAny(to),
  value: orAny(maxAmount('value', 'value', BTC)),
  fee: orAny(maxAmount('fee', 'fee', BTC)),
  total: coinTotal(BTC),
  path: {
    ...PATH_LIMIT,
    violation: (input) => PATH_LIMIT.violation(input) ?? changeViolation(input),
  },
});
