/**
 * The node's structured logger, built on pino. It writes to stderr, as one JSON object per line or
 * as readable text. Each component gets a child of the root logger. All fields are redacted first,
 * so that secrets never reach the output.
 *
 * Levels: `error` means that an operator must act, `warn` is degraded operation, `info` is life
 * cycle, and `debug` is detail.
 * @module
 */
import { type Logger as PinoLogger, pino } from 'pino';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { LogBuffer, type LogLosses } from './buffer.ts';
import { flushAtExit, standardError } from './output.ts';
import { formatPretty } from './pretty.ts';
import { rateLimitedLog } from './rate-limited-log.ts';
import { redact, redactText } from './redact.ts';

/** Receives newline-terminated lines. */
interface LogSink {
  write(line: string): void;
}

export interface LogOptions {
  readonly level: 'error' | 'warn' | 'info' | 'debug' | 'silent';
  readonly format: 'json' | 'pretty';
  /** @default true if `format` is `pretty`, stderr is a terminal and NO_COLOR is unset. */
  readonly colour?: boolean;
  readonly sink: LogSink;
}

export interface ProcessLog {
  readonly log: Logger;
  /** Changes the minimum level for all components. */
  readonly setLevel: (level: LogOptions['level']) => void;
  readonly losses: () => LogLosses;
}

/** Creates a rate-limited logger that keeps working if stderr is full, closed or stalled. */
export function openLog(options: Omit<LogOptions, 'sink'>, clock: Clock): ProcessLog {
  const format = formatter(options);
  const notice = ({ lines, reason }: Required<LogLosses>): string => {
    const fields = { level: 'warn', time: now(), lines, reason, msg: 'log lines were lost' };
    return format(`${JSON.stringify(fields)}\n`);
  };
  const sink = new LogBuffer(standardError(), notice, LIMITS.logWaitingBytes);
  const threshold = { level: options.level };
  const root = createLogger({ ...options, sink }, threshold);
  const limited = rateLimitedLog(root, clock, (level) => isEnabled(level, threshold));
  flushAtExit(() => {
    limited.flush();
    return sink.flush();
  });
  return {
    log: limited.log,
    setLevel: (level) => {
      threshold.level = level;
    },
    losses: () => sink.losses,
  };
}

/**
 * Creates the root logger. Give each component its own logger with `child({component})`.
 * @param threshold the minimum level. It is read for every line instead of being set in pino, whose
 * child loggers would not see later changes.
 */
export function createLogger(
  options: LogOptions,
  threshold: Pick<LogOptions, 'level'> = options,
): Logger {
  const format = formatter(options);
  const root = pino(
    {
      level: 'debug',
      base: null,
      timestamp: () => `,"time":"${now()}"`,
      formatters: { level: (label) => ({ level: label }) },
      // `redact` has already converted errors to plain objects.
      serializers: { err: (error) => error },
    },
    { write: (line: string) => options.sink.write(format(line)) },
  );
  return wrap(root, threshold);
}

const now = (): string => new Date().toISOString();

function formatter(options: Omit<LogOptions, 'sink'>): (line: string) => string {
  if (options.format === 'json') return (line) => line;
  const colour =
    options.colour ?? (process.stderr.isTTY === true && (process.env.NO_COLOR ?? '') === '');
  return (line) => formatPretty(line, colour);
}

/** Ordered from least to most verbose. */
const LEVELS = ['silent', 'error', 'warn', 'info', 'debug'] as const;
type Level = Exclude<(typeof LEVELS)[number], 'silent'>;

const isEnabled = (level: Level, threshold: Pick<LogOptions, 'level'>): boolean =>
  LEVELS.indexOf(level) <= LEVELS.indexOf(threshold.level);

function wrap(
  inner: PinoLogger<never, boolean>,
  threshold: Readonly<Pick<LogOptions, 'level'>>,
): Logger {
  const at =
    (level: Level) =>
    (fields: object, message: string): void => {
      // Redaction is expensive, so skip it for disabled levels.
      if (!isEnabled(level, threshold)) return;
      inner[level](redact(fields), redactText(message));
    };
  return {
    error: at('error'),
    warn: at('warn'),
    info: at('info'),
    debug: at('debug'),
    child: (fields) => wrap(inner.child(redact(fields)), threshold),
  };
}
