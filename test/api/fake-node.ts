/**
 * A fake daemon for API and command-line tests. It returns canned responses and records its calls.
 */

import { buffer } from 'node:stream/consumers';
import type { NodeContext } from '../../src/api/core/context.ts';
import type { Operations } from '../../src/api/routes.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import type { BackendMetrics } from '../../src/base/backend-meter.ts';
import type { PeerId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import type { JobView } from '../../src/election/jobs/types.ts';
import type { ProgramReport } from '../../src/election/placement.ts';
import type {
  EnrollmentView,
  JoinEnrollmentResponse,
  KeyView,
  SessionResponse,
  SignResponse,
} from '../../src/mpc/api/responses.ts';
import type { Node } from '../../src/node/node.ts';
import type { OverviewResponse } from '../../src/schemas/overview-schemas.ts';
import type { LinksResponse } from '../../src/schemas/record-link-schemas.ts';
import type {
  BackendView,
  InviteRequest,
  JobRequest,
  LeaderResponse,
  PeerResponse,
  StatusResponse,
  TermView,
  VersionResponse,
} from '../../src/schemas/schemas.ts';
import type { AddressServices, SetupServices } from '../../src/schemas/services.ts';
import type { TokenRequest } from '../../src/schemas/token-schemas.ts';
import { EventLog } from '../../src/system/log/events.ts';
import { systemClock } from '../../src/system/system.ts';
import { type Source, streamOf } from '../../src/ucxl/content.ts';
import { signedByTestKey } from '../support/sign-response.ts';

export const PEER_A = '12D3KooWGyJpJDvJyEKWZ1mWBBvcVfEAc5K5mWvm1d8dS2nQ7vQb';
export const PEER_B = '12D3KooWLr1gYejUTeriAsSu6roR2aQ423G3Q4fFTqzqSwTsMz9n';
const HASH = 'ab'.repeat(32);
const TIME = '2026-01-01T00:00:00.000Z';

export const KEY: KeyView = {
  keyId: HASH,
  name: 'release',
  suite: 'ed25519',
  threshold: 2,
  parties: [
    { peerId: PEER_A, index: 1, role: 'persistent' },
    { peerId: PEER_B, index: 2, role: 'persistent' },
  ],
  publicKey: 'cd'.repeat(32),
  epoch: 0,
  address: 'ucxl://g-abc:group@lab:key/public',
  sessionId: 'ef'.repeat(32),
  createdAt: TIME,
  status: 'active',
  purpose: 'any',
  requesters: [PEER_A, PEER_B],
  policy: 'auto',
  limits: {},
  imported: false,
};

export const SIGNED: SignResponse = {
  signature: '11'.repeat(64),
  publicKey: KEY.publicKey,
  suite: 'ed25519',
  messageHash: HASH,
  signers: [PEER_A, PEER_B],
  sessionId: 'ef'.repeat(32),
  address: 'ucxl://mpc:sign@lab:abc/result',
  requestId: '22'.repeat(32),
  attempts: 1,
  cached: false,
  elapsedMs: 12,
};

/** A response that a client accepts. */
export const signed = (message: Uint8Array | string): SignResponse => ({
  ...SIGNED,
  ...signedByTestKey(message),
  address: SIGNED.address,
});

export const SESSION: SessionResponse = {
  sessionId: 'ef'.repeat(32),
  kind: 'sign',
  state: 'running',
  initiator: PEER_A,
  parties: [{ peerId: PEER_A, index: 1, role: 'persistent', state: 'joined' }],
  attempt: 1,
  createdAt: TIME,
  expiresAt: TIME,
  events: [{ author: PEER_A, kind: 'proposed', time: TIME }],
};

export const ENROLLMENT: EnrollmentView = {
  name: 'late',
  suite: 'ed25519',
  threshold: 2,
  reason: 'cannot find 2 hosts through mDNS, announcements or the DHT',
  need: 3,
  have: 1,
  joined: [],
  token: 'bzzz-join1aaaa',
  expiresAt: TIME,
};

export const JOINED: JoinEnrollmentResponse = {
  name: 'late',
  suite: 'ed25519',
  threshold: 2,
  proposer: PEER_A as PeerId,
  need: 3,
  have: 2,
};

export const LEADER: LeaderResponse = {
  peerId: PEER_A,
  term: 7,
  since: TIME,
  votes: [PEER_A, PEER_B],
  epoch: 2,
  self: true,
};

export const TERMS: readonly TermView[] = [
  { term: 6, leader: PEER_B, since: TIME, until: TIME, trigger: 'start' },
  { term: 7, leader: PEER_A, since: TIME, until: null, trigger: 'closed' },
];

export const JOB: JobView = {
  id: '33'.repeat(16),
  kind: 'refresh',
  subject: 'release',
  state: 'assigned',
  owner: PEER_B,
  term: 7,
  attempt: 1,
  createdAt: TIME,
  endedAt: null,
  result: null,
};

const ROW: AuditRow = {
  seq: 1,
  prev: HASH,
  time: TIME,
  actor: 'owner',
  action: 'key.create',
  key: 'release',
  outcome: 'ok',
};

const META = {
  address: 'ucxl://a:b@c:d/x',
  version: null,
  pin: 'bafkreia',
  type: 'application/octet-stream',
  size: 3,
  writer: PEER_A,
  time: TIME,
  source: 'local',
  stale: false,
  holders: [PEER_A],
} as const;

export const VERSION: VersionResponse = {
  version: 2,
  pin: META.pin,
  time: TIME,
  author: PEER_A,
  size: 3,
  type: 'text/plain',
  deleted: false,
};

const LINK: LinksResponse['found'][number] = {
  address: 'ucxl://a:b@c:d/y',
  depth: 1,
  type: 'depends-on',
  from: META.address,
  to: 'ucxl://a:b@c:d/*~1/y',
  id: 'language',
  kind: 'architecture',
  status: 'accepted',
};

const PEER: PeerResponse = {
  peerId: PEER_B,
  name: 'shelf',
  addrs: ['/ip4/10.0.0.2/tcp/4750'],
  role: 'persistent',
  voter: false,
  ready: true,
  connected: true,
  rttMs: 0.4,
  version: '0.1.0',
  epoch: 2,
  term: 7,
  lag: 0,
  capabilities: ['ed25519', 'mpc/1'],
  sources: ['mdns', 'announce'],
  violations: { messages: 2, streams: 0, records: 0, shares: 0, requests: 0, votes: 0 },
};

const HEALTH = {
  component: 'dht',
  backend: 'real',
  status: 'healthy',
  last_check: TIME,
  error_count: 0,
  latency_ms: 3,
} as const;

export const BACKEND: BackendView = {
  component: 'dht',
  backend: 'hybrid',
  active: 'real',
  percent: 100,
  isolated: false,
  generation: 3,
  previous: [{ backend: 'mock', percent: 100 }],
};

export const METRICS: BackendMetrics = {
  component: 'dht',
  mock_requests: 3,
  real_requests: 5,
  fallback_events: 2,
  recovery_events: 1,
  avg_latency_mock: 0.4,
  avg_latency_real: 14,
  error_rate_mock: 0,
  error_rate_real: 0.25,
};

const TOKEN = {
  id: '0123456789abcdef',
  name: 'ci',
  may: ['read'],
  createdAt: TIME,
  expiresAt: TIME,
  usedAt: null,
  status: 'active' as const,
};

const FEW_VOTERS = {
  id: 'voters',
  severity: 'warning',
  text: 'the cluster has only 1 voter',
  remedy: 'add or promote two more hosts',
} as const;

const OVERVIEW: OverviewResponse = {
  at: TIME,
  cluster: 'lab',
  self: PEER_A,
  version: '0.2.0',
  ready: true,
  startedAt: '2026-01-01T00:00:00.000Z',
  keys: { total: 0, decrypting: 0, cannot: 0, found: 0, rows: [] },
  questions: [],
  userRequests: 0,
  hosts: [],
  removedHosts: [],
  leader: null,
  warnings: [],
  steps: [],
  memberChanges: [],
  signatures: [],
  components: [],
  changes: [],
};

type ResultOf<Name extends keyof Operations> = Awaited<ReturnType<Operations[Name]['run']>>;

const DECRYPTED = {
  plaintext: Uint8Array.of(2),
  key: { name: KEY.name, keyId: KEY.keyId },
  requestId: SIGNED.requestId,
  decisions: [],
} as unknown as Awaited<ReturnType<Node['party']['decrypt']>>;

type FakeParty = Pick<
  Node['party'],
  | 'keys'
  | 'candidateKeys'
  | 'findKey'
  | 'totals'
  | 'key'
  | 'forgetKeys'
  | 'stopKey'
  | 'startKey'
  | 'exportKey'
  | 'lendShare'
  | 'settleShare'
  | 'exportShare'
  | 'verify'
  | 'enrollments'
  | 'createKey'
  | 'createOwnedKey'
  | 'changeKey'
  | 'repairKey'
  | 'retireKey'
  | 'resolveKey'
  | 'reviewRecovery'
  | 'recoverKey'
  | 'trustKey'
  | 'changeRules'
  | 'importKey'
  | 'importPrivateKey'
  | 'sign'
  | 'signPsbt'
  | 'encrypt'
  | 'decrypt'
  | 'unwrapFileKey'
  | 'enroll'
>;

/** One flat object stands in for all parts of the daemon, so that `set` can replace any of them. */
export interface FakeNode extends AddressServices, FakeParty {
  readonly events: EventLog;
  readonly setup: SetupServices;
  readonly party: FakeParty;
  readonly sessions: Pick<
    Node['party']['sessions'],
    'list' | 'get' | 'inspect' | 'cancel' | 'approve' | 'deny'
  >;
  readonly backends: Pick<Node['backends'], 'list' | 'set' | 'isolate' | 'rollback'>;
  readonly audit: Pick<Node['audit']['reader'], 'page' | 'verify' | 'part'> & {
    archived: Node['audit']['log']['moveFloor'];
    score(): Promise<ResultOf<'GET /v1/audit/score'>>;
  };
  readonly tokens: {
    create(request: TokenRequest): Promise<ResultOf<'POST /v1/tokens'>>;
    certificate(): ResultOf<'GET /v1/certificate'>;
    list(): ResultOf<'GET /v1/tokens'>;
    revoke(id: string): Promise<ResultOf<'DELETE /v1/tokens/:id'>>;
  };
  readonly overview: NodeContext['overview'];
  readonly changeSetting: NodeContext['settings']['set'];
  health(): Promise<ResultOf<'GET /v1/health'>>;
  diagnose(): Promise<ResultOf<'GET /v1/doctor'>>;
  peers(): ResultOf<'GET /v1/peers'>;
  roster(): ResultOf<'GET /v1/roster'>;
  removeMember(peer: string): Promise<ResultOf<'POST /v1/roster/remove'>>;
  promoteMember(peer: string): Promise<{ epoch: number }>;
  demoteMember(peer: string): Promise<{ epoch: number }>;
  leave(): Promise<{ epoch: number }>;
  recoverRoster(voters: readonly string[]): Promise<ResultOf<'POST /v1/roster/recover'>>;
  leader(): LeaderResponse;
  lease(): ResultOf<'GET /v1/leader/lease'>['lease'];
  reportProgram(report: ProgramReport): void;
  /** Called before each request for a lock succeeds. */
  beforeLock(action: 'acquire' | 'renew' | 'release'): unknown;
  terms(): readonly TermView[];
  transferLeadership(to?: string): Promise<ResultOf<'POST /v1/leader/transfer'>>;
  stepDown(): Promise<{ term: number }>;
  jobs(): readonly JobView[];
  submitJob(request: JobRequest): Promise<JobView>;
  invite(request: InviteRequest): Promise<ResultOf<'POST /v1/invitations'>>;
  invitations(): Promise<ResultOf<'GET /v1/invitations'>>;
  revokeInvitation(id: string): Promise<void>;
  config(): ResultOf<'GET /v1/config'>;
  settingsEverywhere(): ResultOf<'GET /v1/config/diff'>;
  metrics(): readonly BackendMetrics[];
  metricsText(): Promise<string>;
  /** A managed CA's stored certificates. */
  caChain?: (keyId: string) => { pem: string } | undefined;
  shutdown(): void;
  readonly calls: [name: string, ...args: unknown[]][];
  status(): Promise<StatusResponse>;
  /** Replaces one method or part. */
  set<K extends keyof FakeNode>(name: K, fn: FakeNode[K]): void;
  reasons: string[];
}

async function readAll(source: Source): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for await (const part of source instanceof Uint8Array ? streamOf(source) : source)
    parts.push(new Uint8Array(part));
  return new Uint8Array(Buffer.concat(parts));
}

