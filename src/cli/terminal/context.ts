/**
 * The context of a command: the options that all commands have, the connection to the daemon, and
 * functions for output. Results go to stdout and everything else to stderr, so that scripts can
 * read the results.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { type EffectiveConfig, isGiven, type SettingKey } from '../../config/config.ts';
import { loadConfig } from '../../config/load.ts';
import type { RawValue } from '../../config/values.ts';
import { dataDirOfSocket, findSocket, hasIdentity } from '../../node/control-socket/find-socket.ts';
import { ControlClient } from './client.ts';
import { durationMs } from './input.ts';
import { cutMiddle, visible, WIDTH } from './text.ts';

/** Options of every command, as commander gives them. */
export interface SharedOptions {
  readonly json?: boolean;
  readonly full?: boolean;
  readonly quiet?: boolean;
  readonly socket?: string;
  readonly endpoint?: string;
  readonly tokenFile?: string;
  readonly dataDir?: string;
  readonly config?: string;
  readonly timeout?: string;
}

/** The streams and environment of a command. Tests pass their own. */
export interface Io {
  readonly out: { write(text: string | Uint8Array): unknown; readonly isTTY?: boolean };
  readonly err: { write(text: string): unknown; readonly isTTY?: boolean };
  readonly stdin: AsyncIterable<string | Buffer> & { readonly isTTY?: boolean };
  readonly env: Readonly<Record<string, string | undefined>>;
  /** How long the process took to load the program. Omitted if the process is not `bzzz` itself. */
  readonly startupMs?: number;
}

/** Without a node there is nothing that a daemon could run. */
const BEGIN = 'first `bzzz init --cluster NAME` or `bzzz join STRING`, then `bzzz daemon`';
/** Time limit of a call without `--timeout`. */
const ANSWER_MS = 30_000;
/** The same for calls that run a session. Longer than a session, whose error has a reason. */
const SESSION_MS = 120_000;
/** Additional time for content, which is hashed, split and copied before the answer. */
const MS_PER_MIB = 2_000;
/**
 * How long to wait for a daemon that is starting, as in `bzzz daemon & bzzz invite`: 5 s, or so
 * many times as long as this command took to start. On a slow or busy host a daemon takes longer
 * too.
 */
const PATIENCE = { leastMs: 5_000, starts: 20 } as const;
/** Time that the client waits longer than the daemon, whose error has a reason. */
const SLACK_MS = 2_000;

/** Made for each command that runs. */
export class Context {
  readonly options: SharedOptions;
  readonly signal: AbortSignal;
  readonly io: Io;
  /** Settings from flags other than the shared ones. */
  readonly #flags: ReadonlyMap<SettingKey, RawValue>;

  constructor(
    options: SharedOptions,
    flags: ReadonlyMap<SettingKey, RawValue>,
    signal: AbortSignal,
    io: Io,
  ) {
    this.options = options;
    this.signal = signal;
    this.#flags = flags;
    this.io = io;
  }

