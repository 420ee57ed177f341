/**
 * The retention policy: writes compaction records for the versions that the members' settings no longer
 * keep. A version is dropped when it is not among the newest `keep` of its address, and it and all
 * earlier ones are older than `ageMs`. While the store is nearly full, age is ignored for the largest
 * addresses. An address that has its own `keep` is left alone.
 * @module
 */
import { errorText } from '../../../base/errors.ts';
import type { Env } from '../../../base/ports.ts';
import { SingleFlight } from '../../../base/single-flight.ts';
import { Task } from '../../../base/task.ts';
import { parseSeries } from '../../parse.ts';
import type { ContentStore } from '../store/content-store.ts';
import { covers, firstKept } from '../store/floor.ts';
import type { History } from '../store/histories.ts';
import { NEARLY_FULL } from '../store/quota.ts';
import type { VersionStore } from '../store/store.ts';
import type { Compactor } from './compactor.ts';
import type { MemberRules, RetentionRule } from './member-rules.ts';

export interface RetentionDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: VersionStore;
  readonly contents: Pick<ContentStore, 'usage'>;
  readonly compactor: Pick<Compactor, 'hurry'>;
  readonly rules: Pick<MemberRules, 'agreed'>;
  /** Returns the Unix time in ms, without the lead of a fast clock. */
  readonly cautiousWallMs: () => number;
  readonly mayWrite: (at: string) => boolean;
  /** Drops the versions below a number. @throws the errors of a write. */
  readonly dropBelow: (at: string, seq: number) => Promise<unknown>;
}

/** The policy runs as often as `ageMs`, within these limits. */
const INTERVAL_MS = { min: 5_000, max: 600_000 } as const;
const FIRST_RUN_MS = 10_000;
/** A run reads a row for every address, so the pause after it is at least this many times as long. */
const PAUSE_FACTOR = 20;
/** The addresses that one attempt to make room considers. */
const LARGEST = 64;

/** Runs periodically between `start` and `stop`. */
export class VersionRetention {
  readonly #deps: RetentionDeps;
  readonly #task: Task;
  readonly #makingRoom = new SingleFlight<'', void>();
  /** An attempt to make room that did not help is not repeated before this time. */
  #hopelessUntilMs = 0;

  constructor(deps: RetentionDeps) {
    this.#deps = deps;
    const { clock, log } = deps;
    const failed = (thrown: unknown): void =>
      log.debug({ error: errorText(thrown) }, 'failed to apply the retention policy');
    this.#task = new Task(clock, async ({ signal, sleep }) => {
      const unsubscribe = deps.store.onAdded(() => void this.makeRoom());
      for (let ms = FIRST_RUN_MS; await sleep(ms);) {
        const startMs = clock.now();
        const rule = await this.run(signal).catch(failed);
        const intervalMs = Math.max(rule?.ageMs ?? 60_000, PAUSE_FACTOR * (clock.now() - startMs));
        ms = Math.min(INTERVAL_MS.max, Math.max(INTERVAL_MS.min, intervalMs));
      }
      unsubscribe();
    });
  }

  start(): void {
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  get #isNearlyFull(): boolean {
    const { store, contents } = this.#deps;
    return Math.max(store.usage.part, contents.usage.part) >= NEARLY_FULL;
  }

  /**
   * Applies the policy to all addresses.
   * @returns the rule, if there is one.
   * @throws the errors of a write.
   */
  async run(signal?: AbortSignal): Promise<RetentionRule | undefined> {
    const { store, rules, cautiousWallMs, log } = this.#deps;
    const rule = await rules.agreed();
    if (rule === undefined || !store.isIndexed) return rule;
    await this.makeRoom();
    for await (const history of store.histories()) {
      if (signal?.aborted) break;
      await this.#apply(history, rule.keep, cautiousWallMs() - rule.ageMs, signal).catch(
        (thrown: unknown) => {
          // One address must not keep the policy from the later ones.
          log.debug({ at: history.at, error: errorText(thrown) }, 'failed to drop old versions');
        },
      );
    }
    return rule;
  }

  /**
   * If the store is nearly full, frees what the floors and the policy allow. It only logs a failure,
   * because a write that has waited for it reports its own.
   */
  makeRoom(): Promise<void> {
    const { store, rules, compactor, clock, log } = this.#deps;
    if (!store.isIndexed || !this.#isNearlyFull) return Promise.resolve();
    return this.#makingRoom.run('', async () => {
      const startMs = clock.now();
      if (startMs < this.#hopelessUntilMs) return;
      try {
        await compactor.hurry();
        const rule = this.#isNearlyFull ? await rules.agreed() : undefined;
        for (const { at } of rule === undefined ? [] : await store.largest(LARGEST)) {
          if (rule === undefined || !this.#isNearlyFull || store.drops.isBehind) break;
          await this.#apply(await store.history(at), rule.keep, undefined);
          await compactor.hurry();
        }
      } catch (thrown) {
        log.debug({ error: errorText(thrown) }, 'failed to make room in the version store');
      }
      const pauseMs = this.#isNearlyFull
        ? Math.min(INTERVAL_MS.min, PAUSE_FACTOR * (clock.now() - startMs))
        : 0;
      this.#hopelessUntilMs = clock.now() + pauseMs;
    });
  }

  /** @param youngMs versions from this time on are kept. */
  async #apply(
    { at, versions, floor, swept }: History,
    keep: number,
    youngMs: number | undefined,
    signal?: AbortSignal,
  ): Promise<void> {
    const { store, mayWrite, dropBelow } = this.#deps;
    if (versions <= keep || (floor?.revision ?? 0) > 0 || !mayWrite(at)) return;
    const first = firstKept(floor);
    let limit = ((await store.latest(parseSeries(at)))?.seq ?? 0) - keep + 1;
    // A write that was made offline can have a lower number than `first`, and still be young.
    for await (const version of youngMs === undefined ? [] : store.versionsOf(at, swept)) {
      if (signal?.aborted) return;
      if (version.timeMs >= (youngMs ?? 0) && !covers(floor, version))
        limit = Math.min(limit, version.seq);
      if (version.seq >= limit) break;
    }
    if (limit > first) await dropBelow(at, limit);
  }
}
