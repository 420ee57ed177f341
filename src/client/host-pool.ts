/**
 * The client's state of its hosts: which one a call should go to, and when it may start there. A call
 * chooses its host first, and then waits in that host's queue for its lane.
 *
 * A host signs a key's concurrent requests in one session, so they follow the first one to its host, the
 * key's *home*. The load balancer chooses each home, so different keys still spread over the hosts.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import type { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { Seat } from './batcher.ts';
import { CallQueue, type Patience, STALL_MS, type Turn } from './call-queue.ts';
import type { Host } from './host.ts';
import { type Flow, isUniform, LANE_LIMITS, type Lane, MAX_RUNNING } from './lanes.ts';
import {
  callFinished,
  callStarted,
  type HostLoad,
  isAvoided,
  type Outcome,
  pickHost,
  shouldMove,
  UNKNOWN_LOAD,
} from './load-balancer.ts';
import { isApprovalBacklog, isInTrouble, isOverloaded, lacksKey } from './retry-policy.ts';

/** The permission to have one call in flight on a host. */
export interface Slot extends Seat {
  readonly waitedMs: number;
  /** Records that a transfer has advanced. */
  progress(): void;
  /** Records how the call ended. Without an outcome, it never started. Call it once. */
  release(outcome?: Outcome, error?: BzzzError): void;
}

/** How long a host that has refused a key is tried last for it. */
const REFUSAL_MS = 300_000;
/** A call that has run for longer without a sign of trouble is waiting for approval. */
const HELD_UP_MS = { min: 3_000, max: 15_000 } as const;
/** A liveness check is slow if it takes this much longer than a whole signature. */
const SLOW_POLL_MS = 250;
const MAX_KEYS = 10_000;
/** A key's home is chosen again after this time, so that a slow or hung host cannot keep it. */
const HOME_MS = 500;
/** A key gets another home at this many calls, which fill a session and its fair share of the slots. */
const HOME_CALLS = MAX_RUNNING / 2;
/** A host that accepts batches counts as having a backlog only at this multiple of the usual calls. */
const BATCH_FACTOR = 4;
/**
 * A slot stays empty for a while after `BUSY`, and after a call that the host may still be working on.
 * The host can ask for a time within these limits.
 */
const PAUSE_MS = { min: 100, max: 1_000 } as const;

export class HostPool {
  readonly #hosts: readonly Host[];
  readonly #clock: Clock;
  readonly #warn: (text: string) => void;
  readonly #loads = new Map<Lane, HostLoad[]>();
  /** The lane of each host's latest call. */
  readonly #lastLanes: Lane[] = [];
  /** Only those that are in use. */
  readonly #queues = new Map<string, CallQueue>();
  /** When a host refused a key, by host index and key. */
  readonly #refusals = new BoundedMap<string, number>(MAX_KEYS);
  /** The average duration of each key's calls on all hosts, and under `undefined` that of all keys. */
  readonly #keyMs = new BoundedMap<string | undefined, number>(MAX_KEYS);

  /** When a call last succeeded, by key. */
  readonly #keyUsedAt = new BoundedMap<string, number>(MAX_KEYS);
  /** When each host last failed a call for a reason of its own, or was ejected. */
  readonly #troubledAt: number[] = [];

