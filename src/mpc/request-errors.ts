/**
 * Errors that several requests about keys (create, sign, refresh, reshare) answer with in the same
 * words, and the hints that go with them.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Proposal } from './types.ts';

/** How many holders a request needs, and how many are connected. */
interface Shortage {
  readonly why: string;
  readonly hint?: string;
  readonly need: number;
  readonly have: number;
  readonly missing: readonly PeerId[];
  /** Whether a peer belongs to the cluster; by default, all do. */
  readonly isMember?: (peer: PeerId) => boolean;
}

const START_THEM = 'start the holders that are missing; `bzzz peers` shows who is connected';
const INVITE_THEM =
  'invite hosts that were removed again, and join there on the old data; the shares are in it';

/** INSUFFICIENT_PARTIES with details {need, have, missing}. */
export function tooFewHolders(
  message: string,
  { why, hint, need, have, missing, isMember = () => true }: Shortage,
): BzzzError {
  const removed = missing.filter((peer) => !isMember(peer));
  // Where the others would do, the removed ones need not come back.
  const isLacking = have + missing.length - removed.length < need;
  return new BzzzError('INSUFFICIENT_PARTIES', message, {
    why: isLacking && removed.length > 0 ? `${why}; removed: ${removed.join(', ')}` : why,
    hint: isLacking && removed.length > 0 ? INVITE_THEM : (hint ?? START_THEM),
    details: { need, have, missing },
  });
}

/** By the rule that holders refused by: what the requester can do about it. */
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

/** The hint where a key name is in use, on this host or on another one. */
export const OTHER_NAME = 'choose another name; `bzzz key ls` lists those in use';

/**
 * By the kind of a proposal: what to do when a party answers that it contradicts what is there.
 * Answers between hosts have no hints.
 */
const CONFLICT_HINTS: Readonly<Record<Proposal['kind'], (key: string) => string>> = {
  keygen: () => OTHER_NAME,
  reshare: () => 'another change of the key is under way: `bzzz session ls` there shows it',
  repair: (key) => `to make old copies of its shares worthless: \`bzzz key refresh ${key}\``,
  sign: () => 'ask again',
};

/**
 * The `hint` option of an error about a proposal that a party refused; empty when none fits.
 * @param refusal from another host. @param key name of the key.
 */
export function proposalHint(
  { code, details }: Pick<BzzzError, 'code' | 'details'>,
  kind: Proposal['kind'],
  key = 'NAME',
): { readonly hint?: string } {
  if (code === 'CONFLICT') return { hint: CONFLICT_HINTS[kind](key) };
  if (code !== 'NOT_FOUND') return refusalHint(details.rule, key);
  const repair = `a lost share: \`bzzz key repair ${key} PEER\``;
  return { hint: `\`bzzz key ls\` on that host shows what it has; ${repair}` };
}

/**
 * The `hint` option of an error about a refused request; empty when no hint fits the rule.
 * @param rule sent by other hosts, so it can be any value.
 * @param key name of the key.
 */
export function refusalHint(rule: unknown, key = 'NAME'): { readonly hint?: string } {
  const hint = REFUSAL_HINTS.get(rule)?.(key);
  return hint === undefined ? {} : { hint };
}
