/**
 * Publishes the record that names the leader, while this node is the leader: after its election,
 * then regularly before the record expires, and again soon after a failure.
 * @module
 */

import type { Epoch, Term } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, Logger, Signer } from '../../base/ports.ts';
import type { Chain } from '../../roster/chain.ts';
import { leaderAddress } from '../../ucxl/protocol-addresses.ts';
import type { Resolver } from '../../ucxl/resolver.ts';
import { certifyElection } from './certificate.ts';
import { sealLeaderHead } from './head.ts';

/** The fields of the machine's effect `elected`. */
export interface Election {
  readonly term: Term;
  readonly epoch: Epoch;
  /** Signed votes of a majority of the voters of `epoch`. */
  readonly votes: readonly Uint8Array[];
}

export interface LeaderPublisherOptions {
  /** Interval of publishing. @default a quarter of the record's validity */
  readonly renewMs?: number;
  /** Pause after a failure. @default 10 s */
  readonly retryMs?: number;
}

export interface LeaderPublisherDeps {
  readonly resolver: Pick<Resolver, 'publish'>;
  readonly chain: () => Chain;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The leadership that is being published. */
interface Reign extends Election {
  readonly certificate: Uint8Array;
  seq: number;
}

/** `elected` and `deposed` return at once and never throw. */
export class LeaderPublisher {
  readonly #options: Required<LeaderPublisherOptions>;
  readonly #deps: LeaderPublisherDeps;
  #reign: Reign | undefined;
  #timer: Cancel | undefined;

  constructor(options: LeaderPublisherOptions, deps: LeaderPublisherDeps) {
    const { renewMs = LIMITS.leaderRecordTtlMs / 4, retryMs = 10_000 } = options;
    this.#options = { renewMs, retryMs };
    this.#deps = deps;
  }

  /** This node has become the leader. */
  elected(election: Election): void {
    this.deposed();
    try {
      const { term, epoch, votes } = election;
      const { chain, signer } = this.#deps;
      const certificate = certifyElection(chain(), { term, epoch, leader: signer.peerId, votes });
      this.#reign = { ...election, certificate, seq: 0 };
    } catch (thrown) {
      // The leader works without the record. The votes were verified before, so this is a bug.
      const error = String(thrown);
      this.#deps.log.error(
        { term: election.term, error, hint: REPORT_IT },
        'this host leads, but cannot prove it to others',
      );
      return;
    }
    void this.#publish(this.#reign);
  }

  /**
   * This node is not the leader any more, or stops. The record stays until a new leader replaces
   * it.
   */
  deposed(): void {
    this.#timer?.();
    this.#timer = undefined;
    this.#reign = undefined;
  }

  async #publish(reign: Reign): Promise<void> {
    const { resolver, chain, signer, clock, log } = this.#deps;
    const { clusterId, name } = chain().genesis;
    const { term, certificate } = reign;
    // Even a failed attempt may have reached some stores, so each one gets a new number.
    reign.seq++;
    const head = { certificate, seq: reign.seq, time: clock.wallMs() };
    let nextMs = this.#options.renewMs;
    try {
      const bytes = sealLeaderHead(clusterId, signer, head);
      const { ack } = await resolver.publish(leaderAddress(name), bytes);
      log.debug({ term, seq: reign.seq, ack }, 'published the leader');
    } catch (thrown) {
      nextMs = this.#options.retryMs;
      log.warn(
        { term, error: errorText(thrown) },
        'the record of who leads could not be renewed; it is tried again',
      );
    }
    if (this.#reign !== reign) return;
    this.#timer = clock.after(nextMs, () => void this.#publish(reign));
  }
}
