/**
 * Fetches the small contents on the want-list from peers, as in Bitswap. After each sync with a
 * peer, it asks that peer for the most urgent wants, which covers a short outage. The rest is
 * fetched in the background from all peers.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Clock, Direct, Logger } from '../../base/ports.ts';
import { askPeers } from '../../dht/kad/ask-peers.ts';
import type { Contents } from './contents.ts';
import type { Debt, Owed } from './owed.ts';
import { Partner, type PartnerDeps } from './partner.ts';
import { WANTS } from './wire.ts';

export interface FetchingDeps extends PartnerDeps {
  readonly contents: Contents;
  readonly owed: Owed;
  readonly direct: Pick<Direct, 'request' | 'onPeer'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Connected members that support version sync. */
  readonly partners: () => readonly PeerId[];
}

/** Pause between background batches, which lets other work go first. */
const REST_MS = 20;
/** Timeout for one peer to deliver one batch. */
const MEMBER_MS = 60_000;
/**
 * Delay before retrying contents that no peer had. The short one applies if a peer did not respond.
 */
const AGAIN_MS = 3_600_000;
const SOON_MS = 60_000;
/** Timeout and concurrency for a content that a client is waiting for. */
const READ_MS = 5_000;
const READ_WIDTH = 3;

/** Fetches missing contents in the background between `start` and `stop`. */
export class Fetching {
  readonly #deps: FetchingDeps;
  readonly #stop = new AbortController();
  #work: Promise<void> | undefined;
  #isStarted = false;
  #end: Cancel | undefined;
  #again: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  #first = 0;

  constructor(deps: FetchingDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#isStarted = true;
    // A peer that reconnects may have contents that no other peer had.
    this.#end = this.#deps.direct.onPeer((_, live) => {
      if (live) this.#askAgain(SOON_MS);
    });
    this.#askAgain(SOON_MS);
  }

  async stop(): Promise<void> {
    this.#isStarted = false;
    this.#end?.();
    this.#again?.cancel();
    this.#stop.abort(new BzzzError('DRAINING', 'this host is stopping'));
    await this.#work;
  }

  /**
   * Requests the most urgent wants from the peer just synced with, then starts the background
   * fetch.
   */
  async follow(partner: Partner): Promise<void> {
    const { owed, log } = this.#deps;
    try {
      await owed.look();
      const debts = await owed.first(WANTS);
      const unfound = await this.#ask(partner, await this.#unpaid(debts));
      const left = new Set(unfound);
      await owed.settle(debts.filter((debt) => !left.has(debt)));
    } catch (thrown) {
      const error = errorText(thrown);
      log.debug({ peer: partner.peer, error }, 'contents of versions were not fetched');
    }
    this.begin();
  }

  /** Starts the background fetch, unless it is running. */
  begin(): void {
    if (!this.#isStarted || this.#work !== undefined) return;
    this.#work = this.#run()
      .catch((thrown: unknown) => {
        // The storage layer reports disk failures itself.
        this.#deps.log.debug({ error: errorText(thrown) }, 'missing contents were not fetched');
        this.#askAgain(SOON_MS);
      })
      .finally(() => {
        this.#work = undefined;
      });
  }

  #askAgain(ms: number): void {
    const { clock, owed } = this.#deps;
    const atMs = clock.now() + ms;
    if (!this.#isStarted || (this.#again?.atMs ?? Number.POSITIVE_INFINITY) <= atMs) return;
    this.#again?.cancel();
    const cancel = clock.after(ms, () => {
      this.#again = undefined;
      owed.again().then(
        () => this.begin(),
        () => this.#askAgain(AGAIN_MS),
      );
    });
    this.#again = { atMs, cancel };
  }

  async #run(): Promise<void> {
    const { owed, partners, clock } = this.#deps;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await owed.look();
      const debts = await owed.first(WANTS);
      const peers = partners();
      if (debts.length === 0 || peers.length === 0) return;
      let unfound = await this.#unpaid(debts);
      let silent = 0;
      // Rotate the first peer to spread the load.
      const first = this.#first++ % peers.length;
      for (const peer of [...peers.slice(first), ...peers.slice(0, first)]) {
        if (unfound.length === 0) break;
        try {
          unfound = await this.#askInTime(peer, unfound);
        } catch {
          // The peer may still have the contents, so retry soon.
          silent++;
        }
      }
      if (signal.aborted) return;
      await owed.settle(debts, new Set(unfound));
      if (unfound.length > 0) this.#askAgain(silent > 0 ? SOON_MS : AGAIN_MS);
      await pause(clock, REST_MS, signal);
    }
  }

  /** Filters out wants whose content has since arrived or been pruned. */
  async #unpaid(debts: readonly Debt[]): Promise<readonly Debt[]> {
    const { contents } = this.#deps;
    const isPaid = async ({ pin }: Debt): Promise<boolean> =>
      (await contents.has(pin)) || (await contents.goneWith(pin)) !== undefined;
    const paid = await Promise.all(debts.map(isPaid));
    return debts.filter((_, i) => paid[i] === false);
  }

  async #askInTime(peer: PeerId, debts: readonly Debt[]): Promise<readonly Debt[]> {
    const limit = deadline(this.#deps.clock, MEMBER_MS, this.#stop.signal);
    try {
      return await this.#ask(new Partner(this.#deps, peer, limit.signal), debts);
    } finally {
      limit.end();
    }
  }

  /** @returns the wants that the peer does not have or that exceed the quota. */
  async #ask(partner: Partner, debts: readonly Debt[]): Promise<readonly Debt[]> {
    const { contents } = this.#deps;
    const wanted = debts.filter(({ by }) => contents.hasRoom(by));
    const authors = new Map(wanted.map(({ pin, by }) => [pin, by]));
    const pins = [...authors.keys()];
    const found = new Set<string>();
    for (let at = 0; at < pins.length; ) {
      const given = await partner.give({ ids: [], pins: pins.slice(at, at + WANTS) });
      const { left } = await contents.keep(given.contents, authors);
      for (const bytes of given.contents) found.add(contentPin(bytes));
      for (const pin of left) found.delete(pin);
      at += given.done;
    }
    return debts.filter(({ pin }) => !found.has(pin));
  }

  /** Fetches one content for a waiting client, from whichever peer has it. */
  async find(pin: string): Promise<readonly [PeerId, Uint8Array] | undefined> {
    const { clock, partners } = this.#deps;
    const answers = await askPeers<Uint8Array | undefined>({
      peers: partners(),
      width: READ_WIDTH,
      timeoutMs: READ_MS,
      graceMs: 0,
      clock,
      signal: this.#stop.signal,
      rest: 'abort',
      failed: () => {},
      ask: async (peer, signal) => {
        const given = await new Partner(this.#deps, peer, signal).give({ ids: [], pins: [pin] });
        return given.contents.find((bytes) => contentPin(bytes) === pin);
      },
      counts: () => false,
      judge: (all) => ([...all.values()].some((bytes) => bytes !== undefined) ? 'done' : 'more'),
    });
    for (const [peer, bytes] of answers) if (bytes !== undefined) return [peer, bytes];
    return undefined;
  }
}
