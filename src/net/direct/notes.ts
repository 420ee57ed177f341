/**
 * Delivers one peer's notes (small best-effort messages such as heartbeats) to their handlers,
 * synchronously and subject to a rate limit. Even the fastest heartbeats stay far below the limit,
 * so a peer that exceeds it is faulty or hostile, and the channel closes its stream.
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
  readonly unhandled: (topic: string) => void;
}

export class DirectNotes {
  readonly #peer: PeerId;
  readonly #deps: NotesDeps;

  constructor(peer: PeerId, deps: NotesDeps) {
    this.#peer = peer;
    this.#deps = deps;
  }

  /**
   * Delivers a note.
   * @returns false if the peer exceeds the rate limit.
   * @throws BAD_MESSAGE if the note is too large or its handler rejects it as malformed.
   */
  deliver({ topic, body }: Note): boolean {
    if (!this.#deps.dispatcher.admit(this.#peer, topic, body)) return false;
    const handler = this.#deps.noteHandlers.get(topic);
    if (handler === undefined) {
      this.#deps.counters.idleNotes++;
      this.#deps.unhandled(topic);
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
