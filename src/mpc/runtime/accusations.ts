/**
 * Proofs of peers that this node is faulty. The node shows them and takes part in nothing new until
 * an operator has checked and restarted it (S4).
 * @module
 */
import type { SessionId } from '../../base/brands.ts';
import type { PartyDeps } from './ports.ts';

/** Sessions in which this node was proven faulty. */
export class Accusations {
  readonly #deps: Pick<PartyDeps, 'logger' | 'emit'>;
  readonly #sessions = new Set<SessionId>();

  constructor(deps: Pick<PartyDeps, 'logger' | 'emit'>) {
    this.#deps = deps;
  }

  get sessions(): readonly SessionId[] {
    return [...this.#sessions];
  }

  add(sid: SessionId): void {
    if (this.#sessions.has(sid)) return;
    this.#sessions.add(sid);
    this.#deps.logger.error(
      { sessionId: sid, hint: 'see whether its data directory was copied or restored' },
      'other hosts have proof that this host broke the rules of a session',
    );
    this.#deps.emit('party.faulty', { sessionId: sid });
  }
}
