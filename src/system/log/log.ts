/**
 * The node's logger. It writes one JSON object for each line to stderr, or readable text. Every
 * component gets a child of the root logger. All fields pass `redact.ts`, so no secret may reach
 * the output.
 *
 * Levels: error = an operator must act; warn = degraded; info = life cycle; debug = detail.
 * @module
 */
import { type Logger as PinoLogger, pino } from 'pino';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { LogLines, type LogLosses } from './lines.ts';
import { flushAtExit, standardError } from './output.ts';
import { formatPretty } from './pretty.ts';
import { rateLimitedLog } from './rate-limited-log.ts';
import { redact, redactText } from './redact.ts';

/** Takes lines, each with its newline. */
interface LogSink {
  write(line: string): void;
}

export interface LogOptions {
  readonly level: 'error' | 'warn' | 'info' | 'debug' | 'silent';
  readonly format: 'json' | 'pretty';
  /** @default colour when `format` is pretty, stderr is a terminal and NO_COLOR is not set. */
  readonly colour?: boolean;
  readonly sink: LogSink;
}

export interface ProcessLog {
  readonly log: Logger;
  /** Changes the least level that is logged, for all parts. */
  readonly setLevel: (level: LogOptions['level']) => void;
  readonly losses: () => LogLosses;
}

/** A rate-limited logger to stderr that keeps working when stderr is full, gone or stuck. */
export function openLog(options: Omit<LogOptions, 'sink'>, clock: Clock): ProcessLog {
  const format = formatter(options);
  const notice = ({ lines, reason }: Required<LogLosses>): string => {
    const fields = { level: 'warn', time: now(), lines, reason, msg: 'log lines were lost' };
    return format(`${JSON.stringify(fields)}\n`);
  };
  const sink = new LogLines(standardError(), notice, LIMITS.logWaitingBytes);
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
 * The root logger. Give each component its own with `child({component})`.
 * @param threshold is looked at for each line, because a child of pino keeps its first level.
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
      // `redact` has made plain objects of errors.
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

/** From the fewest lines to the most. */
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
      // Redaction costs time, so lines below the log level skip it.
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
