/**
 * Runs the diagnosis for `bzzz doctor`. Normally the daemon examines the cluster and its own host.
 * If the daemon does not respond, this command runs the local checks itself to find out why.
 * @module
 */
import { stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { type BzzzError, type ErrorShape, systemCode, toBzzzError } from '../../base/errors.ts';
import type { Logger } from '../../base/ports.ts';
import {
  descriptorShortageOf,
  isBound,
  isBusyOrStarting,
  isListening,
} from '../../client/node/busy-daemon.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import { loadConfig } from '../../config/load.ts';
import { checkStartFiles } from '../../daemon/start-files.ts';
import type { DaemonFacts } from '../../net/diagnostics/types.ts';
import {
  findSocket,
  hasIdentity,
  hasService,
  isNodeNamed,
  SYSTEM,
} from '../../node/control-socket/find-socket.ts';
import type { DiagnosisResponse } from '../../schemas/schemas.ts';
import { badSettings, diagnose } from '../../status/doctor/diagnose.ts';
import { hostFacts } from '../../status/doctor/host-facts.ts';
import { dataDirPaths, exists } from '../../storage/datadir.ts';
import { lastFailure } from '../../storage/last-failure.ts';
import { verifyDatabase } from '../../storage/leveldb/verify.ts';
import type { Context } from '../terminal/context.ts';
import { whileSlow } from '../terminal/while-waiting.ts';
import { DAEMON_MS } from './examine-hosts.ts';

/** The overall timeout, in case a disk or a name server hangs. */
const TOTAL_MS = 14_000;

const silent: Logger = {
  error: () => {},
  warn: () => {},
  info: () => {},
  debug: () => {},
  child: () => silent,
};

const HANGING: DiagnosisResponse = {
  findings: [
    {
      id: 'hanging',
      level: 'error',
      text: `the checks of this host did not finish within ${TOTAL_MS / 1_000} s`,
      remedy: 'check `dmesg` for disk errors, and look for unreachable network file systems',
    },
  ],
  ways: [],
};

/** Returns the findings within 15 s. */
export async function examine(context: Context): Promise<DiagnosisResponse> {
  const limit = new AbortController();
  const late = sleep(TOTAL_MS, HANGING, { signal: limit.signal });
  // The timer rejects when it is aborted below.
  late.catch(() => {});
  try {
    const found = Promise.race([runChecks(context), late]);
    const hint = 'checking this host and its connections to the other hosts...';
    return await whileSlow(context, found, () => hint);
  } finally {
    limit.abort();
  }
}

async function runChecks(context: Context): Promise<DiagnosisResponse> {
  const own = await context.settings().catch(shapeOf);
  if ('code' in own) return { findings: badSettings(own), ways: [] };
  const target = await settingsOfNode(own, context).catch(shapeOf);
  const findings = 'code' in target ? badSettings(target) : [];
  try {
    const client = await context.onThisHost().client({ waitForStart: false });
    const timeoutMs = Math.min(context.timeoutMs ?? DAEMON_MS, DAEMON_MS);
    const found = await client.invoke('GET /v1/doctor', { timeoutMs });
    return { ...found, findings: [...findings, ...found.findings] };
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code === 'INTERRUPTED') throw error;
    if ('code' in target) return { findings, ways: [] };
    // The daemon is running, and the files of this host say nothing about the token.
    if (error.code === 'NO_TOKEN') return { findings: badSettings(error.toShape()), ways: [] };
    return { findings: await withoutDaemon(own, target, error), ways: [] };
  }
}

const shapeOf = (thrown: unknown): ErrorShape => toBzzzError(thrown).toShape();

/**
 * Returns the settings of the system service if it is installed and the user has no node of their
 * own. Otherwise returns `own`.
 * @throws BAD_CONFIG.
 */
