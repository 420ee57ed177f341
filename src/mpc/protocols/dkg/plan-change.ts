/**
 * Plans proposals for a key that exists: its next epoch, or the repair of a lost share.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { ChangeKeyRequest, RepairKeyRequest } from '../../api/requests.ts';
import { reshareCommand, WITHOUT_REPAIR } from '../../keys/key-age.ts';
import type { KeyEntry } from '../../keys/keyring.ts';
import { dkgParticipants } from '../../proposal.ts';
import { tooFewHolders } from '../../request-errors.ts';
import {
  keyTerms,
  membership,
  type Plan,
  proposalHead,
  sealPlan,
  withLink,
} from '../../runtime/plan.ts';
import type { PartyDeps, PartyOptions } from '../../runtime/ports.ts';
import { connectedPeers } from '../../runtime/presence.ts';
import { checkParticipants } from '../../selection.ts';
import type { KeyInfo, Party, RepairProposal, ReshareProposal } from '../../types.ts';
import { planReshare } from './machine/reshare-plan.ts';

/**
 * Checks a request for new shares, and chooses the parties and dealers.
 * @param without `unfit` must not deal; `away` count as not connected.
 * @throws what `checkParticipants` and `planReshare` throw; BAD_REQUEST for a time-out.
 */
export function planChange(
  request: ChangeKeyRequest,
  { key, hash }: KeyEntry,
  without: { readonly unfit: ReadonlySet<PeerId>; readonly away: ReadonlySet<PeerId> },
  options: PartyOptions,
  deps: PartyDeps,
): Plan<ReshareProposal> {
  const { pool } = deps;
  const { participants, threshold = key.threshold } = request;
  const here = connectedPeers(deps);
  const member = membership(deps.roster());
  const parties =
    participants === undefined
      ? key.parties
      : checkParticipants(participants, key.suite, pool, member);
  const present = (peer: PeerId): boolean =>
    here.has(peer) && member(peer) && !without.away.has(peer);
  const absent = parties.filter(({ peerId }) => !present(peerId));
  if (absent.length > 0) {
    const missing = absent.map(({ peerId }) => peerId);
    const have = parties.length - absent.length;
    throw tooFewHolders(`${counted(absent.length, 'holder')} not connected`, {
      why: `every holder of the next epoch takes part; missing: ${missing.join(', ')}`,
      hint: `start them, or hand the key to those that are there: \`${reshareCommand(key)}\``,
      need: parties.length,
      have,
      missing,
    });
  }
  const proposal: ReshareProposal = {
    ...proposalHead(request.timeoutMs, options, deps),
    ...keyTerms(key),
    kind: 'reshare',
    previous: hash,
    ...planReshare(key, { threshold, parties }, present, without.unfit, member),
  };
  return withLink(sealPlan(proposal, dkgParticipants(proposal), null, deps), key);
}

/**
 * Chooses the helpers among the connected holders: this node first, and last those with which
 * earlier attempts failed. Among the others, it prefers upgraded hosts.
 * @param failures of earlier attempts, by holder.
 * @throws NOT_FOUND when the peer holds no share; INSUFFICIENT_PARTIES.
 */
export function planRepair(
  request: RepairKeyRequest,
  key: KeyInfo,
  failures: ReadonlyMap<PeerId, number>,
  options: PartyOptions,
  deps: PartyDeps,
): Plan<RepairProposal> {
  const lost = key.parties.find(({ peerId }) => peerId === request.peer);
  if (lost === undefined) {
    throw new BzzzError('NOT_FOUND', `${request.peer} is no holder of key ${key.name}`, {
      why: 'only a holder has a share of it',
      hint: `\`bzzz key show ${key.name}\` lists the holders`,
    });
  }
  const here = connectedPeers(deps);
  const able = key.parties.filter((party) => party !== lost && here.has(party.peerId));
  const need = key.threshold;
  if (able.length < need || !here.has(lost.peerId)) {
    const missing = key.parties.flatMap(({ peerId }) => (here.has(peerId) ? [] : [peerId]));
    const isPossible = key.parties.length > need;
    throw tooFewHolders(`${able.length} of ${need} holders can help`, {
      why: `a share is rebuilt by ${need} others, for a holder that is connected`,
      ...(isPossible ? {} : { hint: `if the share is lost, ${WITHOUT_REPAIR}` }),
      need,
      have: able.length,
      missing,
      isMember: membership(deps.roster()),
    });
  }
  const { peerId: self } = deps.signer;
  const doubt = ({ peerId }: Party): number => (peerId === self ? -1 : (failures.get(peerId) ?? 0));
  const isOld = ({ peerId }: Party): number => Number(!deps.tags.supports(peerId, 'keys/3'));
  const helpers = [...able]
    .sort((a, b) => doubt(a) - doubt(b) || isOld(a) - isOld(b))
    .slice(0, need);
  const indices = helpers.map(({ index }) => index).sort((a, b) => a - b);
  const proposal: RepairProposal = {
    ...proposalHead(request.timeoutMs, options, deps),
    ...keyTerms(key),
    kind: 'repair',
    threshold: need,
    lost: lost.index,
    helpers: indices,
  };
  return withLink(sealPlan(proposal, [...helpers, lost], null, deps), key);
}
