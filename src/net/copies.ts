/**
 * Remembers the identities that two processes use, as after a disk was copied with its data
 * directory. The network tells it of each sign, of which there may be many.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Clock, Logger } from '../base/ports.ts';

/** Without a sign for so long, one of the two is taken to be gone. */
const RECENT_MS = 120_000;

export interface CopiesDeps {
  readonly clock: Clock;
  readonly log: Logger;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** Reports each identity once. */
export class Copies {
  readonly #deps: CopiesDeps;
  /** When there was the last sign of each. */
  readonly #seen = new Map<PeerId, number>();

  constructor(deps: CopiesDeps) {
    this.#deps = deps;
  }

  seen(peerId: PeerId): void {
    const { clock, log, emit } = this.#deps;
    const isKnown = this.#seen.has(peerId);
    this.#seen.set(peerId, clock.now());
    if (isKnown) return;
    log.error({ peerId }, 'this host runs twice: its data directory was copied');
    emit('identity.copied', { peerId });
  }

  /** Identities of which there was a sign within the last two minutes. */
  recent(): readonly PeerId[] {
    const since = this.#deps.clock.now() - RECENT_MS;
    return [...this.#seen].filter(([, at]) => at >= since).map(([peer]) => peer);
  }
}
