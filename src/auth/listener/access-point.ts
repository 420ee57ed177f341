/**
 * The information that a client needs to reach and authenticate this host over the network: its
 * addresses, public key pin and CA certificate.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { NetworkAccess } from './network-access.ts';

export interface AccessPoint {
  readonly pin: string;
  /** The CA certificate, in PEM. */
  readonly authority: string;
  /** `host:port` addresses. There is at least one. */
  readonly endpoints: readonly string[];
}

/** @throws CONFLICT if the HTTP listener is off, has failed, or has no address yet. */
export function accessPointOf(access: NetworkAccess | undefined): AccessPoint {
  if (access === undefined) {
    throw closed('BZZZ_HTTP_LISTEN is off, so nobody could use the token', {
      hint: '`bzzz config set http.listen :8750 --after-restart`, then start the daemon again',
    });
  }
  const { trouble, endpoints } = access.listener;
  if (trouble !== undefined) {
    throw closed(trouble, { hint: 'the daemon tries it again by itself; `bzzz status` says more' });
  }
  if (endpoints.length === 0) {
    throw closed('it has no address in a network yet', { hint: '`ip addr` lists its addresses' });
  }
  const { pin, authority } = access.identity();
  return { pin, authority, endpoints };
}

const closed = (why: string, { hint }: { readonly hint: string }): BzzzError =>
  new BzzzError('CONFLICT', 'this host does not listen for programs', { why, hint });
