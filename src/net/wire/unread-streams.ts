/**
 * Resets inbound streams that a library has stopped reading, so that a peer cannot make them pile
 * up. libp2p's identify leaves a stream open until the peer closes it. Gossipsub stops reading
 * after an undecodable frame, but does not reset the stream. Call `sweep` every few seconds.
 * @module
 */

import type { Connection, Stream } from '@libp2p/interface';
import { BzzzError } from '../../base/errors.ts';
import type { NetEnv } from '../common/env.ts';
import type { ProtocolNames } from './protocols.ts';

export interface UnreadDeps extends NetEnv {
  readonly host: { getConnections(): Connection[] };
  readonly names: ProtocolNames;
  /** When a peer's last complete gossip frame arrived, on the monotonic clock. */
  readonly lastFrame: (peer: string) => number | undefined;
}

/** Timeout for identify to finish, and for the first frame on a gossip stream. */
const TIMEOUT_MS = 10_000;
/** The longest delay between a stream's first frame and the first sweep that sees the stream. */
const SWEEP_MARGIN_MS = 4_000;

/** A stream's timeout runs from the first sweep that sees it. */
export class UnreadStreams {
  readonly #deps: UnreadDeps;
  readonly #seen = new WeakMap<Stream, number>();

  constructor(deps: UnreadDeps) {
    this.#deps = deps;
  }

  sweep(): void {
    const { host, log } = this.#deps;
    for (const connection of host.getConnections()) {
      for (const stream of connection.streams) {
        if (stream.direction !== 'inbound' || stream.status !== 'open') continue;
        const reason = this.#reason(stream, connection.remotePeer.toString());
        if (reason === undefined) continue;
        const { protocol } = stream;
        log.warn(
          { peer: connection.remotePeer.toString(), protocol, reason },
          'closed an idle stream that another host left open',
        );
        stream.abort(new BzzzError('BAD_MESSAGE', `${protocol}: ${reason}`));
      }
    }
  }

  #reason(stream: Stream, peer: string): string | undefined {
    const { names, clock } = this.#deps;
    const now = clock.now();
    const since = this.#seen.getOrInsert(stream, now);
    if (stream.protocol === `/${names.prefix}/id/1.0.0`) {
      return now - since > TIMEOUT_MS ? 'identify stream was not closed' : undefined;
    }
    if (stream.protocol !== names.gossip) return undefined;
    // Gossipsub closes its side of a stream that it has replaced, or whose peer it has dropped.
    if (stream.writeStatus !== 'writable') {
      return now > since ? 'stream is no longer in use' : undefined;
    }
    const last = this.#deps.lastFrame(peer);
    const silent = last === undefined || last < since - SWEEP_MARGIN_MS;
    return silent && now - since > TIMEOUT_MS ? 'no complete frame was received' : undefined;
  }
}
