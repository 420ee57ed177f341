/**
 * Implements `bzzz roster recover`, which replaces the voters after a majority of them is
 * permanently lost. Such a recovery is a special entry in the roster (the cluster's membership
 * log), signed by all the new voters. The operator of each surviving host consents by running the
 * command with the same new voters (see recovery-rules.ts).
 *
 * This host stores its operator's consent and, if it is a new voter, signs the entry. It then
 * exchanges signatures with the other new voters. The first host that has all signatures appends
 * the entry, and the other hosts fetch the entry from that host. A node never signs a recovery
 * without its own operator's consent.
 * @module
 */

import type { Epoch, PeerId } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Cancel, Direct, Env, Signer } from '../base/ports.ts';
import { type Chain, hashAt } from './chain.ts';
import { endorsersOf } from './endorsement.ts';
import { assembleEntry, type EntryBody, openSignature, signBody } from './entry.ts';
import { ExclusionRecorder } from './exclusion-recorder.ts';
import { recoverCommand } from './recover-command.ts';
import { type Consent, isConsented, recoveryBody } from './recovery-rules.ts';
import { recoverRpc } from './recovery-wire.ts';
import type { RollbackRequest } from './rollback.ts';
import type { RosterService } from './service.ts';
import { hasMajority } from './tally.ts';

export interface RecoveryDeps extends Pick<Env, 'clock' | 'log'> {
  readonly roster: RosterService;
  /** The identity of this node. */
  readonly signer: Signer;
  readonly direct: Pick<Direct, 'request' | 'handle' | 'connected' | 'onPeer'>;
}

/** The progress of a recovery. */
export interface RecoveryState {
  /** Sorted by peer id. */
  readonly voters: readonly PeerId[];
  /** The epoch (index in the roster) that the recovery entry will have. */
  readonly epoch: Epoch;
  /** The new voters whose signatures this node lacks. */
  readonly waitingFor: readonly PeerId[];
}

export interface RecoveryResult extends RecoveryState {
  readonly state: 'done' | 'waiting';
  /**
   * True if a majority of the old voters, counting this node, is connected. The recovery is then
   * unnecessary, and splits the cluster unless the operators of all those voters consent.
   */
  readonly needless: boolean;
}

/** Delay between rounds of signature collection. */
const RETRY_MS = 2_000;
/** Timeout for one request to a new voter. */
const REQUEST_TIMEOUT_MS = 3_000;
/** A removed host has no connections. After a rollback, it waits this long for the new voters. */
const RECONNECT_MS = 3_000;
const RECONNECT_POLL_MS = 50;

export class RecoveryService {
  readonly name = 'roster-recovery';
  readonly #deps: RecoveryDeps;
  readonly #exclusions: ExclusionRecorder;
  /** Signatures by signer, for the recovery that `#signaturesKey` identifies. */
  #signatures = new Map<PeerId, Uint8Array>();
  #signaturesKey = '';
  /** The hosts that have asked for signatures for that recovery, and so have not completed it. */
  #askers = new Set<PeerId>();
  #round: Promise<void> | undefined;
  #again = false;
  #timer: Cancel | undefined;
  #unsubscribe: Cancel | undefined;
  #stopped = false;

