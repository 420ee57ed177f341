/**
 * The real `Api` on top of a `FakeNode`. Most operations run unchanged against fake parts of a node.
 * Those that need most of a real node have their handler replaced, and are covered by the tests
 * with real daemons.
 */

import { Api, type ApiDeps } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import type { Call, Operation } from '../../src/api/core/operation.ts';
import { getPrometheusMetrics } from '../../src/api/operations/backends.ts';
import { filterPeers, getReadiness } from '../../src/api/operations/node.ts';
import { type Operations, ROUTES } from '../../src/api/routes.ts';
import type { PeerId } from '../../src/base/brands.ts';
import type { ProgramReport } from '../../src/election/placement.ts';
import { Channels } from '../../src/net/channels.ts';
import type { HostUsage } from '../../src/node/key-usage.ts';
import type { InviteRequest, JobRequest } from '../../src/schemas/schemas.ts';
import type { TokenRequest } from '../../src/schemas/token-schemas.ts';
import { systemClock } from '../../src/system/system.ts';
import { loneChannelDeps } from '../net/channel-deps.ts';
import { noDepartures } from '../support/departures.ts';
import { type FakeNode, KEY, PEER_A, PEER_B } from './fake-node.ts';

/** Any subset of T. The compiler checks the names of the members, but not their signatures. */
type Fake<T> = T extends (...args: never[]) => unknown
  ? unknown
  : T extends ReadonlyMap<unknown, unknown> | string
    ? unknown
    : { readonly [K in keyof T]?: Fake<T[K]> };

const USAGE: HostUsage = {
  sinceMs: 0,
  requesters: [{ peerId: PEER_A as PeerId, count: 3, lastMs: 1_000, clients: ['token ci'] }],
  credentialCount: 0,
  credentials: [],
  tokens: [{ name: 'ci', usedMs: null }],
};

const UNDER_REPLICATED = {
  contents: [
    {
      pin: 'bafkreia',
      size: 70_000,
      holders: [PEER_A],
      replicas: 3,
      belowQuorum: true,
      refusals: [{ peerId: PEER_B, kind: 'large', reason: 'disk' }],
      files: [{ address: 'ucxl://shared:files@bzzz:root/release.tar', version: 2 }],
    },
  ],
  unchecked: 0,
};

function contextOf(fake: FakeNode, channels: Channels): NodeContext {
  const members = () => fake.roster().members;
  const context: Fake<NodeContext> = {
    clock: systemClock,
    events: fake.events,
    setup: fake.setup,
    addresses: fake,
    overview: fake.overview,
    shutdown: fake.shutdown,
    settings: { set: fake.changeSetting, effective: { config: { sessionTimeout: 60_000 } } },
    node: {
      accessLists: { replica: { reports: new Map() } },
      pendingRequests: { isWaiting: () => false },
      // A test may replace `party` by a real one.
      party: fake.party === fake ? { ...fake, keysHeldBy: () => ['release'] } : fake.party,
      backends: fake.backends,
      snapshots: { confirm: async () => {} },
      audit: { reader: fake.audit, log: { moveFloor: fake.audit.archived } },
      invitations: {
        list: async () => [],
        revoke: fake.revokeInvitation,
        admittedBy: async (id: string) => (id === 'bb' ? [PEER_A] : []),
      },
      keyUsage: { collect: async () => [{ peerId: PEER_A, usage: USAGE }] },
      roster: {
        self: PEER_A as PeerId,
        status: 'member',
        chain: { genesis: {}, links: [] },
        view: {
          clusterName: fake.roster().cluster,
          members: new Map(members().map((member) => [member.peerId, member])),
          voters: [PEER_A],
          hardenedAt: 1,
          statusOf: () => 'member',
        },
      },
      endorsements: {
        approve: async ({ kind, peer }: { kind: 'promote' | 'demote' | 'remove'; peer: string }) =>
          (await fake[`${kind}Member`](peer)).epoch,
        approvedInvitations: { withdraw: async () => false },
      },
      network: {
        channels,
        tags: { supports: (peerId: string) => peerId === PEER_A },
        names: { list: members, removed: () => [], of: (peerId: string) => ({ peerId }) },
        direct: { connected: () => members().map(({ peerId }) => peerId) },
      },
      records: { transfer: { isEnabled: false } },
      departures: { ...noDepartures, leave: async () => (await fake.leave()).epoch },
      leadership: {
        election: {
          transfer: fake.transferLeadership,
          stepDown: fake.stepDown,
          leaseMs: 2_000,
          lease: () => fake.lease(),
        },
        programs: {
          report: (report: ProgramReport) => fake.reportProgram(report),
          reportUnnamed: () => undefined,
          warnings: () => new Map(),
        },
        recovery: { recover: fake.recoverRoster },
        jobs: { list: fake.jobs },
      },
    },
  };
  return context as NodeContext;
}

