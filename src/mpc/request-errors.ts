/**
 * Errors and hints shared by the key operations: create, sign, refresh and reshare.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Proposal } from './types.ts';

/**
 * The number of holders (hosts with a share) that a request needs, and the number that are
 * connected.
 */
interface Shortage {
  readonly why: string;
  readonly hint?: string;
  readonly need: number;
  readonly have: number;
  readonly missing: readonly PeerId[];
  /** Reports whether a peer is still a cluster member. By default every peer is. */
  readonly isMember?: (peer: PeerId) => boolean;
}

const START_HOLDERS_HINT =
  'start the holders that are missing; `bzzz peers` shows who is connected';
const REINVITE_HOLDERS_HINT =
  'invite hosts that were removed again, and join there on the old data; the shares are in it';

/** Builds an INSUFFICIENT_PARTIES error with the details {need, have, missing}. */
export function tooFewHolders(
  message: string,
  { why, hint, need, have, missing, isMember = () => true }: Shortage,
): BzzzError {
  const removed = missing.filter((peer) => !isMember(peer));
  // Suggest inviting removed hosts again only if the remaining members are not enough.
  const needsRemoved = have + missing.length - removed.length < need;
  return new BzzzError('INSUFFICIENT_PARTIES', message, {
    why: needsRemoved && removed.length > 0 ? `${why}; removed: ${removed.join(', ')}` : why,
    hint: needsRemoved && removed.length > 0 ? REINVITE_HOLDERS_HINT : (hint ?? START_HOLDERS_HINT),
    details: { need, have, missing },
  });
}

/** Hints for the requester, keyed by the policy rule that made the holders refuse. */
const REFUSAL_HINTS = new Map<unknown, (key: string) => string>([
  [
    'requester',
    (key) =>
      `ask on one of the requesters in \`bzzz key show ${key}\`; ` +
      `or change the whole list there: \`bzzz key rules ${key} --requester P,...\``,
  ],
  ['stopped', (key) => `to use it again, type on those hosts: bzzz key start ${key}`],
  [
    'age',
    (key) =>
      `renew its shares with \`bzzz key refresh ${key}\`; if a holder is gone or not persistent, ` +
      `use \`bzzz key reshare ${key} --threshold T --participants PEER,...\``,
  ],
  ['retired', () => 'make a new key'],
  ['approval', () => 'settle it with the operators who said no, then ask again'],
  ['program', () => 'ask the operators of those hosts what their policy program allows'],
  ['form', (key) => `\`bzzz key show ${key}\` has what it may sign`],
  ['role', () => 'ask again when all hosts have the same list in `bzzz roster`'],
  ['rate', (key) => `wait a minute; \`bzzz key show ${key}\` has the rate`],
  ['size', (key) => `sign a digest; \`bzzz key show ${key}\` has the longest message`],
]);

/** Hint for a key name that is already in use, on this host or another. */
export const NAME_TAKEN_HINT = 'choose another name; `bzzz key ls` lists those in use';

/**
 * Hints for a participant's CONFLICT response, keyed by the kind of operation. Responses from peers
 * carry no hints of their own.
 */
const CONFLICT_HINTS: Readonly<Record<string, (key: string) => string>> = {
  keygen: () => NAME_TAKEN_HINT,
  reshare: () => 'another change of the key is under way: `bzzz session ls` there shows it',
  repair: (key) => `to make old copies of its shares worthless: \`bzzz key refresh ${key}\``,
};

/**
 * Returns the `hint` error option for an operation that a participant refused, or `{}` if no hint
 * applies.
 * @param key the key's name.
 */
export function proposalHint(
  { code, details }: Pick<BzzzError, 'code' | 'details'>,
  kind: Proposal['kind'],
  key = 'NAME',
): { readonly hint?: string } {
  if (code === 'CONFLICT') return { hint: CONFLICT_HINTS[kind]?.(key) ?? 'ask again' };
  if (code !== 'NOT_FOUND') return refusalHint(details.rule, key);
  const repair = `a lost share: \`bzzz key repair ${key} PEER\``;
  return { hint: `\`bzzz key ls\` on that host shows what it has; ${repair}` };
}

/**
 * Returns the `hint` error option for a refusal by policy, or `{}` if the rule has no hint.
 * @param rule comes from another host and may be any value.
 * @param key the key's name.
 */
export function refusalHint(rule: unknown, key = 'NAME'): { readonly hint?: string } {
  const hint = REFUSAL_HINTS.get(rule)?.(key);
  return hint === undefined ? {} : { hint };
}
