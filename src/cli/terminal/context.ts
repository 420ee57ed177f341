/**
 * The context that every command handler receives: the global options, the client for the daemon,
 * and the output functions. Results go to stdout and everything else to stderr, so that scripts can
 * parse the results.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { IF_SET_UP_BEFORE, LOGIN_COMMAND, withFlags, withoutSudo } from '../../base/hints.ts';
import { temporaryCluster } from '../../base/home-shell.ts';
import { isLoginText, TOKEN_VARIABLES } from '../../base/token-text.ts';
import type { ConnectOptions as LibraryOptions } from '../../client/node/connect.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import type { Login } from '../../client/node/login.ts';
import type { HeaderObserver, TokenWarning } from '../../client/node/token-warnings.ts';
import type { EffectiveConfig, SettingKey } from '../../config/config.ts';
import type { RawValue } from '../../config/values.ts';
import { isClientPackage } from '../../system/version.ts';
import type { ControlClient } from './client.ts';
import { durationMs } from './duration.ts';
import type { Failover } from './failover.ts';
import { cutMiddle, visible, visibleLines, WIDTH, warningLines } from './text.ts';

/** The global options, as parsed by commander. */
export interface SharedOptions {
  readonly json?: boolean;
  readonly full?: boolean;
  readonly quiet?: boolean;
  readonly socket?: string;
  readonly endpoint?: string;
  readonly tokenFile?: string;
  /** True with `--login`. Commands set the other values: see `asUser` and `onThisHost`. */
  readonly login?: boolean | 'preferred';
  /** Set by `asUser`. */
  readonly checksCluster?: boolean;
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

interface ConnectOptions {
  /** Whether to wait for a daemon that is starting. */
  readonly waitForStart: boolean;
  /** Whether calls continue after Ctrl-C, for work that must not be left half done. */
  readonly uninterruptible?: boolean;
  /** The timeout of each call. */
  readonly timeoutMs?: number;
  /** Replaces the hint that is shown when no daemon is running. */
  readonly startHint?: string;
  /** The name under which the calls appear in the audit log. */
  readonly program?: 'mcp';
  /** Enables failover between API tokens, to encrypt or decrypt. It reports each host that fails. */
  readonly onTokenFailover?: (error: BzzzError) => unknown;
}

/** The hint for a host that has not been initialised, where starting a daemon would not help. */
const INIT_HINT = `run \`bzzz init --cluster NAME\` or \`bzzz join INVITATION\`, then start \`bzzz daemon\`; ${IF_SET_UP_BEFORE}`;
/** The client package cannot start a daemon. */
const TOKEN_HINT = `run ${LOGIN_COMMAND}, pass API tokens with --token-file FILE, or set BZZZ_TOKEN_FILE or BZZZ_TOKEN; this package (bzzz-client) includes no daemon`;
/** The timeout of a call without `--timeout`. */
const CALL_MS = 30_000;
/**
 * The default timeout of calls that run a session (a threshold protocol, such as signing). It
 * exceeds the daemon's session timeout, so that the daemon's more informative error arrives first.
 */
const SESSION_MS = 120_000;
/** Extra time for content, which is hashed, split and replicated before the daemon responds. */
const MS_PER_MIB = 2_000;
/**
 * How long to wait for a daemon that is starting, as in `bzzz daemon & bzzz invite`: 20 times as
 * long as this command took to start, but at least 5 s. That scales the wait on a slow or busy
 * host.
 */
const START_WAIT = { minMs: 5_000, starts: 20 } as const;
/**
 * The client's timeout is this much longer than the daemon's, so that the daemon's more informative
 * error arrives first.
 */
const SLACK_MS = 2_000;

/** Control characters that `JSON.stringify` does not escape: DEL, C1 and bidirectional controls. */
const RAW_IN_JSON = /[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

/** A command may create many contexts and clients, but warns about each token only once. */
const tokenObservers = new WeakMap<Io['err'], HeaderObserver>();

/** The login and the current host, which all contexts and clients of one command share. */
interface Shared {
  readonly logins: Map<'saved' | 'file', Login | undefined>;
  readonly failovers: Map<Login, Failover>;
  /** The comparison of the saved login with the named daemon. */
  checked?: Promise<void>;
}

export class Context {
  readonly options: SharedOptions;
  readonly signal: AbortSignal;
  readonly io: Io;
  /** Settings from flags other than the global ones. */
  readonly #flags: ReadonlyMap<SettingKey, RawValue>;
  #shared: Shared = { logins: new Map(), failovers: new Map() };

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

  #copy({ options = this.options, signal = this.signal, io = this.io }): Context {
    const copy = new Context(options, this.#flags, signal, io);
    copy.#shared = this.#shared;
    return copy;
  }

  /**
   * Returns a copy that prefers the saved login even if this user owns a daemon. Its calls throw
   * CONFLICT if a setting or option names a daemon of another cluster.
   */
  asUser(): Context {
    return this.#copy({ options: { login: 'preferred', ...this.options, checksCluster: true } });
  }

  /** Returns a copy for a command about this machine. Only a flag or an endpoint selects the login. */
  onThisHost(): Context {
    return this.#copy({ options: { login: false, ...this.options } });
  }

  /** Returns a copy for one host of the login. */
  withEndpoint(endpoint: string): Context {
    const copy = this.#copy({ options: { ...this.options, endpoint } });
    copy.#shared = { ...this.#shared, failovers: new Map() };
    return copy;
  }

  /** Returns a copy that writes its messages to `err`. */
  withErrors(err: Io['err']): Context {
    return this.#copy({ io: { ...this.io, err } });
  }

  /** Returns a copy whose calls are aborted by `signal`. */
  withSignal(signal: AbortSignal): Context {
    return this.#copy({ signal });
  }

  /** Returns a copy that ignores `BZZZ_TOKEN` and its relatives, for setting up this host. */
  withoutTokenVariables(): Context {
    const env = { ...this.io.env };
    for (const name of TOKEN_VARIABLES) delete env[name];
    return this.#copy({ io: { ...this.io, env } }).onThisHost();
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

  /** The width of tables in characters. With `--full` it is large enough for complete ids. */
  get tableWidth(): number {
    return this.full ? 1_000 : WIDTH;
  }

  /** The width of the terminal in columns. Unlimited if neither stdout nor stderr is a terminal. */
  get columns(): number {
    const terminal = [this.io.out, this.io.err].find(({ isTTY }) => isTTY === true);
    if (terminal === undefined) return Number.POSITIVE_INFINITY;
    return ('columns' in terminal && Number(terminal.columns)) || 80;
  }

  /** Whether the command can prompt the user. */
  get interactive(): boolean {
    return this.io.err.isTTY === true && this.io.stdin.isTTY === true;
  }

  /** `--timeout` in ms. @throws BAD_USAGE. */
  get timeoutMs(): number | undefined {
    const { timeout } = this.options;
    return timeout === undefined ? undefined : durationMs('--timeout', timeout);
  }

  /** Returns the timeout for a call that uploads `bytes` bytes. */
  callTimeoutMs(bytes: number): number {
    return this.timeoutMs ?? CALL_MS + Math.ceil((bytes / 1_048_576) * MS_PER_MIB);
  }

  /**
   * Returns the timeouts in ms for a call that runs a session. `client` is how long this command
   * waits. `server` is sent to the daemon, and is present only if `--timeout` is set.
   */
  sessionTimeouts(defaultMs = SESSION_MS): { readonly server?: number; readonly client: number } {
    const ms = this.timeoutMs;
    return ms === undefined ? { client: defaultMs } : { server: ms, client: ms + SLACK_MS };
  }

  /**
   * Loads the effective settings for this command.
   * @param env defaults to the process environment.
   * @param fileText replaces the contents of the configuration file.
   * @throws BAD_CONFIG.
   */
  async settings(env = this.io.env, fileText?: string): Promise<EffectiveConfig> {
    const { socket, dataDir, config } = this.options;
    const flags = new Map(this.#flags);
    if (socket !== undefined) flags.set('controlSocket', socket);
    if (dataDir !== undefined) flags.set('dataDir', dataDir);
    if (config !== undefined) flags.set('configFile', config);
    const { loadConfig } = await import('./connection.ts');
    return loadConfig({ flags, env, ...(fileText === undefined ? {} : { fileText }) });
  }

  /**
   * Creates a client for the local daemon, for the first host in the token file, or for any host of
   * the login, with failover.
   */
  async client(options: ConnectOptions): Promise<ControlClient> {
    const { endpoints, clientOf } = await this.#connect(options);
    const login = endpoints[0]?.login && (await this.login());
    if (login !== undefined) {
      const { learnedNameWarnings, loginFailover } = await import('./remote.ts');
      const selected = await this.endpoints();
      const { failovers } = this.#shared;
      if (!failovers.has(login)) {
        this.warnAlways(learnedNameWarnings(login, selected));
        failovers.set(login, loginFailover(login, selected));
      }
      return clientOf(undefined, failovers.get(login));
    }
    if (options.onTokenFailover === undefined || endpoints.length < 2)
      return clientOf(endpoints[0]);
    const { tokenFailover } = await import('./remote.ts');
    return clientOf(undefined, tokenFailover(endpoints, options.onTokenFailover));
  }

  /** Creates a client for each host in the token file or the login. They do not fail over. */
  async clients(options: ConnectOptions): Promise<readonly [ControlClient, ...ControlClient[]]> {
    const { endpoints, clientOf } = await this.#connect(options);
    const login = endpoints[0]?.login && (await this.login());
    const selected = await this.endpoints();
    // A renewal may ask for a passphrase, which must not count toward a call's timeout.
    await login?.loginKey();
    if (login && selected.length === 0) {
      const { updateHosts } = await import('./remote.ts');
      const limitMs = Math.min(CALL_MS, options.timeoutMs ?? this.callTimeoutMs(0));
      await updateHosts(login, { limitMs, signal: this.signal });
    }
    const [first, ...others] = login?.endpoints(selected) ?? endpoints;
    return [clientOf(first), ...others.map((one) => clientOf(one))];
  }

  async #connect(options: ConnectOptions) {
    const {
      CLIENT_HEADER,
      ControlClient,
      dataDirOfSocket,
      findSocket,
      hasIdentity,
      isGiven,
      tokenWarnings,
      userHeaders,
    } = await import('./connection.ts');
    const timeoutMs = options.timeoutMs ?? this.callTimeoutMs(0);
    const effective = await this.settings();
    const startWaitMs = Math.max(START_WAIT.minMs, START_WAIT.starts * (this.io.startupMs ?? 0));
    const { dataDir } = effective.config;
    const isNew = !isGiven(effective, 'controlSocket') && !(await hasIdentity(dataDir));
    // A machine with only the client package has no daemon that could be starting.
    const mayStart = options.waitForStart && !(isNew && isClientPackage());
    const onWarning = (text: string): void => this.warnAlways([text]);
    const onRemoteHeaders = tokenObservers.getOrInsertComputed(this.io.err, () =>
      tokenWarnings(({ message }) => onWarning(message)),
    );
    const startHint = isClientPackage() ? TOKEN_HINT : INIT_HINT;
    const clientOf = (endpoint: Endpoint | undefined, failover?: Failover): ControlClient =>
      new ControlClient({
        ...(isNew ? { startHint } : {}),
        ...(options.startHint === undefined ? {} : { startHint: options.startHint }),
        isLoginMissing: isNew && (options.startHint ?? startHint) === TOKEN_HINT,
        endpoint,
        failover,
        headers: {
          ...((endpoint ?? failover) === undefined ? userHeaders(this.io.env) : {}),
          ...(options.program === undefined ? {} : { [CLIENT_HEADER]: options.program }),
        },
        socketPath: () => findSocket(effective),
        dataDir: dataDirOfSocket(effective),
        timeoutMs,
        isIdleTimeout: (options.timeoutMs ?? this.timeoutMs) === undefined,
        connectRetryMs: mayStart ? Math.min(startWaitMs, timeoutMs * 0.8) : 0,
        onWarning,
        onRemoteHeaders,
        onWait: () => this.inform('waiting for the daemon to start...'),
        ...(options.uninterruptible === true ? {} : { signal: this.signal }),
      });
    return {
      endpoints: await this.#remoteEndpoints(effective, options.program === 'mcp'),
      clientOf,
    };
  }

  /**
   * Whether the command uses the login that `bzzz login` saved. Flags take precedence over variables,
   * and tokens over the login. The owner of a daemon keeps its socket, so that owner-only commands
   * work. The group socket gives way to the login.
   */
  async usesSavedLogin(effective?: EffectiveConfig): Promise<boolean> {
    const { login, endpoint, tokenFile, socket, dataDir } = this.options;
    if (tokenFile !== undefined) return false;
    if (login === true) return true;
    if (endpoint === undefined && (socket ?? dataDir) !== undefined) return false;
    const { hasIdentity, hasSavedLogin, hasTokens, isNodeNamed, loginFromEnv, SYSTEM } =
      await import('./connection.ts');
    const { env } = this.io;
    const hasEndpoint = (await this.endpoints()).length > 0;
    if (hasTokens(env) || (login === false && !hasEndpoint)) return false;
    const demanded = loginFromEnv(env);
    if (demanded !== undefined || !hasSavedLogin(env)) return demanded === true;
    const settings = effective ?? (await this.settings());
    const { connectorTokenFile, dataDir: ownDir } = settings.config;
    if (connectorTokenFile !== undefined && (hasEndpoint || isClientPackage())) return false;
    if (hasEndpoint || login === 'preferred') return true;
    const isOwner =
      (await hasIdentity(ownDir)) ||
      (!temporaryCluster(env) && (await hasIdentity(SYSTEM.dataDir)));
    return !(isOwner || isNodeNamed(settings));
  }

  /** Returns the saved login or the login file, if the command uses one. It contacts no host. */
  login(): Promise<Login | undefined> {
    return this.#login(undefined, false);
  }

  async #login(effective: EffectiveConfig | undefined, isBackground: boolean) {
    const { logins } = this.#shared;
    const { env, err } = this.io;
    const print = (text: string): void => void err.write(`${visible(text)}\n`);
    const onWarning = ({ message }: TokenWarning): void => print(`warning: ${message}`);
    if (await this.usesSavedLogin(effective)) {
      const { readSavedLogin } = await import('./remote.ts');
      const io = { env, isBackground, tell: err.isTTY ? print : undefined };
      const login = logins.get('saved') ?? readSavedLogin(io, onWarning);
      logins.set('saved', login);
      if (this.options.checksCluster) {
        this.#shared.checked ??= this.#checkCluster(login);
        await this.#shared.checked;
      }
      return login;
    }
    const tokens = (await this.isRemote(effective)) ? await this.tokens() : [];
    if (!tokens.some(isLoginText)) return undefined;
    const { loginFromTokens } = await import('./remote.ts');
    if (!logins.has('file')) logins.set('file', loginFromTokens(tokens, env, { onWarning }));
    return logins.get('file');
  }

  async #checkCluster(saved: Login): Promise<void> {
    const { login, socket, dataDir } = this.options;
    // `--login` or an endpoint overrides a variable or a file, but not another option.
    const isChosen = login === true || (await this.endpoints()).length > 0;
    if (isChosen && (socket ?? dataDir) === undefined) return;
    const { isNodeNamed } = await import('./connection.ts');
    const settings = await this.settings();
    if (!isNodeNamed(settings)) return;
    const { checkSameCluster } = await import('./named-daemon.ts');
    await checkSameCluster(settings, saved, this.signal, (text) => this.warnAlways([text]));
  }

  /** Whether the output may be shortened or reordered, because a person reads it and no script does. */
  get isBrief(): boolean {
    return this.io.out.isTTY === true && !this.full;
  }

  /** The kind of login that this command has used so far. */
  get openedLogin(): 'saved' | 'file' | undefined {
    return (['saved', 'file'] as const).find((kind) => this.#shared.logins.get(kind));
  }

  /**
   * Returns the client library's options for the same remote hosts, for an agent.
   * @throws BAD_USAGE without a login or tokens.
   */
  async connectOptions(): Promise<LibraryOptions> {
    const login = await this.asUser().#login(undefined, true);
    await login?.select(await this.endpoints());
    if (login) await (await import('./remote.ts')).preloadRenewal(login.credential.type);
    return {
      login: login ?? false,
      tokens: login ? [] : await this.tokens(),
      endpoints: await this.endpoints(),
      onTokenWarning: ({ message }) => this.warnAlways([message]),
      onWarning: (text) => this.warnAlways([text]),
    };
  }

  /**
   * Whether the command goes to a remote host. It does if it uses the saved login. Otherwise the
   * first rule that applies decides:
   *
   * 1. `--endpoint` and `--token-file` select a remote host.
   * 2. `--socket` and `--data-dir` select a local daemon.
   * 3. `BZZZ_TOKEN`, `BZZZ_TOKEN_FILE` and `BZZZ_ENDPOINT` select a remote host. They override
   *    `BZZZ_DATA_DIR`, so that a command that is given a token never runs with the owner's rights.
   * 4. The client package uses the client library's token file, unless a local daemon is named. The
   *    full package ignores that setting.
   */
  async isRemote(effective?: EffectiveConfig): Promise<boolean> {
    const { endpoint, tokenFile, socket, dataDir } = this.options;
    if (endpoint !== undefined || tokenFile !== undefined) return true;
    if (await this.usesSavedLogin(effective)) return true;
    if (socket !== undefined || dataDir !== undefined) return false;
    const { hasTokenVariables, isNodeNamed } = await import('./connection.ts');
    if (hasTokenVariables(this.io.env)) return true;
    const settings = effective ?? (await this.settings());
    return (
      settings.config.connectorTokenFile !== undefined &&
      !isNodeNamed(settings) &&
      isClientPackage()
    );
  }

  /**
   * Reads the tokens in `--token-file`, or else those that the environment or the settings name.
   * @throws BAD_USAGE if there are none.
   */
  async tokens(): Promise<readonly string[]> {
    const { tokenFileFromEnv } = await import('./connection.ts');
    const { readTokens, tokensFromEnv } = await import('../../client/node/token-file.ts');
    const { env } = this.io;
    const file =
      this.options.tokenFile ??
      tokenFileFromEnv(env) ??
      (await this.settings()).config.connectorTokenFile;
    const tokens = await (this.options.tokenFile === undefined
      ? tokensFromEnv(env, file)
      : readTokens(file));
    if (tokens.length > 0) return tokens;
    throw new BzzzError('BAD_USAGE', 'an API token is required to connect to a remote host', {
      ...(file === undefined
        ? {}
        : { why: `there is no token in ${file === '-' ? 'standard input' : file}` }),
      hint: `run ${LOGIN_COMMAND}; or run \`bzzz token create --name NAME --may read\` on the remote host, then pass the token with --token-file FILE or BZZZ_TOKEN`,
    });
  }

  /** The addresses in `--endpoint` or `BZZZ_ENDPOINT`, which replace those in the tokens. */
  async endpoints(): Promise<readonly string[]> {
    const { endpoint } = this.options;
    const { endpointsFromEnv } = await import('./connection.ts');
    return endpoint === undefined ? endpointsFromEnv(this.io.env) : [endpoint];
  }

  /** Returns the host at `--endpoint` or of the first token, if the command goes to a remote host. */
  async remoteEndpoint(effective?: EffectiveConfig): Promise<Endpoint | undefined> {
    return (await this.#remoteEndpoints(effective))[0];
  }

  async #remoteEndpoints(
    effective?: EffectiveConfig,
    isBackground = false,
  ): Promise<readonly Endpoint[]> {
    if (!(await this.isRemote(effective))) return [];
    const login = await this.#login(effective, isBackground);
    if (login !== undefined) return login.select(await this.endpoints());
    const { readEndpoints } = await import('../../client/node/endpoints.ts');
    return readEndpoints(await this.endpoints(), await this.tokens(), []);
  }

  /**
   * Prints the result: as JSON with `--json`, and otherwise as formatted by `human`.
   * @param bare returns the values that `--quiet` prints instead, one per line.
   */
  result<T>(
    document: T,
    human: (document: T) => string,
    bare: (document: T) => readonly string[] = () => [],
  ): void {
    if (this.json) this.data(`${JSON.stringify(document).replaceAll(RAW_IN_JSON, visible)}\n`);
    else if (this.quiet)
      this.data(
        bare(document)
          .map((line) => `${visible(line)}\n`)
          .join(''),
      );
    // Any field of a response may contain escape sequences, whatever its declared type.
    else this.data(this.io.out.isTTY ? visibleLines(human(document)) : human(document));
  }

  /**
   * Spells the options in a text as flags, and adapts its commands to a temporary cluster. `sudo`
   * would drop the variables that select it, and run the command on this machine's real daemon.
   */
  advice(text: string): string {
    return withFlags(temporaryCluster(this.io.env) ? withoutSudo(text) : text);
  }

  /** Writes to stdout. */
  data(text: string | Uint8Array): void {
    this.io.out.write(text);
  }

  /** Prints warnings to stderr. With `--json`, the caller must put them in the result instead. */
  warn(warnings: readonly string[]): void {
    if (!this.json) this.warnAlways(warnings);
  }

  /** Prints warnings to stderr even with `--json`. Use it if they cannot wait for the result. */
  warnAlways(warnings: readonly string[]): void {
    if (warnings.length > 0) this.io.err.write(this.advice(warningLines(warnings)));
  }

  /** Prints progress or advice to stderr, but only for an interactive user. */
  inform(text: string): void {
    if (this.showsProgress) this.io.err.write(`${visibleLines(this.advice(text))}\n`);
  }

  /** Whether stderr is a terminal, and neither `--json` nor `--quiet` is set. */
  get showsProgress(): boolean {
    return this.io.err.isTTY === true && !this.json && !this.quiet;
  }
}
