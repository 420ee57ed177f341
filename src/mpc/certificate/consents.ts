/**
 * Changes of a key's terms, and the signed answers of operators: consents and denials. `changes/`
 * collects the answers; the certificate of the key stores an agreed change with its consents, so
 * that everybody can check them.
 *
 * A change names the terms that it replaces and the new ones, but not its requester. So the same
 * request on two hosts is one change. It is agreed once the operators of as many persistent holders
 * as the threshold have consented. The holders and the threshold are those of the terms that it
 * replaces.
 *
 * Fewer consents could take over a key that its threshold protects. A consent names the terms and
 * not the epoch, so that a refresh does not void it. The dealers' statements are no substitute:
 * hosts of the first release make them without asking their operator.
 * @module
 */
import { z } from 'zod';
import type { ChangeId, ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes, taggedHash, toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Signer } from '../../base/ports.ts';
import { keyConfigHash, keyConfigOf, keyConfigSchema } from '../key-config.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';

/** Longest encoded change, in bytes; enough for 16 parties and 64 requesters. */
export const CHANGE_BYTES = 16_384;
/** Longest signed consent or denial, in bytes. */
export const ANSWER_BYTES = 1_024;
/** Validity of a consent, in ms: one day. */
export const CONSENT_MS = 86_400_000;

/** Largest accepted difference between the clocks of two hosts, in ms: one hour. */
export const CLOCK_TOLERANCE_MS = 3_600_000;

/** A change of a key's terms. */
export interface KeyChange {
  readonly v: 1;
  readonly keyId: KeyId;
  /** Counts the agreed changes of the key, from 1. */
  readonly number: number;
  /** {@link keyConfigHash} of `number` and the replaced terms. */
  readonly before: Uint8Array;
  /** The new terms; null retires the key. */
  readonly terms: KeyConfig | null;
}

/** A decoded change, with its encoding and the hash of that. */
export interface OpenChange extends KeyChange {
  readonly id: ChangeId;
  readonly body: Uint8Array;
}

/** An agreed change, as a certificate stores it. */
export interface AgreedChange {
  readonly body: Uint8Array;
  /** Signed envelopes. */
  readonly consents: readonly Uint8Array[];
}

/** An operator's signed yes. */
export interface Consent {
  readonly by: PeerId;
  readonly change: ChangeId;
  /** When it was signed, by the author's wall clock. */
  readonly timeMs: number;
  /** When it expires. After that no host starts to apply the change because of it. */
  readonly untilMs: number;
  readonly envelope: Uint8Array;
}

/** An operator's signed no. */
export interface Denial {
  readonly by: PeerId;
  readonly change: ChangeId;
  /**
   * When it was signed, by the author's wall clock. The later answer of a host replaces earlier.
   */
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
  .refine(({ timeMs, untilMs }) => untilMs - timeMs <= CONSENT_MS, 'it holds for too long');

/** Longest reason for a denial, in characters; longer ones are cut. */
const REASON_LENGTH = 200;
const denialSchema = z.strictObject({
  v: z.literal(1),
  change: field.hash<ChangeId>(),
  timeMs: field.uint,
  reason: field.text(REASON_LENGTH),
});

const consentDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/consent/1`;
const denialDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/denial/1`;

/** Creates the next change of a key. @param number of agreed changes so far. */
export function planChangeOf(key: KeyInfo, number: number, terms: KeyConfig | null): OpenChange {
  const body = encode({
    v: 1,
    keyId: key.keyId,
    number: number + 1,
    before: keyConfigHash(number + 1, key),
    terms: terms === null ? null : keyConfigOf(terms),
  });
  return openChange(body);
}

/** Decodes a change. @throws BAD_MESSAGE. */
export function openChange(body: Uint8Array): OpenChange {
  const change = decode('change of a key', changeSchema, body, CHANGE_BYTES);
  const id = toHex(taggedHash('bzzz/key/change/1', body)) as ChangeId;
  return { ...change, id, body: new Uint8Array(body) };
}

/** Whether a change replaces exactly these terms. */
export const replacesTerms = (
  change: KeyChange,
  keyId: KeyId,
  number: number,
  terms: KeyConfig,
): boolean =>
  change.keyId === keyId &&
  change.number === number + 1 &&
  equalBytes(change.before, keyConfigHash(number + 1, terms));

/** Signs the consent of this host's operator. */
export function sealConsent(
  change: ChangeId,
  timeMs: number,
  clusterId: ClusterId,
  signer: Signer,
): Consent {
  const consent = { change, timeMs, untilMs: timeMs + CONSENT_MS };
  const envelope = signer.seal(consentDomain(clusterId), encode({ v: 1, ...consent }));
  return { ...consent, by: signer.peerId, envelope };
}

/** Signs the denial of this host's operator. */
export function sealDenial(
  { change, timeMs, reason }: Pick<Denial, 'change' | 'timeMs' | 'reason'>,
  clusterId: ClusterId,
  signer: Signer,
): Denial {
  const denial = { change, timeMs, reason: reason.slice(0, REASON_LENGTH) };
  const envelope = signer.seal(denialDomain(clusterId), encode({ v: 1, ...denial }));
  return { ...denial, by: signer.peerId, envelope };
}

type Open = (domain: string, envelope: Uint8Array) => OpenedEnvelope;

/** Opens a signed consent. @throws BAD_MESSAGE. */
export function openConsent(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: Open = openEnvelope,
): Consent {
  const { signer, payload } = open(consentDomain(clusterId), limited(envelope));
  const { change, timeMs, untilMs } = decode('consent', consentSchema, payload, ANSWER_BYTES);
  return { by: signer, change, timeMs, untilMs, envelope: new Uint8Array(envelope) };
}

/** Opens a signed denial. @throws BAD_MESSAGE. */
export function openDenial(
  envelope: Uint8Array,
  clusterId: ClusterId,
  open: Open = openEnvelope,
): Denial {
  const { signer, payload } = open(denialDomain(clusterId), limited(envelope));
  const { change, timeMs, reason } = decode('denial', denialSchema, payload, ANSWER_BYTES);
  return { by: signer, change, timeMs, reason, envelope: new Uint8Array(envelope) };
}

function limited(envelope: Uint8Array): Uint8Array {
  if (envelope.length <= ANSWER_BYTES) return envelope;
  throw new BzzzError(
    'BAD_MESSAGE',
    `an answer to the change of a key is too long: ${envelope.length} bytes`,
  );
}

/** The holders whose operators decide about a change of these terms: the persistent ones. */
export const electorate = ({ parties }: Pick<KeyConfig, 'parties'>): readonly PeerId[] =>
  parties.flatMap(({ peerId, role }) => (role === 'persistent' ? [peerId] : []));

/** Whether a peer may propose a change: persistent holders and requesters may. */
export const mayAskFor = (
  terms: Pick<KeyConfig, 'parties' | 'requesters'>,
  peer: PeerId,
): boolean => electorate(terms).includes(peer) || terms.requesters.includes(peer);

/**
 * Picks exactly a threshold of consents to a change, one per holder, preferring those that expire
 * last. Duplicates and the consents of other hosts are ignored.
 * @param replaced the terms that the change replaces.
 * @returns undefined if there are too few. @throws BAD_MESSAGE for a malformed or forged consent.
 */
export function quorumOf(
  change: OpenChange,
  envelopes: readonly Uint8Array[],
  replaced: KeyConfig,
  clusterId: ClusterId,
  open?: Open,
): readonly Consent[] | undefined {
  const holders = electorate(replaced);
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
