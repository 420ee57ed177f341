/**
 * Errors and hints shared by the key operations: create, sign, refresh and reshare.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { SET_POLICY_PROGRAM } from '../base/hints.ts';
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
  'start the offline holders, or run `bzzz doctor` to find out why they are not connected';
const REINVITE_HOLDERS_HINT =
  'invite the removed hosts again and rejoin them with their original data directories, which contain the shares';

/** Builds an INSUFFICIENT_PARTIES error with the details {need, have, missing}. */
export function tooFewHolders(
  message: string,
  { why, hint, need, have, missing, isMember = () => true }: Shortage,
): BzzzError {
  const removed = missing.filter((peer) => !isMember(peer));
  // Suggest inviting removed hosts again only if the remaining members are not enough.
  const needsRemoved = have + missing.length - removed.length < need;
  return new BzzzError('INSUFFICIENT_PARTIES', message, {
    why:
      needsRemoved && removed.length > 0
        ? `${why}; removed from the cluster: ${removed.join(', ')}`
        : why,
    hint: needsRemoved && removed.length > 0 ? REINVITE_HOLDERS_HINT : (hint ?? START_HOLDERS_HINT),
    details: { need, have, missing },
  });
}

/** Hints for the requester, keyed by the policy rule that made the holders refuse. */
const REFUSAL_HINTS = new Map<unknown, (key: string) => string>([
  [
    'requester',
    (key) =>
      `run the command on a requester listed by \`bzzz key show ${key}\`, ` +
      `or replace the list with \`bzzz key rules ${key} --requester HOST,...\``,
  ],
  ['user', () => 'run `bzzz whoami` to see your permissions; an administrator can change them'],
  ['user-rule', () => 'run `bzzz whoami` to see the rules that apply to you'],
  [
    'guard',
    () =>
      "run `bzzz login LINK` and use that login, for ssh and Vault through `bzzz agent`; API tokens and the daemon's sockets cannot use a guarded key",
  ],
  ['owner', () => "run `bzzz whoami` to see your permissions, and check this machine's clock"],
  ['evidence', () => "check this machine's clock, and repeat the request"],
  ['approver', (key) => `ask other users with the permission approve:${key} to approve it`],
  [
    'list',
    () =>
      "compare `bzzz access export` on the hosts, and install the list from an administrator's machine with `bzzz access init --from FILE`",
  ],
  [
    'stopped',
    (key) =>
      `run \`bzzz key start ${key}\` on those hosts to enable the key again, or \`bzzz key show ${key}\` on one that was restored`,
  ],
  [
    'age',
    (key) =>
      `rotate the shares with \`bzzz key refresh ${key}\`; if a holder is unavailable or not persistent, ` +
      `use \`bzzz key reshare ${key} --threshold T --participants HOST,...\``,
  ],
  ['retired', () => 'create a new key'],
  [
    'program',
    () => 'check with the operators of those hosts which requests their policy program allows',
  ],
  ['no-program', () => `run \`${SET_POLICY_PROGRAM}\` on those holders, and restart their daemons`],
  ['form', (key) => `run \`bzzz key show ${key}\` to see the signing rules`],
  [
    'ca',
    () =>
      'a managed CA signs only certificates that fit its profile; use `bzzz cert issue` or `bzzz cert ssh`',
  ],
  ['ca-outdated', () => "repeat the request; if it fails again, compare the holders' clocks"],
  ['ca-quota', () => 'try again later; quotas free up as certificates and revocations expire'],
  ['ca-total-quota', () => 'revoke as another user or token, and through another host'],
  ['ca-restored', () => 'start the other holders, or run `bzzz resume` on the restored host'],
  ['ca-adoption', (key) => `repeat \`bzzz cert adopt ${key}\` with its files`],
  ['ca-revoked-key', () => 'create a new private key, and request a certificate for it'],
  ['ca-unvalidated', () => 'check that every holder can reach the names, and start a new order'],
  ['role', () => 'try again when `bzzz roster` shows the same members on every host'],
  ['rate', (key) => `wait a minute and try again; \`bzzz key show ${key}\` shows the rate limit`],
  ['total', (key) => `run \`bzzz key show ${key}\` to see what remains of each total`],
  ['stanzas', (key) => `raise the limit with \`bzzz key rules ${key} --max-rate N\``],
  [
    'size',
    (key) => `sign a digest instead; \`bzzz key show ${key}\` shows the maximum message size`,
  ],
]);

/** The reshare command to suggest, with placeholders for the threshold and holders. */
export const reshareCommand = ({ name }: { readonly name: string }): string =>
  `bzzz key reshare ${name} --threshold T --participants HOST,...`;

/** Hint for a missing share. `Party` replaces it with the remedy if it knows the cause. */
export const shareHint = (key: string): string =>
  `run \`bzzz key show ${key}\` to see the state of each share and the remedy`;

/**
 * The `rule` of a CONFLICT that arises only because another host was given the same command at the
 * same time. The request then shares the other one's result.
 */
export const CONCURRENT = 'concurrent';
/** Equal commands on different hosts count as simultaneous if they are this close together. */
export const CONCURRENT_MS = 30_000;

/** Hint for a key name that is already in use, on this host or another. */
export const NAME_TAKEN_HINT =
  'choose a different name; `bzzz key ls` lists the existing keys, and `bzzz user ls` the names that permissions reserve';

/**
 * Hints for a participant's CONFLICT response, keyed by the kind of operation. Responses from peers
 * carry no hints of their own.
 */
const CONFLICT_HINTS: Readonly<Record<string, (key: string) => string>> = {
  keygen: () => NAME_TAKEN_HINT,
  reshare: () =>
    'another change to the key is in progress; run `bzzz session ls` on that host to find it',
  repair: (key) => `to invalidate old copies of the shares, run \`bzzz key refresh ${key}\``,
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
  if (code === 'CONFLICT') return { hint: CONFLICT_HINTS[kind]?.(key) ?? 'try again' };
  if (code !== 'NOT_FOUND') return refusalHint(details.rule, key);
  return { hint: shareHint(key) };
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

/** The rules for signing and decrypting whose errors bring their own hints. */
const OTHER_RULES: readonly unknown[] = ['approvals', 'purpose', 'unconverted'];

/** @param rule comes from another host and may be any value. */
export const isKnownRule = (rule: unknown): rule is string =>
  REFUSAL_HINTS.has(rule) || OTHER_RULES.includes(rule);
