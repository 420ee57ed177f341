/**
 * Amounts of coins and tokens, as people type and read them. All arithmetic is exact and in the
 * smallest unit, such as the wei or the lamport.
 * @module
 */

export interface Currency {
  /** The decimal places of each unit, by its name in lower case. */
  readonly decimals: Readonly<Record<string, number>>;
  /** Chooses the unit in which an amount is displayed. */
  readonly unitFor: (amount: bigint) => string;
  readonly examples: string;
}

export const ETHER: Currency = {
  decimals: { wei: 0, gwei: 9, eth: 18, ether: 18 },
  unitFor: (wei) => (wei === 0n || wei >= 10n ** 14n ? 'ether' : wei >= 10n ** 6n ? 'gwei' : 'wei'),
  examples: '0.5ether, 30gwei or 1wei',
};

export const SOL: Currency = {
  decimals: { lamport: 0, lamports: 0, sol: 9 },
  unitFor: () => 'SOL',
  examples: '0.5sol or 5000lamports',
};

export const BTC: Currency = {
  decimals: { sat: 0, sats: 0, btc: 8 },
  unitFor: () => 'BTC',
  examples: '0.01btc or 5000sat',
};

const AMOUNT = /^(?=\.?\d)(\d{0,78})(?:\.(\d{1,18}))? ?([a-z]+)$/;

/**
 * Parses an amount such as `0.5ether` or `30 gwei`. Only zero may omit the unit, because `1` could
 * mean wei or ether.
 * @returns the amount in the smallest unit, or undefined if the text is invalid or has a fraction of it.
 */
export function parseAmount(text: string, currency: Currency): bigint | undefined {
  if (text === '0') return 0n;
  const [, whole = '', fraction = '', unit = ''] = AMOUNT.exec(text.toLowerCase()) ?? [];
  const decimals = Object.hasOwn(currency.decimals, unit) ? currency.decimals[unit] : undefined;
  if (decimals === undefined || fraction.length > decimals) return undefined;
  return BigInt(whole + fraction.padEnd(decimals, '0'));
}

const NUMBER = /^(-?\d{1,78})(?:\.(\d{1,78}))?(?:[eE]([+-]?\d{1,2}))?$/;

/** Parses a number such as `250`, `1.0` or `2.5e6`. Returns undefined unless it is an integer. */
export function exactInteger(text: string): bigint | undefined {
  const [, whole, fraction = '', exponent = '0'] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return undefined;
  const digits = BigInt(whole + fraction);
  const shift = Number(exponent) - fraction.length;
  const scale = 10n ** BigInt(Math.abs(shift));
  if (shift >= 0) return digits * scale;
  return digits % scale === 0n ? digits / scale : undefined;
}

/** Formats an amount without rounding, such as `0.5 ether`, `30 gwei` or `7 wei`. */
export function formatAmount(amount: bigint, currency: Currency): string {
  const unit = currency.unitFor(amount);
  const decimals = currency.decimals[unit.toLowerCase()] ?? 0;
  const scale = 10n ** BigInt(decimals);
  const fraction = String(amount % scale)
    .padStart(decimals, '0')
    .replace(/0+$/, '');
  return `${amount / scale}${fraction === '' ? '' : `.${fraction}`} ${unit}`;
}
