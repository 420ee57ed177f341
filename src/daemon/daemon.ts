/**
 * The main function of `bzzz daemon`. It loads the data directory, runs the node, the control API
 * and the ssh-agent, and handles signals. The first SIGTERM or SIGINT starts a graceful shutdown,
 * and a second one exits at once. An unhandled error ends the process.
 * @module
 */

import { flushCompileCache } from 'node:module';
import { hostsDigest } from '../access/hosts-digest.ts';
import { Api } from '../api/api.ts';
import {
  createNodeContext,
  type DaemonContext,
  type NodeContext,
  requireNode,
} from '../api/core/context.ts';
import { hostsOf } from '../api/operations/login.ts';
import { Recorder } from '../audit/recorder.ts';
import { authenticate } from '../auth/authenticate.ts';
import { type NetworkAccessDeps, openNetworkAccess } from '../auth/listener/network-access.ts';
import { BzzzError, errorText, toBzzzError } from '../base/errors.ts';
import { nativeSodium } from '../base/native-sodium.ts';
import { watchOverload } from '../base/overload.ts';
import type { Cancel, Logger } from '../base/ports.ts';
import { watchStalls } from '../base/stall-detector.ts';
import type { Config, EffectiveConfig } from '../config/config.ts';
import { createControlServer } from '../frontends/http/server.ts';
import { createAgent } from '../frontends/ssh-agent/agent.ts';
import type { NodeDeps } from '../node/assembly.ts';
import { ConfigReloader } from '../node/config-reload.ts';
import type { SocketAddress } from '../node/control-socket/socket.ts';
import { Node } from '../node/node.ts';
import { waitForAddresses } from '../node/setup/late-addresses.ts';
import { startNotifications } from '../status/notify/notifier.ts';
import type { NodeFiles } from '../storage/cluster.ts';
import { dataDirPaths, prepareDataDir } from '../storage/datadir.ts';
import { clearFailure, saveFailure } from '../storage/last-failure.ts';
import { whyNodeIsMissing } from '../storage/missing-node.ts';
import { keySource } from '../storage/shares.ts';
import { EventLog } from '../system/log/events.ts';
import { openLog } from '../system/log/log.ts';
import { rememberInterfaces } from '../system/open-files.ts';
import { systemClock, systemRandom } from '../system/system.ts';
import { programVersion } from '../system/version.ts';
import { keyUnwrapper } from '../ucxl/encrypted/keys.ts';
import { saveMemoryWhileIdle } from './memory-saver.ts';
import { applyNewPassphrase, withNewPassphrase } from './new-passphrase.ts';
import { ResourceWatcher } from './resource-watcher.ts';
import { startScrubbing } from './scrubber.ts';
import { joinFromFile } from './setup/invitation-file.ts';
import { hasNewInvitation } from './setup/new-invitation.ts';
import { WaitingHost, waitingHost } from './setup/waiting-host.ts';
import { loadStartFiles } from './start-files.ts';

const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
/** Timeout for a graceful shutdown. After it, the process exits with code 1. */
const STOP_MS = 4_800;

/**
 * Runs the daemon until a signal or an API call stops it.
 * @param reload reloads the configuration, for SIGHUP and `bzzz config set`.
 * @param wait whether to wait, instead of failing, if `bzzz init` or `bzzz join` has not run yet or
 * no interface has a listen address yet.
 * @param party options of the threshold-signing service that cannot be set in the configuration.
 * @throws NOT_INITIALISED if the data directory is not set up and `wait` is false; BAD_CONFIG if
 * the port is in use; any error of {@link loadStartFiles} or {@link Node.open}.
 */
