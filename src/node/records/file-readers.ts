/**
 * An in-memory index of the readers of each file whose latest version is encrypted. Only the content
 * names its readers, so the index reads the start of each content once, from other hosts if necessary.
 * It is built when it is first needed, by a request or because a host has left, and then follows the
 * new versions. `status` only reads a counter.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { Blocks } from '../../dht/blocks/blocks.ts';
import { asBlockList } from '../../dht/blocks/list.ts';
import type { UnreadableResponse } from '../../schemas/schemas.ts';
import { nextTurn } from '../../system/system.ts';
import { readersAtStart } from '../../ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import { isUnreadable } from '../../ucxl/encrypted/unreadable.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';

export interface FileReadersDeps {
  readonly store: Pick<VersionStore, 'scanAddresses' | 'latest' | 'onAdded'>;
  /** Returns a small content, or the block list of a large one. Undefined if no host has it. */
  readonly record: (pin: string) => Promise<Uint8Array | undefined>;
  readonly blocks: Pick<Blocks, 'describe' | 'readBlocks'>;
  readonly isMember: (host: PeerId) => boolean;
  readonly hasLostMembers: () => boolean;
  readonly onRosterChange: (listener: () => void) => Cancel;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Known {
  readonly pin: string;
  readonly readers: readonly PeerId[];
}

/** How a pass has ended. `absent`: it has checked every file whose content an online host has. */
type Outcome = 'complete' | 'absent' | 'unfinished';

/** How long a request waits for the index. It then gets what is known so far. */
const WAIT_MS = 5_000;
const RETRY_MS = 60_000;
/** The pause between two passes, each of which counts all encrypted files. */
const PAUSE_MS = 250;
const MAX_LISTED = 10_000;
const YIELD_EVERY = 256;

export class FileReaders {
  /** The number of files that no member can read, as of the last pass. */
  unreadable = 0;
  readonly #deps: FileReadersDeps;
  readonly #task: Task;
  /** By address. A file is entered before its content is read, so that no new version is missed. */
  readonly #files = new Map<string, Known | undefined>();
  readonly #dirty = new Set<string>();
  readonly #failed = new Map<string, Outcome>();
  #state: 'unused' | 'scanning' | 'following' = 'unused';
  #retryAtMs = 0;
  /** Resolves after the next pass. */
  #requested: PromiseWithResolvers<Outcome> | undefined;
  #subscriptions: readonly Cancel[] = [];

  constructor(deps: FileReadersDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
  }

