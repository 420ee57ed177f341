/**
 * The client's outbox: a durable queue of writes, which it delivers in the background once a daemon
 * accepts them. Several programs can share the same store, and a lock ensures that only one program
 * delivers at a time. A write that a daemon rejects stays in the store as a dead letter. The
 * ordering and retry rules are in outbox-policy.ts.
 * @module
 */

import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause, Wakeup } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { limitText } from '../base/size-text.ts';
import { canonicalAddress } from './addresses.ts';
import {
  type Base,
  classifyFailure,
  isForeign,
  nextBackoff,
  nextStep,
  OUTBOX_LIMITS,
  type OutboxStep,
  type QueueBackoff,
  type QueuedWrite,
  queueOf,
  successorOf,
} from './outbox-policy.ts';
import type { WriteStore } from './write-store.ts';

export interface OutboxDeps {
  readonly store: WriteStore;
  readonly clock: Clock;
  /** A clock for background waits. Its timers do not keep the process alive. */
  readonly idleClock: Clock;
  /**
   * The ids of the hosts that this program can reach. It delivers only writes meant for one of
   * these hosts.
   */
  readonly hosts: readonly string[];
  /** The ids of this program's tokens. */
  readonly tokens: readonly string[];
  /**
   * Sends a write to one of the hosts that may receive it.
   * @returns the new version.
   * @throws the host's error.
   */
  readonly send: (write: QueuedWrite, content: Uint8Array, signal: AbortSignal) => Promise<Base>;
  /** Called for each write that a daemon rejected. Must not throw. */
  readonly onRefused: (write: QueuedWrite, error: BzzzError) => void;
}

/** How often to check whether another program has delivered the remaining writes. */
const POLL_MS = 500;
const SETTLED_MS = 20;
/** Additions list a store with this many writes only once per `POLL_MS`, to avoid quadratic time. */
const MANY_WRITES = 64;

export class Outbox {
  readonly #deps: OutboxDeps;
  /** By id, oldest first. */
  #writes = new Map<string, QueuedWrite>();
  /** Counts this program's changes to the store, to detect those made during a listing. */
  #changes = 0;
  #listedAt = 0;
  readonly #backoffs = new Map<string, QueueBackoff>();
  /**
   * The ids of other programs' writes that a daemon rejected when this program sent them with its
   * own token.
   */
  readonly #denied = new Set<string>();
  readonly #closed = new AbortController();
  #loaded: Promise<void> | undefined;
  readonly #additions = new SerialQueue();
  #running: Promise<void> | undefined;
  /** Ends the delivery loop's wait. */
  readonly #wakeup = new Wakeup(this.#closed.signal);
  #lastId = '';
  /** The store's error from the last delivery attempt. */
  #failure: unknown;

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  /** Loads the writes that earlier runs left in the store. Idempotent. */
  async load(): Promise<void> {
    this.#loaded ??= this.#reload();
    try {
      await this.#loaded;
    } catch (thrown) {
      this.#loaded = undefined;
      throw thrown;
    }
  }