  readonly #homes = new BoundedMap<string, { readonly index: number; readonly since: number }>(
    MAX_KEYS,
  );
  readonly #isBatched: (flow: Flow, index: number) => boolean;

  /**
   * @param hosts may grow.
   * @param isBatched whether a host accepts the calls of a flow in batches.
   */
  constructor(
    hosts: readonly Host[],
    clock: Clock,
    warn: (text: string) => void,
    isBatched: (flow: Flow, index: number) => boolean,
  ) {
    this.#isBatched = isBatched;
    this.#hosts = hosts;
    this.#clock = clock;
    this.#warn = warn;
  }

  /** The load of each current host, as its latest call found it. */
  get loads(): readonly HostLoad[] {
    return this.#hosts.flatMap(({ isRemoved }, index) =>
      isRemoved ? [] : this.#loadOf(this.#lastLanes[index] ?? 'read', index),
    );
  }

  /** @param preferred the id of a host to choose unless it is failing or slow. */
  pick(flow: Flow, among: ReadonlySet<number>, preferred: string | undefined): number | undefined {
    const { lane, key } = flow;
    const home = this.#homeOf(flow);
    const now = this.#clock.now();
    const best = (isWanted: (index: number) => boolean): number | undefined =>
      pickHost(this.#loadsOf(lane), now, (index) => among.has(index) && isWanted(index));
    const isHealthy = (index: number): boolean => !isAvoided(this.#loadOf(lane, index), now);
    const mayHaveKey = (index: number): boolean =>
      key === undefined ||
      now - (this.#refusals.get(`${index} ${key}`) ?? Number.NEGATIVE_INFINITY) > REFUSAL_MS;
    return (
      best((index) => this.#hosts[index]?.id === preferred && isHealthy(index)) ??
      best((index) => index === home && mayHaveKey(index) && isHealthy(index)) ??
      best((index) => mayHaveKey(index) && isHealthy(index)) ??
      best(() => true)
    );
  }

  /** Returns the host that has a key's calls in flight, if it can take another. */
  #homeOf(flow: Flow): number | undefined {
    const home = flow.key === undefined ? undefined : this.#homes.get(flow.key);
    if (home === undefined || this.#clock.now() - home.since > HOME_MS) return undefined;
    const { running } = this.#loadOf(flow.lane, home.index);
    const isOpen = running > 0 && running < HOME_CALLS && this.#isBatched(flow, home.index);
    return isOpen ? home.index : undefined;
  }

  /** Whether a call that has waited for one host should go to another. */
  shouldMove(flow: Flow, from: number, to: number, isStuck: boolean): boolean {
    const [load, target] = [this.#loadOf(flow.lane, from), this.#loadOf(flow.lane, to)];
    const factor = !isStuck && this.#isBatched(flow, from) ? BATCH_FACTOR : 1;
    const source = { ...load, running: load.running / factor };
    return (
      this.#hosts[to]?.isConnected !== false &&
      shouldMove(source, target, isStuck, this.#clock.now())
    );
  }

  /**
   * Whether a key operation that started at `since` is probably held up by its host, and not by
   * approvers: the key has worked for other calls since, while this host has been in trouble.
   * @param pollMs the longest liveness check since then.
   */
  isHeldUp({ key }: Flow, index: number, since: number, pollMs: number): boolean {
    const ms = this.#clock.now() - since;
    if (key === undefined || ms < HELD_UP_MS.min || ms > HELD_UP_MS.max) return false;
    const isSlow = pollMs > SLOW_POLL_MS + (this.#keyMs.get(key) ?? 0);
    const isTroubled = isSlow || (this.#troubledAt[index] ?? since) > since;
    return isTroubled && (this.#keyUsedAt.get(key) ?? since) > since;
  }

  /** Counts a connection attempt as a call in flight on its host. */
  async track({ lane }: Flow, index: number, connecting: Promise<unknown>): Promise<void> {
    let outcome: Outcome = 'failed';
    this.#started(lane, index);
    try {
      await connecting;
      outcome = 'cancelled';
    } finally {
      this.#finished(lane, index, outcome, 0);
    }
  }

  /**
   * Waits until a call may start on a host. The call counts toward the host's load at once.
   * @param patience undefined for a call that never waits.
   */
  async enter(
    flow: Flow,
    index: number,
    patience: Patience | undefined,
  ): Promise<Slot | Exclude<Turn, 'started'>> {
    const { lane, key } = flow;
    const clock = this.#clock;
    const since = clock.now();
    const held: { readonly id: string; readonly queue: CallQueue }[] = [];
    let isRider = false;
    const leave = ({ id, queue }: (typeof held)[number]): void => {
      queue.leave(isRider);
      if (queue.running === 0) this.#queues.delete(id);
    };
    if (key !== undefined && this.#homeOf(flow) === undefined)
      this.#homes.set(key, { index, since });
    this.#started(lane, index);
    let waitedMs = 0;
    // A key's own queue comes first, so that its burst does not wait in front of other keys.
    for (const name of lane === 'key' ? [key ?? '', undefined] : [undefined]) {
      if (patience === undefined) break;
      const id = queueId(index, lane, name);
      const queue = this.#queues.get(id) ?? this.#newQueue(index, lane, name);
      this.#queues.set(id, queue);
      if (!queue.tryEnter()) {
        const ms = patience.ms - (patience.isExtensible ? 0 : waitedMs);
        let turn: Turn = 'expired';
        try {
          turn = await queue.wait({ ...patience, ms });
        } finally {
          if (turn !== 'started') {
            held.forEach(leave);
            this.#finished(lane, index, 'cancelled', 0);
          }
        }
        if (turn !== 'started') return turn;
        waitedMs = clock.now() - since;
      }
      held.push({ id, queue });
    }
    const startedAt = clock.now();
    let isReleased = false;
    const ride = (becomesRider: boolean): void => {
      if (isReleased || becomesRider === isRider) return;
      isRider = becomesRider;
      for (const { queue } of held) queue.ride(isRider);
    };
    const release = (outcome?: Outcome, error?: BzzzError): void => {
      isReleased = true;
      const ms = outcome ? clock.now() - startedAt : 0;
      const sampleMs =
        key !== undefined && outcome === 'responded' && !error ? this.#scaled(key, ms) : ms;
      this.#finished(lane, index, outcome ?? 'cancelled', sampleMs);
      // Until some host has used the key, it may not exist yet, so a refusal says nothing about this host.
      if (key !== undefined && error && lacksKey(error) && this.#keyUsedAt.get(key) !== undefined)
        this.#refusals.set(`${index} ${key}`, clock.now());
      else if (outcome === 'responded' && key !== undefined)
        this.#refusals.delete(`${index} ${key}`);
      if (key !== undefined && outcome === 'responded' && !error)
        this.#keyUsedAt.set(key, clock.now());
      if (error && isInTrouble(error)) this.#troubledAt[index] = clock.now();
      const isAbandoned = outcome === 'cancelled' || error?.details.silent === true;
      const isBusy = error !== undefined && isOverloaded(error) && !isApprovalBacklog(error);
      const isOverload = isAbandoned || isBusy;
      for (const [i, one] of held.entries()) {
        if (outcome === 'responded') one.queue.progressed();
        if (isAbandoned) one.queue.expired(since);
        if (isOverload) one.queue.overloaded(startedAt);
        // Only a backlog needs slowing down. A single call backs off by itself.
        if (isOverload && i === 0 && one.queue.hasWaiting)
          clock.after(pauseMs(error), () => leave(one));
        else leave(one);
      }
    };
    return { flow, waitedMs, ride, release, progress: () => held[0]?.queue.progressed() };
  }

  /** Scales a duration down if its key is slower than others, which is not the host's fault. */
  #scaled(key: string, ms: number): number {
    const factor = (this.#keyMs.get(key) ?? 0) / (this.#keyMs.get(undefined) || 1);
    for (const name of [key, undefined])
      this.#keyMs.set(name, (3 * (this.#keyMs.get(name) ?? ms) + ms) / 4);
    return ms / Math.max(1, factor);
  }

  #newQueue(index: number, lane: Lane, key: string | undefined): CallQueue {
    const maxLimit = LANE_LIMITS[lane];
    // Fair share: a key's requests may wait for its rate limit or its holders, so it leaves as many slots as it takes.
    const isFair = (own: CallQueue): boolean => {
      const { weight = 0, running = 0 } = this.#queues.get(queueId(index, lane, undefined)) ?? {};
      return (
        own.weight < maxLimit - weight && own.running < MAX_RUNNING - Math.max(running, own.running)
      );
    };
    const hasRoom = key === undefined ? undefined : isFair;
    const isAdaptive = lane === 'key' ? key !== undefined : isUniform(lane);
    const onStall = (): void =>
      this.#warn(
        `calls${key ? ` with key ${key}` : ''} have been queued for over ${STALL_MS / 1_000} s, ` +
          `because earlier ones on ${this.#hosts[index]?.name} have not finished`,
      );
    return new CallQueue({ maxLimit, isAdaptive, hasRoom, onStall }, this.#clock);
  }

  #loadsOf(lane: Lane): HostLoad[] {
    const loads = this.#loads.get(lane) ?? [];
    this.#loads.set(lane, loads);
    while (loads.length < this.#hosts.length) loads.push(UNKNOWN_LOAD);
    return loads;
  }

  #loadOf(lane: Lane, index: number): HostLoad {
    return this.#loadsOf(lane)[index] ?? UNKNOWN_LOAD;
  }

  #started(lane: Lane, index: number): void {
    this.#loadsOf(lane)[index] = callStarted(this.#loadOf(lane, index));
  }

  #finished(lane: Lane, index: number, outcome: Outcome, ms: number): void {
    const loads = this.#loadsOf(lane);
    const others = loads.filter((_, other) => other !== index);
    const sampleMs = isUniform(lane) ? ms : 0;
    const load = this.#loadOf(lane, index);
    const next = callFinished(load, outcome, sampleMs, this.#clock.now(), others);
    loads[index] = next;
    if (next.ejections > load.ejections) this.#troubledAt[index] = this.#clock.now();
    if (outcome !== 'cancelled') this.#lastLanes[index] = lane;
  }
}

const queueId = (...parts: readonly [index: number, lane: Lane, key: string | undefined]): string =>
  JSON.stringify(parts);

const pauseMs = (error: BzzzError | undefined): number =>
  Math.min(PAUSE_MS.max, Math.max(PAUSE_MS.min, Number(error?.details.waitMs) || 0));