type Stub = (call: Call<never, never>) => unknown;

function stubsOf(fake: FakeNode): ReadonlyMap<Operation | undefined, Stub> {
  const replacement = {
    id: 'aa',
    hosts: [],
    requested: true,
    pending: false,
    decisions: [],
    keys: [],
  };
  const recoveryList = {
    clusterId: 'ab',
    self: PEER_A,
    hosts: [],
    unlockedUntil: null,
    warnings: [],
  };
  const cluster = { host: PEER_A, clusterId: 'ab', hosts: [], members: [] };
  const whoami = {
    ...cluster,
    caller: 'owner',
    user: null,
    clusterName: 'lab',
    hardened: false,
    providers: [],
  };
  const noList = { mode: 'none', hash: null, list: null, link: null, serial: 0, quorum: 0 };
  const access = { ...cluster, ...noList, users: [], warnings: [] };
  const pending = {
    id: 'ab',
    request: 'AA==',
    key: { name: KEY.name, keyId: KEY.keyId, suite: KEY.suite, groupKey: KEY.publicKey },
    state: 'waiting',
    needs: 1,
    waitingFor: ['ann'],
    createdAt: KEY.createdAt,
    deadline: KEY.createdAt,
  };
  const { name, keyId, suite, publicKey } = KEY;
  const authority = {
    ...{ name, keyId, suite, publicKey, ca: { kind: 'ssh' }, allow: [], chain: null, list: null },
    ...{ isAdopted: false, isRetired: false, isWaiting: false },
    usage: { rows: 0, bytes: 0, fraction: 0 },
  };
  const issued = {
    text: '',
    subject: '',
    names: [],
    serial: '01',
    expires: '',
    messageHash: '',
    warnings: [],
  };
  const result = {
    ...{ address: '', requestId: keyId, key: name, keyId, suite, publicKey },
    ...{ signature: '00', messageHash: keyId, verified: true, record: '00' },
  };
  const lease = { address: 'ucxl://a:b@c:d/x', token: 7, ttlMs: 5_000, waitedMs: 0 };
  const onLock = async <T>(action: Parameters<FakeNode['beforeLock']>[0], result: T) => {
    await fake.beforeLock(action);
    return result;
  };
  const byRoute: { [Name in keyof Operations]?: Stub } = {
    'GET /v1/status': () => fake.status(),
    'GET /v1/records/under-replicated': () => UNDER_REPLICATED,
    'POST /v1/locks/acquire': ({ body: { ttlMs } }) => onLock('acquire', { ...lease, ttlMs }),
    'POST /v1/locks/renew': () => onLock('renew', lease),
    'POST /v1/locks/release': () => onLock('release', { address: lease.address, released: true }),
    'GET /v1/roster/loss': () => ({}),
    'GET /v1/records/unreadable': () => ({ count: 0, files: [], complete: true }),
    'GET /v1/results': () => result,
    'POST /v1/results/verify': () => result,
    'GET /v1/ca': () => [authority],
    'POST /v1/ca': () => ({ ...authority, warnings: [] }),
    'POST /v1/ca/:key/revoke': () => ({
      list: '',
      number: '1',
      added: [],
      unknown: [],
      lacking: [],
    }),
    'GET /v1/ca/:key/lists': () => ({ newest: null, unmerged: [] }),
    'POST /v1/ca/:key/lists': () => ({ isNew: true, floor: '0' }),
    'GET /v1/ca/:key': ({ params: { key = '' } }: Call) => ({
      ...authority,
      chain: fake.caChain?.(key) ?? null,
    }),
    'POST /v1/ca/:key/adopt': () => ({ ...authority, warnings: [] }),
    'POST /v1/ca/:key/chain': () => authority,
    'POST /v1/ca/:key/certificates': () => issued,
    'POST /v1/ca/:key/renew': () => issued,
    'POST /v1/ca/:key/import': () => authority,
    'GET /v1/ca/:key/certificates': () => ({
      entries: [],
      next: null,
      silent: [],
      isComplete: true,
    }),
    'GET /v1/health': () => fake.health(),
    'GET /v1/doctor': () => fake.diagnose(),
    'GET /v1/peers': ({ query }: Call<{ can?: string }>) => filterPeers(fake.peers(), query.can),
    'GET /v1/config': () => fake.config(),
    'GET /v1/dht/peers': () => [],
    'GET /v1/dht/find': () => ({ address: 'ucxl://a:b@c:d/x', pin: null, parts: [] }),
    'GET /v1/config/diff': () => fake.settingsEverywhere(),
    'GET /v1/roster': () => fake.roster(),
    'GET /v1/roster/history': () => [],
    'POST /v1/roster/approve': () => ({ state: 'done', epoch: 4 }),
    'POST /v1/invitations/:id/approve': () => ({
      id: 'aa',
      from: PEER_A,
      role: 'delegate',
      hostsLeft: 2,
      expiresAt: '2030-01-01T00:00:00.000Z',
    }),
    'POST /v1/roster/deny': () => ({ withdrawn: ['remove'] }),
    'POST /v1/roster/harden': () => ({ state: 'waiting' }),
    'POST /v1/roster/rollback': () => ({
      state: 'done',
      epoch: 2,
      fromEpoch: 1,
      voters: [PEER_A],
      waitingFor: [],
      without: [],
      readmit: [],
      undone: [],
      undoneCount: 0,
      members: [],
      excluded: [],
    }),
    'DELETE /v1/roster/rollback': () => ({ epoch: 2 }),
    'GET /v1/recovery': () => recoveryList,
    'POST /v1/recovery': () => recoveryList,
    'POST /v1/recovery/add': () => recoveryList,
    'POST /v1/recovery/unlock': () => ({ unlockedUntil: '2026-01-01T01:00:00.000Z', keys: [] }),
    'GET /v1/keys/:name/seals': () => ({ sets: [] }),
    'POST /v1/keys/:name/seals': () => ({ state: 'intact' }),
    'GET /v1/replacements': () => [],
    'GET /v1/replacements/plan': () => replacement,
    'POST /v1/replacements': () => replacement,
    'POST /v1/replacements/:id/approve': () => replacement,
    'POST /v1/replacements/:id/deny': () => replacement,
    'POST /v1/invitations': ({ body }: Call<unknown, InviteRequest>) => fake.invite(body),
    'GET /v1/invitations': () => fake.invitations(),
    'GET /v1/leader': () => fake.leader(),
    'GET /v1/leader/history': () => fake.terms(),
    'POST /v1/jobs': ({ body }: Call<unknown, JobRequest>) => fake.submitJob(body),
    'POST /v1/notifications/test': () => ({ id: 'ab', format: 'json', status: 200 }),
    'GET /v1/metrics': () => fake.metrics(),
    'GET /v1/audit/score': () => fake.audit.score(),
    'POST /v1/tokens': ({ body }: Call<unknown, TokenRequest>) => fake.tokens.create(body),
    'POST /v1/tokens/:id/rotate': async () => {
      const created = await fake.tokens.create({ may: ['read'], ttlMs: 1_000 });
      return { ...created, overlapEndsAt: created.createdAt };
    },
    'GET /v1/certificate': () => fake.tokens.certificate(),
    'GET /v1/access': () => access,
    'POST /v1/access': () => ({ hash: 'ab' }),
    'GET /v1/access/history': () => ({ lists: [] }),
    'POST /v1/access/init': () => access,
    'GET /v1/approvals': () => [],
    'GET /v1/approvals/:id/message': () => ({}),
    'POST /v1/approvals/:id/approve': () => pending,
    'POST /v1/approvals/:id/deny': () => pending,
    'POST /v1/login': () => ({ ...whoami, token: 'a.b', expiresAt: '2026-01-01T01:00:00.000Z' }),
    'POST /v1/logout': () => ({ loggedOut: false }),
    'GET /v1/whoami': () => whoami,
    'GET /v1/resume': () => ({ suspended: [], warnings: [], restore: [] }),
    'POST /v1/resume': () => ({ resumed: [] }),
    'POST /v1/resume/lists': () => ({ hash: '' }),
    'GET /v1/tokens': () => fake.tokens.list(),
    'DELETE /v1/tokens/:id': ({ params }) => fake.tokens.revoke(params.id ?? ''),
  };
  return new Map<Operation | undefined, Stub>([
    ...Object.entries(byRoute).map(
      ([name, stub]) => [ROUTES.find((route) => route.name === name)?.operation, stub] as const,
    ),
    [getPrometheusMetrics, () => fake.metricsText()],
    [
      getReadiness,
      async (call: Call<{ verbose?: string }>) => {
        const unready = () => fake.reasons.map((text) => ({ id: 'not-ready', text }));
        const context = { node: { unready } };
        const result = await getReadiness.run(context, { ...call, query: {} });
        const isVerbose = result.reasons !== undefined && call.query.verbose !== undefined;
        return isVerbose ? { ...result, components: await fake.health() } : result;
      },
    ],
  ]);
}

export function fakeApi(fake: FakeNode, record: ApiDeps['record'], auditsReads = () => false): Api {
  const channels = new Channels(loneChannelDeps(PEER_A as PeerId));
  const context = async () => contextOf(fake, channels);
  const api = new Api({ clock: systemClock, context, record, auditsReads });
  const stubs = stubsOf(fake);
  const invoke = api.invoke.bind(api);
  api.invoke = (operation, request, respond) => {
    const stub = stubs.get(operation);
    const run = (_context: unknown, call: Call) => stub?.(call as Call<never, never>) as never;
    return invoke(stub === undefined ? operation : { ...operation, run }, request, respond);
  };
  return api;
}