async function settingsOfNode(own: EffectiveConfig, { io }: Context): Promise<EffectiveConfig> {
  if (isNodeNamed(own) || (await hasIdentity(own.config.dataDir)) || !(await hasService())) {
    return own;
  }
  const env = { ...io.env, BZZZ_DATA_DIR: SYSTEM.dataDir, BZZZ_CONFIG: SYSTEM.config };
  return loadConfig({ env });
}

async function withoutDaemon(
  own: EffectiveConfig,
  { config, ...rest }: EffectiveConfig,
  error: BzzzError,
): Promise<DiagnosisResponse['findings']> {
  const { dataDir } = config;
  const isService = dataDir === SYSTEM.dataDir;
  const is = stateOf(error);
  const isRunning = is !== 'none' && is !== 'stale';
  const host = await hostFacts({ config, isService, isRunning, log: silent });
  const files = isRunning ? {} : await asOwner(dataDir, () => startFacts({ config, ...rest }));
  const other = isRunning ? undefined : await otherSocket(own);
  const { path: socket } = await findSocket(own);
  const { group } = error.details;
  const daemon = {
    is,
    socket,
    ...(typeof group === 'string' ? { group } : {}),
    ...(is === 'mute' && error.code !== 'TIMEOUT' ? { busy: error.toShape() } : {}),
    ...(other === undefined ? {} : { other }),
    descriptors: is === 'mute' ? await descriptorShortageOf(dataDir) : undefined,
    removed: is === 'none' ? await removedPath(socket, dataDir) : undefined,
    // If this user may not enter the directory, assume that it holds a node.
    hasNode: await exists(dataDirPaths(dataDir).identityKey).catch(() => true),
    ...files,
  };
  return [...diagnose({ host, daemon })];
}

async function removedPath(socket: string, dataDir: string): Promise<string | undefined> {
  if (!(await isBound(socket))) return undefined;
  // If this user may not look, assume that the directory exists.
  return (await exists(dataDir).catch(() => true)) ? socket : dataDir;
}

function stateOf(error: BzzzError): DaemonFacts['is'] {
  const { code, cause } = error;
  if (code === 'UNAUTHORISED') return 'closed';
  if (code === 'TIMEOUT' || isBusyOrStarting(error)) return 'mute';
  if (code !== 'DAEMON_UNREACHABLE') return code === 'NOT_FOUND' ? 'old' : 'mute';
  return systemCode(cause) === 'ECONNREFUSED' ? 'stale' : 'none';
}

async function startFacts(
  effective: EffectiveConfig,
): Promise<Pick<DaemonFacts, 'obstacle' | 'lastFailure'>> {
  const obstacle = await checkStartFiles(effective)
    .then((files) => files && verifyDatabase(files.paths.db))
    .then(() => undefined, shapeOf);
  const last = await lastFailure(effective.config.dataDir);
  return {
    ...(obstacle === undefined ? {} : { obstacle }),
    ...(last === undefined ? {} : { lastFailure: last }),
  };
}

/**
 * When run as root, temporarily drops to the owner of `dir`, so that permission checks match the
 * daemon's.
 */
async function asOwner<T>(dir: string, work: () => Promise<T>): Promise<T> {
  const owner = await stat(dir).catch(() => undefined);
  const { setegid, seteuid } = process;
  if (process.geteuid?.() !== 0 || !owner?.uid || !setegid || !seteuid) return work();
  setegid.call(process, owner.gid);
  seteuid.call(process, owner.uid);
  try {
    return await work();
  } finally {
    seteuid.call(process, 0);
    setegid.call(process, 0);
  }
}

/**
 * Detects a misconfigured socket path. If the settings name another socket but a daemon listens on
 * the data directory's default socket, returns the default socket.
 */
async function otherSocket(effective: EffectiveConfig): Promise<string | undefined> {
  if (!isGiven(effective, 'controlSocket')) return undefined;
  const { controlSocket, dataDir } = effective.config;
  const { socket } = dataDirPaths(dataDir);
  return socket !== controlSocket && (await isListening(socket)) ? socket : undefined;
}
