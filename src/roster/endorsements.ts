/**
 * Collects and gives endorsements (endorsement.ts), and stores the
 * approvals of this host's operator.
 *
 * The host that proposes a change asks the endorsers first. It then tells all members what it has
 * collected, so that they can report a change that waits. While its operator's approval is in force,
 * a host proposes that change repeatedly. Nothing is queued at the leader, where a waiting change
 * would block all others.
 * @module
 */
import { z } from 'zod';
import { BoundedMap } from '../base/bounded-map.ts';
import type { Epoch, PeerId } from '../base/brands.ts';
import { equalBytes, toHex } from '../base/bytes.ts';
import { CALLER_PATTERN } from '../base/caller-text.ts';
import { field, wireObject } from '../base/codec.ts';
import { BzzzError, type ErrorCode, errorText, toBzzzError } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Cancel, Direct, Env, KeyValue, Signer } from '../base/ports.ts';
import { messageCodec, rpc } from '../base/rpc.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { Task, Timer } from '../base/task.ts';
import {
  endorsersOf,
  needsEndorsements,
  openEndorsement,
  type Proposal,
  quorumFor,
  requireHardened,
  signEndorsement,
} from './endorsement.ts';
import {
  APPROVAL_MS,
  type Approval,
  approvalOfJoin,
  hasGenuineAnchors,
  type InvitationApproval,
  isInForce,
  isRequested,
  isSameSubject,
  type JoinTerms,
  mayEndorse,
  peerOf,
  predatesRecovery,
  type Subject,
} from './endorsement-rules.ts';
import {
  type Change,
  changeSchema,
  endorsementSchema,
  endorsementsSchema,
  majority,
} from './entry.ts';
import { blockedMembers } from './exclusions.ts';
import { rosterField } from './fields.ts';
import { InvitationApprovals } from './invitation-approvals.ts';
import type { InvitationStore } from './invitation-store.ts';
import { decodeReply, encodeQuery, type TokenStatus } from './invitation-wire.ts';
import { INVITATION_TOPIC } from './join.ts';
import { decodeMembershipRequest, type JoinRequest, type RecoveryKeyText } from './join-wire.ts';
import { checkChange } from './membership.ts';
import {
  approvalRequired,
  type ChangeOrigin,
  type PendingChange,
  termsText,
} from './pending-change.ts';
import type { Evidence, RosterService } from './service.ts';
import { ROLES, type Role } from './types.ts';

const MESSAGE_BYTES = 16_384;

const callerSchema = z.string().regex(CALLER_PATTERN);

const requestSchema = wireObject({
  v: z.literal(1),
  prev: rosterField.hash,
  change: changeSchema,
  invitationId: rosterField.invitationId.exactOptional(),
  join: field.bytesUpTo(MESSAGE_BYTES / 2).exactOptional(),
  endorsements: endorsementsSchema.exactOptional(),
  approval: wireObject({ by: callerSchema.exactOptional(), remainingMs: z.int().min(0) })
    .nullable()
    .exactOptional(),
});

interface Request extends Proposal {
  readonly v: 1;
  /** The request of the peer to admit. */
  readonly join?: Uint8Array;
  /** Those that the sender has collected. */
  readonly endorsements?: readonly Uint8Array[];
  /**
   * The approval of the sender's operator, or null if there is none. It is unsigned, and only for
   * display. It comes only with `endorsements`.
   */
  readonly approval?: { readonly by?: string; readonly remainingMs: number } | null;
}

export const endorseRpc = rpc(
  'roster/endorse',
  messageCodec<Request>('endorsement request', requestSchema, MESSAGE_BYTES),
  messageCodec<{ readonly v: 1; readonly endorsement: Uint8Array | null }>(
    'endorsement response',
    wireObject({ v: z.literal(1), endorsement: endorsementSchema.nullable() }),
    1_024,
  ),
);

