/**
 * The first step of `key recover`: asks every participant for its inventory, chooses the link to
 * recover from, and derives the plan (certificate/recovery.ts). It gives no consent.
 *
 * The participants must prove their shares of that link. Former holders can forge a link, and deal
 * from it without any share if fewer than a threshold of the receivers are honest. A threshold of
 * proofs takes the private key or an honest holder, which checks the plan against its own history.
 * @module
 */

import type { KeyId, PeerId } from '../../../base/brands.ts';
import { compareText, equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import { checkRecoveryFits } from '../../certificate/capacity.ts';
import { persistentHolders } from '../../certificate/consents.ts';
import { encodeParts } from '../../certificate/encoding.ts';
import { configHash, currentLink, type KeyHistory, keyOf } from '../../certificate/history.ts';
import { checkPlan, planRecovery, type RecoveryPlan } from '../../certificate/recovery.ts';
import { sameKeyConfig } from '../../key-config.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import { type LinkRef, linkId } from '../../keys/links.ts';
import { hasFlag } from '../../proposal.ts';
import { newestQuorum } from '../../redundancy/assessment.ts';
import { NONCE_BYTES } from '../../redundancy/receipt.ts';
import type { KeyInfo } from '../../types.ts';
import type { ProtocolContext } from '../context.ts';
import {
  type EncodedState,
  type Inventory,
  type InventoryRequest,
  inventoryDigest,
} from './recovery-wire.ts';

/** Each participant's inventory, starting with this host's. */
export type Inventories = ReadonlyMap<PeerId, Inventory>;

export interface Survey {
  /** This host's state, against which the plan was checked. */
  readonly entry: KeyEntry;
  readonly plan: RecoveryPlan;
  /** The participants that have a share of the plan's source link, sorted. */
  readonly sources: readonly PeerId[];
  /** Whether all participants already use the result of a recovery with this configuration. */
  readonly isDone: boolean;
}

export interface SurveyPorts {
  inventories(request?: InventoryRequest): Promise<Inventories>;
  /** This host's states at the links of which it has a share. */
  ownStates(): Promise<readonly KeyHistory[]>;
}

export const encodeState = (state: KeyHistory): EncodedState => ({
  certificate: encodeParts(state),
  configHash: configHash(state),
});

const holdersOf = (link: LinkRef, inventories: Inventories): readonly PeerId[] =>
  [...inventories]
    .filter(([, { shares }]) => shares.some(({ sid }) => sid === link.sid))
    .map(([peer]) => peer);

/**
 * Returns the newest link of which the participants claim a threshold of shares.
 * @throws REFUSED_BY_POLICY if the key is retired; INSUFFICIENT_PARTIES.
 */
function chooseSource({ name }: KeyInfo, inventories: Inventories): LinkRef {
  for (const [peer, { isRetired }] of inventories) if (isRetired) throw retiredOn(peer, name);
  const source = newestQuorum([...inventories.values()], ({ shares }) => [
    ...new Map(shares.map((link) => [link.sid, link])).values(),
  ]);
  if (source !== undefined) return source.link;
  const shares = [...inventories].map(([peerId, inventory]) => ({
    peerId,
    epochs: inventory.shares.map(({ epoch }) => epoch),
  }));
  const held = shares.map(({ peerId, epochs }) =>
    epochs.length === 0 ? `${peerId} has no share` : `${peerId} has epoch ${epochs.join(' and ')}`,
  );
  throw new BzzzError(
    'INSUFFICIENT_PARTIES',
    `the participants do not have enough shares of any one epoch of key ${name}`,
    {
      why: `shares of different epochs cannot be combined: ${held.join(', ')}`,
      hint: 'add another holder to --participants, or run the command with --from FILE on each host that has a backup or snapshot of a matching epoch; each host keeps those shares for an hour, and this error repeats until there are enough',
      details: { shares },
    },
  );
}

const retiredOn = (peer: PeerId, name: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `key ${name} cannot be recovered, because it is retired`, {
    why: `${peer} reports a retirement, which is permanent`,
    hint: 'if the operators never retired the key, leave that host out of --participants; otherwise create a new key',
    details: { rule: 'retired' },
  });

const unverifiable = (peer: PeerId, name: string): BzzzError =>
  new BzzzError('CONFLICT', `cannot verify what ${peer} reports about key ${name}`, {
    hint: 'run the command again; if this persists, leave that host out of --participants',
  });

/**
 * @throws the errors of {@link chooseSource} and `checkPlan`; CONFLICT if a participant's report
 * does not verify; TOO_LARGE; PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE.
 */
export async function survey(
  keyId: KeyId,
  ports: SurveyPorts,
  { self, deps, clusterId }: ProtocolContext,
): Promise<Survey> {
  const { keyring, suites } = deps;
  const { key } = keyring.get(keyId);
  const link = chooseSource(key, await ports.inventories());
  const nonce = deps.random.bytes(NONCE_BYTES);
  const inventories = await ports.inventories({ keyId, link: link.sid, nonce });
  const own = (await ports.ownStates()).find((state) => keyOf(state).sid === link.sid);
  const entry = keyring.get(keyId);

  const open = (peer: PeerId, encoded: EncodedState | null | undefined): KeyHistory => {
    if (!encoded) throw unverifiable(peer, key.name);
    const state =
      [entry.state, own].find((one) => one && equalBytes(encodeParts(one), encoded.certificate)) ??
      keyring.claimed(encoded.certificate, encoded.configHash);
    if (state === undefined || keyOf(state).keyId !== keyId) throw unverifiable(peer, key.name);
    if (state.retired !== undefined) throw retiredOn(peer, key.name);
    return state;
  };
  const sources = holdersOf(link, inventories);
  const states = [...inventories].map(([peer, inventory]) => {
    const current = open(peer, inventory.current);
    if (!sources.includes(peer)) return { peer, current, source: undefined };
    const source = open(peer, inventory.source);
    const isHeld =
      linkId(keyOf(source)) === linkId(link) && persistentHolders(source.config).includes(peer);
    if (!isHeld) throw unverifiable(peer, key.name);
    return { peer, current, source };
  });
  if (sources.length < link.threshold) throw changedSinceReview(key);

  const historyDeps = { clusterId, suites };
  const plan = planRecovery(states, historyDeps);
  // All proofs must be for the plan's link, because forged links can have the same session id.
  const { parties, verifyingShares } = keyOf(plan.base);
  const isProven = (peer: PeerId): boolean => {
    const index = parties.find(({ peerId }) => peerId === peer)?.index ?? 0;
    const [point, proof] = [verifyingShares[index - 1], inventories.get(peer)?.proof];
    if (point === undefined || proof === undefined) return false;
    const digest = inventoryDigest({ clusterId, asker: self, nonce }, plan.base, index);
    return suiteOf(key.suite, suites).verifyShareProof(point, digest, proof);
  };
  for (const peer of sources) if (!isProven(peer)) throw unverifiable(peer, key.name);
  checkPlan(plan, entry.state, own, historyDeps);
  const isDone =
    hasFlag(currentLink(plan.base).signed.proposal, 'recover') &&
    sameKeyConfig(plan.config, entry.key) &&
    sources.length === inventories.size &&
    states.every(
      ({ current }) => configHash(current) === entry.configHash && keyOf(current).sid === link.sid,
    ) &&
    [...inventories.values()].every(({ isUsable }) => isUsable);
  if (!isDone) checkRecoveryFits(plan);
  return { entry, plan, sources: sources.toSorted(compareText), isDone };
}

export const changedSinceReview = ({ name }: KeyInfo, details: { rule?: 'plan' } = {}): BzzzError =>
  new BzzzError('CONFLICT', `key ${name} has changed since its recovery was reviewed`, {
    hint: 'run `bzzz key recover` again on every participant',
    details,
  });
