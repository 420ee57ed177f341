/** Generated from /openapi.json by `npm run generate client-types`. @module */
import type {
  Authority,
  BackendState,
  ComponentHealth,
  ComponentMetrics,
  Decision,
  Flag,
  Key,
  Reachability,
  Role,
  Suite,
  Token,
} from './shared.ts';

export interface NodeRoutes {
  'GET /readyz': {
    query: { verbose?: string };
    result: { ready: boolean; reasons?: string[]; components?: ComponentHealth[] };
  };
  'GET /v1/status': {
    query: { lost?: string };
    result:
      | {
          version: string;
          versions: Record<string, number>;
          peerId: string;
          cluster: string;
          clusterId: string;
          hardened: boolean;
          role: Role | null;
          learner?: { done: number; total: number };
          ready: boolean;
          draining: boolean;
          epoch: number;
          leader: { peerId: string; term: number } | null;
          term: number;
          voters: number;
          peers: number;
          keys: number;
          uptimeMs: number;
          logLinesLost: number;
          recordStoreUsed: number;
          storage: {
            capacity: number;
            used: number;
            underReplicated: number;
            belowQuorum: number;
            unchecked: number;
          };
          backup: { missing: string[]; snapshotAt?: string | null };
          pendingApprovals?: {
            users: number;
            operator: number;
            keys: number;
            replacements: number;
            members: number;
          };
          restBlockedBy: string[];
          components: ComponentHealth[];
          steps?: { hosts: string[]; text: string; command: string | null }[];
          warnings: string[];
          warningDetails: {
            id: string;
            severity: 'error' | 'warning' | 'note';
            text: string;
            remedy: string;
            command?: string;
          }[];
        }
      | {
          version: string;
          versions: Record<string, number>;
          peerId: null;
          cluster: null;
          clusterId: null;
          role: Role | null;
          learner?: { done: number; total: number };
          ready: boolean;
          draining: boolean;
          epoch: number;
          leader: { peerId: string; term: number } | null;
          term: number;
          voters: number;
          peers: number;
          keys: number;
          uptimeMs: number;
          logLinesLost: number;
          recordStoreUsed: number;
          storage: {
            capacity: number;
            used: number;
            underReplicated: number;
            belowQuorum: number;
            unchecked: number;
          };
          backup: { missing: string[]; snapshotAt?: string | null };
          pendingApprovals?: {
            users: number;
            operator: number;
            keys: number;
            replacements: number;
            members: number;
          };
          restBlockedBy: string[];
          components: ComponentHealth[];
          steps?: { hosts: string[]; text: string; command: string | null }[];
          warnings: string[];
          warningDetails: {
            id: string;
            severity: 'error' | 'warning' | 'note';
            text: string;
            remedy: string;
            command?: string;
          }[];
        };
  };
  'GET /v1/overview': {
    query: { find?: string };
    result: {
      at: string;
      cluster: string;
      self: string;
      version: string;
      ready: boolean;
      startedAt: string;
      caller?: { name: string; isOwner: boolean; scopes?: ('read' | 'replace' | 'operate')[] };
      keys: {
        total: number;
        decrypting: number;
        cannot: number;
        found: number;
        rows: {
          name: string;
          keyId: string;
          decrypts?: true;
          unverified?: true;
          suite: string;
          policy?: string;
          guard?: { approvals: number };
          ruleApprovals?: number;
          ca?: 'x509' | 'ssh';
          formats?: string[];
          threshold: number;
          spare: number;
          holders: { peerId: string; state: 'signs' | 'not ready' | 'away' | 'no share' }[];
          remedy?: string;
          own: 'lost' | 'stale' | 'pending' | 'stopped' | null;
          overdue?: boolean;
        }[];
      };
      questions: {
        sessionId: string;
        key: string;
        asker: string;
        purpose: string;
        since: string;
        until: string;
        command: string;
        details: { name: string; values: string[] }[];
        needs: number;
      }[];
      userRequests: number;
      hosts: {
        peerId: string;
        name: string;
        self: boolean;
        role: string;
        voter: boolean;
        learner?: { done: number; total: number };
        state: 'ready' | 'not ready' | 'away';
        address: string | null;
        version: string | null;
        rttMs: number | null;
        lastSeen: string | null;
        neededFor: { count: number; names: string[] };
      }[];
      removedHosts: { peerId: string; name: string }[];
      leader: { peerId: string; term: number; since: string } | null;
      warnings: {
        id: string;
        severity: 'error' | 'warning' | 'note';
        text: string;
        command: string | null;
      }[];
      steps: {
        id: string;
        severity: 'error' | 'warning' | 'note';
        text: string;
        command: string | null;
      }[];
      memberChanges: {
        text: string;
        command: string | null;
        details: {
          change: 'admit' | 'remove' | 'promote' | 'demote' | 'harden';
          host?: { peerId: string; name?: string; role?: string };
          isMisled: boolean;
          isReplacement: boolean;
          isStep: boolean;
          origin: {
            kind: 'approval' | 'invitation' | 'automatic' | 'unknown';
            host: string;
            caller?: string;
            expiresAt?: string;
          };
          keys: {
            effect: 'unusable' | 'unavailable' | 'no spare' | 'spare' | 'regained';
            count: number;
            names: string[];
          }[];
          approve?: {
            command: string;
            via: 'shell' | 'token' | 'login' | 'owner';
            hosts: string[];
            condition: string;
          };
          cancel?: { command: string; via: 'shell' | 'token' | 'login' | 'owner'; hosts: string[] };
          recover?: string;
        };
      }[];
      signatures: {
        time: string;
        key: string;
        asker: string;
        user?: string;
        attribution?: 'verified' | 'reported';
        purpose: string;
        what: string | null;
        outcome: 'ok' | 'refused' | 'failed';
        reason: string | null;
      }[];
      components: { health: ComponentHealth; metrics: ComponentMetrics | null }[];
      changes: { time: string; component: string; from: string; to: string }[];
    };
  };
  'GET /v1/health': { result: ComponentHealth[] };
  'GET /v1/doctor': {
    result: {
      findings: { id: string; level: 'error' | 'warning'; text: string; remedy: string }[];
      notes?: { id: string; level?: 'warning'; text: string; remedy: string }[];
      auditLog?: { capacityBytes: number; retentionMs: number };
      ways: {
        peerId: string;
        name: string;
        connected: boolean;
        detour: boolean;
        there: Reachability;
        back: Reachability;
        rttMs: number | null;
      }[];
    };
  };
  'GET /v1/config': { result: { key: string; value: unknown; origin: string }[] };
  'POST /v1/config': {
    body: { key: string; value: string | null; afterRestart?: boolean; temporary?: boolean };
    result: {
      key: string;
      value: unknown;
      file: string | null;
      needsRestart: boolean;
      was: string;
      wasDefault: boolean;
      wasInFile: boolean;
      now: string;
    };
  };
  'GET /v1/config/diff': {
    result: {
      settings: {
        key: string;
        same: boolean;
        values: { value: string; hosts: string[] }[];
        explicitDefault?: string[];
      }[];
      unknown: string[];
    };
  };
  'POST /v1/shutdown': { result: { stopping: true } };
  'GET /livez': { query: { verbose?: Flag }; result: { live: true } };
  'POST /v1/snapshot/kept': { body: { digest: string }; result: { digest: string } };
  'POST /v1/owned-keys': {
    body: {
      name: string;
      suite?: string;
      threshold?: number;
      parties?: number;
      participants?: string[];
      purpose?: string;
      requesters?: string[];
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number;
        perMinute?: number;
        namedTokens?: boolean;
        policyProgram?: boolean;
      };
      guard?: { approvals: number };
      allow?: string[];
      meta?: string;
      timeoutMs?: number;
      evidence?: string;
    };
    result: Key;
  };
  'GET /v1/ca': { result: Authority[] };
  'POST /v1/ca': {
    body: {
      name: string;
      suite?: string;
      threshold?: number;
      parties?: number;
      composition?: Record<string, number>;
      participants?: string[];
      purpose?: string;
      requesters?: string[];
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number;
        perMinute?: number;
        namedTokens?: boolean;
        policyProgram?: boolean;
      };
      guard?: { approvals: number } | null;
      allow?: string[];
      ephemeral?: boolean;
      meta?: string;
      timeoutMs?: number;
      names?: string[];
      principals?: string[];
      max?: string;
      acme?: string;
      challenges?: string[];
      wildcards?: boolean;
      subject?: string;
      url?: string;
      nameConstraints?: boolean;
      constraintEncoding?: 'standard';
    };
    result: {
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
      warnings: string[];
    };
  };
  'GET /v1/ca/{key}': {
    path: { key: string };
    result: {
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
      constraintEncoding?: 'standard';
    };
  };
  'GET /v1/ca/{key}/certificates': {
    path: { key: string };
    query: {
      name?: string;
      user?: string;
      serial?: string;
      expiresAfter?: string;
      expiresBefore?: string;
      after?: string;
      limit?: string;
    };
    result: {
      entries: {
        id: string;
        serial: string;
        subject: string;
        names: string[];
        role: 'client' | 'server';
        from: string;
        until: string;
        state: 'valid' | 'expired' | 'revoked' | 'possibly-issued';
        isDisputed: boolean;
        source: 'manual' | 'acme' | 'listener' | 'import';
        via: string;
        by: string;
      }[];
      next: string | null;
      silent: string[];
      isComplete: boolean;
    };
  };
  'POST /v1/ca/{key}/certificates': {
    path: { key: string };
    body: {
      days?: number;
      meta?: string;
      timeoutMs?: number;
      csr: string;
      san?: string[];
      subject?: string;
      purpose?: ('server' | 'client' | 'code' | 'email')[];
    };
    result: {
      text: string;
      subject: string;
      names: string[];
      serial: string;
      expires: string;
      messageHash: string;
      warnings: string[];
    };
  };
  'POST /v1/ca/{key}/renew': {
    path: { key: string };
    body: { days?: number; meta?: string; timeoutMs?: number; certificate: string };
    result: {
      text: string;
      subject: string;
      names: string[];
      serial: string;
      expires: string;
      messageHash: string;
      warnings: string[];
    };
  };
  'POST /v1/ca/{key}/adopt': {
    path: { key: string };
    body: {
      allow?: string[];
      timeoutMs?: number;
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
    };
    result: {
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
      warnings: string[];
    };
  };
  'POST /v1/ca/{key}/chain': {
    path: { key: string };
    body: { certificates: string[] };
    result: Authority;
  };
  'POST /v1/ca/{key}/import': {
    path: { key: string };
    body: { certificates: string[] };
    result: Authority;
  };
  'GET /v1/recovery': {
    result: {
      clusterId: string;
      self: string;
      hosts: { peerId: string; name: string | null; recipient: string; passKey: string }[];
      waiting?: { host: string; recipient: string; passKey: string }[];
      unlockedUntil: string | null;
      warnings: string[];
    };
  };
  'POST /v1/recovery': {
    body: { hosts: { host: string; recipient: string; passKey: string }[] };
    result: {
      clusterId: string;
      self: string;
      hosts: { peerId: string; name: string | null; recipient: string; passKey: string }[];
      waiting?: { host: string; recipient: string; passKey: string }[];
      unlockedUntil: string | null;
      warnings: string[];
    };
  };
  'POST /v1/recovery/add': {
    body: { hosts: { host: string; recipient: string; passKey: string }[] };
    result: {
      clusterId: string;
      self: string;
      hosts: { peerId: string; name: string | null; recipient: string; passKey: string }[];
      waiting?: { host: string; recipient: string; passKey: string }[];
      unlockedUntil: string | null;
      warnings: string[];
    };
  };
  'POST /v1/recovery/unlock': {
    body: { pass: string; oneTimeSecret: string };
    result: { unlockedUntil: string; keys: { keyId: string; name: string }[] };
  };
  'POST /v1/ca/{key}/revoke': {
    path: { key: string };
    body: {
      serials?: string[];
      reason?: 'superseded' | 'cessationOfOperation' | 'affiliationChanged';
      certificates?: string[];
      meta?: string;
      timeoutMs?: number;
      evidence?: string;
    };
    result: { list: string; number: string; added: string[]; unknown: string[]; lacking: string[] };
  };
  'GET /v1/ca/{key}/lists': {
    path: { key: string };
    result: { newest: string | null; unmerged: string[] };
  };
  'POST /v1/ca/{key}/lists': {
    path: { key: string };
    body: {
      list: string;
      serials?: string[];
      reason?: 'superseded' | 'cessationOfOperation' | 'affiliationChanged';
    };
    result: { isNew: boolean; floor: string | null };
  };
  'POST /v1/decrypt': {
    body: {
      key: string;
      ciphertext: string;
      label?: string;
      associatedData?: string;
      timeoutMs?: number;
      evidence?: string;
    };
    result: {
      plaintext: string;
      key: string;
      keyId: string;
      requestId: string;
      decisions?: Decision[];
    };
  };
  'POST /v1/decrypt/age': {
    body: {
      identity: string;
      key?: string;
      stanzas: { share: string; body: string }[];
      timeoutMs?: number;
      evidence?: string;
    };
    result: {
      fileKey: string | null;
      key?: string;
      keyId?: string;
      requestId?: string;
      decisions?: Decision[];
    };
  };
  'GET /v1/approvals': {
    result: {
      id: string;
      request: string;
      key: { name: string; keyId: string; suite: Suite; groupKey: string };
      state: 'waiting' | 'approved' | 'denied' | 'cancelled' | 'expired';
      needs: number;
      cause?: 'rule' | 'total';
      waitingFor: string[];
      decisions?: Decision[];
      createdAt: string;
      deadline: string;
    }[];
  };
  'GET /v1/approvals/{id}/message': {
    path: { id: string };
    result: { message?: string; shown?: string };
  };
  'POST /v1/approvals/{id}/approve': {
    path: { id: string };
    body: { reason?: string; approval: string };
    result: {
      id: string;
      request: string;
      key: { name: string; keyId: string; suite: Suite; groupKey: string };
      state: 'waiting' | 'approved' | 'denied' | 'cancelled' | 'expired';
      needs: number;
      cause?: 'rule' | 'total';
      waitingFor: string[];
      decisions?: Decision[];
      createdAt: string;
      deadline: string;
    };
  };
  'POST /v1/approvals/{id}/deny': {
    path: { id: string };
    body: { reason?: string };
    result: {
      id: string;
      request: string;
      key: { name: string; keyId: string; suite: Suite; groupKey: string };
      state: 'waiting' | 'approved' | 'denied' | 'cancelled' | 'expired';
      needs: number;
      cause?: 'rule' | 'total';
      waitingFor: string[];
      decisions?: Decision[];
      createdAt: string;
      deadline: string;
    };
  };
  'GET /v1/dht/peers': {
    result: {
      peerId: string;
      name?: string;
      bucket: number;
      addrs: string[];
      connected: boolean;
    }[];
  };
  'GET /v1/dht/find': {
    query: { address: string };
    result: {
      address: string;
      pin: string | null;
      parts: {
        kind: 'record' | 'content' | 'block-list' | 'blocks';
        expected: string[];
        actual: string[];
        outdated: string[];
        invalid: string[];
        missing: string[];
        unanswered: string[];
      }[];
    };
  };
  'POST /v1/channels/publish': {
    body: { channel: string; message: string };
    result: { channel: string; recipients: string[]; unreachable: string[]; warnings: string[] };
  };
  'GET /v1/backends': { result: BackendState[] };
  'POST /v1/backends/rollback': { body: { component?: string }; result: BackendState };
  'POST /v1/backends/{component}': {
    path: { component: string };
    body: { backend: 'mock' | 'real' | 'hybrid' | 'local' | 'dht'; percent?: number };
    result: BackendState;
  };
  'POST /v1/backends/{component}/isolate': { path: { component: string }; result: BackendState };
  'GET /v1/metrics': { result: ComponentMetrics[] };
  'GET /v1/audit': {
    query: {
      since?: string;
      until?: string;
      actor?: string;
      user?: string;
      action?: string;
      key?: string;
      peer?: string;
      address?: string;
      outcome?: 'ok' | 'refused' | 'failed';
      contains?: string;
      limit?: string;
      after?: string;
      before?: string;
    };
    result: {
      rows: {
        seq: number;
        prev: string;
        time: string;
        actor: string;
        action: string;
        key?: string;
        peer?: string;
        address?: string;
        outcome: 'ok' | 'refused' | 'failed';
        details?: Record<string, string | number | boolean | string[]>;
      }[];
      next: number;
      deletedBefore?: string;
    };
  };
  'GET /v1/audit/verify': {
    query: { since?: string };
    result: {
      valid: boolean;
      peerId: string;
      rows: number;
      first: number;
      last: number;
      faults: {
        line: number;
        to?: number;
        what: 'changed' | 'missing' | 'moved' | 'unreadable' | 'rewritten';
        sealedAt?: string;
        witness?: string;
      }[];
      witnesses: string[];
    };
  };
  'GET /v1/audit/score': {
    result: {
      score: number;
      findings: { what: string; points: number; text: string; remedy: string }[];
    };
  };
  'GET /v1/audit/part': {
    query: { before: string };
    result: {
      peerId: string;
      clusterId: string;
      begin: { seq: number; hash: string };
      end: { seq: number; hash: string };
      keptTo?: number;
      seal: string;
      sealedAt: string;
    };
  };
  'POST /v1/audit/archived': {
    body: { seq: number; hash: string; keptTo?: number };
    result: { rows: number };
  };
  'POST /v1/login': {
    body: { login: string };
    result: {
      caller: string;
      user: {
        name: string;
        admin: boolean;
        may: string[];
        allow: string[];
        expiresAt: string | null;
      } | null;
      host: string;
      clusterId: string;
      clusterName: string;
      hardened: boolean;
      checksOrigin?: boolean;
      removed?: string[];
      hosts: { peerId: string; name: string; pin: string; endpoints: string[]; observer?: true }[];
      members: { peerId: string; name: string }[];
      providers: { issuer: string; client: string }[];
      token: string;
      expiresAt: string;
    };
  };
  'GET /v1/whoami': {
    result: {
      caller: string;
      user: {
        name: string;
        admin: boolean;
        may: string[];
        allow: string[];
        expiresAt: string | null;
      } | null;
      host: string;
      clusterId: string;
      clusterName: string;
      hardened: boolean;
      checksOrigin?: boolean;
      removed?: string[];
      hosts: { peerId: string; name: string; pin: string; endpoints: string[]; observer?: true }[];
      members: { peerId: string; name: string }[];
      providers: { issuer: string; client: string }[];
    };
  };
  'POST /v1/logout': { result: { loggedOut: boolean } };
  'GET /v1/access': {
    result: {
      mode: 'none' | 'starting' | 'suspended' | 'forked' | 'serving';
      hash: string | null;
      list: string | null;
      serial: number;
      quorum: number;
      users: {
        name: string;
        admin: boolean;
        may: string[];
        allow: string[];
        expiresAt: string | null;
        credentials: string[];
      }[];
      link: string | null;
      host: string;
      clusterId: string;
      hosts: { peerId: string; name: string; pin: string; endpoints: string[]; observer?: true }[];
      members: { peerId: string; name: string; hash: string | null }[];
      warnings: string[];
      fork?: string;
    };
  };
  'POST /v1/access': { body: { list: string }; result: { hash: string } };
  'GET /v1/access/history': { query: { after?: string }; result: { lists: string[] } };
  'POST /v1/access/init': {
    body: { list: string };
    result: {
      mode: 'none' | 'starting' | 'suspended' | 'forked' | 'serving';
      hash: string | null;
      list: string | null;
      serial: number;
      quorum: number;
      users: {
        name: string;
        admin: boolean;
        may: string[];
        allow: string[];
        expiresAt: string | null;
        credentials: string[];
      }[];
      link: string | null;
      host: string;
      clusterId: string;
      hosts: { peerId: string; name: string; pin: string; endpoints: string[]; observer?: true }[];
      members: { peerId: string; name: string; hash: string | null }[];
      warnings: string[];
      fork?: string;
    };
  };
  'POST /v1/tokens': {
    body: { may: string[]; name?: string; ttlMs?: number };
    result: {
      id: string;
      name: string;
      may: string[];
      createdAt: string;
      expiresAt: string;
      usedAt: string | null;
      suspended?: true;
      status: 'active' | 'expiring' | 'rotated' | 'suspended' | 'expired';
      replacedBy?: string;
      token: string;
    };
  };
  'GET /v1/tokens': { query: { all?: Flag }; result: Token[] };
  'POST /v1/tokens/{id}/rotate': {
    path: { id: string };
    body: { ttlMs?: number; overlapMs?: number };
    result: {
      id: string;
      name: string;
      may: string[];
      createdAt: string;
      expiresAt: string;
      usedAt: string | null;
      suspended?: true;
      status: 'active' | 'expiring' | 'rotated' | 'suspended' | 'expired';
      replacedBy?: string;
      token: string;
      overlapEndsAt: string;
    };
  };
  'GET /v1/certificate': { result: { certificate: string; pin: string; endpoints: string[] } };
  'DELETE /v1/tokens/{id}': { path: { id: string }; query: { undo?: Flag }; result: Token };
  'GET /v1/resume': {
    result: {
      suspended: { kind: string; id: string; name: string; detail: string; parts?: string[] }[];
      warnings: string[];
      restore: { step: string; done: boolean; detail: string }[];
    };
  };
  'POST /v1/resume': {
    body: { items: { kind: string; id: string }[] };
    result: {
      resumed: { kind: string; id: string; name: string; detail: string; parts?: string[] }[];
    };
  };
  'POST /v1/resume/lists': { body: { lists: string[] }; result: { hash: string } };
  'POST /v1/notifications/test': { result: { id: string; format: string; status: number } };
}
