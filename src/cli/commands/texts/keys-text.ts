/**
 * Formats a key for `key show` and `key ls`: its status, its configuration and its holders (the
 * hosts that have a share).
 * @module
 */

import { counted } from '../../../base/counted.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { newSharesHint } from '../../../mpc/keys/delegates.ts';
import {
  availabilityText,
  formatsOf,
  ruleApprovals,
  rulesSummary,
} from '../../../mpc/keys/key-labels.ts';
import { needsConversion } from '../../../mpc/policy/removed-rules.ts';
import { PROTECTION_TEXTS, shareText } from '../../../mpc/redundancy/health-labels.ts';
import { caLines } from '../../../mpc/review/change.ts';
import { guardText } from '../../../mpc/review/guard.ts';
import { isDecryptionSuite } from '../../../threshold/suite-names.ts';
import type { Context } from '../../terminal/context.ts';
import { type NameLookup, nameLookup } from '../../terminal/host-names.ts';
import { appendColumn, clip, fields, table, visible } from '../../terminal/text.ts';
import { conflictsText } from './key-conflicts.ts';
import { noticeRows } from './key-notices.ts';
import { idsAndNames, type Names, nameSuffix } from './member-names.ts';

export const limitRows = ({
  limits,
  suite,
  guard,
  owner,
  ca,
}: Pick<KeyView, 'limits' | 'suite' | 'guard' | 'owner' | 'ca'>): readonly (readonly [
  string,
  string,
])[] => [
  ...(limits.messageBytes === undefined
    ? []
    : [['max message', counted(limits.messageBytes, 'byte')] as const]),
  ...(limits.perMinute === undefined
    ? []
    : [
        [
          'rate',
          `${counted(limits.perMinute, isDecryptionSuite(suite) ? 'decryption' : 'request')} per minute`,
        ] as const,
      ]),
  ...(limits.namedTokens ? [['clients', 'only named tokens'] as const] : []),
  ...(limits.policyProgram ? [['policy program', 'required on every holder'] as const] : []),
  ...(guard ? [['guard', guardText(guard)] as const] : []),
  ...(owner
    ? [['owner', visible(`users with keys:${owner.prefix} (created by ${owner.user})`)] as const]
    : []),
  ...(ca ? [['managed CA', caLines(ca).join('; ')] as const] : []),
];

const changeHint = (id: string): string =>
  `configuration change; see \`bzzz session show ${id.slice(0, 16)}\``;

const isMember = (names: Names, peer: string): boolean =>
  names.has(peer) && !names.get(peer)?.isRemoved;

/**
 * Returns the status to display. A key whose retirement still needs other holders' approval is
 * shown as `stopped`. A key is shown as `too few holders` if fewer than a threshold of its holders
 * are still cluster members.
 * @param members empty if the members are not known.
 */
export function statusText(key: KeyView, members: Names): string {
  const { status, waitingFor, parties, threshold } = key;
  if (status === 'retired') return waitingFor === undefined ? status : 'stopped';
  const left = parties.filter(({ peerId }) => isMember(members, peerId)).length;
  return members.size > 0 && left < threshold ? 'too few holders' : status;
}

const rulesOf = ({ suite, policy, limits, guard, allow, ca }: KeyView): string =>
  rulesSummary({
    decrypts: isDecryptionSuite(suite),
    isUnconverted: needsConversion({ policy, limits, guard }),
    guard,
    formats: formatsOf(allow),
    ruleApprovals: ruleApprovals(allow),
    ca: ca?.kind,
  });

/** Formats the table of `key ls`. Scripts read its first five columns. */
export function keysText(keys: readonly KeyView[], members: Names, isFull: boolean): string {
  const tableWith = (publicKey: (hex: string) => string): string =>
    table(
      ['NAME', 'SUITE', 'THRESHOLD', 'STATUS', 'PUBLIC KEY'],
      keys.map((k) => [
        k.name,
        k.suite,
        `${k.threshold}/${k.parties.length}`,
        k.unverifiedHolders ? 'unverified' : statusText(k, members),
        publicKey(k.publicKey),
      ]),
      isFull ? 1_000 : undefined,
    );
  // A script may read a public key that fits. If none does, their room goes to the rules.
  const wide = tableWith((hex) => hex);
  const isAnyComplete = wide.split('\n').some((line) => / [\da-f]{64,}$/.test(line));
  const columns = isAnyComplete ? wide : tableWith((hex) => clip(hex, 10));
  return appendColumn(columns, ['RULES', ...keys.map(rulesOf)]);
}

/** Returns rows that explain why a key is stopped. */
function statusRows(key: KeyView, members: Names): readonly (readonly [string, string])[] {
  const { name, status, threshold } = key;
  if (key.restored) {
    const wait =
      key.parties.length > threshold
        ? `waiting for ${threshold} other holders to confirm`
        : 'too few other holders exist to confirm';
    return [['restored', `${wait} the key configuration`]];
  }
  const text = statusText(key, members);
  if (text === 'stopped' && status === 'retired') {
    const back = `run \`bzzz key start ${name}\``;
    return [['retirement', `waiting for approval from other holders; to cancel, ${back}`]];
  }
  return [];
}

/** Summarizes a key's redundancy, such as `3/3 verified; can sign, 1 spare holder`. */
export function redundancyText({ redundancy, parties, suite }: KeyView): string {
  if (redundancy === undefined) return '';
  const { verified, spare } = redundancy;
  const availability = availabilityText({ spare, decrypts: isDecryptionSuite(suite) });
  return `${verified}/${parties.length} verified; ${availability}`;
}

