/** Made from /openapi.json by `npm run client-types`. @module */
export interface NodeRoutes {
  'GET /readyz': {
    query: { verbose?: string };
    result: {
      ready: boolean;
      reasons?: string[];
      components?: {
        component: string;
        backend: 'mock' | 'real' | 'hybrid';
        status: 'healthy' | 'degraded' | 'failed';
        last_check: string;
        error_count: number;
        latency_ms: number;
        reason?: string;
      }[];
    };
  };
  'GET /v1/status': {
    result:
      | {
          version: string;
          versions: Record<string, number>;
          peerId: string;
          cluster: string;
          clusterId: string;
          role: 'persistent' | 'delegate' | 'temporary' | 'observer' | null;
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
          backup: { createdAt: string | null; missing: string[]; outdated: string[] };
          restBlockedBy: string[];
          components: {
            component: string;
            backend: 'mock' | 'real' | 'hybrid';
            status: 'healthy' | 'degraded' | 'failed';
            last_check: string;
            error_count: number;
            latency_ms: number;
            reason?: string;
          }[];
          warnings: string[];
        }
      | {
          version: string;
          versions: Record<string, number>;
          peerId: null;
          cluster: null;
          clusterId: null;
          role: 'persistent' | 'delegate' | 'temporary' | 'observer' | null;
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
          backup: { createdAt: string | null; missing: string[]; outdated: string[] };
          restBlockedBy: string[];
          components: {
            component: string;
            backend: 'mock' | 'real' | 'hybrid';
            status: 'healthy' | 'degraded' | 'failed';
            last_check: string;
            error_count: number;
            latency_ms: number;
            reason?: string;
          }[];
          warnings: string[];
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
      keys: {
        total: number;
        cannot: number;
        found: number;
        rows: {
          name: string;
          keyId: string;
          decrypts?: true;
          threshold: number;
          spare: number;
          holders: { peerId: string; state: 'signs' | 'not ready' | 'away' | 'no share' }[];
          own: 'lost' | 'stale' | 'pending' | 'stopped' | null;
          overdue?: boolean;
        }[];
      };
      questions: {
        sessionId: string;
        key: string;
        asker: string;
        requestedBy?: string;
        purpose: string;
        since: string;
        until: string;
        message: {
          hash: string;
          size: number;
          text?: string;
          form?:
            | 'ssh-login'
            | 'ssh-cert'
            | 'ssh-sig'
            | 'x509'
            | 'jws'
            | 'openpgp'
            | 'minisign'
            | 'eth-tx'
            | 'eth-message'
            | 'eth-typed'
            | 'digest'
            | 'raw'
            | 'decrypt';
        } | null;
        meta?: string;
        command: string | null;
        details?: { name: string; values: string[] }[];
        needs: number | null;
      }[];
      hosts: {
        peerId: string;
        name: string;
        self: boolean;
        role: string;
        voter: boolean;
        state: 'ready' | 'not ready' | 'away';
        address: string | null;
        version: string | null;
        rttMs: number | null;
        lastSeen: string | null;
        neededFor: { count: number; names: string[] };
      }[];
      removedHosts?: { peerId: string; name: string }[];
      leader: { peerId: string; term: number; since: string } | null;
      warnings: { text: string; command: string | null }[];
      signatures: {
        time: string;
        key: string;
        asker: string;
        purpose: string;
        what: string | null;
        outcome: 'ok' | 'refused' | 'failed';
        reason: string | null;
      }[];
      components: {
        health: {
          component: string;
          backend: 'mock' | 'real' | 'hybrid';
          status: 'healthy' | 'degraded' | 'failed';
          last_check: string;
          error_count: number;
          latency_ms: number;
          reason?: string;
        };
        metrics: {
          component: string;
          mock_requests: number;
          real_requests: number;
          fallback_events: number;
          recovery_events: number;
          avg_latency_mock: number;
          avg_latency_real: number;
          error_rate_mock: number;
          error_rate_real: number;
        } | null;
      }[];
      changes: { time: string; component: string; from: string; to: string }[];
    };
  };
  'GET /v1/doctor': {
    result: {
      findings: { id: string; level: 'error' | 'warning'; text: string; remedy: string }[];
      notes?: { id: string; text: string; remedy: string }[];
      ways: {
        peerId: string;
        name: string;
        connected: boolean;
        detour: boolean;
        there:
          | 'open'
          | 'narrow'
          | 'mute'
          | 'foreign'
          | 'refused'
          | 'silent'
          | 'no-route'
          | 'no-name'
          | null;
        back:
          | 'open'
          | 'narrow'
          | 'mute'
          | 'foreign'
          | 'refused'
          | 'silent'
          | 'no-route'
          | 'no-name'
          | null;
        rttMs: number | null;
      }[];
    };
  };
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
  'POST /v1/backup': {
    body: { passphrase: string };
    result: { peerId: string; cluster: string; createdAt: string; shares: number; backup: string };
  };
  'POST /v1/backup/kept': { body: { createdAt: string }; result: { createdAt: string } };
  'POST /v1/shutdown': { result: { stopping: true } };
  'GET /livez': { query: { verbose?: '0' | '1' | '' | 'true' | 'false' }; result: { live: true } };
  'POST /v1/decrypt': {
    body: { ciphertext: string; label?: string; associatedData?: string; timeoutMs?: number };
    result: {
      plaintext: string;
      key: string;
      keyId: string;
      requestId: string;
      decisions?: { peerId: string; state: 'approved' | 'denied'; by: string; reason?: string }[];
    };
  };
  'POST /v1/decrypt/age': {
    body: { identity: string; stanzas: { share: string; body: string }[]; timeoutMs?: number };
    result: {
      fileKey: string | null;
      key?: string;
      keyId?: string;
      requestId?: string;
      decisions?: { peerId: string; state: 'approved' | 'denied'; by: string; reason?: string }[];
    };
  };
  'POST /v1/backends/rollback': {
    body: { component?: string };
    result: {
      component: string;
      backend: 'mock' | 'real' | 'hybrid';
      active: 'mock' | 'real';
      percent: number;
      isolated: boolean;
      generation: number;
      previous: { backend: 'mock' | 'real' | 'hybrid'; percent: number }[];
    };
  };
  'POST /v1/backends/{component}': {
    path: { component: string };
    body: { backend: 'mock' | 'real' | 'hybrid' | 'local' | 'dht'; percent?: number };
    result: NodeRoutes['POST /v1/backends/rollback']['result'];
  };
  'POST /v1/backends/{component}/isolate': {
    path: { component: string };
    result: NodeRoutes['POST /v1/backends/rollback']['result'];
  };
  'GET /v1/audit': {
    query: {
      since?: string;
      until?: string;
      actor?: string;
      action?: string;
      key?: string;
      peer?: string;
      address?: string;
      outcome?: 'ok' | 'refused' | 'failed';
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
      seal: string;
      sealedAt: string;
    };
  };
  'POST /v1/audit/archived': { body: { seq: number; hash: string }; result: { rows: number } };
  'POST /v1/tokens': {
    body: { may: string[]; name?: string; ttlMs?: number };
    result: {
      id: string;
      name: string;
      may: string[];
      createdAt: string;
      expiresAt: string;
      usedAt: string | null;
      token: string;
    };
  };
  'GET /v1/certificate': { result: { certificate: string; pin: string; endpoints: string[] } };
  'DELETE /v1/tokens/{id}': {
    path: { id: string };
    result: {
      id: string;
      name: string;
      may: string[];
      createdAt: string;
      expiresAt: string;
      usedAt: string | null;
    };
  };
  'GET /v1/health': {
    result: {
      component: string;
      backend: 'mock' | 'real' | 'hybrid';
      status: 'healthy' | 'degraded' | 'failed';
      last_check: string;
      error_count: number;
      latency_ms: number;
      reason?: string;
    }[];
  };
  'GET /v1/config': { result: { key: string; value: unknown; origin: string }[] };
  'GET /v1/backends': { result: NodeRoutes['POST /v1/backends/rollback']['result'][] };
  'GET /v1/metrics': {
    result: {
      component: string;
      mock_requests: number;
      real_requests: number;
      fallback_events: number;
      recovery_events: number;
      avg_latency_mock: number;
      avg_latency_real: number;
      error_rate_mock: number;
      error_rate_real: number;
    }[];
  };
  'GET /v1/tokens': { result: NodeRoutes['DELETE /v1/tokens/{id}']['result'][] };
}