  start(): void {
    this.#subscriptions = [
      this.#deps.onRosterChange(() => this.#task.wake()),
      this.#deps.store.onAdded(({ at, type }) => {
        if (this.#state === 'unused' || (type !== ENCRYPTED_TYPE && !this.#files.has(at))) return;
        this.#mark(at);
        this.#task.wake();
      }),
    ];
    this.#task.start();
  }

  stop(): Promise<void> {
    for (const cancel of this.#subscriptions) cancel();
    this.#state = 'unused';
    return this.#task.stop();
  }

  /** Lists the files that {@link isUnreadable} selects. */
  async list(without: readonly string[]): Promise<UnreadableResponse> {
    const { files, outcome } = await this.search(without, WAIT_MS);
    const complete = outcome === 'complete';
    return { count: files.length, files: files.slice(0, MAX_LISTED), complete };
  }

  /** Like {@link list}, but returns all files, and says why some may be missing. */
  async search(
    without: readonly string[],
    waitMs: number,
  ): Promise<{ files: UnreadableResponse['files']; outcome: Outcome }> {
    this.#requested ??= Promise.withResolvers();
    this.#retryAtMs = 0;
    this.#task.wake();
    const timer = new AbortController();
    const timeout = pause(this.#deps.clock, waitMs, timer.signal).then((): Outcome => 'unfinished');
    const outcome = await Promise.race([this.#requested.promise, timeout]);
    timer.abort();
    return { files: this.#select(without), outcome };
  }

  #select(without: readonly string[]): UnreadableResponse['files'] {
    return [...this.#files].flatMap(([address, known]) =>
      known && isUnreadable(known.readers, this.#deps.isMember, without)
        ? { address, readers: known.readers }
        : [],
    );
  }

  #mark(at: string): void {
    this.#files.set(at, this.#files.get(at));
    this.#failed.delete(at);
    this.#dirty.add(at);
  }

  async #run({ signal, sleep, wait }: TaskContext): Promise<void> {
    let outcome: Outcome = 'complete';
    do {
      const requested = this.#requested;
      this.#requested = undefined;
      if (this.#state === 'unused' && !requested && !this.#deps.hasLostMembers()) continue;
      try {
        await this.#update(signal);
        const failures = [...this.#failed.values()];
        outcome = failures.includes('unfinished') ? 'unfinished' : (failures[0] ?? 'complete');
      } catch (thrown) {
        outcome = 'unfinished';
        const fields = { error: errorText(thrown), hint: 'check the disk' };
        if (!signal.aborted) this.#deps.log.warn(fields, 'failed to list the encrypted files');
      }
      this.unreadable = this.#select([]).length;
      requested?.resolve(outcome);
      await sleep(PAUSE_MS);
    } while (await wait(outcome === 'complete' ? undefined : RETRY_MS));
  }

  async #update(signal: AbortSignal): Promise<void> {
    const { store, clock, log } = this.#deps;
    if (this.#state !== 'following') {
      this.#state = 'scanning';
      let scanned = 0;
      for await (const [, read] of store.scanAddresses('a/')) {
        const { at, type } = read();
        if (type === ENCRYPTED_TYPE || this.#files.has(at)) this.#mark(at);
        if (++scanned % YIELD_EVERY === 0) await nextTurn();
        signal.throwIfAborted();
      }
      this.#state = 'following';
    }
    if (clock.now() >= this.#retryAtMs) for (const at of this.#failed.keys()) this.#mark(at);
    // A copy, because constant writes would otherwise keep the pass from ending.
    for (const at of [...this.#dirty]) {
      signal.throwIfAborted();
      this.#dirty.delete(at);
      await this.#check(at, signal).catch((thrown: unknown) => {
        log.debug({ address: at, error: errorText(thrown) }, 'cannot read the readers of a file');
        this.#files.set(at, undefined);
        this.#failed.set(at, toBzzzError(thrown).code === 'NOT_FOUND' ? 'absent' : 'unfinished');
        this.#retryAtMs = clock.now() + RETRY_MS;
      });
    }
  }

  async #check(at: string, signal: AbortSignal): Promise<void> {
    const latest = await this.#deps.store.latest(parseSeries(at));
    const pin = latest?.type === ENCRYPTED_TYPE ? latest.pin : null;
    if (pin === this.#files.get(at)?.pin) return;
    const readers = pin === null ? undefined : await this.#readersOf(pin, signal);
    if (pin !== null && readers !== undefined) this.#files.set(at, { pin, readers });
    else if (!this.#dirty.has(at)) this.#files.delete(at);
  }

  /** @returns undefined if the content was deleted or is invalid, so that no host can read it. */
  async #readersOf(pin: string, signal: AbortSignal): Promise<readonly PeerId[] | undefined> {
    const { record, blocks } = this.#deps;
    const { list, isUnpinned } = blocks.describe(pin);
    if (isUnpinned) return undefined;
    const bytes = list ?? (await record(pin));
    if (bytes === undefined) throw new BzzzError('NOT_FOUND', `content ${pin} not found`);
    const [first] = asBlockList(bytes)?.chunks ?? [];
    if (first === undefined) return readersAtStart(bytes);
    for await (const block of blocks.readBlocks(bytes, signal, (cid) => cid !== first))
      return readersAtStart(block.bytes);
    return undefined;
  }
}
