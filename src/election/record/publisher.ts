/**
 * Publishes the DHT record that names this node as leader. It publishes right after the election,
 * renews the record before it expires, and retries soon after a failure.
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
import { signLeaderHead } from './head.ts';

/** The fields of the election machine's `elected` effect. */
export interface Election {
  readonly term: Term;
  readonly epoch: Epoch;
  /** Signed votes of a majority of the voters of `epoch`. */
  readonly votes: readonly Uint8Array[];
}

export interface LeaderPublisherOptions {
  /** Interval between renewals. @default a quarter of the record's lifetime */
  readonly renewMs?: number;
  /** Delay before a retry. @default 10 s */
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
interface Tenure extends Election {
  readonly certificate: Uint8Array;
  seq: number;
}

/** `elected` and `deposed` never block or throw. */
export class LeaderPublisher {
  readonly #options: Required<LeaderPublisherOptions>;
  readonly #deps: LeaderPublisherDeps;
  #tenure: Tenure | undefined;
  #timer: Cancel | undefined;

  constructor(options: LeaderPublisherOptions, deps: LeaderPublisherDeps) {
    const { renewMs = LIMITS.leaderRecordTtlMs / 4, retryMs = 10_000 } = options;
    this.#options = { renewMs, retryMs };
    this.#deps = deps;
  }

  /** Starts publishing after this node has won an election. */
  elected(election: Election): void {
    this.deposed();
    try {
      const { term, epoch, votes } = election;
      const { chain, signer } = this.#deps;
      const certificate = certifyElection(chain(), { term, epoch, leader: signer.peerId, votes });
      this.#tenure = { ...election, certificate, seq: 0 };
    } catch (thrown) {
      // The votes were already verified, so this is a bug. The leader can work without the record.
      const error = String(thrown);
      this.#deps.log.error(
        { term: election.term, error, hint: REPORT_IT },
        'this host leads, but cannot prove it to others',
      );
      return;
    }
    void this.#publish(this.#tenure);
  }

  /** Stops publishing. The last record remains until a new leader replaces it. */
  deposed(): void {
    this.#timer?.();
    this.#timer = undefined;
    this.#tenure = undefined;
  }

  async #publish(tenure: Tenure): Promise<void> {
    const { resolver, chain, signer, clock, log } = this.#deps;
    const { clusterId, name } = chain().genesis;
    const { term, certificate } = tenure;
    // A failed attempt may have reached some replicas, so every attempt gets a new number.
    tenure.seq++;
    const head = { certificate, seq: tenure.seq, time: clock.wallMs() };
    let nextMs = this.#options.renewMs;
    try {
      const bytes = signLeaderHead(clusterId, signer, head);
      const { ack } = await resolver.publish(leaderAddress(name), bytes);
      log.debug({ term, seq: tenure.seq, ack }, 'published the leader');
    } catch (thrown) {
      nextMs = this.#options.retryMs;
      log.warn(
        { term, error: errorText(thrown) },
        'the record of who leads could not be renewed; it is tried again',
      );
    }
    if (this.#tenure !== tenure) return;
    this.#timer = clock.after(nextMs, () => void this.#publish(tenure));
  }
}
