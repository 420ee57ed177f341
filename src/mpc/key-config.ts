/**
 * The key configuration: a key's parties (the hosts that hold a share), threshold, requesters (the
 * hosts that may request signatures), approval policy, limits and allowed message formats. This
 * file has the schema that all messages and records use for a configuration, and the functions that
 * compare, copy and hash configurations.
 *
 * Operators sign the hash of a configuration, so its fields and their encoding must never change
 * for existing keys.
 * @module
 */
import { z } from 'zod';
import { ACCESS_LIMITS } from '../access/types.ts';
import type { PeerId } from '../base/brands.ts';
import { compareText, equalBytes, taggedHash } from '../base/bytes.ts';
import { encode, field } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { ROLES } from '../roster/types.ts';
import { type KeyConfig, type KeyInfo, POLICIES } from './types.ts';

export const sortedUnique = (peers: readonly PeerId[]): boolean =>
  peers.every((peer, i) => i === 0 || compareText(peers[i - 1] ?? '', peer) < 0);

/** A party's index within its key, starting at 1. */
export const index = z.int().min(1).max(LIMITS.parties);

const party = z.strictObject({ peerId: field.peerId, index, role: z.enum(ROLES) });

const messageBytes = (max: number) => z.int().min(1).max(max).exactOptional();
const perMinute = z.int().min(1).max(LIMITS.requestsPerMinute).exactOptional();
const namedTokens = z.literal(true).exactOptional();

/** Signing limits in a key configuration and in version 2 key generation proposals. */
export const limits = z.strictObject({
  messageBytes: messageBytes(LIMITS.largeMessageBytes),
  perMinute,
  namedTokens,
  policyProgram: z.literal(true).exactOptional(),
});
/** Signing limits in version 1 key generation proposals. */
export const limitsV1 = z.strictObject({
  messageBytes: messageBytes(LIMITS.signMessageBytes),
  perMinute,
  namedTokens,
});

const MAX_FORMAT_RULES = 16;
/** Maximum encoded size of all format rules of one key. */
const MAX_FORMAT_RULES_BYTES = 1_024;
const shortText = field.text(256);

/** The message formats that a key may sign; see `FormatRule`. */
export const allow = z
  .array(
    z.strictObject({
      form: shortText,
      limits: z.array(z.tuple([shortText, shortText]).readonly()).readonly(),
    }),
  )
  .min(1)
  .max(MAX_FORMAT_RULES)
  .refine(
    (rules) => encode(rules).length <= MAX_FORMAT_RULES_BYTES,
    `signing rules exceed ${MAX_FORMAT_RULES_BYTES} bytes`,
  )
  .readonly();

export const guard = z.strictObject({ approvals: z.int().min(0).max(ACCESS_LIMITS.approvals) });

export const CA_BYTES = {
  subject: 1_024,
  url: 272,
  keyIdentifier: 64,
  nameConstraints: 2_048,
} as const;

export const nameConstraints = z
  .array(field.text(CA_BYTES.nameConstraints).min(1))
  .min(1)
  .refine((all) => all.join().length <= CA_BYTES.nameConstraints, 'too many name constraints');

export const ca = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('ssh') }),
  z.strictObject({
    kind: z.literal('x509'),
    subject: field.bytesUpTo(CA_BYTES.subject),
    url: field.text(CA_BYTES.url).exactOptional(),
    root: field.bytes(32).exactOptional(),
    keyIdentifier: field.bytesUpTo(CA_BYTES.keyIdentifier).exactOptional(),
    nameConstraints: nameConstraints.exactOptional(),
  }),
]);

export const threshold = z.int().min(2).max(LIMITS.parties);
export const parties = z.array(party).min(2).max(LIMITS.parties);
export const requesters = z
  .array(field.peerId)
  .min(1)
  .max(LIMITS.requesters)
  .refine(sortedUnique, 'requesters must be sorted and unique');

/**
 * Checks that the parties are unique, in index order and at least as many as the threshold, and
 * that none has the role `observer`, which holds no shares.
 */
