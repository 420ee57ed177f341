/**
 * Finds the wallet keys that a stolen login or token could empty. A limit on each payment does not
 * prevent that, because the thief repeats the payment. A total or approvals do, in the rules of the key
 * or of the user. A list of recipients protects only tokens, because fees can use up the coins. Pure.
 * @module
 */
import { isExpired, permissionsOf, prefixesOf } from '../../access/permissions.ts';
import type { AccessList } from '../../access/types.ts';
import { BzzzError } from '../../base/errors.ts';
import { TOKEN_FUNCTIONS } from '../../formats/ethereum/token-call.ts';
import { restricts } from '../../mpc/policy/formats/amount-limits.ts';
import { ANY, approvalsOf, covers, valuesOf } from '../../mpc/policy/formats/limit.ts';
import { parseRule } from '../../mpc/policy/formats/rule-text.ts';
import type { FormatRule, KeyInfo } from '../../mpc/types.ts';

type Key = Pick<KeyInfo, 'name' | 'keyId' | 'suite' | 'allow' | 'guard' | 'limits' | 'owner'>;
/** Undefined allows every message. */
type Rules = readonly FormatRule[] | undefined;

export interface UnlimitedKey {
  readonly name: string;
  readonly users: readonly string[];
  /** If not, any client of a requester can use it. */
  readonly isGuarded: boolean;
  /** Whether the first user has rules for it, which must be replaced. */
  readonly hasUserRules: boolean;
  /** A rule that would limit it. */
  readonly example: string;
}

/** The formats that can move funds, and an example of a rule, for each suite that a chain uses. */
const CHAINS: ReadonlyMap<string, { formats: readonly string[]; example: string }> = new Map([
  [
    'ecdsa-secp256k1',
    {
      formats: ['eth-tx', 'eth-typed', 'raw'],
      example: 'eth-tx:chain=1,fee=0.01ether,total=1ether/24h,path=any',
    },
  ],
  [
    'secp256k1-tr',
    { formats: ['btc-tx', 'raw'], example: 'btc-tx:fee=0.001btc,total=0.1btc/24h,path=m/0/*' },
  ],
  ['ed25519', { formats: ['sol-tx'], example: 'sol-tx:fee=0.001sol,total=10sol/24h,path=any' }],
]);

/** Returns what a rule lets a requester drain with messages of one format. */
function openAssets(rule: FormatRule, format: string): readonly string[] {
  const values = (name: string): readonly string[] => valuesOf(rule, name);
  const has = (name: string): boolean => values(name).length > 0;
  if (!covers(rule, format) || approvalsOf(rule) > 0) return [];
  if (rule.form === 'raw' || values('program').includes(ANY)) return ['coins', 'tokens'];
  const movesTokens =
    ['token', 'token-to', 'token-amount', 'token-total'].some(has) ||
    values('call').some((selector) => TOKEN_FUNCTIONS.has(selector.toLowerCase())) ||
    (format === 'eth-typed' && !has('type'));
  const hasTokenRecipients = restricts(values('token-to'));
  return [
    ...(format === 'eth-typed' || restricts(values('total')) ? [] : ['coins']),
    ...(!movesTokens || hasTokenRecipients || restricts(values('token-total')) ? [] : ['tokens']),
  ];
}

/** A payment must pass both sets of rules, so either can limit it. */
function isOpen(formats: readonly string[], ...sets: readonly Rules[]): boolean {
  const allows = (rules: Rules, format: string, asset: string): boolean =>
    rules?.some((rule) => openAssets(rule, format).includes(asset)) ?? true;
  return formats.some((format) =>
    ['coins', 'tokens'].some((asset) => sets.every((rules) => allows(rules, format, asset))),
  );
}

/** Most Ed25519 keys sign logins or releases. Those of programs and with derived accounts may be wallets. */
function mayBeWallet({ suite, owner, allow }: Key, rules: readonly FormatRule[]): boolean {
  const isForAccounts = (rule: FormatRule): boolean =>
    rule.form === 'sol-tx' ||
    (rule.form === 'raw' && valuesOf(rule, 'path').some((path) => path !== 'm'));
  return suite !== 'ed25519' || (owner !== undefined && !allow) || rules.some(isForAccounts);
}

function parsedRule(text: string): readonly FormatRule[] {
  try {
    return [parseRule(text)];
  } catch (thrown) {
    // A rule that this version cannot read allows nothing.
    if (thrown instanceof BzzzError) return [];
    throw thrown;
  }
}

/** Maps each key ID and each `keys:` permission to the users who can sign, and to their rules. */
function signersIn(
  list: AccessList | undefined,
  wallMs: number,
): ReadonlyMap<string | undefined, ReadonlyMap<string, Rules>> {
  const ids = new Map<string, string>(list?.keys);
  const signers = new Map<string | undefined, Map<string, Rules>>();
  const usersOf = (target: string | undefined): Map<string, Rules> =>
    signers.getOrInsertComputed(target, () => new Map());
  for (const user of list?.users.filter((one) => !isExpired(one, wallMs)) ?? []) {
    for (const prefix of prefixesOf(user)) usersOf(`keys:${prefix}`).set(user.name, undefined);
    for (const one of permissionsOf(user))
      if (one.scope === 'sign' && one.key) usersOf(ids.get(one.key)).set(user.name, undefined);
    for (const [name, text] of user.allow) {
      const users = usersOf(ids.get(name));
      users.set(user.name, [...(users.get(user.name) ?? []), ...parsedRule(text)]);
    }
  }
  return signers;
}

/** A required policy program is assumed to limit its key. */
export function unlimitedKeys(
  keys: readonly Key[],
  list: AccessList | undefined,
  wallMs: number,
): readonly UnlimitedKey[] {
  const signers = signersIn(list, wallMs);
  return keys.flatMap((key) => {
    const { name, allow, guard, owner } = key;
    const chain = CHAINS.get(key.suite);
    if (chain === undefined || guard?.approvals || key.limits?.policyProgram) return [];
    // A rule for the key replaces the unlimited permission of its owner.
    const users = new Map([
      ...((owner && signers.get(`keys:${owner.prefix}`)) ?? []),
      ...(signers.get(key.keyId) ?? []),
    ]);
    const everyRule = [allow, ...users.values()].flatMap((rules) => rules ?? []);
    if (!mayBeWallet(key, everyRule) || !isOpen(chain.formats, allow)) return [];
    const open = [...users].filter(([, rules]) => isOpen(chain.formats, allow, rules));
    if (guard !== undefined && open.length === 0) return [];
    return {
      name,
      users: open.map(([user]) => user),
      isGuarded: guard !== undefined,
      hasUserRules: open[0]?.[1] !== undefined,
      example: chain.example,
    };
  });
}
