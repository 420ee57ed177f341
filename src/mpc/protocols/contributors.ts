/**
 * Chooses the holders that contribute their shares to a session: the helpers of a repair, or the
 * dealers of a refresh or reshare. Any threshold of holders will do, so a request retries without
 * a holder that refuses, whatever its reason.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { ErrorCode } from '../../base/errors.ts';
import type { ShareCondition } from '../redundancy/types.ts';
import { connectedPeers } from '../runtime/presence.ts';
import type { Failure, KeyInfo } from '../types.ts';
import type { ProtocolContext } from './context.ts';

/** Lower is better. A holder that reported no share is the last resort, as the report may be old. */
const PREFERENCE: Readonly<Record<ShareCondition, number>> = {
  verified: 0,
  unknown: 1,
  unconfirmed: 2,
  outdated: 2,
  damaged: 2,
  missing: 2,
};

const TIMEOUTS: readonly ErrorCode[] = ['SESSION_EXPIRED', 'PEER_UNREACHABLE', 'TIMEOUT'];

/** Whether a session failed for lack of a response, so that the same holders may yet succeed. */
export const isTimeout = ({ error }: Failure): boolean => TIMEOUTS.includes(error.code);

/** The participant that refused, unless it passed on another's refusal or an operator canceled. */
function refuserOf(failure: Failure): unknown {
  const { party, reason } = failure.error.details ?? {};
  const isOwn = reason !== 'peer-refused' && reason !== 'withdrawn';
  return failure.state === 'failed' && !isTimeout(failure) && isOwn ? party : undefined;
}

/** What one request has learned about the holders of a key during its attempts. */
export class Contributors {
  readonly #key: KeyInfo;
  readonly #context: ProtocolContext;
  readonly #excluded = new Set<PeerId>();
  readonly #timeouts = new Map<PeerId, number>();

  private constructor(key: KeyInfo, context: ProtocolContext) {
    this.#key = key;
    this.#context = context;
  }

  /** Starts with all holders, except this host if it cannot read its share. */
  static async of(key: KeyInfo, context: ProtocolContext): Promise<Contributors> {
    const contributors = new Contributors(key, context);
    const share = await context.shares.open(key);
    share?.signingShare.wipe();
    if (share === undefined) contributors.#excluded.add(context.self);
    return contributors;
  }

  /** Returns the candidates that may contribute, best first. Equal ones keep their order. */
  readonly rank = (candidates: readonly PeerId[]): readonly PeerId[] => {
    const { holders } = this.#context.redundancy.of(this.#key.keyId);
    const preference = (peer: PeerId): number =>
      PREFERENCE[holders.find(({ peerId }) => peerId === peer)?.share ?? 'unknown'];
    const timeouts = (peer: PeerId): number => this.#timeouts.get(peer) ?? 0;
    return candidates
      .filter((peer) => !this.#excluded.has(peer))
      .sort((a, b) => timeouts(a) - timeouts(b) || preference(a) - preference(b));
  };

  /**
   * Records a failed attempt.
   * @returns the holders among `chosen` that refused or cheated, and are excluded from now on.
   */
  recordFailure(chosen: readonly PeerId[], failure: Failure): readonly PeerId[] {
    const { culprits, silent, error } = failure;
    if (isTimeout(failure)) {
      const unreachable = chosen.filter(
        (peer) => peer === error.details?.party && failure.state === 'failed',
      );
      for (const peer of [...chosen, ...silent, ...unreachable]) {
        if (peer !== this.#context.self)
          this.#timeouts.set(peer, (this.#timeouts.get(peer) ?? 0) + 1);
      }
    }
    const atFault: readonly unknown[] = culprits.length > 0 ? culprits : [refuserOf(failure)];
    const excluded = chosen.filter((peer) => atFault.includes(peer));
    for (const peer of excluded) this.#excluded.add(peer);
    return excluded;
  }

  /** Whether a threshold of connected holders is left for another attempt. */
  areEnough(except?: PeerId): boolean {
    const connected = connectedPeers(this.#context.deps);
    const left = this.#key.parties.filter(
      ({ peerId }) => peerId !== except && connected.has(peerId) && !this.#excluded.has(peerId),
    );
    return left.length >= this.#key.threshold;
  }
}
