/**
 * Read-modify-write with optimistic concurrency control: a compare-and-swap loop with backoff.
 *
 * A write whose outcome is unknown is repeated with the same idempotency key and content, until it
 * succeeds or is refused. Only then is the file read again, so a change is never applied twice.
 * @module
 */
import { backoff } from '../base/backoff.ts';
import { type BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import { bytesOf } from './arguments.ts';
import { contentOf, type Records, type RecordsDeps } from './records.ts';
import { asConflict, isOutage, isOutcomeUnknown } from './retry-policy.ts';
import { absentVersion } from './seen-versions.ts';
import type { CallOptions, Change, Content, UpdateOptions } from './types.ts';

interface Deps extends Pick<RecordsDeps, 'clock' | 'random' | 'timeoutMs'> {
  readonly records: Pick<Records, 'get' | 'write' | 'targetOf'>;
}

const TIMEOUT_MS = 60_000;
const FIRST_BACKOFF_MS = 20;
const MAX_BACKOFF_MS = 1_000;

export async function update(
  given: string,
  change: Change,
  { signal, timeoutMs = TIMEOUT_MS, keep, ttl }: UpdateOptions,
  { records, clock, random, timeoutMs: callMs }: Deps,
): Promise<Content> {
  const end = clock.now() + timeoutMs;
  let failures = 0;

  /** The options of the next call, which must not outlast the update. */
  function limits(): CallOptions {
    const leftMs = Math.max(1, end - clock.now());
    return { signal, timeoutMs: leftMs < callMs ? leftMs : undefined };
  }

  /** Waits before a retry, with full jitter. @returns false if no time is left. */
  async function backOff(): Promise<boolean> {
    const ms = (backoff(failures++, FIRST_BACKOFF_MS, MAX_BACKOFF_MS) * (random(1)[0] ?? 0)) / 256;
    if (clock.now() + ms >= end) return false;
    await pause(clock, ms, signal);
    return true;
  }

  const address = await records.targetOf(given, limits());

  async function read(): Promise<readonly [current: Content | undefined, version: number]> {
    for (;;) {
      try {
        const current = await records.get(address, { ...limits(), stale: false });
        return [current, current.version ?? 0];
      } catch (thrown) {
        const error = toBzzzError(thrown);
        const version = absentVersion(error);
        if (version !== undefined) return [undefined, version];
        if (!isOutage(error) || !(await backOff())) throw error;
      }
    }
  }

  /** @returns the error if another write came first. */
  async function swap(ifVersion: number, bytes: Uint8Array): Promise<Content | BzzzError> {
    const request = random(16).toHex();
    for (let isUnknown = false; ;) {
      try {
        const options = { ...limits(), ifVersion, request, keep, ttl };
        const done = await records.write('put', address, bytes, options);
        const { version = null, pin = null } = done.queued ? {} : done;
        return contentOf({ address, version, pin, stale: false, queued: false }, bytes);
      } catch (thrown) {
        const error: BzzzError = isUnknown ? toBzzzError(thrown) : asConflict(toBzzzError(thrown));
        const { code, details } = error;
        // With `version`, the write was stored beside an unconditional one.
        if (code === 'CONFLICT' && details.version === undefined) return error;
        isUnknown ||=
          isOutcomeUnknown(error) || code === 'INTERRUPTED' || details.version !== undefined;
        if (!isOutage(error) || !(await backOff()))
          throw isUnknown ? error.withDetails({ request }) : error;
      }
    }
  }

  for (;;) {
    const [current, version] = await read();
    const result = await swap(version, bytesOf('result of the change', await change(current)));
    if ('bytes' in result) return result;
    if (!(await backOff())) throw result;
  }
}
