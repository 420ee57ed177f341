/**
 * Changes to a key's configuration (its holders, threshold and rules), and the signed votes that
 * operators cast on them: consents and denials. `mpc/changes` collects the votes. An agreed change
 * is stored with its consents in the key's certificate (its signed public record), so that any host
 * can verify the change.
 *
 * A change contains the hash of the old configuration and the complete new configuration. It does
 * not say who asked for it, so the same request made on two hosts is one change. It is agreed once
 * the operators of *t* persistent holders (hosts that store a share on disk) have consented, where
 * the threshold *t* and the holders are those of the old configuration. With a smaller quorum,
 * fewer than *t* hosts could take over the key. A host also waits for a majority of the holders
 * (changes/pending-change.ts), but the certificate records only *t* consents.
 *
 * A consent refers to the configuration and not to the current shares, so a refresh does not
 * invalidate it. A dealer's signature on the result of a reshare cannot replace a consent, because
 * valid links exist that dealers signed without asking their operators (legacy/histories.ts).
 * @module
 */
import { z } from 'zod';
import type { ChangeId, ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes, taggedHashHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Signer } from '../../base/ports.ts';
import { keyConfigHash, keyConfigOf, keyConfigSchema } from '../key-config.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';

/**
 * Maximum size of an encoded change. Enough for 16 holders and 64 requesters (hosts that may
 * request signatures).
 */
export const MAX_CHANGE_BYTES = 16_384;
/** Maximum size of a signed consent or denial. */
export const MAX_VOTE_BYTES = 1_024;
/** A consent is valid for one day. */
export const CONSENT_TTL_MS = 86_400_000;

/** Maximum clock skew tolerated between two hosts: one hour. */
export const CLOCK_TOLERANCE_MS = 3_600_000;

/** A change to a key's configuration. The field names are part of the wire format. */
export interface KeyChange {
  readonly v: 1;
  readonly keyId: KeyId;
  /** Sequence number among the key's agreed changes, starting at 1. */
  readonly number: number;
  /** Hash of `number` and the configuration that this change replaces. */
  readonly before: Uint8Array;
  /** The new configuration, or null to retire the key. `terms` is the wire name. */
  readonly terms: KeyConfig | null;
}

/** A decoded change, with its encoding (`body`) and the hash of the encoding (`id`). */
export interface DecodedChange extends KeyChange {
  readonly id: ChangeId;
  readonly body: Uint8Array;
}

/** An agreed change as it is stored in a certificate. */
export interface AgreedChange {
  readonly body: Uint8Array;
  /** Signed envelopes. */
  readonly consents: readonly Uint8Array[];
  /** Only for a change of holders in a compacted certificate (compaction.ts). */
  readonly confirmations?: readonly Uint8Array[];
}

/** An operator's signed approval of a change. */
export interface Consent {
  readonly by: PeerId;
  readonly change: ChangeId;
  /** Time of signing, by the author's wall clock. */
  readonly timeMs: number;
  /** Expiry time. After this time, no host uses the consent to start applying the change. */
  readonly untilMs: number;
  readonly envelope: Uint8Array;
}

/** An operator's signed rejection of a change. */
export interface Denial {
  readonly by: PeerId;
  readonly change: ChangeId;
  /** Time of signing, by the author's wall clock. A host's later vote replaces its earlier one. */
  readonly timeMs: number;
  readonly reason: string;
  readonly envelope: Uint8Array;
}

const changeSchema: z.ZodType<KeyChange> = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  number: z.int().min(1),
  before: field.bytes(32),
  terms: keyConfigSchema.nullable(),
});

const consentSchema = z
  .strictObject({
    v: z.literal(1),
    change: field.hash<ChangeId>(),
    timeMs: field.uint,
    untilMs: field.uint,
  })
  .refine(
    ({ timeMs, untilMs }) => untilMs - timeMs <= CONSENT_TTL_MS,
    'consent validity period is too long',
  );

/** Maximum length of a denial's reason, in characters. Longer reasons are truncated. */
const MAX_REASON_LENGTH = 200;
const denialSchema = z.strictObject({
  v: z.literal(1),
  change: field.hash<ChangeId>(),
  timeMs: field.uint,
  reason: field.text(MAX_REASON_LENGTH),
});

const consentDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/consent/1`;
const denialDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/denial/1`;

/**
 * Creates the next change for a key.
 * @param number the number of changes agreed so far.
 */
export function createChange(
  key: KeyInfo,
  number: number,
  config: KeyConfig | null,
): DecodedChange {
  const body = encode({
    v: 1,
    keyId: key.keyId,
    number: number + 1,
    before: keyConfigHash(number + 1, key),
    terms: config === null ? null : keyConfigOf(config),
  });
  return decodeChange(body);
}