  /** Lists all pending writes and dead letters, oldest first, including those of other programs. */
  async list(): Promise<readonly QueuedWrite[]> {
    await this.#reload();
    return [...this.#writes.values()];
  }

  /** Returns the newest pending write to a canonical address, as far as this program knows. */
  pendingAt(address: string): QueuedWrite | undefined {
    let newest: QueuedWrite | undefined;
    // Parsing every address would make filling the outbox slow.
    const path = address.split('/').slice(3).join('/');
    for (const write of this.#pending())
      if (write.address.includes(path) && canonicalAddress(write.address) === address)
        newest = write;
    return newest;
  }

  /** Returns undefined if the write has been delivered in the meantime. */
  content(id: string): Promise<Uint8Array | undefined> {
    return this.#deps.store.content(id);
  }

  /**
   * Queues a write, and resolves when it is durable.
   * @param baseOf returns the version that a write without `ifVersion` may replace. It need not ask a
   * daemon if the write follows a queued one.
   * @throws TOO_LARGE if the outbox is full; DISK_FAILED.
   */
  async add(
    write: Omit<QueuedWrite, 'id' | 'time' | 'hosts' | 'tokens' | 'size' | 'refused'>,
    content: Uint8Array,
    baseOf: (isFollowing: boolean) => Promise<Base>,
  ): Promise<QueuedWrite> {
    // Serialize additions, so that writes are sent in the order in which they were made.
    const added = await this.#additions.run(async () => {
      const { store, clock, hosts, tokens } = this.#deps;
      // Another program may have queued the write that this one follows. If that write is
      // missed, this one fails with CONFLICT.
      if (this.#writes.size < MANY_WRITES || clock.now() - this.#listedAt >= POLL_MS)
        await this.#reload();
      this.#checkCapacity(content.length);
      const isInferred = write.ifVersion === undefined;
      const address = isInferred ? canonicalAddress(write.address) : undefined;
      const follows = address === undefined ? undefined : this.pendingAt(address)?.id;
      const queued: QueuedWrite = {
        ...write,
        ...(isInferred && { ...(await baseOf(follows !== undefined)), inferred: true }),
        ...(follows !== undefined && { follows }),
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
      // Another program has removed the earlier write, too soon to pass its version on.
      if (follows !== undefined && (await store.content(follows)) === undefined)
        await this.#rebase(queued, await baseOf(false));
      return queued;
    });

    this.deliver();
    return added;
  }

  /**
   * Requeues a dead letter. One that lost to a newer version may then replace that version, unless
   * the program gave the condition.
   * @throws NOT_FOUND.
   */
  async retry(id: string): Promise<void> {
    const write = await this.#find(id);
    const { newest, open } = write.refused?.details ?? {};
    if ((write.inferred || write.ifVersion === undefined) && typeof newest === 'number')
      await this.#rebase(write, { ifVersion: newest, ifPin: Object(open)[0]?.pin });
    await this.#deps.store.mark(id, null);
    this.#changed(id, { refused: null });
    this.deliver();
  }

  /**
   * Removes a write. If it is already in flight, it may still be applied.
   * @throws NOT_FOUND.
   */
  async drop(id: string): Promise<void> {
    await this.#find(id);
    await this.#remove(id);
    if (this.#denied.delete(id)) this.deliver();
  }

  /** Starts the delivery loop, or wakes it if it is running. */
  deliver(): void {
    this.#wakeup.wake();
    if (this.#running !== undefined || this.#closed.signal.aborted) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
      // A write may have been added while the loop was ending.
      if (this.#hasPending()) this.deliver();
    });
  }

  /** Resets the back-off and delivers immediately. Call when a daemon has come back. */
  retryNow(): void {
    this.#backoffs.clear();
    this.deliver();
  }

  /**
   * Resolves when no writes are pending.
   * @param address wait only for writes to this canonical address.
   * @returns false if the signal aborted first.
   * @throws DISK_FAILED if the store prevents delivery, for example on a read-only file system.
   */
  async settled(signal?: AbortSignal, address?: string): Promise<boolean> {
    await this.#reload();
    this.#failure = undefined;
    while (address === undefined ? this.#hasPending() : this.pendingAt(address) !== undefined) {
      if (signal?.aborted === true || this.#closed.signal.aborted) return false;
      if (this.#failure !== undefined) throw this.#failure;
      this.#running ?? this.deliver();
      await pause(this.#deps.clock, SETTLED_MS, signal);
    }
    return true;
  }

  /** Stops delivery. Pending writes stay in the store. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#running;
  }

  /**
   * Yields the writes that this program must deliver. If a write is in `#denied`, all later writes
   * that were queued with the same tokens are skipped too, to preserve their order.
   */
  *#pending(): Generator<QueuedWrite> {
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
    return nextStep(this.#pending(), this.#backoffs, this.#deps.clock.now());
  }

  #hasPending(): boolean {
    return this.#pending().next().done !== true;
  }

  #checkCapacity(more: number): void {
    let bytes = more;
    for (const { size } of this.#writes.values()) bytes += size;
    if (this.#writes.size < OUTBOX_LIMITS.writes && bytes <= OUTBOX_LIMITS.bytes) return;
    throw new BzzzError('TOO_LARGE', 'the outbox is full', {
      why: `the outbox is limited to ${OUTBOX_LIMITS.writes} writes and ${limitText(OUTBOX_LIMITS.bytes)}`,
      hint: 'wait for the queued writes to be delivered, or drop dead letters',
    });
  }

  async #find(id: string): Promise<QueuedWrite> {
    await this.#reload();
    const write = this.#writes.get(id);
    if (write !== undefined) return write;
    throw new BzzzError('NOT_FOUND', `write ${id} not found in the outbox`, {
      why: 'the write was already delivered or dropped',
      hint: 'list the outbox to see the remaining writes',
    });
  }

  async #remove(id: string): Promise<void> {
    await this.#deps.store.remove(id);
    this.#changes++;
    this.#writes.delete(id);
  }

  /** Moves a write's base forward, and returns the changed write. */
  async #rebase(write: QueuedWrite, base: Base | undefined): Promise<QueuedWrite> {
    const { id, ifVersion = 0, ifPin } = write;
    if (base === undefined || base.ifVersion < ifVersion) return write;
    if (base.ifVersion === ifVersion && [undefined, ifPin].includes(base.ifPin)) return write;
    const fields = { ...base, inferred: true } as const;
    await this.#deps.store.rebase(id, fields);
    this.#changed(id, fields);
    return { ...write, ...fields };
  }

  /** Records a change that this program has made to a write in the store. */
  #changed(id: string, fields: Partial<QueuedWrite>): void {
    this.#changes++;
    const write = this.#writes.get(id);
    if (write !== undefined) this.#writes.set(id, { ...write, ...fields });
  }

  /** Returns an id that sorts after all existing ones, even if the clock has gone backwards. */
  #newId(): string {
    const [known = 0, count = 0] = this.#lastId.split('-').map(Number);
    const now = this.#deps.clock.wallMs();
    const [ms, n] = now > known ? [now, 0] : [known, count + 1];
    this.#lastId = `${String(ms).padStart(15, '0')}-${String(n).padStart(6, '0')}`;
    // Pages served over plain HTTP do not have `randomUUID`.
    return `${this.#lastId}-${crypto.getRandomValues(new Uint32Array(1)).join('')}`;
  }

  /** Reloads the list from the store, to pick up other programs' changes. */
  async #reload(): Promise<void> {
    const listed = new Map<string, QueuedWrite>();
    for (let mark = -1; mark !== this.#changes;) {
      mark = this.#changes;
      listed.clear();
      for (const write of await this.#deps.store.list()) listed.set(write.id, write);
    }
    const before = this.#writes;
    this.#writes = listed;
    this.#listedAt = this.#deps.clock.now();
    const newest = [...listed.keys()].at(-1)?.split('-').slice(0, 2).join('-') ?? '';
    if (newest > this.#lastId) this.#lastId = newest;
    for (const [id, write] of before) {
      const refused = listed.get(id)?.refused;
      if (write.refused !== null || refused === null || refused === undefined) continue;
      this.#deps.onRefused(write, BzzzError.fromShape(refused));
    }
  }

  async #run(): Promise<void> {
    const { store, idleClock } = this.#deps;
    let hasLock = false;
    while (!this.#closed.signal.aborted) {
      this.#wakeup.reset();
      let ms = POLL_MS;
      try {
        if (!hasLock) await this.#reload();
        if (!this.#hasPending()) return;
        hasLock = await store.exclusively(() => this.#send());
        const step = this.#next();
        if (hasLock) ms = step.do === 'wait' ? step.ms : 0;
      } catch (thrown) {
        // `settled` reports the error. The failure may be temporary, so delivery is retried.
        this.#failure = thrown;
        hasLock = false;
      }
      if (ms > 0) await pause(idleClock, ms, this.#wakeup.signal);
    }
  }

  /** Sends all writes that are due. */
  async #send(): Promise<void> {
    // Skip the reload while all pending writes are backing off. Otherwise every new write would
    // reread the whole list.
    if (this.#next().do !== 'send') return;
    await this.#reload();
    const versions = new Map<string | undefined, Base>();
    while (!this.#closed.signal.aborted) {
      const step = this.#next();
      if (step.do !== 'send') break;
      const write = await this.#rebase(step.write, versions.get(step.write.follows));
      const version = await this.#deliverOne(write);
      if (version !== undefined) versions.set(write.id, version);
    }
    if (versions.size === 0) return;
    // Other programs may have queued writes that follow the delivered ones.
    await this.#reload();
    for (const write of this.#writes.values())
      await this.#rebase(write, versions.get(write.follows));
  }

  /** @returns the new version, if this call has delivered the write. */
  async #deliverOne(write: QueuedWrite): Promise<Base | undefined> {
    const { store, clock, tokens, send } = this.#deps;
    const queue = queueOf(write);
    const content = await store.content(write.id);
    let version: Base | undefined;
    try {
      // If the content is gone, another program has already delivered the write.
      if (content !== undefined) version = await send(write, content, this.#closed.signal);
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (classifyFailure(error) === 'retry') {
        this.#backoffs.set(queue, nextBackoff(this.#backoffs.get(queue), clock.now()));
        return;
      }
      if (error.code === 'UNAUTHORISED' && isForeign(write, tokens)) {
        this.#denied.add(write.id);
        return;
      }
      const refused = error.toShape();
      await store.mark(write.id, refused);
      this.#changed(write.id, { refused });
      this.#deps.onRefused(write, error);
      return;
    }
    this.#backoffs.delete(queue);
    // Pass the version on first. After a crash, the write is repeated, and gets the same version.
    await this.#additions.run(async () => {
      const next = successorOf(write, this.#writes.values());
      if (next !== undefined) await this.#rebase(next, version);
      await this.#remove(write.id);
    });
    return version;
  }
}
