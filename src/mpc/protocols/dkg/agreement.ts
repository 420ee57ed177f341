/**
 * The last check before a participant signs the outcome of a refresh or reshare. All participants
 * must have the same key configuration (holders, threshold and rules) as this host. For a reshare,
 * the change that the holders' operators consented to must still apply to that configuration.
 * @module
 */

import { equalBytes } from '../../../base/bytes.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { decodeChange } from '../../certificate/consents.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import { checkInUse } from '../../keys/usability.ts';
import { dkgPeers, hasFlag, isReshare } from '../../proposal.ts';
import type { ReshareProposal, SignedProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { checkNextEpoch } from './epoch-jump.ts';
import { changedDuringReshare, checkNotOvertaking, isRefresh } from './machine/reshare-rules.ts';

export class Agreement {
  readonly #context: DkgContext;
  readonly #proposal: ReshareProposal;
  /**
   * The configuration hash that all participants had at the start, or undefined if they differed.
   */
  #early: Promise<string | undefined> | undefined;

  constructor(context: DkgContext, proposal: ReshareProposal) {
    this.#context = context;
    this.#proposal = proposal;
  }

  /** Starts the comparison during the first rounds, so that the check normally adds no latency. */
  begin(): void {
    this.#early = this.#compare().catch((thrown: unknown) => {
      // A new holder may not know the key yet. `require` compares again.
      const { code, message } = toBzzzError(thrown);
      this.#context.deps.log.debug(
        { code },
        `participants do not yet agree on the key configuration: ${message}`,
      );
      return undefined;
    });
  }

  /** @throws CONFLICT; REFUSED_BY_POLICY for a retired key; the errors of comparing with a peer. */
  async require(signed: SignedProposal<ReshareProposal>): Promise<void> {
    const { deps, changes, states } = this.#context;
    const proposal = this.#proposal;
    const agreed = await this.#early;
    if (agreed !== deps.keyring.get(proposal.keyId).configHash) await this.#compare();
    await checkNextEpoch(proposal, deps.keyring.get(proposal.keyId).key, this.#context);
    const entry = deps.keyring.get(proposal.keyId);
    if (hasFlag(proposal, 'jump') && this.#isOvertaken(entry))
      throw changedDuringReshare(entry.key);
    checkInUse(entry, deps, ['stopped']);
    if (isRefresh(proposal, entry.key)) return checkNotOvertaking(entry, proposal);
    const change = changes.agreed(entry, proposal, true);
    if (change === undefined) throw changedDuringReshare(entry.key);
    await deps.keyring.recordReshare(entry, signed);
    await states.proofs.recordSigning(signed.sid, decodeChange(change.body));
  }

  /**
   * Whether a session that jumps must give way. Its epoch would outrank a link that arrived in the
   * meantime. A refresh would also outrank a reshare that has overridden it.
   */
  #isOvertaken({ key, linkHash }: KeyEntry): boolean {
    if (!equalBytes(this.#proposal.previous, linkHash)) return true;
    const isHandover = (signed: SignedProposal): boolean =>
      isReshare(signed) && signed.proposal.keyId === key.keyId && !isRefresh(signed.proposal, key);
    const running = this.#context.registry.running();
    return isRefresh(this.#proposal, key) && running.some(({ signed }) => isHandover(signed));
  }

  async #compare(): Promise<string> {
    const { deps, states } = this.#context;
    const { keyId } = this.#proposal;
    const { configHash } = deps.keyring.get(keyId);
    await states.requireAgreement(keyId, dkgPeers(this.#proposal), this.#proposal.ttlMs);
    return configHash;
  }
}
