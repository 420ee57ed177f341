/**
 * What the honest hosts of a hardened cluster do beside their election machines. This is a synchronous
 * model of src/roster/endorsements.ts: it collects endorsements, proposes approved and planned changes,
 * and ignores a voter that does not commit its own removal. The real `mayEndorse`, `wouldPlan` and
 * `quorumFor` make the decisions.
 */
import type { PeerId } from '../../../src/base/brands.ts';
import { wouldPlan } from '../../../src/node/leader-tasks/voters.ts';
import { type Proposal, quorumFor } from '../../../src/roster/endorsement.ts';
import {
  type Approval,
  approvalOfJoin,
  isInForce,
  isRequested,
  isSameSubject,
  mayEndorse,
} from '../../../src/roster/endorsement-rules.ts';
import type { Change } from '../../../src/roster/entry.ts';
import type { JoinRequest } from '../../../src/roster/join-wire.ts';
import type { SimNode } from '../node.ts';
import { CLUSTER_ID, changeText, type Link, majorityOf } from '../toy.ts';
import type { World } from '../world.ts';
import { type Cast, endorsementBy } from './cast.ts';
import type { Judge } from './judge.ts';

export type HostChange = Extract<Change, { peer: PeerId }>;

export interface Request extends Proposal {
  readonly join?: JoinRequest | undefined;
}

/** How the faulty host takes part in the honest hosts' requests. */
export interface Peer {
  sees(request: Request, endorsement: Uint8Array): void;
  agrees(change: Change): boolean;
}

const NEVER = Number.MAX_SAFE_INTEGER;
/** A voter that is disconnected for this long is lost. It stands for ten minutes. */
const LOST_MS = 1_500;
/** `OUST_MS` of the daemon, in election timeouts. */
const OUST = { after: 2, until: 32 };

export const admission = (peer: PeerId): HostChange => ({
  kind: 'admit',
  peer,
  role: 'persistent',
  noVoter: false,
});

export const removal = (peer: PeerId, reason: 'removed' | 'left' = 'removed'): HostChange => ({
  kind: 'remove',
  peer,
  reason,
});

export const dismisses = (change: Change): change is HostChange =>
  change.kind === 'demote' || (change.kind === 'remove' && change.reason === 'removed');

export class Hosts {
  /** The requests of honest hosts that want to join, with invitations that are not revoked. */
  joins: JoinRequest[] = [];
  faulty: Peer | undefined;
  readonly #world: World;
  readonly #cast: Cast;
  readonly #judge: Judge;
  readonly #approvals = new Map<SimNode, readonly (Approval & { subject: HostChange })[]>();
  readonly #ousted = new Map<SimNode, { peer: PeerId; head: Link; at: number }>();
  /** When each pair of hosts was last seen connected. */
  readonly #seenAt = new Map<string, number>();

  constructor(world: World, cast: Cast, judge: Judge) {
    this.#world = world;
    this.#cast = cast;
    this.#judge = judge;
  }

  /** All hosts, less the faulty one once it is compromised. */
  get honest(): readonly SimNode[] {
    return this.#world.list.filter(({ id }) => id !== this.#cast.faulty || !this.faulty);
  }