const MAX_APPROVALS = 64;
const APPROVALS_KEY = 'approvals';
const approvalsCodec = messageCodec<readonly Approval[]>(
  'roster approvals',
  z.array(
    z.object({
      subject: z.union([
        z.object({ kind: z.literal('harden') }),
        z.object({ kind: z.enum(['admit', 'remove', 'promote', 'demote']), peer: field.peerId }),
      ]),
      epoch: field.epoch,
      head: rosterField.hash,
      expiresAt: rosterField.wallMs,
      by: callerSchema.exactOptional(),
      applicant: z
        .object({ name: z.string().exactOptional(), role: z.enum(ROLES) })
        .exactOptional(),
      role: z.enum(ROLES).exactOptional(),
    }),
  ),
  MAX_APPROVALS * 512,
);

/** A joining host waits for 8 s in all, and the request may have been forwarded. */
const ASK_MS = 3_000;
/** An endorser asks the inviter while the proposer waits for `ASK_MS`. */
const ASK_INVITER_MS = 2_000;
/** How often an approved change is proposed. */
const PROPOSE_MS = 10_000;
/** The errors of a change that only waits for another host, or for a leader. */
const WAITING: readonly ErrorCode[] = ['APPROVAL_REQUIRED', 'NO_LEADER', 'BUSY', 'TIMEOUT'];
/** A waiting change is forgotten unless its proposer repeats it within this time. */
const PENDING_MS = 45_000;
/** The most waiting changes that one endorser can cause. An invitation has up to 32 tickets. */
const MAX_PENDING = 40;
/** How many hosts' requests to join are remembered. A flood needs over an hour to evict one. */
const MAX_REMEMBERED = 4_096;
/** An honest leader has this long to commit its own removal, and is then ignored for a while. */
const OUST_MS = { after: 2_000, until: 32_000 };

export interface EndorsementsDeps extends Pick<Env, 'clock' | 'log'> {
  readonly roster: RosterService;
  readonly invitations: Pick<InvitationStore, 'statusOf'>;
  readonly direct: Pick<Direct, 'request' | 'handle' | 'connected'>;
  readonly signer: Signer;
  /** A namespace dedicated to approvals. */
  readonly store: KeyValue;
  /** Whether this host would make that change of voters if it were the leader. */
  readonly wouldPlan: (change: Change) => boolean;
  /** Whether the access list with this hash is this host's, or a predecessor of it. */
  readonly hasAccessList: (hash: string) => boolean;
  readonly wakeElection: () => void;
}

/** A waiting change, with the roster's head and the time when this host last heard of it. */
type Noted = PendingChange & { readonly prev: Uint8Array; readonly at: number };

type Dismissal = Extract<Change, { kind: 'remove' | 'demote' }>;

interface Applicant {
  readonly peerId: PeerId;
  readonly name: string | undefined;
  readonly role: Role;
  /** The recovery key in the host's signed request. */
  readonly recovery: RecoveryKeyText | undefined;
  readonly at: number;
}

/** What a host has asked for since its last admission or denial, with pauses of less than a day. */
interface JoinHistory {
  readonly first: JoinTerms;
  /** A later request that differed from the first. */
  readonly other?: JoinTerms | undefined;
  readonly at: number;
}

export class Endorsements {
  readonly approvedInvitations: InvitationApprovals;
  readonly #deps: EndorsementsDeps;
  readonly #writes = new SerialQueue();
  readonly #task: Task;
  readonly #oustTimer: Timer;
  readonly #joinHistory = new BoundedMap<PeerId, JoinHistory>(MAX_REMEMBERED);
  #approvals: readonly Approval[] = [];
  #pending: readonly Noted[] = [];
  #applicants: readonly Applicant[] = [];
  #ousted: (Dismissal & { readonly prev: Uint8Array; readonly at: number }) | undefined;
  #unsubscribe: Cancel | undefined;

