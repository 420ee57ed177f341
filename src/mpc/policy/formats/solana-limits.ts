/**
 * The limits of the rules for Solana transactions, and the warnings about rules that leave a way to
 * lose funds open. Every limit covers all the transfers of a transaction together.
 * @module
 */
import { SOL } from '../../../formats/amounts.ts';
import { formatList } from '../../../formats/display-text.ts';
import { CUSTODIANS } from '../../../formats/solana/outflow.ts';
import { associatedTokenAccount, isAddress } from '../../../formats/solana/token-account.ts';
import {
  coinTotal,
  feeWarning,
  maxAmount,
  maxTokenAmount,
  restricts,
  tokenTotal,
  warnIf,
} from './amount-limits.ts';
import {
  ANY,
  type Limit,
  type LimitInput,
  limits,
  orAny,
  type RuleWarnings,
  textsOf,
} from './limit.ts';

/** @param unlisted returns the message's addresses that the rule does not allow. */
const addresses = (label: string, unlisted: (input: LimitInput) => readonly string[]): Limit =>
  orAny({
    isValid: isAddress,
    expects: 'a Solana address',
    violation(input) {
      const others = [...new Set(unlisted(input))];
      return others.length === 0
        ? undefined
        : `the rule does not allow ${label} ${formatList(others, 96)}`;
    },
  });

const unlistedIn =
  (field: string) =>
  ({ fields, values }: LimitInput): readonly string[] =>
    textsOf(fields[field]).filter((address) => !values.includes(address));

interface Transfer {
  readonly program: string;
  readonly to: string;
  /** Not an address if it is unknown. */
  readonly mint: string;
}

/**
 * Returns the token transfers. If one names no mint, or has it in a lookup table, its source may still
 * be the signer's associated account for one of the rule's mints.
 */
function tokenTransfers({ fields, valuesOf }: LimitInput): readonly Transfer[] {
  const mints = valuesOf('token').filter(isAddress);
  return textsOf(fields.tokenPrograms).map((program, i) => {
    const at = (field: string): string => textsOf(fields[field])[i] ?? '';
    const named = at('tokenMints');
    const isSource = (mint: string): boolean =>
      associatedTokenAccount(String(fields.account), program, mint) === at('tokenSources');
    const mint = isAddress(named) ? named : (mints.find(isSource) ?? named);
    return { program, to: at('tokenDestinations'), mint };
  });
}

const unlistedMints = (input: LimitInput): readonly string[] =>
  tokenTransfers(input)
    .map(({ mint }) => mint)
    .filter((mint) => !input.values.includes(mint));

/** A rule lists either a token account, or the owner of an associated one. */
function unlistedTokenAccounts(input: LimitInput): readonly string[] {
  const listed = input.values.filter(isAddress);
  const isListed = ({ program, to, mint }: Transfer): boolean =>
    listed.includes(to) ||
    (isAddress(mint) &&
      listed.some((owner) => associatedTokenAccount(owner, program, mint) === to));
  return tokenTransfers(input)
    .filter((transfer) => !isListed(transfer))
    .map(({ to }) => to);
}

/**
 * The owner of a new token account can close it and keep the rent, and so is a recipient too. A rule that
 * pays tokens to anyone must be able to create their accounts, but only if a total limits the rent.
 */
function unlistedOwners({ fields, valuesOf }: LimitInput): readonly string[] {
  if (valuesOf('token-to').includes(ANY) && restricts(valuesOf('total'))) return [];
  const listed = [...valuesOf('to'), ...valuesOf('token-to')];
  return textsOf(fields.funded).filter((owner) => !listed.includes(owner));
}

export const SOL_TX_LIMITS = limits({
  to: addresses('recipient', (input) => [...unlistedIn('to')(input), ...unlistedOwners(input)]),
  value: orAny(maxAmount('value', 'value', SOL)),
  fee: orAny(maxAmount('fee', 'maximum fee', SOL)),
  total: coinTotal(SOL),
  program: {
    ...addresses('other instructions of program', unlistedIn('programs')),
    hasDefault: true,
  },
  token: { ...addresses('token', unlistedMints), hasDefault: true },
  'token-to': addresses('token account', (input) => [
    ...unlistedTokenAccounts(input),
    ...unlistedOwners(input),
  ]),
  'token-amount': orAny(maxTokenAmount),
  'token-total': orAny(tokenTotal),
});

const TOKEN_LIMITS = ['token-to', 'token-amount'];

export const solTxWarnings: RuleWarnings = (valuesOf) => {
  const has = (name: string): boolean => valuesOf(name).length > 0;
  const isLimited = ['to', 'value', 'token', ...TOKEN_LIMITS].some((name) =>
    restricts(valuesOf(name)),
  );
  const custodian = valuesOf('program').find((one) => one === ANY || CUSTODIANS.includes(one));
  return [
    ...feeWarning(valuesOf),
    ...warnIf(
      isLimited && custodian !== undefined,
      `has program=${custodian}, which can move funds past its other limits; remove it`,
    ),
    ...warnIf(
      (has('token') || has('program')) && !has('value'),
      `also allows any amount of SOL; add value=0, value=AMOUNT or value=${ANY}`,
    ),
    ...warnIf(
      has('token') && !TOKEN_LIMITS.every(has),
      `does not limit its tokens; add token-to=ADDRESS and token-amount=AMOUNT, either of which can be ${ANY}`,
    ),
    ...warnIf(
      !has('token') && TOKEN_LIMITS.some(has),
      'has token limits, but allows no token; add token=MINT',
    ),
    ...warnIf(
      (valuesOf('token').length > 1 || valuesOf('token').includes(ANY)) &&
        restricts(valuesOf('token-amount')),
      'applies its token limit to several tokens, whatever their units; use one rule for each token=MINT',
    ),
  ];
};