export async function runDaemon(
  effective: EffectiveConfig,
  reload: (fileText?: string) => Promise<EffectiveConfig>,
  wait: boolean,
  party: NodeDeps['party'] = {},
): Promise<void> {
  try {
    await applyNewPassphrase(effective);
    const load = async (fileText?: string) => withNewPassphrase(await reload(fileText));
    await run(withNewPassphrase(effective), load, wait, party);
  } catch (thrown) {
    await saveFailure(effective.config.dataDir, toBzzzError(thrown), new Date());
    throw thrown;
  }
}

async function run(
  effective: EffectiveConfig,
  reload: (fileText?: string) => Promise<EffectiveConfig>,
  wait: boolean,
  party: NonNullable<NodeDeps['party']>,
): Promise<void> {
  const { config } = effective;
  const clock = systemClock;
  const { log, setLevel, losses } = openLog(
    { level: config.logLevel, format: config.logFormat },
    clock,
  );
  dieOnUnhandled(log);
  rememberInterfaces();
  const hangup = new HangupHandler();
  // Log rotation scripts often send SIGUSR1, which would otherwise end the process.
  process.on('SIGUSR1', () => undefined);
  const found = await loadFiles(effective, wait);
  // Import the YAML parser now, although only a configuration reload may need it. A package upgrade
  // can delete this release's files while the daemon runs, and a later import would fail.
  await import('yaml');
  // Node keeps the compile cache of every loaded file in memory until it is flushed.
  flushCompileCache();
  const events = new EventLog(clock);
  const recorder = new Recorder(events, clock, log.child({ component: 'audit' }));
  const version = programVersion();
  const end = shutdownSignal(log);
  const daemon = { version, clock, log, events, logLosses: losses, shutdown: end.now };
  const host = found ?? waitingHost(daemon, effective);
  let running = Promise.withResolvers<NodeContext>();
  const context = (): Promise<DaemonContext> =>
    host instanceof WaitingHost ? host.context(running.promise) : running.promise;
  let node: Node | undefined;
  const api = new Api({
    clock,
    context,
    record: (event) => recorder.record(event),
    auditsReads: () => (node?.liveSettings.current ?? config).auditReads,
  });
  const accessDeps: NetworkAccessDeps = {
    clock,
    log: log.child({ component: 'control' }),
    source:
      found?.source ??
      keySource(dataDirPaths(config.dataDir), config.keyPassphraseFile, systemRandom),
    check: async (bearer, queuedBy) =>
      authenticate(requireNode(await context()).node, bearer, queuedBy),
    reached: () => node?.network.own.reached(),
    hostsDigest: () => node && hostsDigest(hostsOf(node)),
    caSites: () => node?.listenerCertificates,
  };
  let access = await openNetworkAccess(config, accessDeps);
  const control = createControlServer(
    {
      socketPath: config.controlSocket,
      groupSocketPath: config.groupSocket === 'off' ? undefined : config.groupSocket,
      version,
    },
    {
      api,
      clock,
      log: log.child({ component: 'control' }),
      dataDir: config.dataDir,
      network: access,
    },
  );
  const agent = createAgent(config.agentEnabled ? controlSockets(config) : [], {
    api,
    events,
    clock,
    log: log.child({ component: 'agent' }),
    dataDir: config.dataDir,
  });
  const resources = new ResourceWatcher(config, { clock, log });
  let opening: Promise<void> | undefined;
  const openControl = (): Promise<void> => (opening ??= control.start().then(() => agent.start()));
  const listenOnPeerPort = async ({ source }: NodeFiles): Promise<void> => {
    const peerAddresses = (): readonly string[] => node?.network.addresses() ?? [];
    access = await openNetworkAccess(config, { ...accessDeps, source, peerAddresses });
    if (access !== undefined) await control.listen(access);
    accessDeps.log.info({ at: access?.listener.endpoints }, 'listening for API clients');
  };
  let stopScrubbing: Cancel | undefined;
  let damage: BzzzError | undefined;
  let stopNotifications: Cancel | undefined;
  let isWaiting = host instanceof WaitingHost;
  void joinFromFile(config.invitationFile, {
    // Join only if this host has no cluster yet or its request to join was refused. A host that was
    // removed from the cluster must not rejoin automatically.
    isNeeded: () => isWaiting || node?.joinRefusal !== undefined,
    join: async (invitation) => (await context()).setup.join(invitation),
    log,
    signal: end.signal,
  });
  const stopSaving = saveMemoryWhileIdle({
    clock,
    operations: () => (node ? operationsOf(node) : 0),
  });
  const stopSampling = watchStalls(clock);
  const stopWatching = watchOverload(clock, (isOverloaded) => {
    if (isOverloaded) log.info({}, 'this host is short of CPU time; extending its timeouts');
    else log.info({}, 'this host has enough CPU time again');
  });
  try {
    if (host instanceof WaitingHost) {
      await openControl();
      const missing = await whyNodeIsMissing(config.dataDir);
      if (missing) log.warn({ hint: missing.remedy }, missing.text);
      else
        log.info({}, 'this host is not part of a cluster; waiting for `bzzz init` or `bzzz join`');
      if ((await host.wait(end.requested)) === 'stopped') return;
      isWaiting = false;
    }
    let files = host instanceof WaitingHost ? await loadFiles(effective) : host;
    if (host instanceof WaitingHost) await access?.reloadOwnKey(files.source);
    for (;;) {
      node = await Node.open(files, {
        effective,
        version,
        clock,
        random: systemRandom,
        log,
        events,
        recorder,
        party,
        missingResources: () => resources.warnings(),
        get access() {
          return access;
        },
        listenOnPeerPort: config.httpListen === 'auto' ? () => listenOnPeerPort(files) : undefined,
      });
      stopScrubbing?.();
      stopScrubbing = startScrubbing(node.store, daemon, (error) => {
        damage = error;
        log.error({ code: error.code, hint: error.hint }, error.message);
        if (!end.signal.aborted) end.now();
      });
      const reloader = new ConfigReloader(effective, {
        load: reload,
        node,
        setLogLevel: setLevel,
      });
      hangup.handle(() => void reloader.reload());
      const context = createNodeContext(daemon, node, reloader, keyUnwrapper(files.key));
      running.resolve(context);
      await openControl();
      resources.start();
      if (wait) await waitToListen(node, config.listen, end.signal);
      stopNotifications = startNotifications(context);
      if (!end.signal.aborted) await start(node, effective);
      if (!(await hasNewInvitation(files, node, end.signal))) break;
      log.info({}, 'restarting with a new invitation');
      running = Promise.withResolvers();
      stopNotifications();
      await node.stop(() => true);
      node = undefined;
      files = await loadFiles(effective);
    }
    log.info({}, 'stopping');
    if (damage !== undefined) throw damage;
  } finally {
    const forced = setTimeout(() => {
      const hint = 'check the CPU load and the disk of this host';
      log.error({ timeoutMs: STOP_MS, hint }, 'the shutdown timed out; exiting now');
      process.exit(1);
    }, STOP_MS);
    resources.stop();
    stopSaving();
    stopScrubbing?.();
    stopWatching();
    stopSampling();
    stopNotifications?.();
    await node?.stop(end.forced, api.drain());
    await Promise.all([agent.stop(), control.stop()]);
    clearTimeout(forced);
    log.info({}, 'stopped');
  }
}

