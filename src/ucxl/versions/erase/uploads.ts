/**
 * An intent log for this host's uploads of large content. The blocks are replicated before their
 * version exists, and a purge knows only versions. Each upload therefore has a row from before its
 * blocks are pinned until one of these conditions holds:
 *
 * | condition | this host then |
 * | --- | --- |
 * | a version that is not purged has the content | publishes the block list |
 * | the write has ended, and no voter can complete it | unpins the content |
 *
 * Unpinning withdraws only this host's keep statement, so content that another member stored stays.
 * Content that this host already wanted gets no row. Until the block list is published, which cannot
 * be undone, readers get it from the holders' pins.
 *
 * | key | value |
 * | --- | --- |
 * | `up/<pin>/<run>/<n>` | the address, and the version that the voters may hold |
 * @module
 */
import { z } from 'zod';
import { backoff } from '../../../base/backoff.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { errorText } from '../../../base/errors.ts';
import { KeyQueue } from '../../../base/key-queue.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pause } from '../../../base/pause.ts';
import type { Env, KeyValue } from '../../../base/ports.ts';
import { Task } from '../../../base/task.ts';
import { parseSeries } from '../../parse.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { Purges } from './purges.ts';

export interface UploadsDeps extends Pick<Env, 'clock' | 'log'> {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<VersionStore, 'incarnation' | 'latest' | 'onAdded' | 'recover' | 'version'>;
  readonly purges: Pick<Purges, 'addressesWith' | 'summary'>;
  readonly large: {
    /** Whether this host has a statement that keeps the content. */
    readonly isWanted: (pin: string) => boolean;
    readonly unpin: (pin: string) => Promise<unknown>;
    /** Stores the block list as a DHT record, if this host has it. */
    readonly publish: (pin: string) => Promise<unknown>;
  };
  /** Whether this host has the versions of a majority and of all connected members, or of all members. */
  readonly isInSync: (members: 'connected' | 'all') => boolean;
}

/** A running write. Call one of `commit` and `abort`. */
export interface Upload {
  /** Call before a voter can accept the version. @throws DISK_FAILED. */
  propose(version: Version): Promise<void>;
  /**
   * Call when the version is stored. Never rejects.
   * @returns the result of `publish`, or undefined if it failed and is retried later.
   */
  commit<T>(publish: () => Promise<T>): Promise<T | undefined>;
  /**
   * Call when the write has failed, even if its version may be stored. Never rejects.
   * @param isRefused whether it is certain that no voter completes the write.
   */
  abort(isRefused: boolean): Promise<void>;
}

const PREFIX = 'up/';
const rowSchema = z.strictObject({
  at: z.string(),
  proposal: z.strictObject({ seq: field.uint, timeMs: field.uint }).exactOptional(),
});

interface Intent extends z.output<typeof rowSchema> {
  /** `loaded` means that an earlier run of the daemon wrote the row. */
  state: 'running' | 'ended' | 'loaded';
  /** Since when all members have had another version with the proposal's number. */
  supersededAtMs?: number | undefined;
}

const RETRY_MS = { first: 1_000, max: 60_000 } as const;
/** How long a failed write waits for the holders to delete its content. */
const ABORT_WAIT_MS = 1_000;
/** Outlasts a host that has won the vote for a proposal, and has not stored the version yet. */
const PROPOSAL_GRACE_MS = 600_000;

/** Resolves the rows of ended writes in the background, between `start` and `stop`. */
export class Uploads {
  readonly #deps: UploadsDeps;
  readonly #task: Task;
  /** By pin. It keeps a write from starting while its content is being unpinned. */
  readonly #queue = new KeyQueue();
  /** By pin, and then by row key. */
  readonly #intents = new Map<string, Map<string, Intent>>();
  /** The contents that an operator has announced in this run, and that may not be pinned yet. */
  readonly #announced = new Set<string>();
  #loading: Promise<void> | undefined;
  #count = 0;