  reaches(a: SimNode, b: SimNode | undefined): b is SimNode {
    return (
      b !== undefined && a.runs && b.runs && (a === b || this.#world.net.connects(a.index, b.index))
    );
  }

  // -- operators

  approve(host: SimNode, change: HostChange): void {
    const { head } = host;
    const approval = { subject: change, epoch: head.epoch, head: head.hash, expiresAt: NEVER };
    const others = this.#approvals.get(host)?.filter((one) => !isSameSubject(one.subject, change));
    this.#approvals.set(host, [...(others ?? []), approval]);
    this.#judge.record({ host: host.id, change, at: head, kind: 'approval' });
    this.#world.trace(host, `approves ${changeText(change)}`);
  }

  /** Returns the request with which `peer` uses a new invitation. */
  joinRequest(issuer: PeerId, peer: PeerId): JoinRequest {
    const id = new Uint8Array(16);
    new DataView(id.buffer).setUint32(0, this.#world.unique());
    const terms = { role: 'persistent', noVoter: false, expiresAt: NEVER } as const;
    const token = { v: 1, clusterId: CLUSTER_ID, id, publicKey: id, ...terms } as const;
    const have = this.#world.toy.genesis.epoch;
    return { kind: 'join', token, issuer, peer, have, hardened: true };
  }

  invite(issuer: SimNode, peer: PeerId): void {
    const join = this.joinRequest(issuer.id, peer);
    this.joins.push(join);
    this.#world.trace(issuer, `invites ${peer}`);
    if (!this.honest.includes(issuer)) return;
    const reason = { host: issuer.id, change: admission(peer), at: issuer.head };
    this.#judge.record({ ...reason, kind: 'invitation', invitationId: join.token.id });
  }

  leave(host: SimNode): void {
    const change = removal(host.id, 'left');
    const request = { prev: host.head.hash, change };
    const endorsement = endorsementBy(host.id, request);
    this.#judge.record({ host: host.id, change, at: host.head, kind: 'need' });
    this.faulty?.sees(request, endorsement);
    this.#submit(host, request, [endorsement]);
  }

  /** Withdraws all approvals and revokes all invitations. */
  withdrawAll(): void {
    this.#approvals.clear();
    this.joins = [];
  }

  // -- daemons

  /** Lets each host propose the changes that it is waiting for. */
  tick(): void {
    const { list, now } = this.#world;
    for (const host of this.honest) {
      for (const other of list)
        if (!host.runs || this.reaches(host, other)) this.#seenAt.set(host.id + other.id, now);
      if (!host.runs) continue;
      const { chain, hash: prev } = host.head;
      for (const approval of this.#approvals.get(host) ?? []) {
        const change = approval.subject;
        if (change.kind !== 'admit' && isInForce(chain, approval, 0))
          this.#propose(host, { prev, change });
      }
      if (!host.leads) continue;
      for (const join of this.joins) {
        const request = { prev, change: admission(join.peer), invitationId: join.token.id, join };
        if (isRequested(request, { chain, join, nowMs: 0 })) this.#propose(host, request);
      }
      const planned = list
        .map(
          ({ id: peer }): HostChange => ({
            kind: chain.view.voters.includes(peer) ? 'demote' : 'promote',
            peer,
          }),
        )
        .find((change) => this.#wouldPlan(host, change));
      if (planned) this.#propose(host, { prev, change: planned });
    }
  }

  /** Returns the host's endorsement, if it gives one. */
  ask(host: SimNode, request: Request): Uint8Array | undefined {
    const { chain, membership } = host.head;
    const { change, join } = request;
    if (this.#couldNeed(host, change))
      this.#judge.record({ host: host.id, change, at: host.head, kind: 'need' });
    const approvals = this.#approvals.get(host) ?? [];
    const isWilling =
      quorumFor(membership, change).endorsers.includes(host.id) &&
      mayEndorse(request, {
        self: host.id,
        chain,
        nowMs: 0,
        approvals,
        join,
        tokenStatus: join && this.#tokenStatus(host, join, approvals),
        wouldPlan: (one) => this.#wouldPlan(host, one),
        approvedInvitations: [],
        hasAccessList: () => true,
      });
    if (!isWilling) return undefined;
    const endorsement = endorsementBy(host.id, request);
    this.faulty?.sees(request, endorsement);
    return endorsement;
  }

  /** A faulty inviter confirms every invitation. */
  #tokenStatus(
    host: SimNode,
    join: JoinRequest,
    approvals: readonly Approval[],
  ): 'issued' | 'revoked' | undefined {
    const status = this.joins.includes(join) ? 'issued' : 'revoked';
    if (join.issuer === host.id) return status;
    const issuer = this.#world.list.find(({ id }) => id === join.issuer);
    const asks =
      approvalOfJoin(join, {
        chain: host.head.chain,
        approvals,
        approvedInvitations: [],
        nowMs: 0,
      }) === 'if-open';
    if (!asks || issuer === undefined || !this.reaches(host, issuer)) return undefined;
    return this.honest.includes(issuer) ? status : 'issued';
  }

  /** Whether `host` ignores the election messages of `voter`. */
  ousts(host: SimNode, voter: SimNode): boolean {
    const ousted = this.#ousted.get(host);
    if (ousted?.peer !== voter.id || ousted.head !== host.head) return false;
    const { now, plan, nodes } = this.#world;
    const age = (now - ousted.at) / plan.timing.timeoutMs;
    const { voters } = host.head.facts;
    const others = voters.filter((id) => id !== voter.id && this.reaches(host, nodes.get(id)));
    return age >= OUST.after && age < OUST.until && others.length >= majorityOf(voters.length);
  }

  #propose(host: SimNode, request: Request): void {
    const { change } = request;
    const { endorsers, need } = quorumFor(host.head.membership, change);
    const endorsements: Uint8Array[] = [];
    for (const id of endorsers) {
      const other = this.#world.nodes.get(id);
      if (endorsements.length === need || !this.reaches(host, other)) continue;
      const given = this.honest.includes(other)
        ? this.ask(other, request)
        : this.faulty?.agrees(change) && endorsementBy(id, request);
      if (given) endorsements.push(given);
    }
    if (endorsements.length < need) return;
    if (dismisses(change)) for (const other of this.honest) this.#note(host, other, change.peer);
    this.#submit(host, request, endorsements);
  }

  #note(from: SimNode, host: SimNode, peer: PeerId): void {
    const { now, plan } = this.#world;
    const { timeoutMs } = plan.timing;
    const old = this.#ousted.get(host);
    if (!this.reaches(from, host) || host.head !== from.head) return;
    if (old?.head === host.head && now - old.at < OUST.until * timeoutMs) return;
    this.#ousted.set(host, { peer, head: host.head, at: now });
    this.#world.at(OUST.after * timeoutMs, () => host.feed({ type: 'wake' }));
  }

  #submit(host: SimNode, request: Request, endorsements: readonly Uint8Array[]): void {
    const world = this.#world;
    const { change, invitationId } = request;
    host.feed({ type: 'wake' });
    const leader = world.nodes.get(host.state?.leader?.leader ?? host.id);
    if (!this.reaches(host, leader)) return;
    if (!this.honest.includes(leader) && !this.faulty?.agrees(change)) return;
    const time = world.unique();
    const id = `w${time}`;
    world.checker.requests.submitted(leader, id);
    leader.feed({
      type: 'propose',
      id,
      change,
      endorsements,
      time,
      ...(invitationId && { invitationId }),
    });
    world.at(world.plan.timing.timeoutMs, () => leader.feed({ type: 'abandon', id }));
  }