async function start(node: Node, effective: EffectiveConfig): Promise<void> {
  await node.start();
  const { log } = node.deps;
  log.info({ peerId: node.roster.self, addresses: node.network.addresses() }, 'started');
  const { error } = nativeSodium();
  if (error !== undefined)
    log.info({ error: errorText(error) }, 'cannot load the libsodium addon; signing is slower');
  await clearFailure(effective.config.dataDir);
}

/** Every use of a key adds an audit log entry on its hosts, and every put adds a version on all. */
const operationsOf = ({ audit, records }: Node): number =>
  audit.log.state.last + records.versions.count;

const controlSockets = ({ controlSocket, groupSocket }: Config): readonly SocketAddress[] => [
  { path: controlSocket, access: 'owner' },
  ...(groupSocket === 'off' ? [] : [{ path: groupSocket, access: 'group' as const }]),
];

/**
 * Waits until every listen address is assigned to an interface. Meanwhile the node reports the
 * missing addresses as the reason that it is not ready.
 */
const waitToListen = (node: Node, listen: readonly string[], stop: AbortSignal): Promise<void> =>
  waitForAddresses(
    listen,
    (missing) => {
      node.missingAddresses = missing;
      if (missing.length === 0) return;
      node.deps.log.warn(
        { missing, hint: 'run `ip addr` to list the addresses of this host' },
        'waiting for the addresses in BZZZ_LISTEN to become available',
      );
    },
    stop,
  );