  constructor(deps: UploadsDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ signal, wait }) => {
      for (let rounds = 0; !signal.aborted;) {
        const isDone = await this.#resolveAll(signal);
        rounds = isDone ? 0 : rounds + 1;
        await wait(isDone ? undefined : backoff(rounds, RETRY_MS.first, RETRY_MS.max));
      }
    });
    deps.store.onAdded(({ pin, isPurge }) => {
      if (isPurge === true || (pin !== null && this.#hasEnded(pin))) this.#task.wake();
    });
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
    await this.#queue.allSettled();
  }

  /**
   * Call before the content is pinned. The synced commit of the pin makes the row durable too.
   * @throws DISK_FAILED.
   */
  async begin(at: string, pin: string): Promise<Upload> {
    const { kv, store, large, clock } = this.#deps;
    const key = `${PREFIX}${pin}/${store.incarnation}/${this.#count++}`;
    const intent: Intent = { at, state: 'running' };
    const end = (): void => {
      intent.state = 'ended';
      this.#task.wake();
    };
    await this.#load();
    await this.#queue.run(pin, async () => {
      const others = this.#intents.get(pin);
      if (others === undefined && (large.isWanted(pin) || this.#announced.has(pin))) return;
      this.#intents.set(pin, (others ?? new Map()).set(key, intent));
      await kv.put(key, encode({ at })).catch((thrown: unknown) => {
        end();
        throw thrown;
      });
    });
    return {
      propose: ({ seq, timeMs }) =>
        this.#queue.run(pin, async () => {
          if (!this.#intents.get(pin)?.has(key)) return;
          intent.proposal = { seq, timeMs };
          await kv.put(key, encode({ at, proposal: intent.proposal }), { sync: true });
        }),
      commit: async (publish) => {
        try {
          const result = await publish();
          await this.#queue.run(pin, () => this.#forget(pin));
          return result;
        } catch (thrown) {
          this.#logFailure(thrown);
          end();
          return undefined;
        }
      },
      abort: async (isRefused) => {
        if (isRefused) delete intent.proposal;
        end();
        const timer = new AbortController();
        await Promise.race([this.#resolve(pin), pause(clock, ABORT_WAIT_MS, timer.signal)]);
        timer.abort();
      },
    };
  }

  /**
   * Keeps a content whatever becomes of its uploads.
   * @throws DISK_FAILED.
   */
  async keep(pin: string): Promise<void> {
    this.#announced.add(pin);
    await this.#load();
    await this.#queue.run(pin, () => this.#forget(pin));
  }

  /**
   * Whether the content of a failed write that a purge marker follows has yet to be unpinned.
   * @throws DISK_FAILED.
   */
  async hasLeftovers(marker: Pick<Version, 'at' | 'seq'>): Promise<boolean> {
    await this.#load();
    const isLeftover = ({ at, state, proposal }: Intent): boolean =>
      at === marker.at && state !== 'running' && (proposal?.seq ?? 0) <= marker.seq;
    const has = [...this.#intents.values()].some((all) => [...all.values()].some(isLeftover));
    if (has) this.#task.wake();
    return has;
  }

  #load(): Promise<void> {
    const read = async (): Promise<void> => {
      for await (const [key, bytes] of this.#deps.kv.entries(PREFIX)) {
        const [, pin = ''] = key.split('/');
        const row = decode('upload row', rowSchema, bytes, 2 * LIMITS.addressBytes);
        const all = this.#intents.get(pin) ?? new Map<string, Intent>();
        this.#intents.set(pin, all.set(key, { ...row, state: 'loaded' }));
      }
    };
    this.#loading ??= read().catch((thrown: unknown) => {
      this.#loading = undefined;
      throw thrown;
    });
    return this.#loading;
  }

  #hasEnded(pin: string): boolean {
    return [...(this.#intents.get(pin)?.values() ?? [])].some(({ state }) => state !== 'running');
  }

  /** @returns false if an ended write remains. */
  async #resolveAll(signal: AbortSignal): Promise<boolean> {
    try {
      await this.#load();
    } catch (thrown) {
      this.#logFailure(thrown);
      return false;
    }
    for (const pin of [...this.#intents.keys()]) if (!signal.aborted) await this.#resolve(pin);
    return ![...this.#intents.keys()].some((pin) => this.#hasEnded(pin));
  }

  /** Never rejects. */
  #resolve(pin: string): Promise<void> {
    const { store, purges, large } = this.#deps;
    const resolve = async (): Promise<void> => {
      if (!this.#hasEnded(pin)) return;
      if (large.isWanted(pin) || this.#isRunning(pin)) {
        // A write that failed may have left its version on the disk.
        await store.recover();
        // Check the votes first, because the version could arrive between the two checks.
        const isOver = await this.#areAllOver(pin);
        if ((await purges.addressesWith(pin, 1)).length > 0) await large.publish(pin);
        else if (isOver) await large.unpin(pin);
        else return;
      }
      await this.#forget(pin);
    };
    return this.#queue.run(pin, resolve).catch((thrown: unknown) => this.#logFailure(thrown));
  }

  #isRunning(pin: string): boolean {
    return [...(this.#intents.get(pin)?.values() ?? [])].some(({ state }) => state === 'running');
  }

  async #areAllOver(pin: string): Promise<boolean> {
    const intents = [...(this.#intents.get(pin)?.values() ?? [])];
    return (await Promise.all(intents.map((intent) => this.#isOver(intent)))).every(Boolean);
  }

  /** Whether an upload can no longer get a version that needs its content. */
  async #isOver(intent: Intent): Promise<boolean> {
    const { store, purges, clock, isInSync } = this.#deps;
    const { at, state, proposal } = intent;
    // A disk that was rolled back can have the row of a write that succeeded later.
    if (state === 'running' || (state === 'loaded' && !isInSync('connected'))) return false;
    if (proposal === undefined) return true;
    if (((await store.latest(parseSeries(at)))?.seq ?? 0) < proposal.seq) return false;
    // If the version still arrives, such a marker purges it (purge-rule.ts).
    const { marker: rank } = await purges.summary(at);
    const marker = rank && (await store.version(rank.id));
    if (marker && marker.seq >= proposal.seq && marker.timeMs >= proposal.timeMs) return true;
    // A voter that has a version with this number accepts no proposal for it.
    intent.supersededAtMs = isInSync('all') ? (intent.supersededAtMs ?? clock.now()) : undefined;
    return clock.now() - (intent.supersededAtMs ?? clock.now()) >= PROPOSAL_GRACE_MS;
  }

  async #forget(pin: string): Promise<void> {
    const keys = [...(this.#intents.get(pin)?.keys() ?? [])];
    if (keys.length > 0) await this.#deps.kv.batch(keys.map((key) => ({ type: 'del', key })));
    this.#intents.delete(pin);
  }

  /** The storage layer reports disk failures itself. */
  #logFailure(thrown: unknown): void {
    this.#deps.log.debug({ error: errorText(thrown) }, 'failed to finish an upload; retrying');
  }
}
