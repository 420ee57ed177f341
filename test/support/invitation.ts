/** A valid invitation, for tests that need no inviting host. */
import type { Genesis } from '../../src/roster/genesis.ts';
import { encodeInvitation } from '../../src/roster/invitation.ts';
import { publicKeyOf, signToken } from '../../src/roster/invitation-token.ts';
import { ada, chainWith, epoch } from '../roster/support.ts';

export function invitationTo(genesis: Genesis): string {
  const secret = new Uint8Array(32).fill(1);
  const signedToken = signToken(ada, {
    v: 1,
    clusterId: genesis.clusterId,
    id: new Uint8Array(16),
    role: 'persistent',
    noVoter: false,
    expiresAt: 0,
    publicKey: publicKeyOf(secret),
  });
  const checkpoint = { epoch: epoch(0), head: chainWith([]).view.head };
  return encodeInvitation({ genesis, signedToken, secret, checkpoint, addresses: [] });
}
