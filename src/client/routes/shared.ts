/** Generated from /openapi.json by `npm run generate client-types`. @module */

export type Ack = 'local' | 'one' | 'quorum';

export type Authority = {
  name: string;
  keyId: string;
  suite: Suite;
  publicKey: string;
  ca:
    | { kind: 'ssh' }
    | {
        kind: 'x509';
        subject: string;
        url?: string;
        root?: string;
        keyIdentifier?: string;
        nameConstraints?: string[];
      };
  allow: string[];
  isAdopted: boolean;
  isRetired: boolean;
  isWaiting: boolean;
  chain: { pem: string; until: string } | null;
  list: { number: string; from: string; until: string; entries: number } | null;
  usage: { rows: number; bytes: number; fraction: number };
};

export type BackendState = {
  component: string;
  backend: 'mock' | 'real' | 'hybrid';
  active: 'mock' | 'real';
  percent: number;
  isolated: boolean;
  generation: number;
  previous: { backend: 'mock' | 'real' | 'hybrid'; percent: number }[];
};

export type ComponentHealth = {
  component: string;
  backend: 'mock' | 'real' | 'hybrid';
  status: 'healthy' | 'degraded' | 'failed';
  last_check: string;
  error_count: number;
  latency_ms: number;
  reason?: string;
};

export type ComponentMetrics = {
  component: string;
  mock_requests: number;
  real_requests: number;
  fallback_events: number;
  recovery_events: number;
  avg_latency_mock: number;
  avg_latency_real: number;
  error_rate_mock: number;
  error_rate_real: number;
};

export type Decision = {
  peerId: string;
  state: 'approved' | 'denied';
  by: string;
  reason?: string;
};

export type ExportFormat =
  | 'pem'
  | 'ssh'
  | 'zf-json'
  | 'minisign'
  | 'signify'
  | 'jwk'
  | 'jwks'
  | 'xpub'
  | 'descriptor'
  | 'ethereum'
  | 'solana'
  | 'taproot'
  | 'taproot-internal'
  | 'age'
  | 'age-identity';

export type Flag = '0' | '1' | '' | 'true' | 'false';

export type Hash = 'sha256' | 'keccak256' | 'none';

type Holder = { peerId: string; index: number; role: Role };

export type Job = {
  id: string;
  kind: 'repair' | 'refresh' | 'index';
  subject: string;
  state: 'open' | 'assigned' | 'done' | 'failed';
  owner: string | null;
  term: number;
  attempt: number;
  createdAt: string;
  endedAt: string | null;
  result: string | null;
};

export type Key = {
  keyId: string;
  name: string;
  suite: Suite;
  threshold: number;
  parties: Holder[];
  publicKey: string;
  epoch: number;
  address: string;
  sessionId: string;
  createdAt: string | null;
  status: 'active' | 'pending' | 'public' | 'stale' | 'lost' | 'stopped' | 'retired';
  validity?: 'active' | 'expiring' | 'expired';
  waitingFor?: string[];
  redundancy?: {
    state: 'healthy' | 'degraded' | 'unusable';
    verified: number;
    spare: number;
    holders: {
      peerId: string;
      share: 'verified' | 'missing' | 'damaged' | 'outdated' | 'unconfirmed' | 'unknown';
      checkedAt?: string;
      problem?: 'removed' | 'offline' | 'conflict' | 'no share' | 'stopped';
    }[];
    backups?: { state: 'current' | 'none'; needed: string[] };
    protection?: {
      state: 'protected' | 'needs-refresh' | 'unconfirmed' | 'unprotected';
      unlisted: string[];
      mismatched: string[];
      unsealed: string[];
    };
    snapshot?: { createdAt: string; isCurrent: boolean };
    retainedFor?: string[];
    remedy?: {
      action:
        | 'start-host'
        | 'start-key'
        | 'repair'
        | 'reshare'
        | 'trust'
        | 'resolve'
        | 'replace'
        | 'restore'
        | 'recover-key'
        | 'recover-roster'
        | 'wait'
        | 'none';
      hosts: string[];
      on: string[];
      configHash?: string;
      fromEpoch?: number;
      returning?: string[];
      unlock?: string[];
      command?: string;
      text: string;
    };
    fallback?: {
      action:
        | 'start-host'
        | 'start-key'
        | 'repair'
        | 'reshare'
        | 'trust'
        | 'resolve'
        | 'replace'
        | 'restore'
        | 'recover-key'
        | 'recover-roster'
        | 'wait'
        | 'none';
      hosts: string[];
      on: string[];
      configHash?: string;
      fromEpoch?: number;
      returning?: string[];
      unlock?: string[];
      command?: string;
      text: string;
    };
  };
  changes?: {
    sessionId: string;
    state: 'open' | 'agreed';
    retires: boolean;
    initiator: string;
    answer: 'waiting' | 'approved' | 'denied' | 'none';
    waitingFor: string[];
    needs: number;
    reason?: string;
  }[];
  configHash?: string;
  configNumber?: number;
  lastChange?: { confirmed: boolean; waitingFor: string[]; needsProofs?: true };
  undecidedReshare?: { recipients: string[] };
  historyPercent?: number;
  duplicate?: { keyId: string; proven: boolean };
  creator?: string;
  conflicts?: {
    peerId: string;
    configHash: string;
    configNumber?: number;
    epoch?: number;
    terms?: KeyTerms | null;
    localTerms: KeyTerms;
  }[];
  unconfirmedBy?: string[];
  restored?: true;
  shadowed?: true;
  commitmentRound?: boolean;
  transitVersion?: number;
  purpose: string;
  requesters: string[];
  policy: 'auto' | 'approve';
  limits: {
    messageBytes?: number;
    perMinute?: number;
    namedTokens?: boolean;
    policyProgram?: boolean;
  };
  allow?: string[];
  ca?:
    | { kind: 'ssh' }
    | {
        kind: 'x509';
        subject: string;
        url?: string;
        root?: string;
        keyIdentifier?: string;
        nameConstraints?: string[];
      };
  guard?: { approvals: number };
  owner?: { prefix: string; user: string; request: string; holders: string[]; threshold: number };
  unverifiedHolders?: string[];
  guardWarnings?: string[];
  ruleWarnings?: string[];
  totals?: {
    rule: string;
    user?: string;
    limit: string;
    spent: string;
    remaining: string;
    text: string;
  }[];
  imported: boolean;
  existedInFull?: true;
  taproot?: { outputKey: string; scriptPubKey: string };
};

