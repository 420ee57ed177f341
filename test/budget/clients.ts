/**
 * Request generators for each HTTP route and ssh-agent request. Each `n` gives a different valid
 * request.
 */

import type { Operations } from '../../src/api/routes.ts';
import type { RequestId } from '../../src/base/brands.ts';
import type { AgentRequestType } from '../../src/base/budgets.ts';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { resultAddress } from '../../src/mpc/protocols/sign/machine/result.ts';
import { type Costs, hash, hex, page } from './row.ts';

interface Call {
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: object;
  /** The path parameter. @default a name or id that does not exist */
  readonly param?: string;
}

export interface RouteRow extends Costs {
  readonly request: (n: number) => Call;
  /**
   * Uses a read-only token, because a successful call would disrupt the cluster. Otherwise the
   * token has every possible permission.
   */
  readonly isReader?: true;
}

/** Requests that differ only in the path parameter and the request id. */
const plain: RouteRow = { request: () => ({}) };
const ofKey: RouteRow = { request: () => ({ param: 'release' }) };
const query = (make: (n: number) => Record<string, string>): RouteRow => ({
  request: (n) => ({ query: make(n) }),
});
const body = (make: (n: number) => object, costs: Costs = {}): RouteRow => ({
  request: (n) => ({ body: make(n) }),
  ...costs,
});
const asReader = (row: RouteRow): RouteRow => ({ ...row, isReader: true });

const time = (n: number): string => new Date(n * 1_000).toISOString();
const atPage = query((n) => ({ address: page(n) }));
const withPeer = body((n) => ({ peer: `host-${n}` }));
const withTimeout = body((n) => ({ timeoutMs: 1_000 + n }));
const write = body((n) => ({ address: page(n), bytes: hex(n) }), {
  storedBytes: 4_096,
  auditRows: 1,
});

