/**
 * Checks that a certificate may be renewed, without trusting any one host.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { readList } from '../../ca/state/revocations.ts';
import { CA_LIMITS, type ListContent } from '../../ca/types.ts';
import type { SignedCertificate } from '../../ca/x509/pem.ts';
import { checkRenewable } from '../../ca/x509/renewal.ts';
import type { HostClient } from '../host-client.ts';
import { quorumRead } from '../quorum-read.ts';
import type { ConfirmedCa } from './confirmed-ca.ts';

const LIST_TIMEOUT_MS = 10_000;

/** A host can hide a revocation behind an older list, but it cannot invent one. So ask them all. */
export async function checkLists(
  ca: ConfirmedCa,
  hosts: readonly HostClient[],
  leaf: SignedCertificate,
): Promise<void> {
  const seen: ListContent[] = [];
  const fetchLists = async (host: HostClient): Promise<true> => {
    const call = { path: { key: ca.key.keyId }, timeoutMs: LIST_TIMEOUT_MS };
    const { newest, unmerged } = await host.unchecked('GET /v1/ca/{key}/lists', call);
    const lists = [newest, ...unmerged.slice(0, CA_LIMITS.storedLists)].flatMap(
      (text) => readList(ca.format, Buffer.from(String(text), 'base64')) ?? [],
    );
    seen.push(...lists);
    if (lists.some(({ isManaged, until }) => isManaged && until > Date.now())) return true;
    throw new BzzzError(
      'NO_QUORUM',
      `${host.name} has no current revocation list of CA ${ca.key.name}`,
      { hint: 'check the CA with `bzzz status`' },
    );
  };
  // A quorum must respond with a current list. The other hosts may fail.
  const quorum = quorumRead(ca.client, fetchLists, String);
  await Promise.allSettled([quorum, ...(hosts.length > 1 ? hosts.map(fetchLists) : [])]);
  checkRenewable(leaf, seen, Date.now());
  await quorum;
}
