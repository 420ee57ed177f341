/**
 * A holder consents to one change of a key at a time. Every change needs a majority of the holders,
 * so two changes with one number cannot both be agreed, unless a holder is faulty.
 *
 * A denial alone does not end a consent. A holder that has missed the denial can add its own consent
 * and apply the change, and it may have done so before the consent expired. A host therefore consents
 * to another change only after every other holder has received the denial, and has not applied the
 * first change. Holders that were removed from the cluster do not count.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Direct } from '../../base/ports.ts';
import type { RosterView } from '../../roster/types.ts';
import {
  type Consent,
  type DecodedChange,
  type Denial,
  persistentHolders,
} from '../certificate/consents.ts';
import { configHashAfter } from '../certificate/history.ts';
import type { Keyring } from '../keys/keyring.ts';
import { CHANGE_TOPIC, encodeChanges } from './wire.ts';

const TIMEOUT_MS = 5_000;

/** A consent that this host has signed. */
export interface OwnConsent {
  readonly change: DecodedChange;
  readonly consent: Consent;
}

export interface WithdrawalDeps {
  readonly keyring: Keyring;
  readonly direct: Direct;
  readonly roster: () => RosterView;
  readonly nameOf?: (peer: PeerId) => string;
  /** Adopts whatever a peer's state of a key proves, and returns the peer's configuration hash. */
  readonly compare: (keyId: KeyId, peer: PeerId, timeoutMs: number) => Promise<string | undefined>;
}

export const alreadyApproved = (name: string, { id }: DecodedChange): BzzzError =>
  new BzzzError('CONFLICT', `this host has already approved another change to key ${name}`, {
    why: 'a holder approves one change of a key at a time, so that two cannot both take effect',
    hint: `wait for that change, or withdraw the approval with \`bzzz session deny ${id.slice(0, 16)}\``,
  });

/**
 * Delivers a denial to the other holders, and to any other connected host. It succeeds if they all
 * confirm it, or if this host learns that the key has changed.
 * @throws PEER_UNREACHABLE; CONFLICT if a holder has applied the change, and cannot prove that it was
 * agreed.
 */
export async function confirmWithdrawal(
  { change, consent }: OwnConsent,
  denial: Denial,
  { keyring, direct, roster, compare, nameOf = String }: WithdrawalDeps,
): Promise<void> {
  const { keyId, body } = change;
  const { key, configHash, reshareEpoch } = keyring.get(keyId);
  // A host ignores the denial of a change that it does not know, so the consent comes with it.
  const message = encodeChanges([
    { body, consents: [consent.envelope], denials: [denial.envelope] },
  ]);
  const reports = new Map<PeerId, string | undefined>();
  // A peer that fails has no report.
  await Promise.allSettled(
    direct.connected().map(async (peer) => {
      await direct.request(peer, CHANGE_TOPIC, message, TIMEOUT_MS);
      reports.set(peer, await compare(keyId, peer, TIMEOUT_MS));
    }),
  );
  if (keyring.get(keyId).configHash !== configHash) return;

  const { members } = roster();
  // Once this host has signed the outcome of a reshare, a new holder can complete it alone.
  const next = reshareEpoch === null ? [] : persistentHolders(change.terms ?? key);
  const holders = [...new Set([...persistentHolders(key), ...next])].filter(
    (peer) => peer !== consent.by && members.has(peer),
  );
  const names = (peers: readonly PeerId[]): string => joinNames(peers.map((peer) => nameOf(peer)));
  const applied = holders.filter((peer) => reports.get(peer) === configHashAfter(change));
  if (applied.length > 0) {
    throw new BzzzError('CONFLICT', `an earlier change to key ${key.name} is not settled`, {
      why: `this host approved it, and it is in effect on ${names(applied)}`,
      hint: `compare the configurations with \`bzzz key show ${key.name}\`, and run \`bzzz key resolve\``,
    });
  }
  const waitingFor = holders.filter((peer) => !reports.has(peer));
  if (waitingFor.length === 0) return;
  throw new BzzzError('PEER_UNREACHABLE', `an earlier change to key ${key.name} is not settled`, {
    why: `this host approved it, and it may have taken effect on ${names(waitingFor)}`,
    hint: 'start the offline holders, or remove permanently lost hosts with `bzzz roster remove HOST`',
    details: { waitingFor },
  });
}
