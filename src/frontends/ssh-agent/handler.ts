/**
 * Handles ssh-agent requests through `Api.invoke`, which rate-limits, authorizes and audits them.
 * For every frame, a first operation evaluates the agent's policy. If that allows a sign request, a
 * second operation runs the threshold signature.
 *
 * The agent protocol cannot carry the reason for a refusal, so the reason is published as the event
 * `agent.refused`.
 * @module
 */
import { z } from 'zod';
import type { Api } from '../../api/api.ts';
import { memberParty } from '../../api/core/context.ts';
import { type AuditDescription, operation } from '../../api/core/operation.ts';
import type { KeyId } from '../../base/brands.ts';
import { AGENT_BUDGETS, type AgentRequestType } from '../../base/budgets.ts';
import { sha256, toHex } from '../../base/bytes.ts';
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Logger } from '../../base/ports.ts';
import type { Node } from '../../node/node.ts';
import type { EventLog } from '../../system/log/events.ts';
import type { FrameHandler } from './connection.ts';
import { mayBeOffered, type OfferedKey, offeredKeys } from './offered-keys.ts';
import { type ClientState, type Decision, decide, type SignAttempt } from './policy.ts';
import { type AgentRequest, decodeRequest, FAILURE, requestType } from './protocol.ts';
import { type Backend, respond, type SignDecision } from './respond.ts';

export interface HandlerDeps {
  readonly api: Api;
  readonly events: EventLog;
  readonly log: Logger;
}

/** Applies the agent's policy to a request. A refused signature is audited. */
const evaluate = (type: AgentRequestType) =>
  operation({
    scope: 'read',
    budget: AGENT_BUDGETS[type],
    retry: 'always',
    trust: { oneHost: 'otherProtocol' },
    needs: 'daemon',
    body: z.custom<{ readonly request: AgentRequest; readonly server: string | undefined }>(),
    run: ({ node, log }, { body: { request, server } }): Decision =>
      decide(request, server !== undefined, listKeys(node, server, log)),
    audit: {
      action: 'key.sign',
      describe: (_call, decision: Decision | undefined) =>
        decision?.action === 'refuse' && decision.attempt !== undefined
          ? { ...describeAttempt(decision.attempt), outcome: 'refused' }
          : undefined,
    },
  });

const EVALUATE = {
  list: evaluate('list'),
  sign: evaluate('sign'),
  extension: evaluate('extension'),
  other: evaluate('other'),
};

const sign = operation({
  scope: 'sign',
  budget: AGENT_BUDGETS.sign,
  retry: 'joined',
  trust: { oneHost: 'otherProtocol' },
  isExpensive: true,
  body: z.custom<SignDecision>(),
  target: (_context, { body }) => ({ key: body.key.keyId as KeyId, name: body.key.name }),
  run: ({ node }, { body: { key, message, timeoutMs }, signal, caller, operationId }) =>
    memberParty(node).sign(
      { key: key.keyId, message, fresh: false, timeoutMs, requestedBy: caller, operationId },
      signal,
    ),
  audit: {
    action: 'key.sign',
    describe: (call, result) => call && describeAttempt(call.body, result?.cached),
    errorDetails: [],
  },
});

/**
 * Creates the handler for one connection.
 * @param grant who may open the socket that the client connected to.
 */
export function createHandler(
  grant: 'owner' | 'group',
  { api, events, log }: HandlerDeps,
): FrameHandler {
  const client: ClientState = { hasListed: false, server: undefined };
  // The sender `owner` is exempt from rate limits. Use a different name, because the agent's socket
  // may be forwarded to other hosts.
  const caller = { grant, sender: `ssh-agent of ${grant}`, label: 'the ssh-agent' };

  const logIfUnexpected = (error: BzzzError): void => {
    if (error.code !== 'INTERNAL') return;
    log.error({ err: error, hint: REPORT_IT }, 'failed to handle an ssh-agent request');
  };

  const backend: Backend = {
    async sign(decision, signal) {
      const readBody = async () => ({ value: decision });
      const request = { ...caller, name: 'signature', signal, throttle: { bytes: 0 }, readBody };
      try {
        return await api.invoke(sign, request, ({ signature }) => signature);
      } catch (thrown) {
        logIfUnexpected(toBzzzError(thrown));
        throw thrown;
      }
    },
    onRefusal(reason, attempt, error) {
      const { key, parsed } = attempt ?? {};
      events.emit('agent.refused', {
        reason,
        ...(error === undefined ? {} : { code: error.code, hint: error.hint }),
        ...(key === undefined ? {} : { key: key.name }),
        ...(parsed === undefined ? {} : { form: parsed.form, text: parsed.text }),
      });
    },
  };

  return async (frame, signal) => {
    const type = requestType(frame);
    const budget = AGENT_BUDGETS[type];
    // An oversized frame is not decoded, and fails like an unknown request.
    const request: AgentRequest =
      frame.length <= budget.request.bytes
        ? decodeRequest(frame)
        : { type: 'other', description: undefined };
    // ssh forwards a connection even if its bind fails, so no error may leave it unrestricted.
    if (request.type === 'bind') client.server = request.server;
    let chargeResponse: ((bytes: number) => void) | undefined;
    try {
      const decision = await api.invoke(
        EVALUATE[type],
        {
          ...caller,
          name: type,
          signal,
          // ssh does not retry, so a client that exceeds the rate is delayed and not refused.
          throttle: { bytes: frame.length },
          onTransferred: (listener) => {
            chargeResponse = listener;
          },
          readBody: async () => ({ value: { request, server: client.server } }),
        },
        (result) => result,
      );
      const response = await respond(request, decision, client, backend, signal);
      chargeResponse?.(response.length);
      return response.length <= budget.response.bytes ? response : FAILURE;
    } catch (thrown) {
      // The only expected error is that the client disconnected while it was throttled.
      logIfUnexpected(toBzzzError(thrown));
      return FAILURE;
    }
  };
}

/** The keys to offer. There are none before the host has joined a cluster. */
function listKeys(
  node: Node | undefined,
  server: string | undefined,
  log: Logger,
): readonly OfferedKey[] {
  if (node === undefined) return [];
  try {
    const { self } = node.roster;
    return offeredKeys(
      node.party.candidateKeys((key) => mayBeOffered(key, self)),
      self,
      server,
    );
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'INTERNAL') throw thrown;
    log
      .child({ component: 'agent' })
      .debug({ error: errorText(thrown) }, 'failed to list keys for the ssh-agent');
    return [];
  }
}

function describeAttempt({ key, message, parsed }: SignAttempt, cached = false): AuditDescription {
  return {
    key: key?.name,
    details: {
      messageHash: toHex(sha256(message)),
      ...(parsed === undefined ? {} : { form: parsed.form }),
      ...(cached ? { cached } : {}),
    },
  };
}