export function fakeNode(): FakeNode {
  const calls: FakeNode['calls'] = [];
  const note = <T>(name: string, args: unknown[], result: T): T => {
    calls.push([name, ...args]);
    return result;
  };
  const node: Omit<FakeNode, 'party'> = {
    calls,
    reasons: [],
    set: (name, fn) => void Object.assign(node, { [name]: fn }),
    events: new EventLog(systemClock),
    tokens: {
      create: async (request) =>
        note('createToken', [request], { ...TOKEN, token: 'bzzz-token1.' }),
      certificate: () => ({ certificate: '-----BEGIN', pin: 'AA==', endpoints: ['10.0.0.5:8750'] }),
      list: () => note('tokens', [], [TOKEN]),
      revoke: async (what) => note('revokeToken', [what], TOKEN),
    },
    seriesOf: (address) => address,
    audit: {
      page: async (query) => note('auditPage', [query], { rows: [ROW], next: 1 }),
      verify: async () => ({
        valid: true,
        peerId: PEER_A,
        rows: 1,
        first: 1,
        last: 1,
        faults: [],
        witnesses: [PEER_B],
      }),
      part: async () => ({
        peerId: PEER_A,
        clusterId: HASH,
        seal: 'AA==',
        sealedAt: TIME,
        begin: { seq: 0, hash: HASH },
        end: { seq: 1, hash: HASH },
      }),
      archived: async (through) => note('auditArchived', [through], 1),
      score: async () => ({ score: 100, findings: [] }),
    },
    setup: {
      init: async (request) =>
        note('init', [request], {
          peerId: PEER_A,
          cluster: 'lab',
          clusterId: HASH,
          dataDir: '/var/lib/bzzz',
          created: true,
        }),
      join: async (invitation) =>
        note('join', [invitation], {
          peerId: PEER_A,
          cluster: 'lab',
          clusterId: HASH,
          role: 'persistent',
          expiresAt: TIME,
          dataDir: '/var/lib/bzzz',
          running: null,
        }),
    },
    status: async () => ({
      version: '0.1.0',
      peerId: PEER_A,
      cluster: 'lab',
      clusterId: HASH,
      hardened: false,
      role: 'persistent',
      ready: true,
      draining: false,
      epoch: 2,
      leader: { peerId: PEER_A, term: 7 },
      term: 7,
      voters: 1,
      peers: 1,
      keys: 1,
      uptimeMs: 61_000,
      logLinesLost: 0,
      recordStoreUsed: 0.12,
      storage: {
        capacity: 2 ** 35,
        used: 70_000,
        underReplicated: 0,
        belowQuorum: 0,
        unchecked: 0,
      },
      versions: { '0.1.0': 3 },
      backup: { missing: [] },
      restBlockedBy: [],
      components: [HEALTH],
      warnings: [sentenceOf(FEW_VOTERS)],
      warningDetails: [FEW_VOTERS],
    }),
    overview: async (find) => note('overview', [find], OVERVIEW),
    health: async () => [HEALTH],
    diagnose: async () => ({ findings: [], ways: [] }),
    peers: () => [PEER],
    roster: () => ({
      cluster: 'lab',
      clusterId: HASH,
      epoch: 2,
      term: 0,
      head: HASH,
      members: [
        { peerId: PEER_A, role: 'persistent', voter: true, since: 0 },
        { peerId: PEER_B, name: 'shelf', role: 'persistent', voter: false, since: 1 },
      ],
      hardened: false,
      pending: [],
      removed: [],
    }),
    removeMember: async (peer) =>
      note('removeMember', [peer], { epoch: 3, keysStillHeld: ['release'] }),
    promoteMember: async (peer) => note('promoteMember', [peer], { epoch: 3 }),
    demoteMember: async (peer) => note('demoteMember', [peer], { epoch: 4 }),
    recoverRoster: async (voters) =>
      note('recoverRoster', [voters], { state: 'done', epoch: 3, voters, waitingFor: [] }),
    leader: () => LEADER,
    lease: () => null,
    reportProgram: () => undefined,
    beforeLock: () => undefined,
    terms: () => TERMS,
    transferLeadership: async (to) => note('transferLeadership', [to], { peerId: PEER_B, term: 8 }),
    stepDown: async () => note('stepDown', [], { term: 7 }),
    jobs: () => [JOB],
    submitJob: async (request) => note('submitJob', [request], JOB),
    leave: async () => note('leave', [], { epoch: 3 }),
    invite: async (request) =>
      note('invite', [request], { invitation: 'bzzz1abc', expiresAt: TIME, id: 'aa' }),
    invitations: async () => [
      { id: 'aa', role: 'persistent', noVoter: false, expiresAt: TIME, state: 'open' },
    ],
    revokeInvitation: async (id) => note('revokeInvitation', [id], undefined),
    createKey: async (request) => note('createKey', [request], KEY),
    createOwnedKey: async (request) => note('createOwnedKey', [request], KEY),
    changeKey: async (request) => note('changeKey', [request], KEY),
    repairKey: async (request) => note('repairKey', [request], KEY),
    retireKey: async (request) => note('retireKey', [request], { ...KEY, status: 'retired' }),
    changeRules: async (request) => note('changeRules', [request], KEY),
    resolveKey: async (request) =>
      note('resolveKey', [request], { state: 'done', waitingFor: [], key: KEY }),
    reviewRecovery: async (request) => {
      const { threshold, parties, requesters, policy } = KEY;
      const config = { threshold, parties, requesters, policy };
      const plan = { planHash: 'ab'.repeat(32), epoch: 0, sources: [PEER_B], changesRules: false };
      return note('reviewRecovery', [request], {
        state: 'needed',
        ...plan,
        config,
        localConfig: config,
      });
    },
    recoverKey: async (request) =>
      note('recoverKey', [request], { state: 'done', waitingFor: [], key: KEY }),
    trustKey: async (request) => note('trustKey', [request], KEY),
    forgetKeys: async (request) =>
      note('forgetKeys', [request], { forgotten: [KEY.keyId], kept: [] }),
    stopKey: async (name) => note('stopKey', [name], { ...KEY, status: 'stopped' }),
    startKey: async (name) => note('startKey', [name], KEY),
    keys: () => [KEY],
    candidateKeys: () => node.keys(),
    findKey: (name) => node.key(name),
    totals: async () => [],
    key: (name) => {
      if (name !== 'release' && name !== KEY.keyId)
        throw new BzzzError('NOT_FOUND', `key "${name}" not found`);
      return KEY;
    },
    exportKey: async (name, format) => note('exportKey', [name, format], '-----BEGIN\n'),
    signPsbt: async (request) =>
      note('signPsbt', [request], { txid: 'ab', messageHash: 'cd', signatures: [] }),
    sign: async (request) => {
      const { message } = request;
      const bytes =
        message instanceof Uint8Array
          ? message
          : await buffer(message as AsyncIterable<Uint8Array>);
      return note('sign', [request], signed(bytes));
    },
    encrypt: (key, message) =>
      note('encrypt', [key, message], { ciphertext: Uint8Array.of(1), key: DECRYPTED.key }),
    decrypt: async (request) => note('decrypt', [request], DECRYPTED),
    unwrapFileKey: async (recipient, stanzas) => note('unwrap', [recipient, stanzas], DECRYPTED),
    verify: (key, message, signature) =>
      note(
        'verify',
        [key, message, signature],
        signature[0] === 0x11 || toHex(signature) === signed(message).signature,
      ),
    enrollments: () => [ENROLLMENT],
    enroll: async (token) => note('enroll', [token], JOINED),
    sessions: {
      list: () => [SESSION],
      get: (id) => {
        if (!SESSION.sessionId.startsWith(id))
          throw new BzzzError('NOT_FOUND', `session ${id} not found`);
        return SESSION;
      },
      inspect: async (id) => {
        if (!SESSION.sessionId.startsWith(id))
          throw new BzzzError('NOT_FOUND', `session ${id} not found`);
        return SESSION;
      },
      cancel: async (id) => note('cancelSession', [id], { ...SESSION, state: 'cancelled' }),
      approve: async (id) => note('approveSession', [id], SESSION),
      deny: async (id, reason) => note('denySession', [id, reason], SESSION),
    },
    lendShare: (name) => note('lendShare', [name], { text: '{}\n', receipt: 'ab' }),
    settleShare: (...of) => note('settleShare', of, undefined),
    exportShare: async (name) => note('exportShare', [name], '{}\n'),
    importPrivateKey: async (request) => note('importPrivateKey', [request], KEY),
    importKey: async (request) =>
      note('importKey', [request], { state: 'waiting', waitingFor: [], key: null }),
    resolve: async (address) => {
      if (!address.startsWith('ucxl://')) {
        throw new BzzzError('INVALID_ADDRESS', `invalid address "${address}"`);
      }
      if (address.endsWith('/none'))
        throw new BzzzError('NOT_FOUND', `nothing is stored at ${address}`);
      return META;
    },
    get: async (address, how) =>
      note('get', [address, how], { meta: META, bytes: Uint8Array.of(0, 255, 10) }),
    read: async (address, _signal, how) =>
      note('read', [address, how], streamOf(Uint8Array.of(0, 255, 10))),
    unseal: async (address, preamble) =>
      note('unseal', [address, preamble], Uint8Array.of(1, 2, 3)),
    purge: async (address) =>
      note('purge', [address], {
        address,
        version: 3,
        versions: 2,
        contents: 2,
        kept: [],
        erased: [PEER_A],
        pending: [PEER_B],
      }),
    removeVersion: async (address, options) =>
      note('removeVersion', [address, options], {
        address,
        version: 3,
        ack: 'quorum',
        holders: [PEER_A],
        pending: 0,
      }),
    compact: async (address, keep) =>
      note('compact', [address, keep], { address, version: 3, keep, first: 3 }),
    history: async (address, page) => note('history', [address, page], []),
    discover: async (pattern, page) =>
      note('discover', [pattern, page], {
        found: [{ address: META.address, version: 3, pin: META.pin, time: TIME, writer: PEER_A }],
        partial: false,
        unasked: [PEER_B],
        next: null,
      }),
    put: async (address, source, options) =>
      note('put', [address, await readAll(source), options.require], {
        address,
        version: null,
        pin: 'bafkreia',
        ack: 'quorum',
        holders: [PEER_A],
        pending: 0,
      }),
    watch: (pattern, signal, { from } = {}) => {
      const one = { address: META.address, version: 3, pin: META.pin, kind: 'put' } as const;
      const versions = async function* () {
        yield { ...one, cursor: 'ab.1' };
        await new Promise((done) => signal.addEventListener('abort', done));
      };
      const cursor = from ?? 'ab.0';
      return note('watch', [pattern, from], { cursor, [Symbol.asyncIterator]: versions });
    },
    navigate: async (from, steps) =>
      note('navigate', [from, steps], {
        address: 'ucxl://a:b@c:d/*~2/x',
        version: 2,
        pin: META.pin,
        atStart: false,
        atEnd: false,
        path: [VERSION],
      }),
    announce: async (address) =>
      note('announce', [address], {
        address: 'ucxl://a:b@c:d/*=bafkreia',
        pin: META.pin,
        ack: 'quorum',
        holders: [PEER_A, PEER_B],
        pending: 0,
      }),
    announcers: async (address) => ({ address, pin: META.pin, holders: [PEER_B] }),
    query: async (address, query) =>
      note('query', [address, query], {
        found: [LINK],
        partial: false,
        next: null,
      }),
    contents: () => {
      const content = { pin: 'bafkreia', size: 70_000, holders: [PEER_A, PEER_B] };
      return [
        { ...content, storedAt: TIME, storedBy: [PEER_A] },
        { ...content, storedAt: null, storedBy: [] },
      ];
    },
    remove: async (what) =>
      note('remove', [what], {
        pin: 'bafkreia',
        gone: [PEER_A],
        kept: [],
        away: [],
        held: [PEER_B],
      }),
    backends: {
      list: () => [BACKEND],
      set: (component, choice) => {
        if (component !== 'dht')
          throw new BzzzError('NOT_FOUND', `unknown component "${component}"`);
        return note('setBackend', [component, choice], { ...BACKEND, backend: choice.backend });
      },
      isolate: (component) => note('isolate', [component], { ...BACKEND, isolated: true }),
      rollback: (component) => note('rollbackBackend', [component], BACKEND),
    },
    metrics: () => [METRICS],
    metricsText: async () => 'bzzz_info{version="0.1.0"} 1\n',
    config: () => [{ key: 'log.level', value: 'info', origin: 'default' }],
    changeSetting: async (change) =>
      note('changeSetting', [change], {
        key: change.key,
        value: change.value,
        needsRestart: change.afterRestart,
        was: 'info',
        wasDefault: true,
        wasInFile: false,
        now: change.value ?? 'info',
        file: change.temporary ? null : '/var/lib/bzzz/config.yaml',
      }),
    settingsEverywhere: () => ({
      settings: [
        {
          key: 'election.timeout',
          same: false,
          values: [
            { value: '1s', hosts: [PEER_A] },
            { value: '5s', hosts: [PEER_B] },
          ],
        },
        { key: 'dht.replication', same: true, values: [{ value: '5', hosts: [PEER_A, PEER_B] }] },
      ],
      unknown: [],
    }),
    shutdown: () => note('shutdown', [], undefined),
  };
  return Object.assign(node, { party: node });
}