/**
 * Loads the node's files. Creates the data directory first if needed, so that an error message
 * names a path that exists.
 */
async function loadFiles(effective: EffectiveConfig): Promise<NodeFiles>;
async function loadFiles(effective: EffectiveConfig, wait: boolean): Promise<NodeFiles | undefined>;
async function loadFiles(effective: EffectiveConfig, wait = false): Promise<NodeFiles | undefined> {
  const { dir } = await prepareDataDir(effective.config.dataDir);
  const missing = await whyNodeIsMissing(dir);
  return loadStartFiles(effective, () => {
    if (wait) return undefined;
    if (missing)
      throw new BzzzError('NOT_INITIALISED', `cannot load this host from ${dir}`, {
        why: missing.text,
        hint: missing.remedy,
      });
    throw new BzzzError('NOT_INITIALISED', `data directory ${dir} is not initialized`);
  });
}

interface Shutdown {
  /** Resolves when a shutdown is requested. */
  readonly requested: Promise<void>;
  /** Aborts when a shutdown is requested. */
  readonly signal: AbortSignal;
  /** Requests a shutdown, like SIGTERM. */
  readonly now: () => void;
  /** Whether a shutdown was requested twice. */
  readonly forced: () => boolean;
}

function shutdownSignal(log: Logger): Shutdown {
  let count = 0;
  const { promise: requested, resolve } = Promise.withResolvers<void>();
  const abort = new AbortController();
  const now = (): void => {
    count++;
    resolve();
    abort.abort();
    if (count > 1) {
      log.warn({}, 'received a second signal; exiting without finishing the shutdown');
      process.exit(1);
    }
  };
  for (const signal of SIGNALS) process.on(signal, now);
  return { requested, signal: abort.signal, now, forced: () => count > 1 };
}

/**
 * Handles SIGHUP, which requests a configuration reload. SIGHUP also arrives when the daemon's
 * terminal closes, so it must never end the process, even during startup.
 */
class HangupHandler {
  #isMissed = false;
  #handler = (): void => {
    this.#isMissed = true;
  };

  constructor() {
    process.on('SIGHUP', () => this.#handler());
  }

  /** Calls `act` on every SIGHUP from now on, and at once if a SIGHUP has already arrived. */
  handle(act: () => void): void {
    this.#handler = act;
    if (this.#isMissed) act();
  }
}

/**
 * Exits on an unhandled error, because the node's state is then unknown (invariant P4 in
 * src/INVARIANTS.md).
 */
function dieOnUnhandled(log: Logger): void {
  const die = (thrown: unknown): void => {
    const stack = thrown instanceof Error ? thrown.stack : undefined;
    const { code, message } = toBzzzError(thrown);
    log.error(
      {
        code,
        stack,
        hint: 'restart the daemon unless a service manager does so, and report this as a bug',
      },
      `exiting because of an internal error: ${message}`,
    );
    process.exit(1);
  };
  process.on('unhandledRejection', die);
  process.on('uncaughtException', die);
}