export function checkParties(
  config: Pick<z.infer<typeof shape>, 'threshold' | 'parties'>,
  issues: Pick<z.RefinementCtx, 'addIssue'>,
): void {
  const list = config.parties;
  const checks: readonly (readonly [boolean, string])[] = [
    [config.threshold > list.length, 'threshold exceeds the number of holders'],
    [list.some((entry, i) => entry.index !== i + 1), 'holders must be sorted by index'],
    [new Set(list.map(({ peerId }) => peerId)).size !== list.length, 'duplicate holder'],
    [list.some(({ role }) => role === 'observer'), 'an observer cannot hold a share'],
  ];
  for (const [failed, message] of checks) if (failed) issues.addIssue(message);
}

/** The fields of a key configuration. Copying, comparing and hashing all use this list. */
const fields = {
  threshold,
  parties,
  requesters,
  policy: z.enum(POLICIES),
  limits: limits.exactOptional(),
  allow: allow.exactOptional(),
  guard: guard.exactOptional(),
  ca: ca.exactOptional(),
} satisfies Record<keyof KeyConfig, z.ZodType>;
const shape = z.strictObject(fields);

/**
 * Rejects unknown fields. A configuration grants rights and is hashed again after decoding, so no
 * field may be silently dropped.
 */
export const keyConfigSchema: z.ZodType<KeyConfig> = shape.superRefine(checkParties);

const isConfigField = (name: string): boolean => Object.hasOwn(fields, name);

/**
 * Extracts a key's configuration. Empty `limits` are omitted, so that they hash like absent ones.
 */
export function keyConfigOf(key: KeyConfig): KeyConfig {
  const hasLimits = Object.keys(key.limits ?? {}).length > 0;
  const entries = Object.entries(key).filter(
    ([name, value]) =>
      isConfigField(name) && value !== undefined && (name !== 'limits' || hasLimits),
  );
  return Object.fromEntries(entries) as KeyConfig;
}

/** Returns a copy of `key` with its configuration replaced. */
export function withKeyConfig(key: KeyInfo, config: KeyConfig): KeyInfo {
  const rest = Object.entries(key).filter(([name]) => !isConfigField(name));
  return {
    ...(Object.fromEntries(rest) as Omit<KeyInfo, keyof KeyConfig>),
    ...keyConfigOf(config),
  };
}

/**
 * Returns the hash by which a key change identifies the configuration that it replaces. The hash
 * does not depend on the current shares, so a refresh does not invalidate the approvals that
 * operators have already signed.
 * @param changeNumber the sequence number of that change, counted from the key's creation.
 */
export const keyConfigHash = (changeNumber: number, config: KeyConfig): Uint8Array =>
  taggedHash('bzzz/key/terms/1', encode([changeNumber, keyConfigOf(config)]));

export const sameKeyConfig = (a: KeyConfig, b: KeyConfig): boolean =>
  equalBytes(keyConfigHash(0, a), keyConfigHash(0, b));

export const samePeers = (a: readonly PeerId[], b: readonly PeerId[]): boolean =>
  a.length === b.length && a.every((peer, i) => peer === b[i]);

type Holders = Pick<KeyInfo, 'threshold' | 'parties'>;

/** True if the threshold, the peers, their order and their roles are all equal. */
export const sameHolders = (a: Holders, b: Holders): boolean =>
  a.threshold === b.threshold &&
  a.parties.length === b.parties.length &&
  a.parties.every(({ peerId, role }, i) => {
    const other = b.parties[i];
    return other !== undefined && peerId === other.peerId && role === other.role;
  });

const sortedPeers = (list: KeyConfig['parties']): readonly PeerId[] =>
  list.map(({ peerId }) => peerId).sort(compareText);

/**
 * Returns the requesters after a reshare. If the requesters were exactly the old holders, they
 * become the new holders. Otherwise the list is unchanged.
 */
export const nextRequesters = (key: KeyConfig, next: KeyConfig['parties']): readonly PeerId[] =>
  samePeers(key.requesters, sortedPeers(key.parties)) ? sortedPeers(next) : key.requesters;
