/**
 * What follows for a managed CA from its key's configuration and history.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { memoizeWeak } from '../base/memoize.ts';
import { parseMessage } from '../formats/parse-message.ts';
import { isStandardSuite } from '../formats/types.ts';
import { decodeChange } from '../mpc/certificate/consents.ts';
import { initialHistory } from '../mpc/certificate/history.ts';
import type { KeyEntry } from '../mpc/keys/key-entry.ts';
import { validateCa } from '../mpc/policy/ca-config.ts';
import { ANY, lifetimeOf, valuesOf } from '../mpc/policy/formats/limit.ts';
import { whyNotAllowed } from '../mpc/policy/formats/rules.ts';
import { ACME_CHALLENGES, asValidated, isAcmeRule } from '../mpc/policy/formats/x509-limits.ts';
import { allowsName } from '../mpc/policy/formats/x509-name-match.ts';
import type { KeyInfo } from '../mpc/types.ts';
import type { ManagedKey } from './types.ts';

const known = new WeakMap<KeyEntry, ManagedKey>();

/** Only a key's holders have checked its configuration, and they may all be faulty. */
function isValid(key: KeyInfo): boolean {
  try {
    validateCa(key.suite, key);
    return true;
  } catch (error) {
    if (error instanceof BzzzError) return false;
    throw error;
  }
}

/** Returns the same object for the same entry, or undefined if the key is not a valid managed CA. */
export function managedKeyOf(entry: KeyEntry): ManagedKey | undefined {
  const { key, state, creator, retirement } = entry;
  if (key.ca === undefined || known.has(entry)) return known.get(entry);
  if (!isValid(key)) return undefined;
  const changes = state.changes.flatMap(({ body }) => decodeChange(body).terms ?? []);
  const configs = [initialHistory(state).config, ...changes, key];
  const isAdopted = key.imported === true || configs.some(({ ca }) => ca === undefined);
  const lifetimes = configs.flatMap(({ allow = [] }) => allow.map(lifetimeOf));
  const managed: ManagedKey = {
    ...key,
    ca: key.ca,
    creator,
    isRetired: retirement !== undefined,
    isAdopted,
    longestLifetimeMs: isAdopted ? undefined : Math.max(0, ...lifetimes),
  };
  known.set(entry, managed);
  return managed;
}

export interface AcmeRule {
  readonly challenges: readonly (typeof ACME_CHALLENGES)[number][];
  readonly maxMs: number;
  /** The values of the limit `purpose`. Empty if the rule has none. */
  readonly purposes: readonly string[];
  /** @param name in lowercase. A wildcard needs `wildcard=yes` and the challenge dns-01. */
  allowsName(name: string): boolean;
  /** Checks an unsigned certificate against all other limits of the rule. */
  matches(message: Uint8Array, wallMs: number): boolean;
}

/** Returns the key's rules that have the limit `acme`, in order. */
export const acmeRulesOf = ({
  allow = [],
  suite,
  groupKey,
}: Pick<KeyInfo, 'allow' | 'suite' | 'groupKey'>): readonly AcmeRule[] =>
  allow.filter(isAcmeRule).map((original): AcmeRule => {
    const [rule, types] = [asValidated(original), valuesOf(original, 'acme')];
    const challenges = ACME_CHALLENGES.filter((one) => types.includes(one) || types.includes(ANY));
    const hasWildcards =
      challenges.includes('dns-01') && !valuesOf(rule, 'wildcard').includes('no');
    const parse = memoizeWeak((message: Uint8Array) =>
      isStandardSuite(suite) ? parseMessage({ message, suite, groupKey }) : undefined,
    );
    return {
      challenges,
      maxMs: lifetimeOf(rule),
      purposes: valuesOf(rule, 'purpose'),
      allowsName: (name) =>
        (hasWildcards || !name.includes('*')) &&
        valuesOf(rule, 'dns').some((value) => allowsName(value, `dns:${name}`)),
      matches(message, wallMs) {
        const parsed = parse(message);
        return parsed !== undefined && whyNotAllowed([rule], parsed, wallMs) === undefined;
      },
    };
  });