export type KeyTerms = {
  threshold: number;
  parties: Holder[];
  requesters: string[];
  policy: 'auto' | 'approve';
  limits?: {
    messageBytes?: number;
    perMinute?: number;
    namedTokens?: boolean;
    policyProgram?: boolean;
  };
  guard?: { approvals: number };
  ca?:
    | { kind: 'ssh' }
    | {
        kind: 'x509';
        subject: string;
        url?: string;
        root?: string;
        keyIdentifier?: string;
        nameConstraints?: string[];
      };
  allow?: { form: string; limits: [string, string][] }[];
};

export type Reachability =
  'open' | 'narrow' | 'mute' | 'foreign' | 'refused' | 'silent' | 'no-route' | 'no-name' | null;

export type Replacement = {
  id: string;
  hosts: { old: string; new: string }[];
  requested: boolean;
  pending: boolean;
  decisions: {
    peerId: string;
    state: 'approved' | 'denied';
    by: string;
    reason: string;
    expiresAt: string;
  }[];
  keys: {
    keyId: string;
    name: string;
    state: 'approval' | 'offline' | 'moving' | 'done' | 'denied' | 'blocked' | 'retired';
    reason?: string;
    waitingFor: string[];
    answer: 'waiting' | 'approved' | 'none';
    changes: string[];
    threshold: number;
    holders: string[];
    requesters: string[];
    unconfirmedBy?: string[];
    losesHolder: boolean;
  }[];
  preparations?: {
    peerId: string;
    command: 'recovery set' | 'recovery unlock';
    unlisted?: string[];
    byApproval?: boolean;
  }[];
  additions?: {
    peerId: string;
    name?: string;
    admit: boolean;
    recoveryKey?: { recipient: string; passKey: string };
  }[];
};

export type Role = 'persistent' | 'delegate' | 'temporary' | 'observer';

export type Session = {
  sessionId: string;
  kind: 'keygen' | 'sign' | 'reshare' | 'repair' | 'decrypt';
  state: string;
  refresh?: true;
  reported?: true;
  keyId?: string;
  key?: string;
  purpose?: string;
  meta?: string;
  initiator: string;
  requester?: string;
  items?: { messageHash: string; hash?: Hash; path?: string; requestId: string; meta?: string }[];
  messageHash?: string;
  hash?: Hash;
  path?: string;
  requestId?: string;
  askId?: string;
  waitingFor?: string[];
  needs?: number;
  refusals?: { peerId: string; rule?: string; reason?: string }[];
  parties: { peerId: string; index: number; role: Role; state: string }[];
  attempt: number;
  createdAt: string;
  expiresAt: string;
  endedAt?: string;
  error?: { code: string; message: string };
  culprits?: string[];
  requestedBy?: string;
  deadline?: string;
  decisions?: Decision[];
  change?: {
    state: 'open' | 'agreed' | 'done' | 'over';
    key: string;
    answer: 'waiting' | 'approved' | 'denied' | 'none';
    waitingFor: string[];
    needs: number;
    before: KeyTerms;
    after: KeyTerms | null;
    ruleWarnings?: string[];
    reason?: string;
  };
  events: { author: string; kind: string; time: string; message?: string; silent?: string[] }[];
  addresses?: { proposal: string; events: string[] };
};

export type Suite =
  | 'ed25519'
  | 'secp256k1-tr'
  | 'secp256k1'
  | 'p256'
  | 'ristretto255'
  | 'ecdsa-secp256k1'
  | 'ecdsa-p256'
  | 'tdh2'
  | 'x25519';

export type Token = {
  id: string;
  name: string;
  may: string[];
  createdAt: string;
  expiresAt: string;
  usedAt: string | null;
  suspended?: true;
  status: 'active' | 'expiring' | 'rotated' | 'suspended' | 'expired';
  replacedBy?: string;
};

export type Version = {
  version: number;
  pin: string | null;
  time: string;
  author: string;
  by?: string;
  size: number;
  type: string;
  deleted: boolean;
  keep?: number | 'all';
  ttlMs?: number;
  dropped?: true;
  purged?: true;
};

export type WriteBody = {
  address: string;
  bytes: string;
  encoding?: 'hex' | 'base64' | 'utf8';
  type?: string;
  ack?: Ack;
  ifVersion?: number;
  request?: string;
  readers?: 'some' | 'all';
  keep?: number | 'all';
  ttlMs?: number;
};

export type WriteQuery = {
  address?: string;
  type?: string;
  readers?: 'some' | 'all';
  keep?: string;
  ttlMs?: string;
  ack?: Ack;
  ifVersion?: string;
  replaces?: string;
  request?: string;
  seen?: string;
  optimistic?: Flag;
};

export type WriteResult = {
  address: string;
  version: number | null;
  pin: string;
  ack: Ack;
  holders: string[];
  pending: number;
  refusals?: {
    peerId: string;
    kind: 'records' | 'small' | 'large';
    reason: 'quota' | 'capacity' | 'count' | 'limit' | 'disk';
  }[];
  merged?: Version[];
};