  #isLost(host: SimNode, peer: PeerId): boolean {
    return this.#world.now - (this.#seenAt.get(host.id + peer) ?? 0) > LOST_MS;
  }

  /** The judge's rule for automatic changes: promote only a connected host, demote only a lost one. */
  #couldNeed(host: SimNode, change: Change): boolean {
    if (!this.#cast.autoPromote) return false;
    if (change.kind === 'demote') return this.#isLost(host, change.peer);
    return change.kind === 'promote' && this.reaches(host, this.#world.nodes.get(change.peer));
  }

  #wouldPlan(host: SimNode, change: Change): boolean {
    if (!this.#cast.autoPromote) return false;
    const { chain } = host.head;
    const others = this.#world.list.filter((other) => other !== host);
    const network = {
      peers: () =>
        others.map((other) => ({
          peerId: other.id,
          connected: this.reaches(host, other),
          fresh: true,
        })),
      announcer: { isReady: () => true },
      presence: { absentMs: (peer: PeerId) => (this.#isLost(host, peer) ? NEVER : 0) },
    };
    const transfer = { isEnabled: true };
    const observed = { roster: { self: host.id, chain, view: chain.view }, network, transfer };
    return wouldPlan(observed as unknown as Parameters<typeof wouldPlan>[0], change);
  }
}
