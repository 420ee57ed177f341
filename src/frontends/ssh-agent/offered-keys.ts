/**
 * Selects and orders the keys that the ssh-agent offers. The command `bzzz agent` uses it too.
 * Pure.
 * @module
 */

import { isSshSuite } from '../../formats/types.ts';
import type { KeyView } from '../../mpc/api/responses.ts';
import { needsConversion } from '../../mpc/policy/removed-rules.ts';
import type { KeyInfo } from '../../mpc/types.ts';

/** The message formats that SSH signs: logins, certificates and `ssh-keygen -Y` signatures. */
export const SSH_FORMATS = ['ssh-login', 'ssh-cert', 'ssh-sig'] as const;
export type SshFormat = (typeof SSH_FORMATS)[number];

/** OpenSSH's clients reject longer lists. */
const MAX_KEYS = 2_048;

/**
 * A key can have `allow` rules that list the message formats it may sign. A key without such rules
 * is offered only if its `purpose` is this one.
 */
const PURPOSE = 'ssh';

export interface OfferedKey {
  readonly keyId: string;
  /** The key ID, if the name belongs to another key. */
  readonly name: string;
  /** 32 bytes for Ed25519, or a compressed P-256 point of 33 bytes. */
  readonly publicKey: Uint8Array;
  readonly formats: readonly SshFormat[];
}

const UNUSABLE: ReadonlySet<KeyView['status']> = new Set(['pending', 'stopped', 'retired']);

/** Whether a key's status on a host lets that host request signatures. */
export const isUsable = ({ status }: KeyView): boolean => !UNUSABLE.has(status);

/** The SSH formats that a key may sign. For most keys there are none. */
function formatsOf({ allow, purpose }: KeyView): readonly SshFormat[] {
  if (allow === undefined) return purpose === PURPOSE ? SSH_FORMATS : [];
  // A rule looks like `ssh-cert:principal=deploy,max=8h`. The rule `ssh` allows all three formats.
  const allowed = new Set(allow.map((rule) => rule.split(':', 1)[0]));
  return SSH_FORMATS.filter((form) => allowed.has(form) || allowed.has('ssh'));
}

/**
 * A cheap pre-filter, so that the caller need not build a `KeyView` for keys that are never
 * offered.
 */
export const mayBeOffered = (
  { suite, requesters, allow, purpose }: KeyInfo,
  self: string,
): boolean =>
  isSshSuite(suite) &&
  (allow !== undefined || purpose === PURPOSE) &&
  requesters.some((peer) => peer === self);

/**
 * Classes of keys, in the order in which they are listed. Clients try keys in this order, and sshd
 * disconnects after `MaxAuthTries` failures, so the keys that are most likely to log in come first.
 */
const ORDER = [
  'this-server',
  'any-user',
  'some-users',
  /**
   * These come late because Paramiko requests a signature with every key that it tries. Each
   * request would wait for approval.
   */
  'needs-approval',
  /** This host's share is lost, outdated or just restored, or the key must be converted. */
  'impaired',
  'other-servers',
  'no-login',
] as const;

/**
 * Returns, for each rule that allows logins, the values of a limit such as `host` or `user`.
 */
function loginLimits({ allow = ['ssh'] }: KeyView, limit: string): readonly string[][] {
  return allow
    .filter((rule) => /^ssh(?:-login)?(?::|$)/.test(rule))
    .map((rule) =>
      rule
        .slice(rule.indexOf(':') + 1)
        .split(',')
        .filter((part) => part.startsWith(`${limit}=`))
        .map((part) => part.slice(limit.length + 1)),
    );
}

function classOf(key: KeyView, server: string | undefined): (typeof ORDER)[number] {
  const [hosts, users] = [loginLimits(key, 'host'), loginLimits(key, 'user')];
  if (hosts.length === 0) return 'no-login';
  if (server !== undefined && hosts.flat().includes(server)) return 'this-server';
  const usable = users.filter((_, rule) => hosts[rule]?.length === 0);
  if (usable.length === 0) return 'other-servers';
  if (needsConversion(key)) return 'impaired';
  if (key.status === 'lost' || key.status === 'stale' || key.restored === true) return 'impaired';
  const approvals = loginLimits(key, 'approvals').filter((_, rule) => hosts[rule]?.length === 0);
  if (key.guard?.approvals || approvals.every(([count]) => Number(count) > 0))
    return 'needs-approval';
  return usable.some((names) => names.length === 0) ? 'any-user' : 'some-users';
}

/**
 * A sort key that puts the oldest key first, so that a new key does not displace one that is in
 * use. Keys without a creation time come last.
 */
const ageOrder = ({ createdAt, keyId }: KeyView): string => `${createdAt ?? '~'} ${keyId}`;

/**
 * Drops a key whose holders have not proved their shares, if a proven key has the same public key.
 * SSH identifies keys by their public key, which any two members can put in a fake key.
 */
export function withoutFakes(keys: readonly KeyView[]): readonly KeyView[] {
  const proven = new Set(keys.flatMap((key) => (key.duplicate?.proven ? [key.publicKey] : [])));
  return keys.filter(({ duplicate, publicKey }) => duplicate?.proven || !proven.has(publicKey));
}

/**
 * The keys that a daemon's agent offers.
 * @param self the peer id of this host. A key is offered only if this host may request signatures,
 * and needs no token for that.
 */
export const offeredKeys = (
  keys: readonly KeyView[],
  self: string,
  server?: string,
): readonly OfferedKey[] =>
  orderKeys(
    keys.filter(({ requesters }) => requesters.includes(self)),
    server,
  );

/**
 * Returns the keys that SSH can use, in the order in which clients should try them. Names do not
 * affect the order.
 * @param server the fingerprint of the server's host key, if the client has named it.
 */
export function orderKeys(keys: readonly KeyView[], server?: string): readonly OfferedKey[] {
  return withoutFakes(keys)
    .filter((key) => isSshSuite(key.suite) && isUsable(key))
    .map((key) => ({
      key,
      age: ageOrder(key),
      formats: formatsOf(key),
      rank: ORDER.indexOf(classOf(key, server)),
    }))
    .filter(({ formats }) => formats.length > 0)
    .sort((a, b) => a.rank - b.rank || (a.age < b.age ? -1 : 1))
    .slice(0, MAX_KEYS)
    .map(({ key: { keyId, name, publicKey, shadowed }, formats }) => ({
      keyId,
      name: shadowed ? keyId : name,
      publicKey: Buffer.from(publicKey, 'hex'),
      formats,
    }));
}
