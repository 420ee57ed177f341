/**
 * Token-bucket rate limiting and fair scheduling, per sender. A request costs one token, plus more
 * for its size. Peer messages and API requests each have their own meter.
 * @module
 */
import { type Budget, BYTES_PER_TOKEN, ITEMS_PER_TOKEN, type Size } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import { TokenBuckets } from '../../base/token-buckets.ts';

/** The number of buckets kept, which is enough for every member on every topic. */
const BUCKETS = 16_384;
/** How many requests of one sender may start in one iteration of the event loop. */
export const REQUESTS_PER_TURN = 8;

/** Identifies a bucket: one sender's use of one topic or operation. */
export interface Account {
  readonly sender: string;
  readonly name: string;
  readonly budget: Budget;
}

interface SenderQueue {
  started: number;
  readonly waiting: (() => void)[];
}

const tokensFor = ({ bytes, items }: Size): number =>
  Math.floor(bytes / BYTES_PER_TOKEN) + Math.floor(items / ITEMS_PER_TOKEN);

export class Meter {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #buckets = new TokenBuckets(BUCKETS);
  /** The queues of senders that started a request in this iteration of the event loop. */
  readonly #queues = new Map<string, SenderQueue>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /**
   * Charges a request if the bucket has enough tokens.
   * @returns 0 if it was charged, otherwise the ms to wait before retrying.
   */
  charge({ sender, name, budget }: Account, size: Size): number {
    const tokens = 1 + tokensFor(size);
    return this.#buckets.take(`${name} ${sender}`, budget.rate, this.#clock.now(), tokens);
  }

  /**
   * Charges a request even if that leaves the sender in debt.
   * @returns the ms until the debt is paid.
   */
  reserve(account: Account, size: Size): number {
    return this.#spend(account, 1 + tokensFor(size));
  }

  /** Returns the tokens of a reserved request that was not handled. */
  refund(account: Account, size: Size): void {
    this.#spend(account, -1 - tokensFor(size));
  }

  /**
   * Charges bytes whose number was not known when the request was admitted, such as those of the
   * response. The charge is capped at the bucket's size. Any resulting debt delays later requests.
   */
  chargeMore(account: Account, size: Size): void {
    const tokens = tokensFor(size);
    if (tokens > 0) this.#spend(account, Math.min(tokens, account.budget.rate.burst));
  }

  /**
   * Fair scheduling: yields to the event loop between batches of one sender's requests, in FIFO
   * order.
   * @param perTurn the size of a batch. It must be the same for all requests of a sender.
   * @returns undefined if the request may start at once.
   */
  schedule(sender: string, perTurn = REQUESTS_PER_TURN): Promise<void> | undefined {
    const queue = this.#queues.get(sender) ?? this.#open(sender, perTurn);
    if (queue.started >= perTurn || queue.waiting.length > 0) {
      return new Promise((resolve) => queue.waiting.push(resolve));
    }
    queue.started++;
    return undefined;
  }

  #spend({ sender, name, budget }: Account, tokens: number): number {
    return this.#buckets.spend(`${name} ${sender}`, budget.rate, this.#clock.now(), tokens);
  }

  #open(sender: string, perTurn: number): SenderQueue {
    const queue: SenderQueue = { started: 0, waiting: [] };
    const advance = (): void => {
      const next = queue.waiting.splice(0, perTurn);
      queue.started = next.length;
      if (next.length === 0) this.#queues.delete(sender);
      else setImmediate(advance);
      for (const start of next) start();
    };
    setImmediate(advance);
    this.#queues.set(sender, queue);
    return queue;
  }
}

/** The BUSY error for a request that exceeds its rate limit. */
export const rateLimitError = ({ sender, name, budget }: Account, waitMs: number): BzzzError =>
  new BzzzError('BUSY', `${sender} exceeded the rate limit for ${name}`, {
    why: `the limit is ${Math.round(1_000 / budget.rate.everyMs)} small requests per second`,
    hint: `retry in ${waitMs} ms`,
    details: { waitMs },
  });
