/**
 * Retirement: nobody may use a key again. The decision is an agreed change (consents.ts) in the
 * key's certificate and cannot be undone. Every holder that learns of it refuses to sign from then
 * on. Shares stay on disk until each operator wipes them.
 *
 * In the first release a single requester could retire a key with one signed statement. Such
 * statements stay valid, and are still written for hosts of that release, which understand nothing
 * else.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Signer } from '../../base/ports.ts';
import type { KeyInfo } from '../types.ts';

/** Longest signed retirement statement, in bytes. */
export const RETIREMENT_BYTES = 2_048;

const schema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  keyEpoch: field.uint,
  /** Hash of the certificate of that epoch. */
  previous: field.bytes(32),
  /** The author's wall clock, for display only. */
  timeMs: field.uint,
});

/** The retirement of a key, and the host that declared it. */
export interface Retirement {
  readonly by: PeerId;
  readonly timeMs: number;
  /** The statement for hosts of the first release; undefined if this host has none. */
  readonly envelope: Uint8Array | undefined;
}

/** The data of a key that a retirement statement is checked against. */
export interface RetirableKey {
  readonly key: KeyInfo;
  readonly hash: Uint8Array;
  readonly history: readonly KeyInfo[];
  /** The proposer of the key generation. */
  readonly creator: PeerId;
}

/** Signature domain of retirements in one cluster. */
const retirementDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/retire/1`;

/** The key that a statement names, which {@link openRetirement} has yet to check. */
export const claimedKey = (envelope: Uint8Array, clusterId: ClusterId): KeyId =>
  read(envelope, clusterId).payload.keyId;

/** Whether a peer may retire a key: its creator and its requesters in any epoch may. */
export const mayRetire = ({ key, history, creator }: RetirableKey, peer: PeerId): boolean =>
  peer === creator || [key, ...history].some(({ requesters }) => requesters.includes(peer));

/** Signs a retirement statement. @throws REFUSED_BY_POLICY if this host may not retire the key. */
export function sealRetirement(
  known: RetirableKey,
  timeMs: number,
  clusterId: ClusterId,
  signer: Signer,
): Uint8Array {
  const { keyId, name, epoch } = known.key;
  if (!mayRetire(known, signer.peerId)) {
    throw new BzzzError('REFUSED_BY_POLICY', `${signer.peerId} may not retire key ${name}`, {
      hint: 'ask from a requester of the key, or from the host that made it',
      details: { rule: 'requester' },
    });
  }
  const statement = { v: 1, keyId, keyEpoch: epoch, previous: known.hash, timeMs };
  return signer.seal(retirementDomain(clusterId), encode(statement));
}

/**
 * Opens and checks a retirement statement.
 * @throws BAD_MESSAGE: signature, schema, another key or certificate, or an author without the
 * right.
 */
export function openRetirement(
  envelope: Uint8Array,
  known: RetirableKey,
  clusterId: ClusterId,
): Retirement {
  const { signer, payload } = read(envelope, clusterId);
  const { keyId, epoch, name } = known.key;
  const fits =
    payload.keyId === keyId &&
    (payload.keyEpoch !== epoch || equalBytes(payload.previous, known.hash)) &&
    mayRetire(known, signer);
  if (!fits) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${signer} may not retire key ${name}, or meant another certificate of it`,
    );
  }
  return { by: signer, timeMs: payload.timeMs, envelope: new Uint8Array(envelope) };
}

function read(envelope: Uint8Array, clusterId: ClusterId) {
  if (envelope.length > RETIREMENT_BYTES) {
    throw new BzzzError('BAD_MESSAGE', `a retirement is too long: ${envelope.length} bytes`);
  }
  const { signer, payload } = openEnvelope(retirementDomain(clusterId), envelope);
  return { signer, payload: decode('a retirement', schema, payload, RETIREMENT_BYTES) };
}

interface UsableKey {
  readonly key: KeyInfo;
  readonly retirement: Retirement | undefined;
  readonly isRestored: boolean;
}

/** @throws REFUSED_BY_POLICY while the state of a key comes from a backup and may be out of date. */
export function checkConfirmed({ key: { name, threshold }, isRestored }: UsableKey): void {
  if (!isRestored) return;
  throw new BzzzError('REFUSED_BY_POLICY', `key ${name} was restored from a backup on this host`, {
    why: `its rules may have changed since, so it waits until ${threshold} other holders confirm them`,
    hint: `start the other holders, or check \`bzzz key show ${name}\` and run: bzzz key start ${name}`,
    details: { rule: 'stopped' },
  });
}

/**
 * Checks that a key may be used on this host.
 * @param stops the keys that this host's operator has stopped.
 * @throws REFUSED_BY_POLICY if the key is retired, or stopped or unconfirmed on this host.
 */
export function checkInUse(entry: UsableKey, stops: { isStopped(keyId: KeyId): boolean }): void {
  const {
    key: { name, keyId },
    retirement,
  } = entry;
  if (retirement !== undefined) {
    throw new BzzzError('REFUSED_BY_POLICY', `key ${name} was retired by ${retirement.by}`, {
      why: `on ${new Date(retirement.timeMs).toISOString()}; this cannot be taken back`,
      hint: 'make a new key',
      details: { rule: 'retired', by: retirement.by },
    });
  }
  checkConfirmed(entry);
  if (!stops.isStopped(keyId)) return;
  throw new BzzzError('REFUSED_BY_POLICY', `key ${name} is stopped on this host`, {
    why: 'its operator stopped it, or asked for its end; other hosts may use it',
    hint: `to use it again here, type on this host: bzzz key start ${name}`,
    details: { rule: 'stopped' },
  });
}
