/**
 * The limits of the rules for Ethereum transactions and typed data.
 * @module
 */
import { formatList } from '../../formats/display-text.ts';
import { formatAmount, parseAmount } from '../../formats/ethereum/amounts.ts';
import { allowList, type Limit, limits, type Matches, textsOf } from './limit.ts';

const isEqualHex: Matches = (found, value) => found.toLowerCase() === value.toLowerCase();

const CHAIN: Limit = {
  ...allowList({ field: 'chain', label: 'chain', required: 'a chain ID' }),
  isValid: (value) => /^[1-9]\d{0,19}$/.test(value),
  expects: 'a decimal chain ID, such as 1',
};

const address = (field: string, label: string): Limit => ({
  isValid: (value) => /^0x[0-9a-fA-F]{40}$/.test(value),
  expects: 'an address: 0x followed by 40 hexadecimal digits',
  violation({ fields, values }) {
    const [found] = textsOf(fields[field]);
    if (found === undefined) return `the rule requires a ${label}`;
    // A list of the allowed addresses would not fit in a refusal.
    const isListed = values.some((value) => isEqualHex(found, value));
    return isListed ? undefined : `the rule does not allow ${label} ${found}`;
  },
});

/** An upper bound on a field that holds an amount in wei. */
const maxAmount = (field: string, label: string): Limit => ({
  isValid: (value) => parseAmount(value) !== undefined,
  expects: 'an amount with a unit, such as 0.5ether, 30gwei or 1wei',
  violation({ fields, values }) {
    const amount = BigInt(String(fields[field]));
    if (values.some((value) => amount <= (parseAmount(value) ?? -1n))) return undefined;
    return `the ${label} is ${formatAmount(amount)}, but the rule limits it to ${formatList(values)}`;
  },
});

const SELECTOR = allowList({
  field: 'call',
  label: 'call',
  required: 'call data',
  matches: isEqualHex,
});

/** Call data can move tokens whatever the value is, so a rule must list the function. */
const CALL: Limit = {
  isValid: (value) => /^0x[0-9a-fA-F]{8}$/.test(value),
  expects: 'a function selector, such as 0xa9059cbb',
  hasDefault: true,
  violation(one) {
    if (one.values.length > 0) return SELECTOR.violation(one);
    return one.fields.call === null ? undefined : 'the rule does not allow call data';
  },
};

export const ETH_TX_LIMITS = limits({
  chain: CHAIN,
  to: address('to', 'recipient'),
  value: maxAmount('value', 'value'),
  fee: maxAmount('fee', 'maximum fee'),
  'gas-price': maxAmount('gasPrice', 'gas price'),
  call: CALL,
});

export const ETH_TYPED_LIMITS = limits({
  chain: CHAIN,
  contract: address('contract', 'contract'),
  type: allowList({ field: 'type', label: 'type', required: 'a primary type' }),
});
