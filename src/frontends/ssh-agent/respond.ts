/**
 * Carries out a decision of the agent's policy and encodes the response. The daemon's agent and the
 * remote agent share this code, and differ only in their `Backend`.
 * @module
 */
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { sshKeyType } from '../../formats/ssh-key.ts';
import { type ClientState, type Decision, refusalResponse, type SignAttempt } from './policy.ts';
import { type AgentRequest, encodeIdentities, encodeSignature, SUCCESS } from './protocol.ts';

export type SignDecision = Extract<Decision, { readonly action: 'sign' }>;

export interface Backend {
  /** Runs the threshold signature, and returns it in hex. */
  sign(decision: SignDecision, signal: AbortSignal): Promise<string>;
  /** Reports why a request failed, because the agent protocol cannot carry the reason. */
  onRefusal(reason: string, attempt: SignAttempt | undefined, error?: BzzzError): void;
}

/** @param signal aborts if the client disconnects. */
export async function respond(
  request: AgentRequest,
  decision: Decision,
  client: ClientState,
  backend: Backend,
  signal: AbortSignal,
): Promise<Uint8Array> {
  switch (decision.action) {
    case 'bind':
    case 'identify':
      return SUCCESS;
    case 'list':
      client.hasListed = true;
      return encodeIdentities(decision.keys);
    case 'refuse':
      if (decision.reason !== undefined) backend.onRefusal(decision.reason, decision.attempt);
      return refusalResponse(request, client);
    case 'sign':
      try {
        const signature = Buffer.from(await backend.sign(decision, signal), 'hex');
        return encodeSignature(signature, sshKeyType(decision.key.publicKey));
      } catch (thrown) {
        const error = toBzzzError(thrown);
        if (!signal.aborted) backend.onRefusal(errorText(error), decision, error);
        return refusalResponse(request, client);
      }
  }
}
