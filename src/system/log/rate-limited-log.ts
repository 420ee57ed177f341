/**
 * Fixed-window rate limiting for the root logger, so that no peer or client can flood the log. A
 * line is charged to the sender of the request that caused it. If there is no such request, it is
 * charged to the peer that it names, or else to the daemon. At the end of each minute, the last
 * suppressed line is written with the number of suppressed lines in `leftOut`.
 * @module
 */
import type { Clock, Logger } from '../../base/ports.ts';
import { Allowance } from '../limits/allowance.ts';
import { currentSender, OWNER } from '../limits/sender.ts';

type Level = Exclude<keyof Logger, 'child'>;

const WINDOW_MS = 60_000;
/** The lines that one sender can cause per minute and level. */
export const LOG_LINES = { error: 60, warn: 60, info: 60, debug: 6_000 } as const;
/** The daemon's own limit is this many times higher. */
const OWN_FACTOR = 10;
const SENDERS = 256;

export interface RateLimitedLog {
  readonly log: Logger;
  /** Writes the counts of suppressed lines now. */
  readonly flush: () => void;
}

/** @param isEnabled whether a level is logged at all. Lines of disabled levels are not counted. */
export function rateLimitedLog(
  root: Logger,
  clock: Clock,
  isEnabled: (level: Level) => boolean = () => true,
): RateLimitedLog {
  const all: Allowance[] = [];
  const allowance = (entries: number): Allowance => {
    const options = { windowMs: WINDOW_MS, entries, reserved: 0, senders: SENDERS };
    const created = new Allowance(options, clock);
    all.push(created);
    return created;
  };
  const levels = (factor: number): Record<Level, Allowance> => ({
    error: allowance(factor * LOG_LINES.error),
    warn: allowance(factor * LOG_LINES.warn),
    info: allowance(factor * LOG_LINES.info),
    debug: allowance(factor * LOG_LINES.debug),
  });
  /** Identical warnings about one peer are written once a minute. */
  const repeats = allowance(1);
  const ofSenders = levels(1);
  const ofDaemon = levels(OWN_FACTOR);

  const isRepeat = (inner: Logger, peer: string, message: string): boolean =>
    !repeats.take(`${peer} ${message}`, 'warn', (leftOut, isShared) =>
      inner.warn({ peer: isShared ? 'others' : peer, leftOut }, message),
    );

  const write = (inner: Logger, level: Level, fields: object, message: string): void => {
    if (!isEnabled(level)) return;
    const { peer, from } = fields as { readonly peer?: unknown; readonly from?: unknown };
    if (level === 'warn' && typeof peer === 'string' && isRepeat(inner, peer, message)) return;
    const sender = currentSender() ?? [peer, from].find((one) => typeof one === 'string');
    const limit = (sender === undefined ? ofDaemon : ofSenders)[level];
    const isAllowed =
      sender === OWNER ||
      limit.take(sender ?? 'self', level, (leftOut, isShared) => {
        const who = isShared ? 'others' : (sender ?? 'self');
        inner[level]({ ...fields, sender: who, leftOut }, message);
      });
    if (isAllowed) inner[level](fields, message);
  };

  const wrap = (inner: Logger): Logger => ({
    error: (fields, message) => write(inner, 'error', fields, message),
    warn: (fields, message) => write(inner, 'warn', fields, message),
    info: (fields, message) => write(inner, 'info', fields, message),
    debug: (fields, message) => write(inner, 'debug', fields, message),
    child: (fields) => wrap(inner.child(fields)),
  });

  return {
    log: wrap(root),
    flush: () => {
      for (const each of all) each.flush();
    },
  };
}
