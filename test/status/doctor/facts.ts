/**
 * Builders for diagnostic facts. They describe a healthy member, and accept overrides that
 * introduce a problem.
 */
import type {
  DaemonFacts,
  Facts,
  HostFacts,
  MemberFacts,
  NodeFacts,
} from '../../../src/net/diagnostics/types.ts';

const HOST: HostFacts = {
  isService: false,
  dataDir: '/data',
  listen: [],
  entrances: [],
  disk: { freeBytes: 1e9, isReadOnly: false },
  interfaces: [{ name: 'eth0', isUp: true, hasMulticast: true, addresses: ['10.0.0.1'] }],
  mdns: { isEnabled: true },
};

const open = (host: number) => ({ address: `10.0.0.${host}:4750`, reach: 'open' }) as const;

export const member = (host: number, changes: Partial<MemberFacts> = {}): MemberFacts => ({
  name: `n${host}`,
  givenName: `n${host}`,
  peerId: `peer${host}`,
  isVoter: true,
  isConnected: true,
  isDetour: false,
  rttMs: 1,
  version: '2',
  aheadMs: 0,
  there: open(host),
  back: open(1),
  ...changes,
});

const NODE: NodeFacts = {
  peerId: 'peer1',
  givenName: 'n1',
  version: '2',
  isVoter: true,
  standing: 'member',
  missingAddresses: [],
  duplicateIdentities: [],
  graceMs: 0,
  restBlockers: [],
  warnings: [],
  members: [member(2), member(3)],
};

const DAEMON: DaemonFacts = { is: 'none', socket: '/data/control.sock', hasNode: true };

export const running = (node: Partial<NodeFacts> = {}, host: Partial<HostFacts> = {}): Facts => ({
  host: { ...HOST, ...host },
  node: { ...NODE, ...node },
});

export const stopped = (
  daemon: Partial<DaemonFacts> = {},
  host: Partial<HostFacts> = {},
): Facts => ({ host: { ...HOST, ...host }, daemon: { ...DAEMON, ...daemon } });
