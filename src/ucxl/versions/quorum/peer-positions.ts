/**
 * Tracks how far this host has copied its peers' feeds, for the cursors of watches and listings
 * (queries/watch-cursor.ts).
 *
 * A client that moves to a peer gets every event since that position again. Pushes do not move a
 * position, and anti-entropy can be minutes behind. So while clients ask for cursors and versions
 * arrive, this host reads the new part of each peer's feed once a second.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId } from '../../../base/brands.ts';
import { errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pause } from '../../../base/pause.ts';
import type { Env } from '../../../base/ports.ts';
import { type Configurations, currentOf } from '../../../roster/quorums.ts';
import { MAX_POSITIONS, type PositionSource, type Positions } from '../queries/watch-cursor.ts';
import type { Cursor } from '../store/incarnations.ts';
import type { VersionStore } from '../store/store.ts';

export interface PeerPositionsDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly store: Pick<VersionStore, 'end'>;
  readonly roster: () => Configurations;
  /** Catches up with a peer's feed if it can. Returns the position before which nothing is missing. */
  readonly locate: (peer: PeerId) => Promise<Cursor | undefined>;
}

interface PeerState {
  position?: Cursor;
  /** The end of this host's feed when the last update began. */
  end?: number;
  startedMs: number;
  running?: Promise<void> | undefined;
}

const INTERVAL_MS = 1_000;
/** How long a client waits for the peers' responses. */
const WAIT_MS = 100;

export class PeerPositions implements PositionSource {
  readonly #deps: PeerPositionsDeps;
  readonly #states = new BoundedMap<PeerId, PeerState>(LIMITS.rosterMembers);
  #current: Positions = { end: 0, peers: [] };

  constructor(deps: PeerPositionsDeps) {
    this.#deps = deps;
  }

  current(): Positions {
    for (const peer of this.#peers) void this.#update(peer);
    return this.#current;
  }

  async refresh(): Promise<void> {
    const updates = this.#peers.flatMap((peer) => this.#update(peer) ?? []);
    if (updates.length === 0) return;
    const done = new AbortController();
    void Promise.all(updates).then(() => done.abort('done'));
    await pause(this.#deps.clock, WAIT_MS, done.signal);
  }

  /** The peers that fit into a cursor, voters first. */
  get #peers(): readonly PeerId[] {
    const { voters, members } = currentOf(this.#deps.roster());
    const others = new Set([...voters, ...members]);
    others.delete(this.#deps.self);
    return [...others].slice(0, MAX_POSITIONS - 1);
  }

  /** Starts an update if one is due. @returns the running update, unless it is overdue. */
  #update(peer: PeerId): Promise<void> | undefined {
    const { clock, store } = this.#deps;
    const state = this.#states.get(peer) ?? { startedMs: Number.NEGATIVE_INFINITY };
    const ageMs = clock.now() - state.startedMs;
    if (state.running !== undefined) return ageMs < WAIT_MS ? state.running : undefined;
    if (ageMs < INTERVAL_MS || (state.position && state.end === store.end)) return undefined;
    this.#states.set(peer, state);
    state.end = store.end;
    state.startedMs = clock.now();
    state.running = this.#locate(peer, state);
    return state.running;
  }

  async #locate(peer: PeerId, state: PeerState): Promise<void> {
    const { store, locate, log } = this.#deps;
    const position = await locate(peer).catch((thrown: unknown) => {
      log.debug({ peer, error: errorText(thrown) }, "failed to find the position in a host's feed");
    });
    state.running = undefined;
    if (!position) return;
    state.position = position;
    const peers = this.#peers.flatMap((one) => this.#states.get(one)?.position ?? []);
    this.#current = { end: store.end, peers };
  }
}