export const ROUTE_ROWS: Readonly<Record<keyof Operations, RouteRow> & Record<string, RouteRow>> = {
  'GET /': plain,
  'GET /ca/:keyId/cert': plain,
  'GET /ca/:keyId/crl': plain,
  'GET /ca/:keyId/revoked': plain,
  'GET /livez': plain,
  'GET /metrics': plain,
  'GET /openapi.json': plain,
  'GET /page.js': plain,
  'GET /readyz': plain,
  'GET /style.css': plain,
  'GET /v1/access': plain,
  'POST /v1/access': body((n) => ({ list: hex(n) })),
  'GET /v1/access/history': query((n) => ({ after: hex(n) })),
  'POST /v1/access/init': body((n) => ({ list: hex(n) })),
  'GET /v1/approvals': plain,
  'GET /v1/approvals/:id/message': plain,
  'POST /v1/approvals/:id/approve': body((n) => ({ approval: hex(n) })),
  'POST /v1/approvals/:id/deny': body((n) => ({ reason: `reason ${n}` })),
  'POST /v1/login': body((n) => ({ login: hex(n) })),
  'POST /v1/logout': plain,
  'GET /v1/whoami': plain,
  'GET /v1/audit': query((n) => ({ after: `${n % 50}`, limit: '5' })),
  'POST /v1/audit/archived': body((n) => ({ seq: n, hash: hex(n) })),
  'GET /v1/audit/part': query((n) => ({ before: time(n) })),
  'GET /v1/audit/score': plain,
  'GET /v1/audit/verify': query((n) => ({ since: new Date(Date.now() + n).toISOString() })),
  'GET /v1/backends': plain,
  'POST /v1/batch': body((n) => ({
    requests: [{ method: 'GET', path: `/v1/records/get?address=${encodeURIComponent(page(n))}` }],
  })),
  'DELETE /v1/batch/:id': query((n) => ({ indexes: `${n % 64}` })),
  'POST /v1/channels/publish': body((n) => ({ channel: `c${n}`, message: hex(n) }), {
    storedBytes: 1_024,
    auditRows: 1,
  }),
  'GET /v1/channels/subscribe': query((n) => ({ channel: `c${n}` })),
  'POST /v1/backends/:component': body((n) => ({ backend: 'hybrid', percent: n % 100 })),
  'POST /v1/backends/:component/isolate': plain,
  'POST /v1/backends/rollback': body((n) => ({ component: `component-${n}` })),
  'GET /v1/ca': plain,
  'POST /v1/ca': body((n) => ({
    name: `ca-${n}`,
    names: ['*.lab'],
    participants: [`host-${n}`, 'target'],
  })),
  'POST /v1/ca/:key/revoke': body((n) => ({ serials: [String(n)] })),
  'GET /v1/ca/:key/lists': plain,
  'POST /v1/ca/:key/lists': body((n) => ({ list: hex(n) })),
  'GET /v1/ca/:key': plain,
  'POST /v1/ca/:key/adopt': body(() => ({ ca: { kind: 'ssh' } })),
  'POST /v1/ca/:key/chain': body((n) => ({ certificates: [hex(n)] })),
  'POST /v1/ca/:key/certificates': body((n) => ({ csr: hex(n) })),
  'POST /v1/ca/:key/renew': body((n) => ({ certificate: hex(n) })),
  'POST /v1/ca/:key/import': body((n) => ({ certificates: [hex(n)] })),
  'GET /v1/ca/:key/certificates': query((n) => ({ name: `${n}.lab` })),
  'GET /v1/certificate': plain,
  'GET /v1/config': plain,
  'POST /v1/config': body((n) => ({ key: 'node.name', value: `host-${n}` })),
  'GET /v1/config/diff': plain,
  'GET /v1/dht/find': atPage,
  'GET /v1/dht/peers': plain,
  'GET /v1/doctor': plain,
  'GET /v1/events': query(() => ({ follow: '1' })),
  'GET /v1/health': plain,
  'GET /v1/invitations': plain,
  'POST /v1/invitations': body((n) => ({ ttlMs: 60_000 + n }), { auditRows: 1 }),
  'DELETE /v1/invitations/:id': { request: (n) => ({ param: hex(n).slice(0, 32) }) },
  'GET /v1/jobs': plain,
  'POST /v1/jobs': body((n) => ({ kind: 'refresh', subject: `key-${n}` })),
  'GET /v1/keys': plain,
  'POST /v1/keys': body((n) => ({
    name: `key-${n}`,
    suite: 'ed25519',
    threshold: 2,
    participants: [`host-${n}`, 'honest'],
  })),
  'POST /v1/owned-keys': body((n) => ({ name: `key-${n}` })),
  'GET /v1/keys/:name': ofKey,
  'GET /v1/keys/:name/export': ofKey,
  'GET /v1/keys/:name/usage': ofKey,
  'POST /v1/keys/:name/refresh': withTimeout,
  'POST /v1/keys/:name/repair': withPeer,
  'POST /v1/keys/:name/reshare': body((n) => ({
    threshold: 2,
    participants: [`host-${n}`, 'honest'],
  })),
  'POST /v1/keys/:name/recover/review': body((n) => ({ participants: [`host-${n}`] })),
  'POST /v1/keys/:name/recover': body((n) => ({
    participants: [`host-${n}`],
    planHash: 'ab'.repeat(32),
  })),
  'GET /v1/recovery': plain,
  'POST /v1/recovery/add': body((n) => ({
    hosts: [{ host: `host-${n}`, recipient: 'a', passKey: 'b' }],
  })),
  'POST /v1/recovery': body((n) => ({
    hosts: [{ host: `host-${n}`, recipient: 'a', passKey: 'b' }],
  })),
  'POST /v1/recovery/unlock': body(() => ({ pass: '', oneTimeSecret: 'ab'.repeat(32) })),
  'GET /v1/keys/:name/seals': ofKey,
  'POST /v1/keys/:name/seals': body((n) => ({ shares: [`${n}`] })),
  'POST /v1/keys/:name/resolve': body((n) => ({ with: `host-${n}` })),
  'POST /v1/keys/:name/retire': body(() => ({ wipe: true })),
  'POST /v1/keys/:name/rules': body(() => ({ policy: 'auto' })),
  'POST /v1/keys/:name/share-export': plain,
  'POST /v1/keys/:name/share/lend': plain,
  'POST /v1/keys/:name/share/settle': body((n) => ({
    receipt: hex(n).slice(0, 32),
    written: true,
  })),
  'POST /v1/keys/:name/start': plain,
  'POST /v1/keys/:name/stop': plain,
  'POST /v1/keys/:name/trust': body((n) => ({ configHash: hex(n) })),
  'POST /v1/keys/:name/verify': {
    request: (n) => ({ param: 'release', body: { message: hex(n), signature: hex(n) + hex(-n) } }),
  },
  'GET /v1/results': query((n) => ({ address: resultAddress('lab', hex(n) as RequestId) })),
  'POST /v1/results/verify': body((n) => ({
    address: resultAddress('lab', hex(n) as RequestId),
    message: hex(n),
  })),
  'POST /v1/keys/forget': body((n) => ({ key: `key-${n}` })),
  'POST /v1/keys/import': body((n) => ({
    name: `key-${n}`,
    keyPackage: hex(n),
    publicKeyPackage: hex(n),
    participants: ['target', 'honest'],
  })),
  'POST /v1/keys/import-private': body((n) => ({
    name: `key-${n}`,
    suite: 'ed25519',
    threshold: 2,
    parties: 2,
    privateKey: hex(n),
  })),
  'GET /v1/leader': plain,
  'GET /v1/leader/history': plain,
  'GET /v1/leader/lease': plain,
  'POST /v1/leader/lease': body((n) => ({ id: `${n}`, name: `worker${n}`, state: 'failed' })),
  'POST /v1/leader/step-down': asReader(plain),
  'POST /v1/leader/transfer': body((n) => ({ to: `host-${n}` })),
  'POST /v1/leave': plain,
  'GET /v1/metrics': plain,
  'GET /v1/overview': query((n) => ({ find: `text ${n}` })),
  'GET /v1/peers': plain,
  'DELETE /v1/records': atPage,
  'POST /v1/records/announce': body((n) => ({ address: page(n) })),
  'GET /v1/records/announcers': atPage,
  'GET /v1/records/content': atPage,
  'GET /v1/records/under-replicated': plain,
  'GET /v1/records/unreadable': plain,
  'GET /v1/roster/loss': query((n) => ({ hosts: `host-${n}` })),
  'GET /v1/records/contents': plain,
  'GET /v1/records/discover': atPage,
  'GET /v1/records/get': atPage,
  'GET /v1/records/history': atPage,
  'GET /v1/records/navigate': atPage,
  'POST /v1/locks/acquire': body((n) => ({ address: page(n), owner: hex(n), ttlMs: 1_000 }), {
    storedBytes: 4_096,
    auditRows: 1,
  }),
  'POST /v1/locks/renew': body((n) => ({ address: page(n), owner: hex(n), token: 1 })),
  'POST /v1/locks/release': body((n) => ({ address: page(n), owner: hex(n), token: 1 }), {
    storedBytes: 4_096,
    auditRows: 1,
  }),
  'POST /v1/records/post': write,
  'POST /v1/records/put': write,
  'GET /v1/records/query': atPage,
  'GET /v1/records/resolve': atPage,
  'POST /v1/records/compact': body((n) => ({ address: page(n), keep: 1 })),
  'POST /v1/records/purge': body((n) => ({ address: page(n) })),
  'POST /v1/records/rm': body((n) => ({ content: page(n) })),
  'POST /v1/records/unseal': body((n) => ({ address: page(n), preamble: hex(n) })),
  'GET /v1/records/watch': atPage,
  'GET /v1/replacements': plain,
  'POST /v1/replacements': body((n) => ({ old: `host-${n}`, new: 'shed', changes: [hex(n)] })),
  'POST /v1/replacements/:id/approve': body((n) => ({ changes: [hex(n)] })),
  'POST /v1/replacements/:id/deny': body((n) => ({ reason: `reason ${n}` })),
  'GET /v1/replacements/plan': query((n) => ({ old: `host-${n}`, new: 'shed' })),
  'GET /v1/roster': plain,
  'POST /v1/roster/demote': withPeer,
  'POST /v1/roster/promote': withPeer,
  'GET /v1/roster/history': plain,
  'POST /v1/roster/rollback': body((n) => ({
    voters: [`host-${n}`],
    fromEpoch: n,
    confirm: 'lab',
  })),
  'DELETE /v1/roster/rollback': plain,
  'POST /v1/roster/approve': body((n) => ({ change: 'remove', peer: `host-${n}` })),
  'POST /v1/invitations/:id/approve': {
    request: (n) => ({ param: hex(n).slice(0, 32), body: { from: 'honest' } }),
  },
  'POST /v1/roster/deny': body((n) => ({ peer: `host-${n}` })),
  'POST /v1/roster/harden': body(() => ({ confirm: 'other' })),
  'POST /v1/roster/recover': body((n) => ({ voters: [`host-${n}`], confirm: 'lab' })),
  'POST /v1/roster/remove': withPeer,
  'GET /v1/sessions': plain,
  'GET /v1/sessions/:id': plain,
  'POST /v1/sessions/:id/approve': plain,
  'POST /v1/sessions/:id/cancel': plain,
  'POST /v1/sessions/:id/deny': body((n) => ({ reason: `reason ${n}` })),
  'GET /v1/sessions/gatherings': plain,
  'POST /v1/sessions/join': body((n) => ({ token: hex(n) })),
  'POST /v1/setup/init': body((n) => ({ cluster: `lab-${n}` })),
  'POST /v1/setup/join': body((n) => ({ invitation: hex(n) })),
  'POST /v1/shutdown': plain,
  // One in twenty is signed. The others name keys that do not exist.
  'POST /v1/sign': body((n) => ({ key: n % 20 === 0 ? 'release' : `key-${n}`, message: hex(n) })),
  'POST /v1/sign/psbt': body((n) => ({ key: 'release', psbt: hex(n) })),
  'POST /v1/keys/:name/encrypt': body((n) => ({ plaintext: hex(n), label: `label-${n}` })),
  'POST /v1/decrypt': body((n) => ({ key: 'release', ciphertext: hex(n), label: `label-${n}` })),
  'POST /v1/decrypt/age': body((n) => ({ identity: hex(n), stanzas: [] })),
  'GET /v1/snapshot': plain,
  'POST /v1/snapshot/kept': body((n) => ({ digest: hex(n) })),
  'GET /v1/status': plain,
  'POST /v1/notifications/test': plain,
  'GET /v1/resume': plain,
  'POST /v1/resume': body((n) => ({ items: [{ kind: 'token', id: `${n}` }] })),
  'POST /v1/resume/lists': body((n) => ({ lists: [btoa(`${n}`)] })),
  'GET /v1/tokens': plain,
  'POST /v1/tokens': body((n) => ({ may: ['operate'], name: `token-${n}` })),
  'POST /v1/tokens/:id/rotate': body((n) => ({ overlapMs: n })),
  'DELETE /v1/tokens/:id': plain,
};

/** Frame payloads. The message numbers are from RFC 9987, section 6.1. */
export const AGENT_ROWS: Readonly<Record<AgentRequestType, (n: number) => Uint8Array>> = {
  list: () => Uint8Array.of(11),
  sign: (n) => new SshWriter().u8(13).string(hash(n)).string(hash(-n)).u32(0).bytes(),
  extension: (n) =>
    new SshWriter().u8(27).string('session-bind@openssh.com').string(hash(n)).bytes(),
  // Adds a key.
  other: (n) => new SshWriter().u8(17).string('ssh-ed25519').string(hash(n)).bytes(),
};
