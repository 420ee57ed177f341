/**
 * Keeps the writes that wait, and delivers them when a daemon takes them. The rules are in
 * outbox.ts.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import {
  fateOf,
  type Hold,
  heldOn,
  isForeign,
  nextStep,
  OUTBOX_LIMITS,
  type OutboxStep,
  type QueuedWrite,
  queueOf,
} from './outbox.ts';
import { placeOf } from './places.ts';
import type { WriteStore } from './write-store.ts';

export interface DeliveryDeps {
  readonly store: WriteStore;
  readonly clock: Clock;
  /** For the pauses in which nobody waits. */
  readonly idleClock: Clock;
  /** Ids of the hosts that this program reaches. It delivers what is meant for one of them. */
  readonly hosts: readonly string[];
  /** Ids of this program's tokens. */
  readonly tokens: readonly string[];
  /** Sends a write to one of its hosts. @throws what the host answered. */
  readonly send: (write: QueuedWrite, content: Uint8Array, signal: AbortSignal) => Promise<void>;
  /** Told of each write that a daemon refused. Must not throw. */
  readonly refused: (write: QueuedWrite, error: BzzzError) => void;
}

/** How often it is looked whether another program has delivered the rest. */
const LOOK_MS = 500;
const SETTLED_MS = 20;

/** The outbox of one connector. */
export class Delivery {
  readonly #deps: DeliveryDeps;
  /** By id, oldest first. */
  #writes = new Map<string, QueuedWrite>();
  /** Grows with each change that this program made in the store. */
  #changes = 0;
  readonly #holds = new Map<string, Hold>();
  /** Ids of writes that were queued with another token, and that this program may not send. */
  readonly #denied = new Set<string>();
  readonly #ended = new AbortController();
  #known: Promise<void> | undefined;
  #adding: Promise<unknown> = Promise.resolve();
  #running: Promise<void> | undefined;
  /** Ends the present pause. */
  #wake = new AbortController();
  #last = '';
  /** Why the store failed the last attempt to deliver. */
  #failure: unknown;

  constructor(deps: DeliveryDeps) {
    this.#deps = deps;
  }

  /** Learns what earlier runs left. */
  async begin(): Promise<void> {
    this.#known ??= this.#look();
    try {
      await this.#known;
    } catch (thrown) {
      this.#known = undefined;
      throw thrown;
    }
  }

  /** All writes that wait and all dead letters, also those of other programs; oldest first. */
  async list(): Promise<readonly QueuedWrite[]> {
    await this.#look();
    return [...this.#writes.values()];
  }

  /** The newest write at a place that waits, as far as this program knows. */
  waitingAt(place: string): QueuedWrite | undefined {
    let newest: QueuedWrite | undefined;
    for (const write of this.#waiting()) if (placeOf(write.address) === place) newest = write;
    return newest;
  }

  /** Undefined if it was delivered meanwhile. */
  content(id: string): Promise<Uint8Array | undefined> {
    return this.#deps.store.content(id);
  }

  /**
   * Resolves when the write is safe.
   * @throws BUSY if the outbox is full; DISK_FAILED.
   */
  async add(
    write: Omit<QueuedWrite, 'id' | 'time' | 'hosts' | 'tokens' | 'size' | 'refused'>,
    content: Uint8Array,
  ): Promise<QueuedWrite> {
    // One after the other, so that they are sent in the order in which they were made.
    const added = this.#adding.then(async () => {
      const { store, clock, hosts, tokens } = this.#deps;
      await this.begin();
      this.#checkRoom(content.length);
      const queued: QueuedWrite = {
        ...write,
        id: this.#newId(),
        time: new Date(clock.wallMs()).toISOString(),
        hosts,
        size: content.length,
        refused: null,
        ...(tokens.length === 0 ? {} : { tokens }),
      };
      await store.add(queued, content);
      this.#changes++;
      this.#writes.set(queued.id, queued);
      return queued;
    });
    // Who added it gets the error.
    this.#adding = added.catch(() => undefined);
    await added;
    this.deliver();
    return added;
  }

  /** Has a dead letter sent again. @throws NOT_FOUND. */
  async retry(id: string): Promise<void> {
    const write = await this.#find(id);
    await this.#deps.store.mark(id, null);
    this.#changes++;
    this.#writes.set(id, { ...write, refused: null });
    this.deliver();
  }

