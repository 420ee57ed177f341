/**
 * Some commands use the saved login even though a setting names a daemon. This checks that both
 * belong to the same cluster, so that a command meant for a test cluster cannot change the real one.
 * @module
 */

import { BzzzError, systemCode, toBzzzError } from '../../base/errors.ts';
import type { Login } from '../../client/node/login.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import { findSocket } from '../../node/control-socket/find-socket.ts';
import { loadGenesis } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { deniedAncestor } from '../../system/permission.ts';
import { ControlClient } from './client.ts';

interface Cluster {
  readonly clusterId: string;
  readonly clusterName: string;
}

const ASK_MS = 10_000;
/** The errors of a daemon that is not running, or whose socket this user may not open. */
const ABSENT = ['DAEMON_UNREACHABLE', 'UNAUTHORISED'];

/** Returns undefined if the daemon is absent or has no cluster yet. */
async function askDaemon(
  settings: EffectiveConfig,
  signal: AbortSignal,
): Promise<Cluster | undefined> {
  const socketPath = () => findSocket(settings);
  const client = new ControlClient({ socketPath, timeoutMs: ASK_MS, signal });
  try {
    const { clusterId, cluster } = await client.invoke('GET /v1/status');
    return clusterId === null ? undefined : { clusterId, clusterName: cluster ?? '' };
  } catch (thrown) {
    if (ABSENT.includes(toBzzzError(thrown).code)) return undefined;
    throw thrown;
  }
}

/**
 * The data directory comes first, because it also identifies a daemon that is stopped.
 * @throws the directory's error if it is damaged, unless the daemon names its cluster.
 */
async function clusterOf(
  settings: EffectiveConfig,
  signal: AbortSignal,
): Promise<Cluster | undefined> {
  if (isGiven(settings, 'controlSocket')) return askDaemon(settings, signal);
  const paths = dataDirPaths(settings.config.dataDir);
  try {
    const genesis = await loadGenesis(paths);
    if (genesis !== undefined) return { clusterId: genesis.clusterId, clusterName: genesis.name };
  } catch (thrown) {
    const running = await askDaemon(settings, signal);
    // Members of the daemon's group can use its socket, but cannot read its directory.
    const isDenied =
      systemCode(toBzzzError(thrown).cause) === 'EACCES' ||
      deniedAncestor(paths.genesis) !== undefined;
    if (running === undefined && !isDenied) throw thrown;
    return running;
  }
  return askDaemon(settings, signal);
}

const describe = ({ clusterId, clusterName }: Cluster): string =>
  `${clusterName} (${clusterId.slice(0, 8)})`;

/**
 * @param settings must name a daemon.
 * @throws CONFLICT if that daemon belongs to another cluster than the login.
 */
export async function checkSameCluster(
  settings: EffectiveConfig,
  { link }: Login,
  signal: AbortSignal,
  warn: (text: string) => void,
): Promise<void> {
  const key = isGiven(settings, 'controlSocket') ? 'controlSocket' : 'dataDir';
  const daemon = `the daemon at ${settings.config[key]}`;
  const named = await clusterOf(settings, signal).catch((thrown: unknown) => {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    warn(
      `using your login to cluster ${link.clusterName}, although the cluster of ${daemon} is unknown: ${message}`,
    );
  });
  if (named === undefined || named.clusterId === link.clusterId) return;
  const isFlag = settings.origins.get(key)?.layer === 'flag';
  const toLogin = isFlag ? `omit ${key === 'dataDir' ? '--data-dir' : '--socket'}` : 'add --login';
  throw new BzzzError(
    'CONFLICT',
    `you are logged in to cluster ${describe(link)}, but ${daemon} belongs to cluster ${describe(named)}`,
    {
      why: `this command would use the login, although ${settings.origins.get(key)?.label} selects that daemon`,
      hint: `to act on the login's cluster, ${toLogin}; to act on the daemon's, log in with the link that \`bzzz access link\` prints there, and a second host's`,
    },
  );
}
