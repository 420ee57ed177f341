/**
 * Calls the handlers for one member's messages and requests. A message that is invalid whatever
 * this node's state is, such as one of an unknown topic, counts as an offence of the member. A
 * handler's error must never end the stream or the process.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { isTopic } from '../../base/budgets.ts';
import { BzzzError, isBadMessage, toBzzzError } from '../../base/errors.ts';
import type { DirectHandler, Logger } from '../../base/ports.ts';
import type { PeerDispatcher } from '../../system/limits/peer-dispatcher.ts';
import type { Payload } from './wire.ts';

export interface HandlerCallsDeps {
  readonly log: Logger;
  readonly handlers: ReadonlyMap<string, DirectHandler>;
  /** Counts an invalid message against the peer. */
  readonly refused: (reason: BzzzError) => void;
  readonly dispatcher: PeerDispatcher;
}

interface Message {
  readonly topic: string;
  readonly body: Uint8Array;
}

/** A message whose sender waits for the answer. */
export interface Request extends Message {
  readonly id: number;
}

/** The promises of `handle` and `answer` never reject. */
export class HandlerCalls {
  readonly #peer: PeerId;
  readonly #deps: HandlerCallsDeps;

  constructor(peer: PeerId, deps: HandlerCallsDeps) {
    this.#peer = peer;
    this.#deps = deps;
  }

  async handle(received: Message): Promise<void> {
    try {
      await this.#run(received);
    } catch (thrown) {
      // The sender gets no answer, so the error is only logged here.
      const error = toBzzzError(thrown);
      const { code, message, hint } = error;
      const fields = { peer: this.#peer, topic: received.topic, code, message };
      // A restored voter, or a host with the election off, has no handlers for the leader's topics.
      if (isTopic(received.topic) && !this.#deps.handlers.has(received.topic)) {
        this.#deps.log.debug(fields, 'ignored a message for a service that is off');
      } else this.#deps.log.warn({ ...fields, hint }, 'a request of another host was refused');
      this.#judge(received.topic, error);
    }
  }

  async answer({ id, ...received }: Request): Promise<Payload> {
    try {
      const body = (await this.#run(received)) ?? new Uint8Array();
      return { kind: 'response', id, body: new Uint8Array(body) };
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.#judge(received.topic, error);
      return { kind: 'error', id, error: shapeOf(error) };
    }
  }

  /** Handles a note whose topic has no handler. */
  idle(topic: string): void {
    this.#judge(topic, noTopic(topic));
  }

  async #run({ topic, body }: Message): Promise<Uint8Array | undefined> {
    return this.#deps.dispatcher.dispatch(this.#peer, topic, body, () => {
      const handler = this.#deps.handlers.get(topic);
      if (handler === undefined) throw noTopic(topic);
      return handler(this.#peer, body);
    });
  }

  #judge(topic: string, error: BzzzError): void {
    // A known topic may have no handler here, for example on a host whose election is off.
    if (!isTopic(topic) || isBadMessage(error)) this.#deps.refused(error);
  }
}

const noTopic = (topic: string): BzzzError =>
  new BzzzError('NOT_SUPPORTED', `the host that was asked knows no messages "${topic}"`);

/** Converts an error to plain JSON, because its details may contain any value. */
function shapeOf(error: BzzzError): ReturnType<BzzzError['toShape']> {
  return JSON.parse(JSON.stringify(error.toShape()));
}
