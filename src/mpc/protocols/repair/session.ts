/**
 * Runs the share repair state machine on this host. In a repair, some of a key's share holders (the
 * helpers) rebuild the share that another holder has lost. On that holder, this class stores the
 * rebuilt share and checks it against its public verifying share.
 * @module
 */

import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { checkEpoch } from '../../keys/epoch.ts';
import type { SessionContext } from '../../runtime/session.ts';
import { type MachineTypesOf, Session } from '../../runtime/session.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeyInfo, Party, RepairProposal, SessionInput } from '../../types.ts';
import { createRepair, stepRepair, wipeRepair } from './machine/machine.ts';
import { repairDomain, unpackRepair } from './machine/messages.ts';
import type { RepairEffect, RepairOutcome, RepairStart, RepairState } from './machine/types.ts';

/** The helpers in index order, followed by the holder that lost its share. */
export const repairParticipants = (
  { helpers, lost }: RepairProposal,
  key: KeyInfo,
): readonly Party[] => [...helpers, lost].flatMap((index) => key.parties[index - 1] ?? []);

type Repair = MachineTypesOf<
  RepairProposal,
  RepairState,
  SessionInput,
  RepairEffect,
  RepairOutcome
>;

function guardedAuthor(packet: Uint8Array, clusterId: ClusterId): PeerId | undefined {
  const { kind, body } = unpackRepair(packet);
  return kind === 'delta' || kind === 'sigma'
    ? openEnvelope(repairDomain(clusterId, kind), body).signer
    : undefined;
}

export class RepairSession extends Session<Repair> {
  readonly #start: RepairStart;

  constructor(context: SessionContext, start: RepairStart, body: ProposeBody) {
    const { self, clusterId } = context;
    const { random, signer, suites } = context.deps;
    const suite = suiteOf(start.key.suite, suites);
    const deps = { self, clusterId, random, signer, open: openEnvelope, suite };
    const { signed, key } = start;
    super(context, {
      signed,
      body,
      parties: repairParticipants(signed.proposal, key).map(({ peerId }) => peerId),
      state: createRepair(start, deps),
      step: (state, input) => stepRepair(state, input, deps),
      channel: { isProtected: context.deps.protection.isProtected(key), link: key, guardedAuthor },
    });
    this.#start = start;
  }

  override start(): void {
    this.context.registry.reports.add(this.sid, 'joined');
    this.context.registry.reports.add(this.sid, 'started');
    super.start();
  }

  protected override wipeState(): void {
    wipeRepair(this.state);
  }

  protected override onCompleted(): void {
    for (const kind of this.context.registry.kinds)
      kind.onShareRestored?.(this.signed.proposal.keyId);
  }

  protected perform(effect: Repair['effect']): undefined | Promise<SessionInput> {
    if (effect.type === 'store') return this.#store(effect.share);
    this.finish(effect.outcome);
    return undefined;
  }

  async #store(share: KeyShare): Promise<SessionInput> {
    const { shares, deps } = this.context;
    const { keystore, keyring, suites, log, emit } = deps;
    const { key } = this.#start;
    const { keyId, name, epoch } = key;
    const expected = key.verifyingShares[share.index - 1];
    try {
      await shares.exclusively(keyId, async () => {
        // A refresh may have replaced the shares since the session started.
        const now = keyring.byId(keyId);
        if (now !== undefined) checkEpoch(now.key, epoch, key.sid);
        const verify = (back: KeyShare): boolean => {
          const point = suiteOf(key.suite, suites).verifyingShareOf(back);
          return expected !== undefined && equalBytes(point, expected);
        };
        const stored = { share, epoch, attached: new Uint8Array() };
        await keystore.restore(keyId, stored, verify, shares.retainAs(key));
      });
      const entry = keyring.byId(keyId);
      if (entry !== undefined) await shares.update(entry);
      log.info({ sessionId: this.sid, keyId, name }, 'key share repaired');
      emit('key.repaired', { keyId, name, epoch, sessionId: this.sid });
      return { type: 'stored', name: 'share' };
    } catch (thrown) {
      const error = toBzzzError(thrown, 'DISK_FAILED');
      log.error({ sessionId: this.sid, code: error.code }, error.message);
      return { type: 'storeFailed', name: 'share', error: error.toShape() };
    }
  }
}

/**
 * Opens a repair session. Its record is synced to disk first, so that this host cannot join the
 * same session again after a restart.
 */
export async function openRepairSession(
  start: RepairStart,
  body: ProposeBody,
  context: SessionContext,
): Promise<RepairSession> {
  const session = new RepairSession(context, start, body);
  await context.registry.open(session, session.parties.length, { participating: true, sync: true });
  return session;
}