  /** Registers the handler, so create it before the network starts. */
  constructor(deps: EndorsementsDeps) {
    this.#deps = deps;
    this.approvedInvitations = new InvitationApprovals(deps);
    this.#oustTimer = new Timer(deps.clock);
    this.#task = new Task(deps.clock, async ({ wait, signal }) => {
      while (await wait((await this.#proposeApproved(signal)) ? PROPOSE_MS : undefined));
    });
    deps.roster.useCollector((proposal, evidence) => this.#collect(proposal, evidence));
    deps.roster.guardJoinRequests(requireHardened);
    endorseRpc.handle(deps.direct, async (from, request) => ({
      v: 1 as const,
      endorsement: (await this.#serve(from, request)) ?? null,
    }));
  }

  async start(): Promise<void> {
    const { store, roster, log } = this.#deps;
    const stored = await store.get(APPROVALS_KEY);
    try {
      if (stored !== undefined) this.#approvals = approvalsCodec.decode(stored);
    } catch (thrown) {
      log.warn(
        { error: errorText(thrown), hint: CHECK_DISK },
        'skipped corrupt approvals of membership changes',
      );
    }
    await this.approvedInvitations.load();
    this.#unsubscribe = roster.onChange(({ members }) => {
      for (const peer of members.keys()) this.#joinHistory.delete(peer);
      this.#task.wake();
    });
    this.#task.start();
  }

  async stop(): Promise<void> {
    this.#unsubscribe?.();
    this.#oustTimer.clear();
    await this.#task.stop();
  }

  /** The changes that an endorser wants, and that wait for a second one. */
  pending(): readonly Noted[] {
    const { roster, clock } = this.#deps;
    return this.#pending.filter(
      ({ prev, at }) => equalBytes(prev, roster.view.head) && clock.now() - at < PENDING_MS,
    );
  }

