/**
 * Results for a signing session that is not running on this host: those of a session that ran without
 * it, and its replies to a coordinator that has missed the end.
 * @module
 */
import type { PeerId, RequestId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { BzzzError } from '../../../base/errors.ts';
import { summaryOf } from '../../../formats/parse-message.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { Evidence, VerifiedEvidence } from '../../policy/guard.ts';
import { checkRequester } from '../../policy/policy.ts';
import { needsConversion } from '../../policy/removed-rules.ts';
import { checkItems, hashRequest, type SigningRequest } from '../../policy/request.ts';
import { hasFlag } from '../../proposal.ts';
import { requestIdsOf } from '../../request-id.ts';
import type { LateRefusal } from '../../runtime/kind.ts';
import { verifyEvidence } from '../../runtime/users.ts';
import { type ProposeBody, tryRead } from '../../runtime/wire.ts';
import type { ClientClaim } from '../../sessions/origin.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import { checkItemUser } from './admit.ts';
import type { SignContext } from './context.ts';
import { receiveItems } from './details.ts';
import type { ReceivedItem } from './item-types.ts';
import { isCoordinatorRequest } from './machine/machine.ts';
import {
  openMessage,
  packResults,
  SESSION_OVER,
  shortRefusal,
  signMessage,
  unpackResults,
} from './machine/messages.ts';
import { openResult, verifyResult } from './machine/result.ts';
import { refusalOf } from './send-proposal.ts';
import { auditItem } from './session-item.ts';
import type { SigningSessions } from './sessions.ts';

/** A proposal, with the frame that brought it. */
interface Frame {
  readonly from: PeerId;
  readonly signed: SignedProposal<SignProposal>;
  readonly body: ProposeBody;
  /** The protocol message in the frame. */
  readonly first: Uint8Array;
}

/**
 * Verifies and stores the results of a session that ran without this host. The host that finished the
 * signatures sends the proposal, the messages and the results in one frame.
 * @returns false if the frame has no results, if they cannot be verified here, or if the proposer may
 * still need this host for the other items.
 * @throws BAD_MESSAGE if a result does not belong to the proposal.
 */
export async function acceptLateResults(
  { from, signed, body, first }: Frame,
  sessions: Pick<SigningSessions, 'learnResult'>,
  context: SignContext,
): Promise<boolean> {
  const { deps, clusterId, background } = context;
  const { sid, proposal } = signed;
  const records = unpackResults(first);
  const key = deps.keyring.byId(proposal.keyId)?.key;
  if (records === undefined || key === undefined) return false;
  if (records.length < proposal.items.length && from !== proposal.proposer) return false;
  checkRequester(key, proposal.proposer);
  const items = receiveItems(from, signed, body, deps.log).flatMap((item, position) => {
    const { message, shown, options, meta, origin } = item;
    if (message === null) return [];
    const content = { ...hashRequest(key, { message, shown, options }, clusterId), meta, origin };
    return [{ ...item, position, content }];
  });
  if (items.length < proposal.items.length) return false;
  checkItems(
    proposal,
    items.map(({ content }) => content),
  );
  const unfinished = new Map(items.map((item) => [item.content.requestId, item]));
  const verifier = {
    suite: suiteOf(key.suite, deps.suites),
    epochs: deps.keyring.holdersOf(key.keyId),
  };
  const finished = records.map((record) => {
    const opened = openResult(record, clusterId);
    const item = unfinished.get(opened.record.requestId);
    if (item === undefined || opened.record.sid !== sid)
      throw new BzzzError('BAD_MESSAGE', 'received a signature for a different session');
    unfinished.delete(opened.record.requestId);
    return { ...item, result: verifyResult(opened, { ...item.content, ...verifier }) };
  });
  for (const { result, content } of finished) sessions.learnResult(signed, result, content);
  const hasUsers = hasFlag(proposal, 'user') || key.guard !== undefined;
  const clientOf = userReader(signed, context);
  const clients = hasUsers
    ? await Promise.all(finished.map((one) => clientOf(one, one.content)))
    : [];
  // Gossip may have announced the session, or reported its completion, before the results arrived.
  const view = deps.sessions.get(sid)?.view;
  const wasUnverified = view?.state !== 'completed' || view.reported;
  const parties = key.parties.map(({ peerId }) => peerId);
  const client = items.length === 1 ? clients[0] : undefined;
  const options = { participating: false, sync: false, evidence: true, client };
  // Do not wait for the disk, so that consecutive results can share one write.
  background('store a session', deps.sessions.register(signed, parties, key.threshold, options));
  for (const [i, { position, content, meta }] of finished.entries()) {
    if (!wasUnverified || clients[i]?.login === undefined) continue;
    const what = summaryOf(content.parsed());
    const doubt = key.guard && clients[i]?.attribution !== 'verified' && { unverified: true };
    if (items.length === 1) deps.emit('audit.result', { sessionId: sid, what, ...doubt });
    auditItem(
      signed,
      proposal.items[position],
      { outcome: 'ok', ...clients[i], meta, what, ...doubt },
      context,
    );
  }
  return true;
}

/**
 * Returns a function that attributes a result to its user. The signature exists already, so a failed
 * check only leaves the user `reported`.
 */
function userReader(
  { sid, proposal }: SignedProposal<SignProposal>,
  { deps }: SignContext,
): (item: ReceivedItem, content: SigningRequest) => Promise<ClientClaim | undefined> {
  const verified = new Map<Evidence | undefined, Promise<VerifiedEvidence | undefined>>();
  return async ({ client, origin, evidence: encoded }, content) => {
    const { key } = content;
    if (origin === undefined) return undefined;
    if (client === undefined || key.guard === undefined) return client;
    try {
      const evidence = await verified.getOrInsertComputed(encoded, () =>
        verifyEvidence(key, encoded, deps),
      );
      return { ...client, ...checkItemUser({ content, via: proposal.proposer, evidence }, deps) };
    } catch (thrown) {
      if (!(thrown instanceof BzzzError)) throw thrown;
      deps.log.info({ sessionId: sid }, `cannot verify the user of a signature: ${thrown.message}`);
      return client;
    }
  };
}

/** Sends a coordinator the results that this host has, and a refusal of the other items. */
export async function respondLate(
  from: PeerId,
  { sid, proposal }: SignedProposal<SignProposal>,
  message: Uint8Array,
  { isSent, reason }: LateRefusal,
  { results, clusterId, deps, registry }: SignContext,
): Promise<void> {
  const opened = tryRead(() => openMessage(sid, message, { clusterId, open: openEnvelope }));
  if (opened?.author !== from || !isCoordinatorRequest(opened.message)) return;
  const key = deps.keyring.byId(proposal.keyId)?.key;
  const isInvolved = from === proposal.proposer || deps.sessions.get(sid)?.parties.includes(from);
  // A request that needs a user's permission gets an earlier signature only if it was admitted, and
  // so does one for a key that must be converted. Of several items, this host may have refused some.
  const isRestricted = hasFlag(proposal, 'user') || key?.guard || (key && needsConversion(key));
  const wasAdmitted = deps.sessions.get(sid)?.participating && proposal.items.length === 1;
  const mayReuse = !proposal.fresh && (!isRestricted || wasAdmitted);
  const resultOf = async (id: RequestId): Promise<Uint8Array | undefined> =>
    results.ofSession(sid, id, from) ?? (mayReuse ? await results.stored(id) : undefined);
  const found = isInvolved ? await Promise.all(requestIdsOf(proposal).map(resultOf)) : [undefined];
  // These are unverified, and one false record must not make the coordinator drop the others.
  const records = found.filter((record) => record !== undefined);
  for (const packed of records.flatMap((record) => packResults([record])))
    registry.send(sid, [from], packed);
  if (records.length === found.length || isSent) return;
  const refusal = reason ? shortRefusal(refusalOf(reason)) : SESSION_OVER;
  const items = found.flatMap((record, item) => (record === undefined ? [item] : []));
  const body = { kind: 'refuse', ...refusal, ...(records.length > 0 && { items }) } as const;
  registry.send(sid, [from], signMessage(sid, body, { clusterId, signer: deps.signer }));
}
