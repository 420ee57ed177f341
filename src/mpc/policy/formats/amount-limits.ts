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

type Unit = Pick<Measure, 'parse' | 'format'>;

const unitOf = (currency: Currency): Unit => ({
  parse: (text) => parseAmount(text, currency),
  format: (amount) => formatAmount(amount, currency),
});

/** An upper bound on a field that holds a decimal integer. */
const upperBound = (
  field: string,
  label: string,
  { parse, format }: Unit,
  expects: string,
): Limit => ({
  isValid: (value) => (parse(value) ?? -1n) >= 0n,
  expects,
  bound: parse,
  violation({ fields, values }) {
    const amount = BigInt(String(fields[field]));
    if (values.some((value) => amount <= (parse(value) ?? -1n))) return undefined;
    return `the ${label} is ${format(amount)}, but the rule limits it to ${formatList(values)}`;
  },
});

/** An upper bound on a field that holds an amount in the currency's smallest unit. */
export const maxAmount = (field: string, label: string, currency: Currency): Limit =>
  upperBound(field, label, unitOf(currency), `an amount with a unit, such as ${currency.examples}`);

export const maxTokenAmount: Limit = upperBound(
  'tokenAmount',
  'token amount',
  { parse: exactInteger, format: String },
  "an integer in the token's smallest unit, such as 250000000 or 250e6",
);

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
        ...unitOf(currency),
        amountOf: ({ value, fee }) => BigInt(String(value)) + BigInt(String(fee)),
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

/** A total also bounds each payment, so it can replace these limits. */
const REPLACED_BY_TOTALS: ReadonlyMap<string, string> = new Map([
  ['value', 'total'],
  ['fee', 'total'],
  ['token-amount', 'token-total'],
]);

/** Makes warnings accept a total in place of the limits in {@link REPLACED_BY_TOTALS}. */
export const withTotals =
  (warnings: RuleWarnings): RuleWarnings =>
  (valuesOf) =>
    warnings((name) => {
      const [own, totals] = [valuesOf(name), valuesOf(REPLACED_BY_TOTALS.get(name) ?? name)];
      return !restricts(own) && restricts(totals) ? totals : own;
    });

export const warnIf = (condition: boolean, warning: string): readonly string[] =>
  condition ? [warning] : [];

export const restricts = (values: readonly string[]): boolean =>
  values.length > 0 && !values.includes(ANY);

export const feeWarning: RuleWarnings = (valuesOf) =>
  warnIf(
    valuesOf('fee').length === 0,
    'lets a requester spend the whole balance on fees; add fee=AMOUNT, or fee=any',
  );