function recoveryRows(
  key: KeyView,
  list: (peers: readonly string[]) => string,
): readonly (readonly [string, string])[] {
  const { protection, snapshot } = key.redundancy ?? {};
  if (protection === undefined) return [];
  const { state, unlisted, mismatched, unsealed } = protection;
  const problems = [
    ...(unlisted.length > 0 ? [`the recovery list lacks ${list(unlisted)}`] : []),
    ...(mismatched.length > 0 ? [`another recovery key is set on ${list(mismatched)}`] : []),
    ...(unsealed.length > 0 ? [`no seal from ${list(unsealed)}`] : []),
  ];
  const notes = [PROTECTION_TEXTS[state], ...problems];
  if (problems.length > 0)
    notes.push('run `bzzz recovery set FILE` with your own list on every host');
  else if (state === 'needs-refresh') notes.push(newSharesHint(key));
  const saved = snapshot?.isCurrent
    ? `current, saved at ${snapshot.createdAt}`
    : `${snapshot ? 'outdated' : 'none'}; run \`bzzz snapshot save FILE\``;
  return [
    ['protected', notes.join('; ')],
    ['snapshot', saved],
  ];
}

function redundancyRows(key: KeyView, nameOf: NameLookup): readonly (readonly [string, string])[] {
  if (key.redundancy === undefined) return [];
  const { holders, retainedFor, remedy } = key.redundancy;
  const list = (peers: readonly string[]): string => peers.map(nameOf).sort().join(', ');
  const notes = holders.flatMap(({ peerId, share, problem }) => {
    if (share === 'verified' && problem === undefined) return [];
    const state = problem === undefined || problem === 'no share' ? '' : `${problem}, `;
    return `${nameOf(peerId)}: ${state}share ${shareText(key, { peerId, share })}`;
  });
  return [
    ['redundancy', [redundancyText(key), ...notes].join('; ')],
    ...(remedy === undefined ? [] : [['remedy', remedy.text] as const]),
    ...recoveryRows(key, list),
    ...(retainedFor === undefined
      ? []
      : [
          [
            'old shares',
            `retained until the new shares are confirmed by ${list(retainedFor)}`,
          ] as const,
        ]),
  ];
}

/** Each rule is followed by what remains of its totals. */
function ruleRows({ allow = [], totals = [] }: KeyView): readonly (readonly [string, string])[] {
  const remaining = Map.groupBy(totals, ({ user, rule }) =>
    user ? `${rule} (user ${user})` : rule,
  );
  return [...new Set([...allow, ...remaining.keys()])].flatMap((rule) => [
    ['may sign', visible(rule)] as const,
    ...(remaining.get(rule) ?? []).map(({ text }) => ['  remaining', visible(text)] as const),
  ]);
}

const FULL_KEY_ORIGIN = 'the private key once existed in full; any copy of it still works';

/**
 * Formats a key, one field per line.
 * @param names displayed next to the peer ids.
 * @param withHealth adds the redundancy. Right after a change, the holders have yet to be checked.
 */
export const keyText = (
  context: Context,
  k: KeyView,
  names: Names = new Map(),
  withHealth = false,
): string =>
  fields([
    ['name', k.shadowed ? `${k.name} (another key has the same name; use the key ID)` : k.name],
    ['key id', k.keyId],
    ['suite', isDecryptionSuite(k.suite) ? `${k.suite} (decrypts, cannot sign)` : k.suite],
    ['threshold', `${k.threshold} of ${k.parties.length}`],
    ['public key', k.publicKey],
    ...(k.taproot === undefined ? [] : [['taproot script', k.taproot.scriptPubKey] as const]),
    ['address', k.address],
    ['epoch', String(k.epoch)],
    ['status', `${statusText(k, names)}${k.imported ? ', imported' : ''}`],
    ...statusRows(k, names),
    ...(k.existedInFull ? [['origin', FULL_KEY_ORIGIN] as const] : []),
    ...(k.validity === undefined ? [] : [['shares', k.validity] as const]),
    ...(k.changes ?? []).map(({ sessionId }) => ['pending', changeHint(sessionId)] as const),
    ...noticeRows(k, nameLookup([...names.values()], context.full)),
    ['purpose', k.purpose],
    ['policy', k.policy],
    ...limitRows(k),
    ...(k.guardWarnings ?? []).map((warning) => ['warning', visible(warning)] as const),
    ...ruleRows(k),
    ['created', k.createdAt ?? 'unknown'],
    ['session', k.sessionId],
    ...(k.creator === undefined
      ? []
      : [['creator', idsAndNames(context, [k.creator], names)] as const]),
    ...(k.configHash === undefined ? [] : [['config hash', k.configHash] as const]),
    ...k.parties.map(
      (p) => [`holder ${p.index}`, `${p.peerId} ${p.role}${nameSuffix(names, p.peerId)}`] as const,
    ),
    ['requesters', idsAndNames(context, k.requesters, names)],
    ...(withHealth ? redundancyRows(k, nameLookup([...names.values()], context.full)) : []),
  ]) + conflictsText(context, k, nameLookup([...names.values()], context.full));

/** Summarizes a key that has just been created. */
export const newKeyText = (k: KeyView): string =>
  `${fields([
    ['name', k.name],
    ['key id', k.keyId],
    ['suite', k.suite],
    ['threshold', `${k.threshold} of ${k.parties.length}`],
    ['public key', k.publicKey],
    ['rules', rulesOf(k)],
    ...(k.status === 'pending' ? [['status', k.status] as const] : []),
    ...(k.guardWarnings ?? []).map((warning) => ['warning', visible(warning)] as const),
  ])}Run \`bzzz key show ${k.name}\` for its holders and other details.\n`;
