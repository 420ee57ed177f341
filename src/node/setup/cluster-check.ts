/**
 * Enforces `bzzz join --admin` with the rules in cluster-rules.ts. The host asks for admission only
 * once the cluster has passed. A sole endorser needs no request to admit a host, so the roster also
 * refuses to store this host's admission unless the cluster passes with it.
 *
 * A host that refuses therefore stays a non-member, and nothing else needs to know about the check.
 * No verdict is stored: every start checks again.
 * @module
 */
import { decodeSignedList, type SignedList } from '../../access/list.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { CLUSTER_MISMATCH } from '../../base/hints.ts';
import type { Logger } from '../../base/ports.ts';
import type { JoinVetting, Vetted } from '../../net/members/ports.ts';
import { type Chain, isCheckpointReached } from '../../roster/chain.ts';
import type { Invitation } from '../../roster/invitation.ts';
import type { RosterService } from '../../roster/service.ts';
import { type Administrator, firstAccessList } from '../../storage/pending-setup.ts';
import {
  type Applicant,
  type Difference,
  hostText,
  listDifference,
  NO_ACCESS_LIST,
  NOT_HARDENED,
  rosterDifference,
} from './cluster-rules.ts';

interface Options {
  readonly admins: readonly Administrator[];
  readonly self: Applicant;
  readonly invitation: Pick<Invitation, 'issuer' | 'hardened'>;
}

interface Deps {
  readonly roster: RosterService;
  readonly log: Logger;
  /** The hash of the access list with which this host will start. */
  readonly accessList: () => string | undefined;
  /** Pins the invitation's anchors. Until then, another invitation can replace them. */
  readonly pin: () => Promise<void>;
}

const START_AGAIN =
  'treat the inviting host as compromised: reinstall it, and start again with an empty data directory on this host';

export class ClusterCheck implements JoinVetting {
  readonly #options: Options;
  readonly #deps: Deps;
  readonly #expected: SignedList;
  #isFetchedListValid = false;
  #hasPassed = false;
  #refusal: BzzzError | undefined;

  constructor(options: Options, deps: Deps) {
    this.#options = options;
    this.#deps = deps;
    this.#expected = firstAccessList(options.admins, deps.roster.view.clusterId);
    deps.roster.guardAdmission((chain) => this.#guard(chain));
  }

  /** Why this host refuses the cluster. */
  get refusal(): BzzzError | undefined {
    return this.#refusal;
  }

  /** The list that `init` created is known by its hash, and needs no request. */
  get #isListValid(): boolean {
    return this.#isFetchedListValid || this.#deps.accessList() === this.#expected.hash;
  }

  async vet(peer: Vetted): Promise<'passed' | 'refused' | 'undecided'> {
    if (!this.#hasPassed && this.#refusal === undefined) await this.#check(peer);
    if (this.#refusal !== undefined) return 'refused';
    return this.#hasPassed ? 'passed' : 'undecided';
  }

  async #check(peer: Vetted): Promise<void> {
    const { roster, accessList, pin } = this.#deps;
    const { invitation, self } = this.#options;
    // The stored roster may still have a member that the owners have removed since.
    await peer.syncRoster();
    const hash = accessList();
    if (!invitation.hardened) return this.#refuse(NOT_HARDENED);
    if (hash === undefined) return this.#refuse(NO_ACCESS_LIST);
    if (!this.#isListValid) await this.#checkList(peer, hash);
    if (!this.#isListValid || !roster.checkpointReached) return;
    const difference = rosterDifference(roster.chain, self);
    if (difference !== undefined) return this.#refuse(difference);
    // The exchange above may have brought the admission, which unpins the anchors.
    if (roster.status !== 'member') await pin();
    this.#hasPassed = true;
  }

  /** Only the inviter's answer can fail the check, because any peer could omit the signatures. */
  async #checkList({ peerId, fetchList }: Vetted, hash: string): Promise<void> {
    const isInviter = peerId === this.#options.invitation.issuer;
    let found: SignedList;
    try {
      found = decodeSignedList(await fetchList(hash), this.#expected.list.clusterId);
      if (found.hash !== hash) throw new BzzzError('BAD_MESSAGE', 'received the wrong access list');
    } catch (thrown) {
      if (!isInviter || toBzzzError(thrown).code !== 'BAD_MESSAGE') throw thrown;
      return this.#refuse({
        text: 'its access list is not the one that `bzzz init` creates from --admin, and the inviting host did not send it',
      });
    }
    const difference = listDifference(this.#expected.list, found);
    if (difference === undefined) this.#isFetchedListValid = true;
    else if (isInviter) this.#refuse(difference);
  }

  async #guard(chain: Chain): Promise<void> {
    const { invitation, self } = this.#options;
    const difference = invitation.hardened ? rosterDifference(chain, self) : NOT_HARDENED;
    // Entries before the checkpoint may be another member's forgery.
    if (difference !== undefined && isCheckpointReached(chain)) this.#refuse(difference, chain);
    if (difference !== undefined || this.#refusal !== undefined || !this.#isListValid)
      throw new BzzzError('CONFLICT', 'the joining host has not accepted the cluster');
    await this.#deps.pin();
  }

  #refuse({ text, ifMistaken }: Difference, { view }: Chain = this.#deps.roster.chain): void {
    const { roster, log } = this.#deps;
    const isAdmitted = roster.status === 'member' && roster.checkpointReached;
    if (this.#refusal !== undefined || isAdmitted) return;
    const { issuer } = this.#options.invitation;
    const inviter = hostText(view.members.get(issuer) ?? { peerId: issuer });
    const message = `this host refuses the cluster to which ${inviter} invited it: ${text}`;
    const hint = ifMistaken ? `${ifMistaken}; otherwise ${START_AGAIN}` : START_AGAIN;
    this.#refusal = new BzzzError('NOT_A_MEMBER', message, { why: CLUSTER_MISMATCH, hint });
    log.error({ code: this.#refusal.code, hint }, message);
  }
}
