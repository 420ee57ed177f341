/**
 * The readiness monitor. Once a second it samples this host's disk, clock and connections, runs the
 * checks in checks.ts, and reports any change. The node shows the result to operators and announces
 * it to the other members.
 * @module
 */
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import type { Network } from '../../net/network.ts';
import type { RosterService } from '../../roster/service.ts';
import { DiskProbe } from '../../storage/disk-probe.ts';
import type { Store } from '../../storage/store.ts';
import { isCutOff, isSlow, type Links, type Trouble, troublesOf } from './troubles.ts';

const TICK_MS = 1_000;
/** If the process was suspended for longer than this, its connections get time to reopen. */
const PAUSE_MS = 5_000;

export interface FitnessDeps {
  readonly store: Pick<Store, 'root' | 'refusal' | 'freeBytes'>;
  readonly network: Pick<Network, 'peers' | 'clockSkew'>;
  readonly roster: Pick<RosterService, 'view'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called when a check starts or stops failing. */
  readonly changed: () => void;
}

export class Fitness {
  readonly #deps: FitnessDeps;
  readonly #disk: DiskProbe;
  /** The last time at which this host was not isolated, or resumed from a suspension. */
  #linkedAt: number;
  #tickedAt: number;
  #known = '';
  #timer: Cancel | undefined;

  constructor(deps: FitnessDeps) {
    this.#deps = deps;
    this.#disk = new DiskProbe(deps.store, deps.clock);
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
    const { freeBytes } = this.#disk.state;
    return Number.isFinite(freeBytes) ? freeBytes : undefined;
  }

  troubles(): readonly Trouble[] {
    return this.#troublesWith(this.#links());
  }

  #troublesWith(links: Omit<Links, 'cutOffMs'>): readonly Trouble[] {
    const { store, network, clock } = this.#deps;
    return troublesOf({
      disk: { ...this.#disk.state, refusal: store.refusal() },
      clockErrorMs: network.clockSkew.ownErrorMs(),
      links: { ...links, cutOffMs: clock.now() - this.#linkedAt },
    });
  }

  #tick(): void {
    const { store, clock, log, changed } = this.#deps;
    const now = clock.now();
    const links = this.#links();
    if (!isCutOff(links) || now - this.#tickedAt > PAUSE_MS) this.#linkedAt = now;
    this.#tickedAt = now;
    this.#disk.tick(store.refusal() !== undefined || isSlow(this.#disk.state));
    const troubles = this.#troublesWith(links);
    const kinds = troubles.map((trouble) => trouble.with).join();
    if (kinds !== this.#known) {
      this.#known = kinds;
      for (const { reason } of troubles)
        log.warn({ hint: '`bzzz status` says whether it is over' }, `not ready: ${reason}`);
      if (troubles.length === 0) log.info({}, 'disk, clock and network are in order again');
      changed();
    }
    this.#timer = clock.after(TICK_MS, () => this.#tick());
  }

  #links(): Omit<Links, 'cutOffMs'> {
    const { network, roster } = this.#deps;
    const { members } = roster.view;
    const peers = network.peers();
    const isLinked = peers.some((peer) => peer.connected);
    const parties = peers.filter(({ peerId }) => members.get(peerId)?.role === 'persistent');
    const heard = parties.filter(
      ({ connected, fresh, announcement }) =>
        connected || (fresh && announcement?.draining === false),
    );
    const connected = parties.filter((peer) => peer.connected).length;
    return { parties: parties.length, connected, isLinked, heard: heard.length };
  }
}
