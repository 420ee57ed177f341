/**
 * Proposals of key generations, changes of holders and repairs, as records of the store. Those of
 * signatures are none: there are hundreds a second, and their results say who signed.
 * @module
 */
import type { ClusterId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { series } from '../../ucxl/address.ts';
import type { TraceKind } from '../../ucxl/kinds.ts';
import { parseProtocolAddress } from '../../ucxl/protocol-addresses.ts';
import { openProposal } from '../proposal.ts';

/** Media type of a proposal record. */
const PROPOSAL_TYPE = 'application/vnd.bzzz.proposal+cbor';

/** Self-proving: the address is the hash of the proposal. */
export function proposalKind(clusterId: ClusterId, cluster: string): TraceKind {
  return {
    name: 'proposal',
    copies: 'trace',
    maxBytes: LIMITS.sessionMessageBytes,
    matches(address) {
      const fixed = parseProtocolAddress(address);
      return fixed?.record === 'proposal' && fixed.cluster === cluster;
    },
    verify(address, bytes) {
      const fixed = parseProtocolAddress(address);
      const { sid, proposal } = openProposal(bytes, clusterId);
      if (fixed?.record !== 'proposal' || fixed.sessionId !== sid) {
        throw new BzzzError(
          'BAD_MESSAGE',
          `${series(address)} is not the address of session ${sid}`,
        );
      }
      if (proposal.kind === 'sign') {
        throw new BzzzError(
          'BAD_MESSAGE',
          `session ${sid} is a signature, which leaves no request`,
        );
      }
      return { writer: proposal.proposer, type: PROPOSAL_TYPE };
    },
    // All valid bytes at one address have one hash.
    order: () => [0, 0],
  };
}
