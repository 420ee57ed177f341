/** Creates invitations without a running cluster. */
import type { Epoch } from '../../src/base/brands.ts';
import { createGenesis } from '../../src/roster/genesis.ts';
import { encodeInvitation } from '../../src/roster/invitation.ts';
import { publicKeyOf, signToken } from '../../src/roster/invitation-token.ts';
import { testSigner } from '../support/world.ts';

/** An invitation as a voter of `cluster` would print it. */
export async function invitationTo(cluster: string): Promise<string> {
  const signer = await testSigner(`founder of ${cluster}`);
  const salt = new Uint8Array(16);
  const genesis = createGenesis({ name: cluster, salt, founder: signer.peerId });
  const secret = new Uint8Array(32).fill(9);
  const signedToken = signToken(signer, {
    v: 1,
    clusterId: genesis.clusterId,
    id: new Uint8Array(16),
    role: 'persistent',
    noVoter: false,
    expiresAt: Date.UTC(2030, 0, 1),
    publicKey: publicKeyOf(secret),
  });
  return encodeInvitation({
    genesis,
    signedToken,
    secret,
    checkpoint: { epoch: 0 as Epoch, head: genesis.hash },
    addresses: ['/ip4/10.0.0.1/tcp/4750'],
  });
}