/**
 * Decodes a change and computes its id.
 * @throws BAD_MESSAGE.
 */
export function decodeChange(body: Uint8Array): DecodedChange {
  const change = decode('key change', changeSchema, body, MAX_CHANGE_BYTES);
  const id = taggedHashHex('bzzz/key/change/1', body) as ChangeId;
  return { ...change, id, body: new Uint8Array(body) };
}

/**
 * Whether a change applies to exactly this key and configuration, after `number` earlier changes.
 */
export const appliesTo = (
  change: KeyChange,
  keyId: KeyId,
  number: number,
  config: KeyConfig,
): boolean =>
  change.keyId === keyId &&
  change.number === number + 1 &&
  equalBytes(change.before, keyConfigHash(number + 1, config));

/** Signs a consent on behalf of this host's operator. */
export function signConsent(
  change: ChangeId,
  timeMs: number,
  clusterId: ClusterId,
  signer: Signer,
  untilMs: number = timeMs + CONSENT_TTL_MS,
): Consent {
  const consent = { change, timeMs, untilMs };
  const envelope = signer.seal(consentDomain(clusterId), encode({ v: 1, ...consent }));
  return { ...consent, by: signer.peerId, envelope };
}

/** Signs a denial on behalf of this host's operator. */
export function signDenial(
  { change, timeMs, reason }: Pick<Denial, 'change' | 'timeMs' | 'reason'>,
  clusterId: ClusterId,
  signer: Signer,
): Denial {
  const denial = { change, timeMs, reason: reason.slice(0, MAX_REASON_LENGTH) };
  const envelope = signer.seal(denialDomain(clusterId), encode({ v: 1, ...denial }));
  return { ...denial, by: signer.peerId, envelope };
}

type Open = (domain: string, envelope: Uint8Array) => OpenedEnvelope;

/**
 * Verifies and decodes a signed consent.
 * @throws BAD_MESSAGE.
 */
export function openConsent(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: Open = openEnvelope,
): Consent {
  const { signer, payload } = open(consentDomain(clusterId), checkVoteSize(envelope));
  const { change, timeMs, untilMs } = decode('consent', consentSchema, payload, MAX_VOTE_BYTES);
  return { by: signer, change, timeMs, untilMs, envelope: new Uint8Array(envelope) };
}

/**
 * Verifies and decodes a signed denial.
 * @throws BAD_MESSAGE.
 */
export function openDenial(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: Open = openEnvelope,
): Denial {
  const { signer, payload } = open(denialDomain(clusterId), checkVoteSize(envelope));
  const { change, timeMs, reason } = decode('denial', denialSchema, payload, MAX_VOTE_BYTES);
  return { by: signer, change, timeMs, reason, envelope: new Uint8Array(envelope) };
}

function checkVoteSize(envelope: Uint8Array): Uint8Array {
  if (envelope.length <= MAX_VOTE_BYTES) return envelope;
  throw new BzzzError('BAD_MESSAGE', `vote on a key change is too large: ${envelope.length} bytes`);
}

/** Returns the persistent holders. Only their operators vote on a change to this configuration. */
export const persistentHolders = ({ parties }: Pick<KeyConfig, 'parties'>): readonly PeerId[] =>
  parties.flatMap(({ peerId, role }) => (role === 'persistent' ? [peerId] : []));

/** Whether a peer may propose a change. Only persistent holders and requesters may. */
export const mayProposeChange = (
  config: Pick<KeyConfig, 'parties' | 'requesters'>,
  peer: PeerId,
): boolean => persistentHolders(config).includes(peer) || config.requesters.includes(peer);

/**
 * Selects exactly *t* consents to a change, one per holder, preferring those that expire last.
 * Ignores duplicates and consents from hosts that are not persistent holders.
 * @param replaced the configuration that the change replaces. It determines *t* and the holders.
 * @returns undefined if there are too few consents.
 * @throws BAD_MESSAGE for a malformed or forged consent.
 */
export function selectQuorum(
  change: DecodedChange,
  envelopes: readonly Uint8Array[],
  replaced: KeyConfig,
  clusterId: ClusterId,
  open?: Open,
): readonly Consent[] | undefined {
  const holders = persistentHolders(replaced);
  const valid = envelopes
    .map((envelope) => openConsent(envelope, clusterId, open))
    .filter((consent) => consent.change === change.id && holders.includes(consent.by));
  const latest = new Map(
    valid.toSorted((a, b) => a.untilMs - b.untilMs).map((consent) => [consent.by, consent]),
  );
  const chosen = [...latest.values()]
    .toSorted((a, b) => b.untilMs - a.untilMs)
    .slice(0, replaced.threshold);
  if (chosen.length < replaced.threshold) return undefined;
  return valid.filter((consent) => chosen.includes(consent));
}
