/**
 * The limits on amounts, and the helpers for warnings, that the formats of all blockchains share.
 * @module
 */
import {
  type Currency,
  exactInteger,
  formatAmount,
  parseAmount,
} from '../../../formats/amounts.ts';
import { formatList } from '../../../formats/display-text.ts';
import { ANY, type Limit, type Measure, orAny, parseTotal, type RuleWarnings } from './limit.ts';

/** An upper bound on a field that holds an amount in the currency's smallest unit. */
export function maxAmount(field: string, label: string, currency: Currency): Limit {
  const bound = (value: string): bigint | undefined => parseAmount(value, currency);
  return {
    isValid: (value) => bound(value) !== undefined,
    expects: `an amount with a unit, such as ${currency.examples}`,
    bound,
    violation({ fields, values }) {
      const amount = BigInt(String(fields[field]));
      if (values.some((value) => amount <= (bound(value) ?? -1n))) return undefined;
      return `the ${label} is ${formatAmount(amount, currency)}, but the rule limits it to ${formatList(values)}`;
    },
  };
}

export const maxTokenAmount: Limit = {
  isValid: (value) => (exactInteger(value) ?? -1n) >= 0n,
  expects: "an integer in the token's smallest unit, such as 250000000 or 250e6",
  bound: exactInteger,
  violation({ fields, values }) {
    const amount = BigInt(String(fields.tokenAmount));
    if (values.some((value) => amount <= (exactInteger(value) ?? -1n))) return undefined;
    return `the token amount is ${amount}, but the rule limits it to ${formatList(values)}`;
  },
};

const total = (measure: Measure, amount: string, example: string): Limit => ({
  isValid: (value) => parseTotal(value, measure) !== undefined,
  expects: `${amount}, a slash, and a period from 1m to 366d in m, h or d, such as ${example}/24h`,
  measure,
  violation: () => undefined,
});

/** The most that a key may spend in a period, fees included. */
export const coinTotal = (currency: Currency): Limit =>
  orAny(
    total(
      {
        parse: (text) => parseAmount(text, currency),
        amountOf: ({ value, fee }) => BigInt(String(value)) + BigInt(String(fee)),
        format: (amount) => formatAmount(amount, currency),
      },
      'an amount with a unit',
      currency.examples.replace(/[, ].*/, ''),
    ),
  );

export const tokenTotal: Limit = total(
  {
    parse: exactInteger,
    amountOf: ({ tokenAmount }) => BigInt(String(tokenAmount)),
    format: (amount) => `${amount} token units`,
  },
  "an integer in the token's smallest unit",
  '250e6',
);

/** A total also bounds each payment, so it stands in for the limit on one. */
export const withTotals =
  (warnings: RuleWarnings): RuleWarnings =>
  (valuesOf) => {
    const standIns = { value: 'total', fee: 'total', 'token-amount': 'token-total' };
    return warnings((name) => {
      const own = valuesOf(name);
      const standIn = Object.hasOwn(standIns, name) && standIns[name as keyof typeof standIns];
      return standIn && !restricts(own) && restricts(valuesOf(standIn)) ? valuesOf(standIn) : own;
    });
  };

export const warnIf = (condition: boolean, warning: string): readonly string[] =>
  condition ? [warning] : [];

export const restricts = (values: readonly string[]): boolean =>
  values.length > 0 && !values.includes(ANY);

export const feeWarning: RuleWarnings = (valuesOf) =>
  warnIf(
    valuesOf('fee').length === 0,
    'lets a requester spend the whole balance on fees; add fee=AMOUNT, or fee=any',
  );
