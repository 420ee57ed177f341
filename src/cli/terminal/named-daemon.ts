/**
 * Some commands use the saved login even though a setting names a daemon. This checks that both
 * belong to the same cluster, so that a command meant for a test cluster cannot change the real one.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Login } from '../../client/node/login.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import { findSocket } from '../../node/control-socket/find-socket.ts';
import { loadGenesis } from '../../storage/cluster.ts';
import { dataDirPaths } from '../../storage/datadir.ts';
import { ControlClient } from './client.ts';

interface Cluster {
  readonly clusterId: string;
  readonly clusterName: string;
}

const ASK_MS = 10_000;
/** The errors of a daemon that is not running, or whose socket this user may not open. */
const ABSENT = ['DAEMON_UNREACHABLE', 'UNAUTHORISED'];

/** The data directory comes first, because it also identifies a daemon that is stopped. */
async function clusterOf(
  settings: EffectiveConfig,
  signal: AbortSignal,
): Promise<Cluster | undefined> {
  const genesis = isGiven(settings, 'controlSocket')
    ? undefined
    : // Members of the daemon's group cannot read its directory, but can use its socket.
      await loadGenesis(dataDirPaths(settings.config.dataDir)).catch(() => undefined);
  if (genesis !== undefined) return { clusterId: genesis.clusterId, clusterName: genesis.name };
  const socketPath = () => findSocket(settings);
  const client = new ControlClient({ socketPath, timeoutMs: ASK_MS, signal });
  const { clusterId, cluster } = await client.invoke('GET /v1/status');
  return clusterId === null ? undefined : { clusterId, clusterName: cluster ?? '' };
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
    if (ABSENT.includes(code)) return;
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
      hint: `to act on the login's cluster, ${toLogin}; to act on the daemon's, log in with the link that \`bzzz access link\` prints there`,
    },
  );
}
