/**
 * The rule for a key's origin, which hosts and clients share. Until a cluster is hardened, one voter can
 * admit hosts of its own, create a key with them, and remove them again (a Sybil attack). They then look
 * like replaced hosts.
 *
 * Only the first holders count. They keep their shares after a reshare, so later honest holders prove
 * nothing. Neither does the roster epoch in the certificate, which a forger chooses. Pure.
 * @module
 */

/**
 * Returns the untrusted first holders if they and one compromised host have a threshold of shares.
 * Otherwise the result is empty, and an honest holder has checked the request for the key.
 */
export function unverifiedHolders<Peer>(
  first: { readonly holders: readonly Peer[]; readonly threshold: number },
  isTrusted: (peer: Peer) => boolean,
): readonly Peer[] {
  const untrusted = first.holders.filter((peer) => !isTrusted(peer));
  return untrusted.length + 1 >= first.threshold ? untrusted : [];
}

export const UNVERIFIED_REMEDY =
  'if these were your own hosts, run `sudo bzzz config set sessions.trusted_former_hosts PEER_ID,...` on every host; otherwise, stop using the key, and run `bzzz key forget ID` on every host';
