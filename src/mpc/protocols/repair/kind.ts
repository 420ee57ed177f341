/**
 * Connects share repair to the session runtime. A threshold of a key's share holders, called
 * helpers, rebuild the share that another holder has lost, without revealing their own shares. The
 * key and all other shares stay the same.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import type { RepairKeyRequest } from '../../api/requests.ts';
import type { Participants, SessionDescription, SessionKind } from '../../runtime/kind.ts';
import { describeKeySession, keyHolders } from '../../runtime/kind.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { RepairProposal, SignedProposal } from '../../types.ts';
import type { ProtocolContext } from '../context.ts';
import { admitRepair } from './admit.ts';
import { repairKey } from './repair-key.ts';
import { openRepairSession } from './session.ts';

export class RepairKind implements SessionKind<RepairProposal> {
  readonly names = ['repair'] as const;
  readonly #context: ProtocolContext;

  constructor(context: ProtocolContext) {
    this.#context = context;
  }

  participants({ keyId }: RepairProposal): Participants | undefined {
    return keyHolders(this.#context.deps.keyring.byId(keyId)?.key);
  }

  async admit(
    from: PeerId,
    signed: SignedProposal<RepairProposal>,
    body: ProposeBody,
  ): Promise<void> {
    await openRepairSession(
      await admitRepair(from, signed, body, this.#context),
      body,
      this.#context,
    );
  }

  describe({ proposal: { keyId } }: SignedProposal<RepairProposal>): SessionDescription {
    return describeKeySession(keyId, this.#context.deps.keyring.byId(keyId)?.key);
  }

  /** Proposes a repair and waits for it. @throws the errors of {@link repairKey}. */
  repair(request: RepairKeyRequest, signal: AbortSignal): Promise<void> {
    return repairKey(request, signal, this.#context);
  }
}
