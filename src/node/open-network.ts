/**
 * Creates the network layer from this host's settings and files. It does not listen or dial yet.
 * @module
 */
import { loadPeers } from '../../bootstrap/loader.ts';
import { sharedSettings } from '../config/shared.ts';
import type { JoinVetting } from '../net/members/ports.ts';
import { Network, type NetworkDeps } from '../net/network.ts';
import { ownPendingKey } from '../storage/pending-setup.ts';
import { SUITE_TABLE } from '../threshold/suites/index.ts';
import type { LocalCore } from './core.ts';
import { type Leadership, PROTOCOLS } from './leader-tasks/leadership.ts';
import { ownTags } from './own-tags.ts';

interface Deps
  extends Pick<NetworkDeps, 'kad' | 'datastore' | 'sandbox' | 'onJoinRefused' | 'readAccessList'> {
  readonly vetting: JoinVetting | undefined;
  readonly version: string;
  /** Returns the hash of the access list that this host has or is waiting for. */
  readonly accessList: () => string | undefined;
  /** Returns undefined until the node is assembled. */
  readonly leadership: () => Leadership | undefined;
}

export async function openNetwork(local: LocalCore, deps: Deps): Promise<Network> {
  const { store, files, signer, roster, invitations, isElecting, recorder } = local;
  const { effective, config, settings, boot, clock, random, logOf, emit } = local;
  const networkStore = store.root.sub('network');
  const bootstrap = await loadPeers(
    { nodes: config.bootstrapNodes, file: config.bootstrapFile },
    { log: logOf('bootstrap') },
  );
  const network = await Network.create(
    {
      key: files.key,
      invitation: files.invitation,
      joinDetails: {
        recoveryKey:
          files.invitation && (await ownPendingKey(files.paths, config.nodeName, signer.peerId)),
        accessList: deps.accessList,
        vetting: deps.vetting,
      },
      version: deps.version,
      bootstrapPeers: bootstrap.peers,
      srvNames: bootstrap.services,
      boot,
      name: local.name,
      state: {
        partyReady: false,
        draining: false,
        suites: [...SUITE_TABLE.keys()],
        protocols: [...PROTOCOLS, ...ownTags(effective)],
        load: 0,
        settings: sharedSettings(effective),
      },
    },
    {
      roster,
      invitations,
      signer,
      clock,
      random,
      log: logOf('network'),
      settings,
      store: networkStore,
      kad: deps.kad,
      datastore: deps.datastore,
      sandbox: deps.sandbox,
      onHttp: () => local.access()?.acceptShared,
      emit,
      onJoinRefused: deps.onJoinRefused,
      readAccessList: deps.readAccessList,
      ...(isElecting ? { election: lateElection(deps.leadership) } : {}),
    },
  );
  network.violations.watch((peer, what, reason) => recorder.recordViolation(peer, what, reason));
  return network;
}

/** Gives the network access to the election, which is created later and so is looked up on use. */
const lateElection = (leadership: () => Leadership | undefined) => ({
  leader: () => leadership()?.election.leader()?.peerId,
  wakeElection: () => leadership()?.election.wake(),
  unlessReplaced: <T>(request: Promise<T>) =>
    leadership()?.election.unlessReplaced(request) ?? request,
  handOver: async () => leadership()?.handOver(),
});
