/** A process that holds locks with the client library. It gets one `LockOrder` at a time. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from '../history.ts';

export interface LockOrder {
  readonly address: string;
  readonly ttlMs: number;
  readonly holdMs: number;
  /** Without it, the lock renews itself until the process is killed. */
  readonly releases: boolean;
}

export type LockReport =
  | {
      readonly token: number;
      readonly begin: number;
      readonly end: number;
      readonly isLost: boolean;
    }
  | { readonly error: string };

/** The methods as the manual describes them. */
interface Client {
  lock(
    name: string,
    options: { ttl: number; signal: AbortSignal },
  ): Promise<{ token: number; signal: AbortSignal; release(): Promise<unknown> }>;
}

const WAIT_MS = 15_000;
const SAMPLE_MS = 20;

const [library, loginFile] = process.argv.slice(2);
const { connect } = await import(library!);
const client: Client = connect({ tokens: [readFileSync(loginFile!, 'utf8')], onWarning() {} });

async function hold({ address, ttlMs, holdMs, releases }: LockOrder): Promise<LockReport> {
  const giveUp = new AbortController();
  const timer = setTimeout(() => giveUp.abort(), WAIT_MS);
  const lock = await client.lock(address, { ttl: ttlMs, signal: giveUp.signal });
  clearTimeout(timer);
  const begin = now();
  let end = begin;
  while (end < begin + holdMs) {
    // Timers fire in order. Even after a stall, an abort that was due by `time` precedes the check.
    const time = now();
    await sleep(SAMPLE_MS);
    if (lock.signal.aborted) break;
    end = time;
  }
  const isLost = lock.signal.aborted;
  // A failed release leaves the lock to expire.
  if (releases) await lock.release().catch(() => {});
  return { token: lock.token, begin, end, isLost };
}

process.on('disconnect', () => process.exit());
process.on('message', async (order: LockOrder) => {
  process.send!(await hold(order).catch((thrown) => ({ error: String(thrown) })));
});
process.send!('ready');
