/**
 * Checks that no single host can have forged an owned key (mpc/key-origin.ts), before a login gives it a
 * name. The hosts of the link are trusted. If the link is hardened, two witnesses can vouch for others.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { escapeText } from '../base/escape.ts';
import { UNVERIFIED_REMEDY, unverifiedHolders } from '../mpc/key-origin.ts';
import type { HostClient } from './host-client.ts';
import { withoutObservers } from './known-hosts.ts';
import { quorumRead } from './quorum-read.ts';
import type { Key } from './types.ts';

/** The hosts of release 0.6 report no unverified holders, so they vouch for every key. */
function witnessesVouchFor(client: HostClient, { keyId }: Key): Promise<boolean> {
  const read = async (host: HostClient): Promise<boolean> => {
    const [{ hardened }, key] = await Promise.all([
      // A rollback can undo the hardening.
      host.unchecked('GET /v1/whoami'),
      host.unchecked('GET /v1/keys/{name}', { path: { name: keyId } }),
    ]);
    return hardened === true && key.status !== 'pending' && key.unverifiedHolders === undefined;
  };
  return quorumRead(client, read, (vouches) => vouches);
}

/**
 * @param key as two witnesses, or the host that the user has chosen, report it.
 * @param creation is given if the user asked to create the key. Its participants are trusted.
 * @throws CONFLICT. Reading a key with a link that is not hardened only causes a warning, because the
 * key of a replaced host looks the same, and nobody can vouch for it.
 */
export async function checkOrigin(
  client: HostClient,
  key: Key,
  creation?: { readonly participants?: readonly string[] | undefined },
): Promise<void> {
  const { login } = client;
  const { owner, name, keyId } = key;
  if (login === undefined || owner === undefined) return;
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
  if (unknown.length === 0) return;
  const isHardened = login.link.hardened === true;
  if (hasWitnesses && isHardened && (await witnessesVouchFor(client, key))) return;
  const message = `key ${name} was created by hosts that are not in your link`;
  const why = `one compromised host could have admitted ${unknown.join(', ')} to forge key ${keyId}`;
  if (!isHardened && creation === undefined) {
    client.warn(escapeText(`${message}; ${why}, so use it only if you know these peer IDs`));
    return;
  }
  throw new BzzzError('CONFLICT', message, {
    why: `${why} ${isHardened ? 'before the cluster was hardened' : 'because the link is not hardened'}`,
    hint: isHardened
      ? UNVERIFIED_REMEDY
      : `if you know these peer IDs, for example as replaced hosts, specify the participants ${owner.holders.join(',')}`,
    details: { keyId },
  });
}
