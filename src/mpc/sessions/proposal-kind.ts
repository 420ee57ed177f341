/**
 * The DHT record type that publishes proposals, the signed requests that start key generation,
 * reshare and repair sessions. The proposals of signing sessions are not published: there can be
 * hundreds per second, and the record that stores a signature already lists the signers.
 * @module
 */
import type { ClusterId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { series } from '../../ucxl/address.ts';
import type { TraceKind } from '../../ucxl/kinds.ts';
import { parseProtocolAddress } from '../../ucxl/protocol-addresses.ts';
import { openProposal, proposalType } from '../proposal.ts';

const PROPOSAL_TYPE = 'application/vnd.bzzz.proposal+cbor';

/**
 * Defines the record type. It is self-certifying, because the address contains the proposal's hash.
 */
export function proposalKind(clusterId: ClusterId, cluster: string): TraceKind {
  return {
    name: 'proposal',
    cardinality: 'trace',
    maxBytes: LIMITS.sessionMessageBytes,
    matches(address) {
      const parsed = parseProtocolAddress(address);
      return parsed?.record === 'proposal' && parsed.cluster === cluster;
    },
    verify(address, bytes) {
      const parsed = parseProtocolAddress(address);
      const { sid, proposal } = openProposal(bytes, clusterId);
      if (parsed?.record !== 'proposal' || parsed.sessionId !== sid) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${series(address)} is not the address of session ${sid}`,
        );
      }
      if (proposalType(proposal).perRequest) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `session ${sid} is a signing session, and signing proposals are not published`,
        );
      }
      return { writer: proposal.proposer, type: PROPOSAL_TYPE };
    },
    // All valid values at one address have the same hash, so none is newer than another.
    order: () => [0, 0],
  };
}
