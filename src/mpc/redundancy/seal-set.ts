/**
 * Seal sets and host seals: their encoding and verification. A seal is a share encrypted to its
 * holder's recovery key. Anyone can encrypt to that key, so each seal is authenticated by the share
 * proof of the receipt that contains it. None of this needs a daemon.
 * @module
 */

import { z } from 'zod';
import type { PeerId, SessionId } from '../../base/brands.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { messageCodec } from '../../base/rpc.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { isPortable } from '../certificate/certificate.ts';
import { type HistoryDeps, reopenHistory } from '../certificate/history.ts';
import { keyConfigSchema, sameHolders } from '../key-config.ts';
import { createEntry, type KeyEntry } from '../keys/key-entry.ts';
import { matchesLink } from '../keys/links.ts';
import { copyShare } from '../keys/sharefile.ts';
import type { RecoveryKey } from '../protection/recovery-key.ts';
import { ageSealer, openSeal, type Sealer } from '../protection/seal.ts';
import type { KeyConfig } from '../types.ts';
import {
  type ClaimedSeal,
  claimCodec,
  hasValidProof,
  recipientSchema,
  requiredHolders,
  type SignedReceipt,
  signedReceiptSchema,
} from './receipt.ts';

/** A state of a key, with receipts for its link. A whole set has the seal of every holder. */
export interface SealSet {
  readonly certificate: Uint8Array;
  readonly config: KeyConfig;
  readonly receipts: readonly SignedReceipt[];
}

const SEAL_SET_BYTES = 3 * LIMITS.recordBytes;
export const sealSetSchema: z.ZodType<SealSet> = wireObject({
  certificate: field.bytesUpTo(LIMITS.recordBytes),
  config: keyConfigSchema,
  receipts: z.array(signedReceiptSchema).max(LIMITS.parties),
});
export const sealSetCodec = messageCodec('seal set', sealSetSchema, SEAL_SET_BYTES);

/** A receipt with a seal, decoded. */
export interface HolderSeal extends ClaimedSeal {
  readonly holder: PeerId;
  readonly link: SessionId;
  /** The holder's configuration hash when it signed the receipt. */
  readonly config: string;
  readonly receipt: SignedReceipt;
}

const invalid = (why: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `invalid seal set: ${why}`);

/**
 * Decodes a receipt without verifying it.
 * @throws BAD_MESSAGE.
 */
export function sealIn(receipt: SignedReceipt): HolderSeal {
  const { state, sealed } = claimCodec.decode(receipt.claim);
  if (state === null || sealed === undefined)
    throw invalid(`the receipt of ${receipt.holder} has no seal`);
  return { ...sealed, ...state, holder: receipt.holder, receipt };
}

export const createSet = (entry: KeyEntry, seals: readonly HolderSeal[]): SealSet => ({
  certificate: entry.certificate,
  config: entry.state.config,
  receipts: seals.map(({ receipt }) => receipt),
});

export interface SetDeps extends HistoryDeps {
  readonly sealer?: Sealer;
}

export interface VerifiedSet {
  readonly set: SealSet;
  readonly entry: KeyEntry;
  /** A threshold of seals can restore the key, and their proofs show that the link is genuine. */
  readonly seals: readonly HolderSeal[];
  readonly missing: readonly PeerId[];
  /** The holders whose receipts also name the configuration. A threshold of them proves the rules. */
  readonly confirmedBy: readonly PeerId[];
}

/**
 * Verifies the links and every receipt. The set need not be whole.
 * @throws BAD_MESSAGE.
 */
export function verifySealSet(set: SealSet, deps: SetDeps): VerifiedSet {
  const state = reopenHistory(set.certificate, set.config, deps);
  const entry = createEntry(state, {
    knownSinceMs: 0,
    sinceMs: 0,
    createdAtMs: null,
    reshareEpoch: null,
    isShadowed: false,
    isRestored: false,
    isPortable: isPortable(state, deps),
    retirement: undefined,
  });
  const { key, configHash } = entry;
  if (!sameHolders(set.config, key))
    throw invalid(`the configuration of key ${key.name} does not match its shares`);
  const missing = new Set(requiredHolders(key));
  const seals = set.receipts.map((receipt) => {
    const seal = sealIn(receipt);
    if (missing.delete(seal.holder) && seal.link === key.sid && hasValidProof(receipt, entry, deps))
      return seal;
    throw invalid(`the receipt of ${seal.holder} for key ${key.name} is forged or repeated`);
  });
  const confirmedBy = seals.flatMap(({ holder, config }) => (config === configHash ? holder : []));
  return { set, entry, seals, missing: [...missing], confirmedBy };
}

