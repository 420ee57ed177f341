/**
 * Answers the clients of the agent: lists keys, has the party service sign, and tells everybody but
 * ssh why it did not.
 * @module
 */

import { outcomeOf } from '../../api/call-acts.ts';
import type { AuditEvent } from '../../audit/row.ts';
import { sha256, toHex } from '../../base/bytes.ts';
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import type { NodeServices } from '../../node/schemas/services.ts';
import { type Asked, type ClientState, type Decision, decide, refusal } from './decide.ts';
import { mayBeOffered, type OfferedKey, offeredKeys } from './offered.ts';
import { listAnswer, readRequest, SUCCESS, signAnswer } from './protocol.ts';

export interface AnswerDependencies {
  services(): Promise<Pick<NodeServices, 'asMember' | 'events' | 'party' | 'status'>>;
  readonly log: Logger;
  /** Writes to the audit log what clients had signed. */
  readonly record: (act: AuditEvent) => void;
}

/** For the audit log, `owner` or `group`: who may open the socket that a request came by. */
type Actor = 'owner' | 'group';
type Signing = Extract<Decision, { readonly do: 'sign' }>;

/** One for all sockets and clients. */
export class Answers {
  readonly #deps: AnswerDependencies;
  #self: string | undefined;

  constructor(deps: AnswerDependencies) {
    this.#deps = deps;
  }

  /** Answers the frames of one client. Never throws. */
  to(actor: Actor): (frame: Uint8Array, gone: AbortSignal) => Promise<Uint8Array> {
    const client: ClientState = { hasListed: false, server: undefined };
    return async (frame, gone) => {
      const request = readRequest(frame);
      if (request.ask === 'bind') client.server = request.server;
      const decision = decide(
        request,
        client.server !== undefined,
        await this.#keys(client.server),
      );
      switch (decision.do) {
        case 'bind':
          return SUCCESS;
        case 'list':
          client.hasListed = true;
          return listAnswer(decision.keys);
        case 'sign':
          return (await this.#sign(decision, actor, gone)) ?? refusal(request, client);
        case 'refuse':
          if (decision.asked !== undefined) this.#record(actor, decision.asked, 'refused');
          if (decision.reason !== undefined) this.#tell(decision.reason, decision.asked);
          return refusal(request, client);
      }
    };
  }

  /** None before this host belongs to a cluster. */
  async #keys(server: string | undefined): Promise<readonly OfferedKey[]> {
    try {
      const { status, party } = await this.#deps.services();
      this.#self ??= (await status()).peerId ?? undefined;
      const self = this.#self;
      if (self === undefined) return [];
      return offeredKeys(
        party.keys((key) => mayBeOffered(key, self)),
        self,
        server,
      );
    } catch (thrown) {
      this.#deps.log.debug({ error: errorText(thrown) }, 'the agent has no keys');
      return [];
    }
  }

  /** @returns undefined if signing failed; the reason is in the audit log and in an event. */
  async #sign(asked: Signing, actor: Actor, gone: AbortSignal): Promise<Uint8Array | undefined> {
    const { key, message, timeoutMs } = asked;
    try {
      const services = await this.#deps.services();
      const request = { key: key.keyId, message, fresh: false, timeoutMs };
      const { signature, cached } = await services.asMember().sign(request, gone);
      this.#record(actor, asked, 'ok', cached ? { cached } : {});
      return signAnswer(Buffer.from(signature, 'hex'));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.#record(actor, asked, outcomeOf(error), { code: error.code });
      if (!gone.aborted) this.#tell(errorText(error), asked, error);
      return undefined;
    }
  }

  #record(
    actor: Actor,
    { key, message, reading }: Asked,
    outcome: AuditEvent['outcome'],
    more: AuditEvent['details'] = {},
  ): void {
    this.#deps.record({
      actor,
      action: 'key.sign',
      outcome,
      ...(key === undefined ? {} : { key: key.name }),
      details: {
        messageHash: toHex(sha256(message)),
        ...(reading === undefined ? {} : { form: reading.form }),
        ...more,
      },
    });
  }

  /** ssh says only that the agent refused. */
  #tell(reason: string, asked: Asked | undefined, error?: BzzzError): void {
    const { key, reading } = asked ?? {};
    const data = {
      reason,
      ...(error === undefined ? {} : { code: error.code, hint: error.hint }),
      ...(key === undefined ? {} : { key: key.name }),
      ...(reading === undefined ? {} : { form: reading.form, text: reading.text }),
    };
    this.#deps
      .services()
      .then(({ events }) => events.emit('agent.refused', data))
      .catch(() => {
        // A host that belongs to no cluster has nobody who listens.
      });
  }
}
