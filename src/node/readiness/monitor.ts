/**
 * The readiness monitor. Once a second it samples this host's disk, clock and connections, runs the
 * checks in checks.ts, and logs any change.
 *
 * It also reconciles the announced readiness with the actual one. The node announces on other events
 * too, and may then catch a condition that ends without an event, such as a wait for approval. The
 * other members would never again select or promote this host.
 * @module
 */

import { coarseClock } from '../../base/coarse-clock.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { Cancel, Env } from '../../base/ports.ts';
import type { DiskProblem } from '../../net/announcement.ts';
import type { Network } from '../../net/network.ts';
import type { PeerStatus } from '../../net/peer-status.ts';
import type { RosterService } from '../../roster/service.ts';
import { hasMajority } from '../../roster/tally.ts';
import { DiskProbe } from '../../storage/disk-probe.ts';
import type { Store } from '../../storage/store.ts';
import { descriptorShortage } from '../../system/open-files.ts';
import {
  checkWarning,
  type FailedCheck,
  failedChecks,
  isIsolated,
  isSlow,
  isSoftFailure,
  type Links,
} from './checks.ts';
import { DiskStall } from './disk-stall.ts';

const TICK_MS = 1_000;
/**
 * A longer gap between ticks means that the process was suspended. The time without connections
 * then starts over, so that they can reopen.
 */
const SUSPENDED_MS = 5_000;

export interface ReadinessDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: Pick<Store, 'root' | 'writeError' | 'removal' | 'freeSpace' | 'writes'>;
  readonly network: Pick<Network, 'peers' | 'clockSkew' | 'announcer'>;
  readonly roster: Pick<RosterService, 'view' | 'self'>;
  /** Whether the node refuses new work for a reason other than these checks. */
  readonly isRefusing: () => boolean;
  /** Announces the node's current readiness. */
  readonly announce: () => void;
  /** Called at every tick, with a reason while the node must abstain from elections. */
  readonly abstain: (reason: BzzzError | undefined) => void;
}

export class ReadinessMonitor {
  readonly stall: DiskStall;
  readonly #deps: ReadinessDeps;
  readonly #disk: DiskProbe;
  /** The last time at which this host had enough connections, or resumed from a suspension. */
  #linkedAt: number;
  #tickedAt: number;
  #descriptors: string | undefined;
  #lastFailed = '';
  #diskProblem: DiskProblem | undefined;
  #timer: Cancel | undefined;

  constructor(deps: ReadinessDeps) {
    this.#deps = deps;
    this.#disk = new DiskProbe(deps.store, deps.clock);
    this.stall = new DiskStall(deps.store.writes);
    this.#linkedAt = deps.clock.now();
    this.#tickedAt = this.#linkedAt;
  }

  start(): void {
    this.#tick();
  }

  stop(): void {
    this.#timer?.();
  }

  /** Free space on the data directory's disk, or undefined before the first probe. */
  get freeBytes(): number | undefined {
    return this.#disk.availableBytes;
  }

  /** What to announce about the disk, as of the last tick. */
  get diskProblem(): DiskProblem | undefined {
    return this.#diskProblem;
  }

  failedChecks(): readonly FailedCheck[] {
    return this.#check(this.#links(this.#deps.network.peers()));
  }

  #check(links: Omit<Links, 'isolatedMs'>): readonly FailedCheck[] {
    const { store, network, clock } = this.#deps;
    const { isStalled, isAside, isHung } = this.stall;
    return failedChecks({
      disk: {
        ...this.#disk.state,
        waitingMs: store.writes.delays.oldestMs,
        stall: isAside || isHung ? 'withdrawn' : isStalled ? 'stalled' : undefined,
        refusal: store.writeError(),
        removal: store.removal(),
      },
      descriptors: this.#descriptors,
      clockErrorMs: network.clockSkew.ownErrorMs(),
      links: { ...links, isolatedMs: clock.now() - this.#linkedAt },
    });
  }

  #tick(): void {
    const { store, network, roster, clock, log, isRefusing, announce, abstain } = this.#deps;
    const now = clock.now();
    const peers = network.peers();
    const links = this.#links(peers);
    if (!isIsolated(links) || now - this.#tickedAt > SUSPENDED_MS) this.#linkedAt = now;
    this.#tickedAt = now;
    this.#descriptors = descriptorShortage();
    const { stall } = this;
    const isDiskSlow = isSlow(this.#disk.state);
    const fastProbeAt = isDiskSlow ? undefined : this.#disk.state.probedAt;
    stall.tick({ isRedundant: stall.isStalled && this.#isRedundant(peers), fastProbeAt, now });
    abstain(stall.isAside ? stall.error() : undefined);
    this.#disk.tick(store.writeError() !== undefined || isDiskSlow || stall.isStalled);
    const failures = this.#check(links);
    const kinds = failures.map((failure) => failure.with).join();
    if (kinds !== this.#lastFailed) {
      this.#lastFailed = kinds;
      for (const { text, remedy } of failures.map(checkWarning))
        log.warn({ hint: remedy }, `not ready: ${text}`);
      if (failures.length === 0) log.info({}, 'disk, clock and network checks are passing again');
    }
    const isReady = failures.every(isSoftFailure) && !isRefusing();
    const announced = this.#diskProblem;
    this.#diskProblem = diskProblemOf(failures, stall.isStalled);
    if (isReady !== network.announcer.isReady(roster.self) || announced !== this.#diskProblem)
      announce();
    this.#timer = coarseClock(clock).after(TICK_MS, () => this.#tick());
  }

  /** Whether the other hosts have a healthy majority of the persistent members and of the voters. */
  #isRedundant(peers: readonly PeerStatus[]): boolean {
    const { members, voters } = this.#deps.roster.view;
    const healthy = new Set(peers.filter(isHealthy).map(({ peerId }) => peerId));
    const parties = [...members.values()].filter(({ role }) => role === 'persistent');
    return (
      hasMajority(
        parties.map(({ peerId }) => peerId),
        healthy,
      ) && hasMajority(voters, healthy)
    );
  }

  #links(peers: readonly PeerStatus[]): Omit<Links, 'isolatedMs'> {
    const { members } = this.#deps.roster.view;
    const isLinked = peers.some((peer) => peer.connected);
    const parties = peers.filter(({ peerId }) => members.get(peerId)?.role === 'persistent');
    const live = parties.filter(
      ({ connected, fresh, announcement }) =>
        connected || (fresh && announcement?.draining === false),
    );
    const connected = parties.filter((peer) => peer.connected).length;
    return { parties: parties.length, connected, isLinked, live: live.length };
  }
}

const isHealthy = ({ connected, announcement }: PeerStatus): boolean =>
  connected &&
  announcement?.partyReady === true &&
  !announcement.draining &&
  announcement.disk === undefined;

function diskProblemOf(
  failures: readonly FailedCheck[],
  isStalled: boolean,
): DiskProblem | undefined {
  const kinds = failures.map((failure) => failure.with);
  if (isStalled) return 'stalled';
  if (kinds.includes('disk') || kinds.includes('removed')) return 'failed';
  return kinds.includes('slow') ? 'stalled' : undefined;
}
