/**
 * Checks that no single host can have forged an owned key (mpc/key-origin.ts), before a login returns
 * or uses it. The hosts of the link are trusted. If the link is hardened, two witnesses can vouch for others.
 * An ordinary key does not name its first holders, so the witnesses report its origin.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';
import { UNVERIFIED_REMEDY, unverifiedHolders } from '../mpc/key-origin.ts';
import type { HostClient, LoginState } from './host-client.ts';
import { withoutObservers } from './known-hosts.ts';
import { quorumRead, tooFewWitnesses } from './quorum-read.ts';
import type { Key } from './types.ts';

/** The fields of a key that its checks need. */
export interface KeyFacts extends Pick<Key, 'name' | 'keyId' | 'suite' | 'publicKey' | 'purpose'> {
  readonly owner?: { readonly holders: readonly string[]; readonly threshold: number } | undefined;
  readonly unverifiedHolders?: readonly string[] | undefined;
}

/**
 * - `unconfirmed`: no host reports the key as unverified, but too few vouch for it.
 * - `disputed`: one host does, and no other confirms that.
 */
export type Origin = 'verified' | 'unconfirmed' | 'disputed' | 'unverified';

export interface OriginOptions {
  /** Whether two witnesses agree on the key. Otherwise they cannot vouch for it either. */
  readonly isConfirmed: boolean;
  /** Is given if the user asked to create the key. Its participants are trusted. */
  readonly creation?: { readonly participants?: readonly string[] | undefined } | undefined;
  /** The origins that only cause a warning. */
  readonly tolerated: readonly Origin[];
}

export const ANY_ORIGIN: readonly Origin[] = ['unconfirmed', 'disputed', 'unverified'];

export const isReportedUnverified = (login: LoginState | undefined, key: KeyFacts): boolean =>
  login?.link.hardened === true && key.owner === undefined && key.unverifiedHolders !== undefined;

/** @throws CONFLICT if the hosts report that an ordinary key may be forged. */
export function checkReportedOrigin(login: LoginState, key: KeyFacts): void {
  if (!isReportedUnverified(login, key)) return;
  const { name, keyId, unverifiedHolders = [] } = key;
  throw new BzzzError('CONFLICT', `key ${name} was created by hosts that are not in your link`, {
    why: escapeText(
      `one compromised host could have admitted ${unverifiedHolders.join(', ')} to forge key ${keyId} before the cluster was hardened`,
    ),
    hint: UNVERIFIED_REMEDY,
    details: { keyId, unverifiedHolders },
  });
}

async function askWitnesses(
  client: HostClient,
  { keyId, unverifiedHolders }: KeyFacts,
): Promise<Origin> {
  let isDisputed = unverifiedHolders !== undefined;
  const read = async (host: HostClient): Promise<boolean> => {
    const [{ hardened }, key] = await Promise.all([
      // Only a hardened host checks, and a rollback can undo the hardening.
      host.unchecked('GET /v1/whoami'),
      host.unchecked('GET /v1/keys/{name}', { path: { name: keyId } }),
    ]);
    const vouches = hardened === true && key.status !== 'pending' && !key.unverifiedHolders;
    isDisputed ||= !vouches;
    return vouches;
  };
  try {
    return (await quorumRead(client, read, (vouches) => vouches)) ? 'verified' : 'unverified';
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'INTERRUPTED') throw thrown;
    // A host that fails must not hide the objection of another.
    return isDisputed ? 'disputed' : 'unconfirmed';
  }
}

/**
 * Returns the origin, and warns if it is not verified. Reading a key with a link that is not
 * hardened never fails, because the key of a replaced host looks the same, and nobody can vouch for it.
 * @param others how many more keys have the same first holders, for the warning.
 * @throws CONFLICT if the origin is unverified or disputed; NO_QUORUM if it is unconfirmed.
 */
export async function checkOrigin(
  client: HostClient,
  key: KeyFacts,
  { isConfirmed, creation, tolerated }: OriginOptions,
  others = 0,
): Promise<Origin> {
  const { login } = client;
  const { owner, name, keyId } = key;
  if (login === undefined || owner === undefined) return 'verified';
  const hasWitnesses = (await client.witnesses()) !== undefined;
  const linked = [...login.linkedHosts, ...withoutObservers(login.selectableHosts)];
  const unknown = unverifiedHolders(
    owner,
    (peer) =>
      creation?.participants?.includes(peer) ||
      (hasWitnesses
        ? linked.some(({ peerId }) => peerId === peer)
        : !key.unverifiedHolders?.includes(peer)),
  );
  if (unknown.length === 0) return 'verified';
  const isHardened = login.link.hardened === true;
  let origin: Origin = key.unverifiedHolders || !isHardened ? 'unverified' : 'unconfirmed';
  if (hasWitnesses && isHardened) {
    if (isConfirmed) origin = await askWitnesses(client, key);
    else if (origin === 'unverified') origin = 'disputed';
  }
  if (origin === 'verified') return origin;
  const subject = others > 0 ? `key ${name} and ${others} more were` : `key ${name} was`;
  const message = `${subject} created by hosts that are not in your link`;
  const why = `one compromised host could have admitted ${unknown.join(', ')} to forge key ${keyId}`;
  if (creation === undefined && (!isHardened || tolerated.includes(origin))) {
    client.warn(escapeText(`${message}; ${why}, so use it only if you know these peer IDs`));
    return origin;
  }
  if (origin === 'unconfirmed') throw tooFewWitnesses(login);
  const remedy =
    origin === 'disputed'
      ? 'only one host says so, and it may be compromised; start the other hosts, and try again'
      : UNVERIFIED_REMEDY;
  throw new BzzzError('CONFLICT', message, {
    why: `${why} ${isHardened ? 'before the cluster was hardened' : 'because the link is not hardened'}`,
    hint: isHardened
      ? remedy
      : `if you know these peer IDs, for example as replaced hosts, specify the participants ${owner.holders.join(',')}`,
    details: { keyId, unverifiedHolders: unknown },
  });
}