  /** The hosts that wait for their admission. Unlike {@link pending}, it outlasts other changes. */
  applicants(): readonly Applicant[] {
    const { roster, clock } = this.#deps;
    return this.#applicants.filter(
      ({ peerId, at }) => !roster.view.members.has(peerId) && clock.now() - at < PENDING_MS,
    );
  }

  /**
   * Records the operator's approval and proposes the change, except for an admission, which the
   * joining host requests. The approval lasts for a day.
   * @param by the caller, whom the other hosts show as the requester.
   * @param role the only role with which the host may be admitted.
   * @returns the epoch of the change, or undefined for an admission.
   * @throws APPROVAL_REQUIRED if it waits for another host; CONFLICT if the joining host has changed
   * its request, or asks for another role; the errors of `RosterService.propose`.
   */
  async approve(subject: Subject, by?: string, role?: Role): Promise<Epoch | undefined> {
    const { roster, clock } = this.#deps;
    const { membership, genesis, view } = roster.chain;
    const change = changeOf(subject);
    if (subject.kind !== 'harden') requireHardened(view);
    checkChange(membership, genesis.policy, change, undefined);
    this.#requireEndorser(quorumFor(membership, change).endorsers);
    const applicant =
      subject.kind === 'admit' ? this.#termsToApprove(subject.peer, role) : undefined;
    const approval = {
      subject,
      ...(applicant && { applicant }),
      ...(role && { role }),
      epoch: view.epoch,
      head: view.head,
      expiresAt: clock.wallMs() + APPROVAL_MS,
      ...(by !== undefined && { by }),
    };
    await this.#update((all) => [
      ...all.filter((one) => !isSameSubject(one.subject, subject)),
      approval,
    ]);
    if (subject.kind === 'admit') return undefined;
    try {
      return (await roster.propose(change)).body.epoch;
    } finally {
      this.#task.wake();
    }
  }

  /** The operator may have reviewed any request of the host, so all of them must agree. */
  #termsToApprove(peer: PeerId, role: Role | undefined): JoinTerms | undefined {
    const { first, other } = this.#historyOf(peer) ?? {};
    const waiting = this.applicants().find(({ peerId }) => peerId === peer);
    const terms = first ?? (waiting && termsOf(waiting));
    if (terms === undefined) return undefined;
    if (other === undefined && (role ?? terms.role) === terms.role) return terms;
    const problem = other ? `and as ${termsText(other)}` : `not with role ${role}`;
    throw new BzzzError(
      'CONFLICT',
      `${peer} has asked to join as ${termsText(terms)}, ${problem}`,
      {
        why: 'unless you invited it again, the new host or its inviter may be compromised',
        hint: `to start over, run \`bzzz roster deny ${peer}\`, and check its next request in \`bzzz roster\``,
      },
    );
  }

  #historyOf(peer: PeerId): JoinHistory | undefined {
    const history = this.#joinHistory.get(peer);
    return history && this.#deps.clock.now() - history.at < APPROVAL_MS ? history : undefined;
  }

  /**
   * Approves every host that joins with another host's invitation, within the given limits.
   * @param id the ID of any of its tickets.
   * @throws REFUSED_BY_POLICY; CONFLICT on the inviter; NOT_FOUND or INVITATION_REVOKED if the inviter
   * says so; the errors of the request to it.
   */
  async approveInvitation(
    id: Uint8Array,
    {
      ttlMs,
      ...limits
    }: Pick<InvitationApproval, 'issuer' | 'role' | 'hosts'> & { readonly ttlMs: number },
  ): Promise<InvitationApproval> {
    const { roster, clock } = this.#deps;
    const { issuer } = limits;
    requireHardened(roster.view);
    this.#requireEndorser(endorsersOf(roster.chain.membership));
    if (issuer === roster.self) {
      throw new BzzzError('CONFLICT', 'a host cannot be the second to approve its own invitation', {
        hint: 'run the command on another persistent host',
      });
    }
    const status = await this.#askInviter(issuer, id);
    if (status === 'revoked')
      throw new BzzzError('INVITATION_REVOKED', 'the invitation was revoked');
    if (status === 'unknown') {
      throw new BzzzError('NOT_FOUND', `invitation ${toHex(id)} not found on ${issuer}`, {
        hint: 'run `bzzz invite ls --full` on the inviting host',
      });
    }
    const { epoch, head } = roster.view;
    const expiresAt = Math.floor(clock.wallMs() + ttlMs);
    const approval = { ...limits, id: toHex(id), epoch, head, expiresAt };
    await this.approvedInvitations.add(approval);
    return approval;
  }

  #requireEndorser(endorsers: readonly PeerId[]): void {
    if (endorsers.includes(this.#deps.roster.self)) return;
    throw new BzzzError('REFUSED_BY_POLICY', 'this host cannot approve changes of the members', {
      why: 'it is not a persistent member, or the last roster recovery did not name it',
      hint: `run the command on one of ${endorsers.join(', ')}`,
    });
  }

  /** The peers whose admission the operator has approved, and that have not joined. */
  approvedPeers(): readonly PeerId[] {
    return this.#inForce().flatMap(({ subject }) => (subject.kind === 'admit' ? subject.peer : []));
  }

  approvalOf(subject: Subject): Approval | undefined {
    return this.#inForce().find((one) => isSameSubject(one.subject, subject));
  }

  isApproved(subject: Subject): boolean {
    return this.approvalOf(subject) !== undefined;
  }

  /**
   * Deletes the operator's approvals for a peer, or for hardening.
   * @returns what they had approved.
   */
  async withdraw(peer: PeerId | undefined): Promise<readonly Subject[]> {
    const withdrawn = this.#inForce().filter(({ subject }) => peerOf(subject) === peer);
    await this.#update((all) => all.filter((one) => !withdrawn.includes(one)));
    if (peer !== undefined) this.#joinHistory.delete(peer);
    const { self } = this.#deps.roster;
    this.#pending = this.#pending.filter(
      ({ change, endorsedBy }) => peerOf(change) !== peer || !endorsedBy.includes(self),
    );
    return withdrawn.map(({ subject }) => subject);
  }

  /**
   * Whether the election must ignore a voter. A compromised leader would otherwise never propose its
   * own removal. This applies only while the other voters can elect a leader without it.
   */
  isOusted(voter: PeerId): boolean {
    const { roster, direct, clock } = this.#deps;
    const ousted = this.#ousted;
    if (ousted?.peer !== voter || !equalBytes(ousted.prev, roster.view.head)) return false;
    const ageMs = clock.now() - ousted.at;
    const { voters } = roster.view;
    const others = [roster.self, ...direct.connected()].filter(
      (peer) => peer !== voter && voters.includes(peer),
    );
    return (
      ageMs >= OUST_MS.after && ageMs < OUST_MS.until && others.length >= majority(voters.length)
    );
  }

  #inForce(): readonly Approval[] {
    const { roster, clock } = this.#deps;
    return this.#approvals.filter((one) => isInForce(roster.chain, one, clock.wallMs()));
  }

  #update(edit: (all: readonly Approval[]) => readonly Approval[]): Promise<void> {
    return this.#writes.run(async () => {
      const next = edit(this.#inForce());
      if (next.length > MAX_APPROVALS) {
        throw new BzzzError('BUSY', `this host already has ${MAX_APPROVALS} open approvals`, {
          hint: 'withdraw some with `bzzz roster deny HOST`, or wait until they expire after a day',
        });
      }
      await this.#deps.store.put(APPROVALS_KEY, approvalsCodec.encode(next), { sync: true });
      this.#approvals = next;
    });
  }

  /** @returns whether there was a change to propose. */
  async #proposeApproved(signal: AbortSignal): Promise<boolean> {
    const { roster, log } = this.#deps;
    const subjects = this.#inForce().flatMap(({ subject }) =>
      subject.kind === 'admit' ? [] : subject,
    );
    for (const subject of subjects) {
      if (signal.aborted) break;
      await roster.propose(changeOf(subject)).catch((thrown: unknown) => {
        const { code, message: error, hint } = toBzzzError(thrown);
        const fields = { ...subject, code, error, hint };
        if (WAITING.includes(code))
          log.debug(fields, 'an approved membership change is still waiting');
        else log.warn(fields, 'failed to make an approved membership change; retrying');
      });
    }
    return subjects.length > 0;
  }

  /** @throws APPROVAL_REQUIRED. */
  async #collect(proposal: Proposal, evidence: Evidence): Promise<readonly Uint8Array[]> {
    const { roster, direct, log } = this.#deps;
    const { membership, view } = roster.chain;
    const { prev, change, invitationId } = proposal;
    const { endorsers, need } = quorumFor(membership, change);
    const request: Request = {
      v: 1,
      prev,
      change,
      ...(invitationId && { invitationId }),
      ...(evidence.request && { join: evidence.request }),
    };
    const signed = new Map<PeerId, Uint8Array>();
    const enough = Promise.withResolvers<void>();
    const add = (endorsement: Uint8Array | null | undefined): void => {
      if (!endorsement || signed.size >= need) return;
      const signer = openEndorsement(view.clusterId, proposal, endorsement);
      if (endorsers.includes(signer)) signed.set(signer, endorsement);
      if (signed.size >= need) enough.resolve();
    };
    const ask = (peer: PeerId, body: Request): Promise<void> =>
      endorseRpc
        .call(direct, peer, body, ASK_MS)
        .then(({ endorsement }) => add(endorsement))
        .catch((thrown) =>
          log.debug({ peer, error: errorText(thrown) }, 'failed to get an endorsement'),
        );
    add(evidence.endorsement);
    add(await this.#serve(roster.self, request));
    const peers = direct.connected();
    const asked = signed.size >= need ? [] : peers.filter((peer) => endorsers.includes(peer));
    await Promise.race([enough.promise, Promise.all(asked.map((peer) => ask(peer, request)))]);
    const [endorsedBy, endorsements] = [[...signed.keys()], [...signed.values()]];
    const isComplete = endorsements.length >= need;
    if (endorsements.length > 0 && (!isComplete || dismisses(change))) {
      const report = { ...request, endorsements, approval: this.#ownApproval(change) };
      await this.#serve(roster.self, report);
      for (const peer of peers) void ask(peer, report);
    }
    if (isComplete) return endorsements;
    const waitingFor = endorsers.filter((peer) => !endorsedBy.includes(peer));
    throw approvalRequired({ change, endorsedBy, waitingFor }, roster.self);
  }

  /**
   * Notes the endorsements in a request, and returns this host's own if it has a reason to give one.
   * @throws BAD_MESSAGE; the errors of an invalid join request.
   */
  async #serve(from: PeerId, request: Request): Promise<Uint8Array | undefined> {
    const { roster, signer, clock, wouldPlan, hasAccessList } = this.#deps;
    const join = this.#joinOf(request);
    const tokenStatus = join && (await this.#tokenStatusOf(join));
    const { chain, self } = roster;
    const { view, membership } = chain;
    if (!needsEndorsements(view, request.change) || !equalBytes(request.prev, view.head))
      return undefined;
    const nowMs = clock.wallMs();
    if (request.change.kind !== 'admit' || isRequested(request, { chain, join, nowMs }))
      this.#note(from, request, join);
    const facts = {
      self,
      chain,
      nowMs,
      approvals: this.#approvals,
      approvedInvitations: this.approvedInvitations.list(),
      join,
      tokenStatus,
      wouldPlan,
      hasAccessList,
    };
    const isEndorser = quorumFor(membership, request.change).endorsers.includes(self);
    return isEndorser && mayEndorse(request, facts)
      ? signEndorsement(view.clusterId, signer, request)
      : undefined;
  }

  /** Returns undefined if this host's endorsement does not depend on it, or if the inviter is silent. */
  async #tokenStatusOf(join: JoinRequest): Promise<TokenStatus | undefined> {
    const { roster, invitations, clock, log } = this.#deps;
    const { issuer, token } = join;
    if (issuer === roster.self) return invitations.statusOf(token.id);
    const facts = {
      chain: roster.chain,
      approvals: this.#approvals,
      approvedInvitations: this.approvedInvitations.list(),
      nowMs: clock.wallMs(),
    };
    if (approvalOfJoin(join, facts) !== 'if-open') return undefined;
    try {
      return await this.#askInviter(issuer, token.id);
    } catch (thrown) {
      log.debug(
        { issuer, error: errorText(thrown) },
        'failed to check an invitation with its issuer',
      );
      return undefined;
    }
  }

  async #askInviter(issuer: PeerId, id: Uint8Array): Promise<TokenStatus> {
    const { direct } = this.#deps;
    return decodeReply(
      await direct.request(issuer, INVITATION_TOPIC, encodeQuery(id), ASK_INVITER_MS),
    );
  }

  #joinOf({ join }: Request): JoinRequest | undefined {
    const request = join && decodeMembershipRequest(this.#deps.roster.view.clusterId, join);
    return request?.kind === 'join' ? request : undefined;
  }

  /** It has a duration instead of a time, because the hosts' clocks may differ. */
  #ownApproval(change: Change): Required<Request>['approval'] {
    const approval = this.#inForce().find(({ subject }) => isSameSubject(subject, change));
    if (approval === undefined) return null;
    const { by, expiresAt } = approval;
    const remainingMs = Math.max(0, Math.round(expiresAt - this.#deps.clock.wallMs()));
    return { ...(by !== undefined && { by }), remainingMs };
  }

  /** Only the endorser can describe its approval. Any member can forward its endorsement. */
  #originOf(from: PeerId, { change, approval }: Request, host: PeerId): ChangeOrigin | undefined {
    if (from !== host) {
      const known = this.pending().find((one) => isSameSubject(one.change, change))?.origin;
      return known?.host === host ? known : undefined;
    }
    if (approval === undefined) return undefined;
    if (approval === null) {
      const { membership, rollback } = this.#deps.roster.chain;
      // A hostile removal must not look like maintenance.
      const isPlausible =
        change.kind === 'promote' ||
        change.kind === 'demote' ||
        (change.kind === 'remove' &&
          blockedMembers(membership, rollback).some(({ peerId }) => peerId === change.peer));
      return isPlausible ? { kind: 'automatic', host } : undefined;
    }
    const expiresAt = this.#deps.clock.wallMs() + Math.min(approval.remainingMs, APPROVAL_MS);
    return { kind: 'approval', host, by: approval.by, expiresAt };
  }

  #note(from: PeerId, request: Request, join: JoinRequest | undefined): void {
    const { roster, clock, wakeElection, hasAccessList } = this.#deps;
    const { membership, view } = roster.chain;
    const { change, prev, endorsements = [] } = request;
    const { endorsers, need } = quorumFor(membership, change);
    const signers = endorsements.map((one) => openEndorsement(view.clusterId, request, one));
    const endorsedBy = endorsers.filter((peer) => signers.includes(peer));
    const [first] = endorsedBy;
    const at = clock.now();
    const others = this.pending().filter((one) => !isSameSubject(one.change, change));
    const facts = { join, chain: roster.chain, hasAccessList };
    const invitation = change.kind === 'admit' && join ? invitationOf(join) : undefined;
    if (change.kind === 'admit' && !hasGenuineAnchors(facts)) {
      // Report it even without an endorsement, because an honest inviter refuses it too.
      if (others.filter(({ isMisled }) => isMisled).length >= MAX_PENDING) return;
      this.#pending = [
        ...others,
        {
          change,
          endorsedBy,
          waitingFor: [],
          isMisled: true,
          predatesRecovery: predatesRecovery(facts),
          origin: invitation,
          prev,
          at,
        },
      ];
      return;
    }
    // A host could otherwise hide its waiting removal by pretending to leave.
    if (first === undefined || need === 1) return;
    if (endorsedBy.length < need) {
      // A host must not pass off the request for its removal as its own.
      if (first === peerOf(change) && others.length < this.pending().length) return;
      if (others.filter((one) => one.endorsedBy.includes(first)).length >= MAX_PENDING) return;
      const waitingFor = endorsers.filter((peer) => peer !== first);
      // Only the inviter knows whether it has revoked the invitation. If another host endorsed the
      // admission, it is that host's request.
      const origin = invitation?.host === first ? invitation : this.#originOf(from, request, first);
      this.#pending = [...others, { change, endorsedBy, waitingFor, origin, prev, at }];
      if (change.kind !== 'admit') return;
      const { peer: peerId, name, role } = change;
      this.#applicants = [
        ...this.applicants().filter((one) => one.peerId !== peerId),
        { peerId, name, role, recovery: join?.recovery, at },
      ];
      const terms = termsOf(change);
      const history = this.#historyOf(peerId) ?? { first: terms };
      const isChanged = history.first.name !== name || history.first.role !== role;
      this.#joinHistory.set(peerId, { ...history, ...(isChanged && { other: terms }), at });
    } else if (dismisses(change)) {
      const old = this.#ousted;
      // Only one voter is ousted at a time. A leader must not occupy that place by repeating another
      // host's dismissal, which it never commits.
      if (!view.voters.includes(change.peer)) return;
      const takesPriority = old !== undefined && this.#urgency(change) > this.#urgency(old);
      if (old && equalBytes(old.prev, prev) && at - old.at < OUST_MS.until && !takesPriority)
        return;
      this.#ousted = { ...change, prev, at };
      this.#oustTimer.set(OUST_MS.after, () => {
        if (this.isOusted(change.peer)) wakeElection();
      });
    }
  }

  /** An offline voter cannot block anything, and a demotion may have been endorsed automatically. */
  #urgency({ kind, peer }: Dismissal): number {
    if (!this.#deps.direct.connected().includes(peer)) return 0;
    return kind === 'demote' ? 1 : 2;
  }
}

const termsOf = ({ name, role }: { name?: string | undefined; role: Role }): JoinTerms => ({
  ...(name !== undefined && { name }),
  role,
});

const invitationOf = ({ issuer, token }: JoinRequest): ChangeOrigin => ({
  kind: 'invitation',
  host: issuer,
  id: toHex(token.id),
  expiresAt: token.expiresAt,
});

const dismisses = (change: Change): change is Dismissal =>
  change.kind === 'demote' || (change.kind === 'remove' && change.reason === 'removed');

/** For an admission, this is only good for checking that the peer can be admitted. */
function changeOf(subject: Subject): Change {
  if (subject.kind === 'harden') return subject;
  const { kind, peer } = subject;
  if (kind === 'admit') return { kind, peer, role: 'persistent', noVoter: false };
  return kind === 'remove' ? { kind, peer, reason: 'removed' } : { kind, peer };
}
