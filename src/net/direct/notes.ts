/**
 * Passes a peer's notes to their handlers at once, up to a rate. Even heartbeats at the shortest
 * interval stay far below the rate, so a peer that exceeds it is broken or hostile, and its channel
 * closes the stream.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Logger, NoteHandler } from '../../base/ports.ts';
import type { PeerDispatcher } from '../../system/limits/peer-dispatcher.ts';
import { runAs } from '../../system/limits/sender.ts';
import type { Note } from './wire.ts';

export interface NotesDeps {
  readonly dispatcher: PeerDispatcher;
  readonly log: Logger;
  readonly counters: { idleNotes: number };
  readonly noteHandlers: ReadonlyMap<string, NoteHandler>;
  /** Called for a note whose topic has no handler. */
  readonly idle: (topic: string) => void;
}

export class DirectNotes {
  readonly #peer: PeerId;
  readonly #deps: NotesDeps;

  constructor(peer: PeerId, deps: NotesDeps) {
    this.#peer = peer;
    this.#deps = deps;
  }

  /**
   * @returns false when the peer exceeds the rate.
   * @throws BAD_MESSAGE for a note above its size limit, or from the handler.
   */
  take({ topic, body }: Note): boolean {
    if (!this.#deps.dispatcher.admit(this.#peer, topic, body)) return false;
    const handler = this.#deps.noteHandlers.get(topic);
    if (handler === undefined) {
      this.#deps.counters.idleNotes++;
      this.#deps.idle(topic);
      return true;
    }
    try {
      runAs(this.#peer, () => handler(this.#peer, body));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (error.code === 'BAD_MESSAGE') throw error;
      this.#deps.counters.idleNotes++;
      const fields = { peer: this.#peer, topic, error: error.toShape() };
      this.#deps.log.error(
        { ...fields, hint: REPORT_IT },
        'a message of another host could not be handled',
      );
    }
    return true;
  }
}
