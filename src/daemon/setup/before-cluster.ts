/**
 * The subset of the control API that a daemon serves before its host belongs to a cluster.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { NodeServices } from '../../node/schemas/services.ts';

const NO_CLUSTER = 'this host belongs to no cluster yet';
const ADVICE =
  '`bzzz init --cluster NAME` begins one, `bzzz join STRING` joins the one of the invitation';

interface Known
  extends Pick<NodeServices, 'config' | 'diagnose' | 'events' | 'setup' | 'shutdown'> {
  readonly version: string;
  /** Time since the daemon started. */
  readonly uptimeMs: () => number;
}

/** Serves the calls that need no node. All others throw NOT_INITIALISED with a hint. */
export function beforeCluster({ version, uptimeMs, ...known }: Known): NodeServices {
  const answers = {
    ...known,
    unready: () => [NO_CLUSTER],
    health: async () => [],
    status: async () => ({
      version,
      versions: {},
      peerId: null,
      cluster: null,
      clusterId: null,
      role: null,
      ready: false,
      draining: false,
      epoch: 0,
      leader: null,
      term: 0,
      voters: 0,
      peers: 0,
      keys: 0,
      uptimeMs: uptimeMs(),
      logLinesLost: 0,
      recordStoreUsed: 0,
      backup: { createdAt: null, missing: [], outdated: [] },
      components: [],
      warnings: [`${NO_CLUSTER}: ${ADVICE}`],
    }),
  } satisfies Partial<NodeServices>;
  return new Proxy(answers as unknown as NodeServices, {
    get(target, name, receiver) {
      // Resolving a promise with this object reads `then`, which must not throw.
      if (Reflect.has(target, name) || name === 'then') return Reflect.get(target, name, receiver);
      throw new BzzzError('NOT_INITIALISED', NO_CLUSTER, { hint: ADVICE });
    },
  });
}
