/** Builds the signed statement with which a single host retired a key in version 0.1. */

import type { ClusterId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { Signer } from '../../src/base/ports.ts';
import type { RetirableKey } from '../../src/mpc/legacy/retirement.ts';
import { TOPICS, wire } from '../../src/mpc/runtime/wire.ts';
import type { TestNode } from './service/cluster.ts';

export function signRetirement(
  { key, linkHash }: RetirableKey,
  timeMs: number,
  clusterId: ClusterId,
  signer: Signer,
): Uint8Array {
  const statement = { v: 1, keyId: key.keyId, keyEpoch: key.epoch, previous: linkHash, timeMs };
  return signer.seal(`bzzz/${clusterId}/key/retire/1`, encode(statement));
}

/** Makes `to` fetch certificates from `from`, whose response has only this statement. */
export async function deliverRetirement(
  from: TestNode,
  to: TestNode,
  statement: Uint8Array,
): Promise<void> {
  const { certificates } = to.party.kinds.sign.context;
  // A pull that is already running would be shared, and would not get the statement.
  await certificates.pull(from.peerId);
  from.deps.direct.handle(TOPICS.certificates, async () =>
    wire.certsResponse({ certificates: [], retirements: [statement], more: false }),
  );
  await certificates.pull(from.peerId);
}