  /** Gives a write up. One that is on its way may still arrive. @throws NOT_FOUND. */
  async drop(id: string): Promise<void> {
    await this.#find(id);
    await this.#remove(id);
    if (this.#denied.delete(id)) this.deliver();
  }

  /** Begins to deliver, if it has not begun. */
  deliver(): void {
    this.#wake.abort();
    if (this.#running !== undefined || this.#ended.signal.aborted) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
      // It may have come while the last one ended.
      if (this.#hasWaiting()) this.deliver();
    });
  }

  /** Goes on at once: a daemon has come back. */
  hurry(): void {
    this.#holds.clear();
    this.deliver();
  }

  /**
   * Resolves when nothing waits any more. @returns false if the signal aborted before.
   * @param place looks only at what is written there.
   * @throws DISK_FAILED if the store prevents delivery, as on a read-only file system.
   */
  async settled(signal?: AbortSignal, place?: string): Promise<boolean> {
    await this.#look();
    this.#failure = undefined;
    while (place === undefined ? this.#hasWaiting() : this.waitingAt(place) !== undefined) {
      if (signal?.aborted === true || this.#ended.signal.aborted) return false;
      if (this.#failure !== undefined) throw this.#failure;
      this.#running ?? this.deliver();
      await pause(this.#deps.clock, SETTLED_MS, signal);
    }
    return true;
  }

  /** What waits stays in the store. */
  async close(): Promise<void> {
    this.#ended.abort();
    this.#wake.abort();
    await this.#running;
  }

  /**
   * The writes that this program has to deliver. After one that it may not send, it skips all later
   * writes of the same tokens too, to keep their order.
   */
  *#waiting(): Generator<QueuedWrite> {
    const { hosts } = this.#deps;
    const skipped = new Set<string>();
    for (const write of this.#writes.values()) {
      if (write.refused !== null || !write.hosts.some((host) => hosts.includes(host))) continue;
      const author = String(write.tokens);
      if (this.#denied.has(write.id)) skipped.add(author);
      if (!skipped.has(author)) yield write;
    }
  }

  #next(): OutboxStep {
    return nextStep(this.#waiting(), this.#holds, this.#deps.clock.now());
  }

  #hasWaiting(): boolean {
    return this.#waiting().next().done !== true;
  }

  #checkRoom(more: number): void {
    let bytes = more;
    for (const { size } of this.#writes.values()) bytes += size;
    if (this.#writes.size < OUTBOX_LIMITS.writes && bytes <= OUTBOX_LIMITS.bytes) return;
    throw new BzzzError('BUSY', 'the outbox is full', {
      why: `it takes ${OUTBOX_LIMITS.writes} writes and ${OUTBOX_LIMITS.bytes} bytes`,
      hint: 'wait until a daemon has taken them, or drop dead letters',
    });
  }

  async #find(id: string): Promise<QueuedWrite> {
    await this.#look();
    const write = this.#writes.get(id);
    if (write !== undefined) return write;
    throw new BzzzError('NOT_FOUND', `no write ${id} is in the outbox`, {
      why: 'it was delivered or dropped',
      hint: 'list what is there',
    });
  }

  async #remove(id: string): Promise<void> {
    await this.#deps.store.remove(id);
    this.#changes++;
    this.#writes.delete(id);
  }

  /** Sorts behind all that is there, also where the clock went back. */
  #newId(): string {
    const [known = 0, count = 0] = this.#last.split('-').map(Number);
    const now = this.#deps.clock.wallMs();
    const [ms, n] = now > known ? [now, 0] : [known, count + 1];
    this.#last = `${String(ms).padStart(15, '0')}-${String(n).padStart(6, '0')}`;
    // Pages that came over plain HTTP have no randomUUID.
    return `${this.#last}-${crypto.getRandomValues(new Uint32Array(1)).join('')}`;
  }

  /** Learns what other programs did. */
  async #look(): Promise<void> {
    const listed = new Map<string, QueuedWrite>();
    for (let mark = -1; mark !== this.#changes; ) {
      mark = this.#changes;
      listed.clear();
      for (const write of await this.#deps.store.list()) listed.set(write.id, write);
    }
    const before = this.#writes;
    this.#writes = listed;
    const newest = [...listed.keys()].at(-1)?.split('-').slice(0, 2).join('-') ?? '';
    if (newest > this.#last) this.#last = newest;
    for (const [id, write] of before) {
      const refused = listed.get(id)?.refused;
      if (write.refused !== null || refused === null || refused === undefined) continue;
      this.#deps.refused(write, BzzzError.fromShape(refused));
    }
  }

  async #run(): Promise<void> {
    const { store, idleClock } = this.#deps;
    let isAlone = false;
    while (!this.#ended.signal.aborted) {
      this.#wake = new AbortController();
      let ms = LOOK_MS;
      try {
        // While all is held, each new write would read the whole list again.
        if (!isAlone || this.#next().do === 'send') await this.#look();
        if (!this.#hasWaiting()) return;
        isAlone = await store.exclusively(() => this.#send());
        const step = this.#next();
        if (isAlone) ms = step.do === 'wait' ? step.ms : 0;
      } catch (thrown) {
        // `settled` reports it. The failure may be temporary, so delivery is retried.
        this.#failure = thrown;
        isAlone = false;
      }
      if (ms > 0) await pause(idleClock, ms, this.#wake.signal);
    }
  }

  /** Sends what can be sent now. */
  async #send(): Promise<void> {
    while (!this.#ended.signal.aborted) {
      const step = this.#next();
      if (step.do !== 'send') return;
      await this.#deliverOne(step.write);
    }
  }

  async #deliverOne(write: QueuedWrite): Promise<void> {
    const { store, clock, tokens, send } = this.#deps;
    const queue = queueOf(write);
    const content = await store.content(write.id);
    try {
      // Without it, another program was quicker.
      if (content !== undefined) await send(write, content, this.#ended.signal);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (fateOf(error) === 'again') {
        this.#holds.set(queue, heldOn(this.#holds.get(queue), clock.now()));
        return;
      }
      if (error.code === 'UNAUTHORISED' && isForeign(write, tokens)) {
        this.#denied.add(write.id);
        return;
      }
      const refused = error.toShape();
      await store.mark(write.id, refused);
      this.#changes++;
      this.#writes.set(write.id, { ...write, refused });
      this.#deps.refused(write, error);
      return;
    }
    this.#holds.delete(queue);
    await this.#remove(write.id);
  }
}