  /** The same with messages for people elsewhere. */
  withErrors(err: Io['err']): Context {
    return new Context(this.options, this.#flags, this.signal, { ...this.io, err });
  }

  /** The same with another signal for aborting its calls. */
  withSignal(signal: AbortSignal): Context {
    return new Context(this.options, this.#flags, signal, this.io);
  }

  get json(): boolean {
    return this.options.json === true;
  }

  /** Whether to print bare results, for scripts. */
  get quiet(): boolean {
    return this.options.quiet === true;
  }

  get full(): boolean {
    return this.options.full === true;
  }

  /** Shortens an id for display, unless `--full` is set. */
  id(text: string): string {
    return this.full ? text : cutMiddle(text);
  }

  /** Width of tables in characters. With `--full` it is large enough for whole ids. */
  get tableWidth(): number {
    return this.full ? 1_000 : WIDTH;
  }

  /** Width of the terminal in columns; unlimited if neither stdout nor stderr is one. */
  get columns(): number {
    const terminal = [this.io.out, this.io.err].find(({ isTTY }) => isTTY === true);
    if (terminal === undefined) return Number.POSITIVE_INFINITY;
    return ('columns' in terminal && Number(terminal.columns)) || 80;
  }

  /** Whether the command can ask the user a question. */
  get interactive(): boolean {
    return this.io.err.isTTY === true && this.io.stdin.isTTY === true;
  }

  /** `--timeout` in ms. @throws BAD_USAGE. */
  get timeoutMs(): number | undefined {
    const { timeout } = this.options;
    return timeout === undefined ? undefined : durationMs('--timeout', timeout);
  }

  /** Time limit in ms of a call whose request has `bytes` bytes. */
  answerMs(bytes: number): number {
    return this.timeoutMs ?? ANSWER_MS + Math.ceil((bytes / 1_048_576) * MS_PER_MIB);
  }

  /**
   * Time limits in ms of a call that runs a session: for the daemon, if set, and for the client.
   */
  sessionTimes(defaultMs = SESSION_MS): { readonly server?: number; readonly client: number } {
    const ms = this.timeoutMs;
    return ms === undefined ? { client: defaultMs } : { server: ms, client: ms + SLACK_MS };
  }

  /**
   * The settings in force for this command.
   * @param env by default the variables of this process.
   * @param fileText stands for the text of the configuration file.
   * @throws BAD_CONFIG.
   */
  settings(env = this.io.env, fileText?: string): Promise<EffectiveConfig> {
    const { socket, dataDir, config } = this.options;
    const flags = new Map(this.#flags);
    if (socket !== undefined) flags.set('controlSocket', socket);
    if (dataDir !== undefined) flags.set('dataDir', dataDir);
    if (config !== undefined) flags.set('configFile', config);
    return loadConfig({ flags, env, ...(fileText === undefined ? {} : { fileText }) });
  }

  /**
   * Makes a client of this node's daemon.
   * @param options.patient whether to wait for a daemon that is starting.
   * @param options.lasting whether calls continue after Ctrl-C, so that the command can finish what
   *   it must not leave half done.
   * @param options.timeoutMs time limit of each call.
   * @param options.startHint what to do where no daemon runs, other than to start one.
   */
  async client(options: {
    readonly patient: boolean;
    readonly lasting?: boolean;
    readonly timeoutMs?: number;
    readonly startHint?: string;
  }): Promise<ControlClient> {
    const timeoutMs = options.timeoutMs ?? this.answerMs(0);
    const effective = await this.settings();
    const patienceMs = Math.max(PATIENCE.leastMs, PATIENCE.starts * (this.io.startupMs ?? 0));
    const { dataDir } = effective.config;
    const isNew = !isGiven(effective, 'controlSocket') && !(await hasIdentity(dataDir));
    return new ControlClient({
      ...(isNew ? { startHint: BEGIN } : {}),
      ...(options.startHint === undefined ? {} : { startHint: options.startHint }),
      endpoint: await this.#elsewhere(effective),
      socketPath: () => findSocket(effective),
      dataDir: dataDirOfSocket(effective),
      timeoutMs,
      patienceMs: options.patient ? Math.min(patienceMs, timeoutMs * 0.8) : 0,
      onWait: () => this.chatter('no daemon answers yet; waiting for one that is starting...'),
      ...(options.lasting === true ? {} : { signal: this.signal }),
    });
  }

  /**
   * The daemon of another host, if one is named. Settings of the connector never lead a command
   * there: `leave` must not reach the wrong host.
   */
  async #elsewhere(effective: EffectiveConfig): Promise<Endpoint | undefined> {
    const { endpoint, tokenFile } = this.options;
    if (endpoint === undefined && tokenFile === undefined) return undefined;
    const [{ readEndpoints }, { readTokens }] = await Promise.all([
      import('../../client/node/endpoints.ts'),
      import('../../client/node/token-file.ts'),
    ]);
    const tokens = await readTokens(tokenFile ?? effective.config.connectorTokenFile);
    const [first] = readEndpoints(endpoint === undefined ? [] : [endpoint], tokens, []);
    if (first !== undefined && first.bearers.size > 0) return first;
    throw new BzzzError('BAD_USAGE', 'a host elsewhere takes no command without a token', {
      hint: 'on that host: `bzzz token create --may read`; then --token-file FILE',
    });
  }

  /**
   * Prints the result: as a JSON document with `--json`, otherwise as the text from `human`.
   * @param bare what `--quiet` prints in its place: what a script passes on, one item a line.
   */
  result<T>(
    document: T,
    human: (document: T) => string,
    bare: (document: T) => readonly string[] = () => [],
  ): void {
    if (this.json) this.data(`${JSON.stringify(document)}\n`);
    else if (this.quiet)
      this.data(
        bare(document)
          .map((line) => `${visible(line)}\n`)
          .join(''),
      );
    else this.data(human(document));
  }

  /** Writes to stdout. */
  data(text: string | Uint8Array): void {
    this.io.out.write(text);
  }

  /** Prints progress and advice to stderr, for a person: on a terminal, and not for a script. */
  chatter(text: string): void {
    if (this.isRead) this.io.err.write(`${text}\n`);
  }

  /** Whether a person reads stderr. */
  get isRead(): boolean {
    return this.io.err.isTTY === true && !this.json && !this.quiet;
  }
}