/**
 * Decrypts and verifies a holder's share. The caller wipes it. The seal is chosen by its holder,
 * because a faulty holder can name another host's recipient in its own receipt.
 * @returns undefined if the holder has sealed nothing to that recovery key.
 * @throws SHARE_CORRUPT, or the errors of `openSeal`, if the holder sealed something else.
 */
export async function openOwnSeal(
  { entry, seals }: VerifiedSet,
  holder: PeerId,
  recoveryKey: RecoveryKey,
  { suites, sealer = ageSealer }: Partial<SetDeps> = {},
): Promise<{ entry: KeyEntry; share: KeyShare } | undefined> {
  const own = seals.find((seal) => seal.holder === holder);
  if (own?.recipient !== recoveryKey.recipient) return undefined;
  const { key } = entry;
  const { share } = await openSeal(sealer, recoveryKey, own.seal);
  using _owned = share.signingShare;
  if (matchesLink(share, key, suiteOf(key.suite, suites), holder))
    return { entry, share: copyShare(share) };
  throw new BzzzError('SHARE_CORRUPT', `a seal of key ${key.name} contains an invalid share`, {
    why: `${holder} sealed something other than its share`,
    hint: `restore the other holders instead, or use their recovery keys ${OFF_CLUSTER}`,
  });
}

/** A host's identity, TLS key, recovery list and tokens, encrypted to its recovery key. */
export interface HostSeal {
  readonly host: PeerId;
  readonly recipient: string;
  readonly seal: Uint8Array;
}

export const hostSealSchema: z.ZodType<HostSeal> = wireObject({
  host: field.peerId,
  recipient: recipientSchema,
  seal: field.bytesUpTo(LIMITS.hostStateBytes + 4_096),
});
export const hostSealCodec = messageCodec('host seal', hostSealSchema, LIMITS.directFrameBytes);

export const hostSealHash = ({ host, recipient, seal }: HostSeal): string =>
  taggedHashHex('bzzz/host-seal/1', host, recipient, seal);

/**
 * Checks host seals against the receipts in a snapshot. The receipts of all keys must agree, because
 * a thief with identity keys can forge a further key, and sign its receipts.
 */
export class HostSealCheck {
  readonly #claims = new Map<PeerId, { name: string; hostSeals: readonly string[] }[]>();

  /** @param sets the sets of one key that is not retired, with the current link first. */
  add(sets: readonly VerifiedSet[]): void {
    const key = sets[0]?.entry.key;
    if (key === undefined) return;
    const all = sets.flatMap(({ seals }) => seals);
    for (const { peerId } of key.parties) {
      const newest = all.find(({ holder }) => holder === peerId);
      if (newest === undefined) continue;
      const claims = this.#claims.get(peerId) ?? [];
      claims.push({ name: key.name, hostSeals: newest.hostSeals });
      this.#claims.set(peerId, claims);
    }
  }

  /** A host without receipts is `unproven`. `disputedBy` names the keys whose receipts disagree. */
  of(seal: HostSeal): { state: 'proven' | 'unproven' | 'disputed'; disputedBy: string[] } {
    const hash = hostSealHash(seal);
    const claims = this.#claims.get(seal.host) ?? [];
    const disputedBy = claims.flatMap((one) => (one.hostSeals.includes(hash) ? [] : one.name));
    if (disputedBy.length > 0) return { state: 'disputed', disputedBy };
    return { state: claims.length > 0 ? 'proven' : 'unproven', disputedBy };
  }

  /** Whether a receipt names a newer seal of the same host. */
  isOutdated(seal: HostSeal): boolean {
    const hash = hostSealHash(seal);
    return (this.#claims.get(seal.host) ?? []).some(({ hostSeals }) => hostSeals.indexOf(hash) > 0);
  }
}