  constructor(deps: RecoveryDeps) {
    this.#deps = deps;
    this.#exclusions = new ExclusionRecorder(deps.roster, deps);
    recoverRpc.handle(deps.direct, async (from, { signatures, ...request }) => {
      return { v: 1 as const, signatures: await this.#serve(from, request, signatures) };
    });
  }

  /** Resumes any recovery that was pending when the process ended. */
  async start(): Promise<void> {
    this.#unsubscribe = this.#deps.direct.onPeer((_, live) => {
      if (live) this.#resume();
    });
    this.#exclusions.start();
    this.#resume();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#unsubscribe?.();
    this.#timer?.();
    await this.#exclusions.stop();
    await this.#round;
  }

  /**
   * Stores the operator's consent to `voters` and collects the available signatures. If some are
   * missing, the recovery completes later, once the other operators have consented.
   * @param reason only used for the log.
   * @throws NOT_A_MEMBER, DISK_FAILED, or the errors of `checkRecover`.
   */
  async recover(voters: readonly PeerId[], reason?: string): Promise<RecoveryResult> {
    const { roster, log } = this.#deps;
    const { view } = roster;
    const needless = this.#hasQuorum();
    const wanted = recoveryBody(view, 0, voters).change.voters;
    // These members are already the voters, for example because the command was repeated. Another
    // recovery would only split the cluster. But the other hosts' rollback may have kept the voters.
    const refused = roster.refusedRecovery;
    const isOffered = String(refused?.details.voters) === wanted.join();
    // A hardened cluster may have lost an endorser, which need not be a voter.
    const isLeavingOut = view.hardenedAt !== undefined && endorsersOf(view).length > wanted.length;
    if (wanted.join() === view.voters.join() && !isOffered && !isLeavingOut) {
      return { state: 'done', voters: wanted, epoch: view.epoch, waitingFor: [], needless: false };
    }
    const fields = { epoch: view.epoch, oldVoters: view.voters, newVoters: wanted, reason };
    log.warn(
      { ...fields, needless, hint: 'run the same command on each remaining host' },
      'an operator ran `bzzz roster recover` on this host to replace the voters',
    );
    const consent = await roster.consentTo(wanted);
    // The hosts that have completed the recovery are disconnected until this one has the entry.
    if (refused && isConsented(consent, refused.entry.body))
      await roster.extend([refused.entry.bytes]);
    await this.#collect();
    const open = this.pending();
    const epoch = (view.epoch + 1) as Epoch;
    if (open !== undefined) return { state: 'waiting', ...open, needless };
    const entry = roster.chain.links[epoch - 1]?.entry;
    if (entry !== undefined && isConsented(consent, entry.body)) {
      return { state: 'done', voters: wanted, epoch, waitingFor: [], needless };
    }
    throw new BzzzError('CONFLICT', 'the roster changed while the recovery was being recorded', {
      why: `the roster is now at epoch ${roster.view.epoch}`,
      hint: 'check `bzzz roster`, and run the recovery again if it is still needed',
    });
  }

  /**
   * Like {@link recover}, but first undoes entries with `RosterService.rollBack`.
   * @returns the new voters that have yet to sign, or undefined if the recovery is complete.
   */
  async rollBack(
    request: RollbackRequest,
    prepare: () => Promise<void>,
  ): Promise<readonly PeerId[] | undefined> {
    const { roster, direct, clock } = this.#deps;
    await roster.rollBack(request, prepare);
    const deadline = clock.now() + RECONNECT_MS;
    const isAway = (peer: PeerId): boolean => !direct.connected().includes(peer);
    while (this.pending()?.waitingFor.some(isAway) && clock.now() < deadline) {
      await pause(clock, RECONNECT_POLL_MS);
    }
    await this.#collect();
    return this.pending()?.waitingFor;
  }

  /** Returns the recovery that is waiting for other hosts, if any. */
  pending(): RecoveryState | undefined {
    const { roster } = this.#deps;
    const { consent } = roster;
    if (consent === undefined) return undefined;
    const known = this.#signaturesFor(consent);
    // After a restore, no voter signs until all have asked it, so only the silent ones are missing.
    const isPresent = (voter: PeerId): boolean =>
      this.#isWaiting() && (voter === roster.self || this.#askers.has(voter));
    const waitingFor = consent.voters.filter((voter) => !known.has(voter) && !isPresent(voter));
    return { voters: consent.voters, epoch: (roster.view.epoch + 1) as Epoch, waitingFor };
  }

  // -- collecting signatures

  /**
   * Runs one round of signature collection. If a round is already in progress, schedules another
   * after it.
   */
  #collect(): Promise<void> {
    if (this.#round !== undefined) {
      this.#again = true;
      return this.#round;
    }
    this.#round = this.#rounds().finally(() => {
      this.#round = undefined;
      if (this.#stopped || this.#deps.roster.consent === undefined) return;
      this.#timer?.();
      this.#timer = this.#deps.clock.after(RETRY_MS, () => this.#resume());
    });
    return this.#round;
  }

  async #rounds(): Promise<void> {
    do {
      this.#again = false;
      try {
        await this.#requestAll();
      } catch (thrown) {
        const error = toBzzzError(thrown).toShape();
        this.#deps.log.error({ error }, 'failed to complete the roster recovery; retrying');
      }
    } while (this.#again && !this.#stopped);
  }

  async #requestAll(): Promise<void> {
    const { roster, direct } = this.#deps;
    if (await this.#finish()) return;
    const { consent } = roster;
    if (consent === undefined) return;
    const live = new Set(direct.connected());
    const others = consent.voters.filter((voter) => voter !== roster.self && live.has(voter));
    await Promise.all(others.map((voter) => this.#request(voter, consent)));
    await this.#finish();
  }

  async #request(voter: PeerId, consent: Consent): Promise<void> {
    const { direct, log } = this.#deps;
    try {
      const signatures = [...this.#signaturesFor(consent).values()];
      const { voters, prev, without = [] } = consent;
      const exclusions = without.length === 0 ? {} : { without };
      const request = { v: 1, voters, prev, signatures, ...exclusions } as const;
      const response = await recoverRpc.call(direct, voter, request, REQUEST_TIMEOUT_MS);
      this.#addSignatures(consent, response.signatures);
    } catch (thrown) {
      const error = toBzzzError(thrown).toShape();
      log.info({ voter, error }, 'a new voter has not signed the recovery yet');
    }
  }

  /** Appends the entry if every new voter has signed. @throws DISK_FAILED. */
  async #finish(): Promise<boolean> {
    const { roster } = this.#deps;
    const { consent } = roster;
    if (consent === undefined) return false;
    const known = this.#signaturesFor(consent);
    if (this.#isWaiting() || consent.voters.some((voter) => !known.has(voter))) return false;
    const body = entryBodyOf(roster.chain, consent);
    const { clusterId } = roster.view;
    const entry = assembleEntry(clusterId, body, body.term, [...known.values()]);
    await roster.extend([entry.bytes]);
    return true;
  }

  // -- signatures

  /** Returns the signatures collected for a consent, including this node's if it is a new voter. */
  #signaturesFor(consent: Consent): ReadonlyMap<PeerId, Uint8Array> {
    const { roster, signer } = this.#deps;
    const key = `${toHex(consent.prev)} ${argumentsOf(consent)}`;
    if (this.#signaturesKey !== key) {
      this.#signaturesKey = key;
      this.#signatures = new Map();
      this.#askers = new Set();
    }
    const maySign = consent.voters.includes(roster.self) && !this.#isWaiting();
    if (maySign && !this.#signatures.has(roster.self)) {
      // The signature need not be stored: it can be recreated from the consent on disk.
      const body = entryBodyOf(roster.chain, consent);
      const own = signBody(roster.view.clusterId, signer, body, body.term);
      this.#signatures.set(roster.self, own);
    }
    return this.#signatures;
  }

  /** Verifies and keeps signatures from other hosts. @throws BAD_MESSAGE. */
  #addSignatures(consent: Consent, signatures: readonly Uint8Array[]): void {
    const { roster } = this.#deps;
    // The roster may have changed while the response was in flight.
    if (roster.consent !== consent) return;
    this.#signaturesFor(consent);
    const body = entryBodyOf(roster.chain, consent);
    for (const bytes of signatures) {
      const by = openSignature(roster.view.clusterId, body, body.term, bytes);
      if (consent.voters.includes(by)) this.#signatures.set(by, bytes);
    }
  }

  // -- serving other hosts

  /** @throws RECOVERY_UNCONFIRMED unless the local operator gave the same consent; CONFLICT. */
  async #serve(
    from: PeerId,
    request: Consent,
    signatures: readonly Uint8Array[],
  ): Promise<readonly Uint8Array[]> {
    const { roster, log } = this.#deps;

    const done = recoveryAfter(roster.chain, request);
    if (done !== undefined) return done;
    const { consent, view } = roster;
    if (!equalBytes(request.prev, view.head)) {
      throw new BzzzError('CONFLICT', `${roster.self} has a different roster`, {
        why: `its roster is at epoch ${view.epoch}`,
        hint: 'if this persists, compare the output of `bzzz roster` on both hosts',
      });
    }
    if (consent === undefined || argumentsOf(consent) !== argumentsOf(request)) {
      const fromEpoch = (request.without ?? consent?.without) && view.epoch;
      const command = recoverCommand({ ...request, fromEpoch });
      const hint = `to accept the recovery, run \`${command}\` on this host`;
      log.warn(
        { from, voters: request.voters, hint },
        'another host requested a recovery that has not been confirmed on this host',
      );
      throw new BzzzError('RECOVERY_UNCONFIRMED', `${roster.self} has not confirmed the recovery`, {
        why:
          consent === undefined
            ? 'no recovery has been confirmed on that host'
            : `that host confirmed a different set of voters: ${argumentsOf(consent)}`,
        hint: `run \`${command}\` on that host`,
      });
    }
    this.#addSignatures(consent, signatures);
    this.#askers.add(from);
    const hasAsked = (voter: PeerId): boolean => voter === roster.self || this.#askers.has(voter);
    if (this.#isWaiting() && consent.voters.every(hasAsked)) {
      await roster.markRestoreReady();
      this.#resume();
    }
    const known = [...this.#signaturesFor(consent).values()];
    if (await this.#finish())
      log.info({ from }, 'received the last signature required for the recovery');
    return known;
  }

  #isWaiting(): boolean {
    return this.#deps.roster.chain.rollback?.restore === 'waiting';
  }

  #resume(): void {
    if (this.#stopped || this.#deps.roster.consent === undefined) return;
    this.#timer?.();
    void this.#collect();
  }

  #hasQuorum(): boolean {
    const { roster, direct } = this.#deps;
    const live = new Set([roster.self, ...direct.connected()]);
    return hasMajority(roster.view.voters, live);
  }
}

/** The arguments on which the operators must agree, besides the head. */
const argumentsOf = ({ voters, without = [] }: Consent): string =>
  without.length === 0 ? voters.join() : `${voters.join()} without ${without.join()}`;

/**
 * Returns the body of the recovery entry that `consent` describes, as the next entry of `chain`.
 */
function entryBodyOf(chain: Chain, consent: Consent): EntryBody {
  const time = chain.links.at(-1)?.entry.body.time ?? 0;
  return recoveryBody(chain.view, time, consent.voters);
}

/** Returns the signatures of the requested recovery if the chain already contains it. */
function recoveryAfter(chain: Chain, request: Consent): readonly Uint8Array[] | undefined {
  const epoch = chain.view.recoveries.find((at) => {
    const prev = hashAt(chain, at - 1);
    return prev !== undefined && equalBytes(prev, request.prev);
  });
  const entry = epoch === undefined ? undefined : chain.links[epoch - 1]?.entry;
  return entry !== undefined && isConsented(request, entry.body) ? entry.signatures : undefined;
}
