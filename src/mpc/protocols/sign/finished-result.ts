/**
 * Results of sessions that ran without this holder: proposal, message and result come in one frame
 * from the host that signed. All of it is checked and the result kept; no session runs here for it.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { checkRequester } from '../../policy/policy.ts';
import { hashRequest } from '../../policy/request.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { suiteOf } from '../../suites/index.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import type { SignContext } from './context.ts';
import { unpackResult } from './machine/messages.ts';
import { openResult, verifyResultOfAny } from './machine/result.ts';
import type { SigningSessions } from './sessions.ts';

/**
 * Keeps the result of a session that is not known here.
 * @param first the message that came with the proposal.
 * @returns whether it was a result; then nothing else is to be done for the session.
 * @throws BAD_MESSAGE when the result is not one of this proposal.
 */
export async function acceptFinishedResult(
  sealed: SignedProposal<SignProposal>,
  { message, shown }: ProposeBody,
  first: Uint8Array,
  { deps, clusterId }: Pick<SignContext, 'deps' | 'clusterId'>,
  sessions: SigningSessions,
): Promise<boolean> {
  const record = unpackResult(first);
  if (message === null || record === undefined) return false;
  const key = deps.keyring.byId(sealed.proposal.keyId)?.key;
  if (key === undefined) return false;
  const { sid, proposal } = sealed;
  checkRequester(key, proposal.proposer);
  const opened = openResult(record, clusterId);
  if (opened.record.requestId !== proposal.requestId || opened.record.sid !== sid) {
    throw new BzzzError('BAD_MESSAGE', 'the signature that came is of another session');
  }
  const suite = suiteOf(key.suite, deps.suites);
  const request = hashRequest(key, { message, shown }, clusterId);
  const epochs = deps.keyring.epochsOf(key.keyId);
  const result = verifyResultOfAny(opened, epochs, { ...request, suite });
  sessions.learnResult(sealed, result, request);
  const parties = key.parties.map(({ peerId }) => peerId);
  const options = { participating: false, sync: false, evidence: true };
  await deps.sessions.register(sealed, parties, key.threshold, options);
  return true;
}
