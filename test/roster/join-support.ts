/** Test hosts that issue invitations, serve membership requests and join. */
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Signer } from '../../src/base/ports.ts';
import { type Invitation, parseInvitation } from '../../src/roster/invitation.ts';
import { InvitationStore } from '../../src/roster/invitation-store.ts';
import { type JoinDeps, MembershipRequests } from '../../src/roster/join.ts';
import { decodeMembershipResponse, encodeJoin } from '../../src/roster/join-wire.ts';
import { type TestClock, testRandom } from '../support/world.ts';
import type { FakeElection } from './certifier.ts';
import { ada, epoch, loggedLines, openNode, type TestNode } from './support.ts';

export const HOUR = 3_600_000;
export const addresses = [`/ip4/127.0.0.1/tcp/4750/p2p/${ada.peerId}`];

export interface Host extends TestNode {
  readonly membership: MembershipRequests;
  readonly invitations: InvitationStore;
  readonly lines: string[];
}

/** Members that call each other directly. Hosts in `cut` do not respond. */
export class Net {
  readonly hosts = new Map<PeerId, Host>();
  readonly cut = new Set<PeerId>();
  /** Hosts that receive forwarded requests but never respond. */
  readonly silent = new Set<PeerId>();
  /** The errors with which the next forwarded requests are rejected. */
  readonly rejections: Error[] = [];
  /** Reject it to tell all hosts that the leader has changed. */
  replaced = Promise.withResolvers<never>();
  /** The members to which requests were forwarded, in order. */
  readonly asked: PeerId[] = [];
  /** Issuers that were asked about an invitation. */
  readonly issuers: PeerId[] = [];
  readonly election: FakeElection | undefined;
  /** Called when a leader wants to transfer its leadership. */
  handOver: () => void = () => {};

  constructor(election?: FakeElection) {
    this.election = election;
  }

  reach(to: PeerId): Host {
    const other = this.hosts.get(to);
    if (other !== undefined && !this.cut.has(to)) return other;
    throw new BzzzError('PEER_UNREACHABLE', `${to} is not connected`);
  }

  async add(signer: Signer, clock?: TestClock, entries?: readonly Uint8Array[]): Promise<Host> {
    const { lines, logger } = loggedLines();
    const node = await openNode(signer, {
      logger,
      ...(clock === undefined ? {} : { clock }),
      ...(entries === undefined ? {} : { entries }),
    });
    const deps = { roster: node.roster, signer, clock: node.clock, log: logger };
    const invitations = new InvitationStore({
      ...deps,
      store: node.store.sub('invitations'),
      random: testRandom(signer.peerId),
    });
    const membership = new MembershipRequests({
      ...deps,
      invitations,
      readAccessList: async () => Uint8Array.of(7),
      forward: async (to, request) => {
        this.asked.push(to);
        if (this.rejections.length > 0) throw this.rejections.shift();
        if (this.silent.has(to)) return new Promise(() => {});
        return this.reach(to).membership.serveForwarded(request, signer.peerId);
      },
      ...this.#electing(signer.peerId),
    });
    this.election?.attach(node.roster);
    const host = { ...node, membership, invitations, lines };
    this.hosts.set(signer.peerId, host);
    return host;
  }

  #electing(self: PeerId): Partial<JoinDeps> {
    const { election } = this;
    if (election === undefined) return {};
    return {
      leader: () => election.leader,
      unlessReplaced: (request) => Promise.race([request, this.replaced.promise]),
      handOver: async () => this.handOver(),
      askIssuer: async (issuer, query) => {
        this.issuers.push(issuer);
        return this.reach(issuer).membership.serveQuery(query, self);
      },
    };
  }
}

export const invite = async (host: Host, extra: object = {}): Promise<Invitation> => {
  const common = { role: 'persistent', noVoter: false, ttlMs: HOUR, hosts: 1 } as const;
  const options = { ...common, addresses, ...extra };
  return parseInvitation((await host.invitations.issue(options)).text);
};

export const buildRequest = (
  invitation: Invitation,
  who: Signer,
  extra: { name?: string } = {},
): Uint8Array => encodeJoin(invitation, who, { have: epoch(0), ...extra });

/** Returns the error code of a refusal, or `ok`. */
export const outcomeOf = (response: Uint8Array): string => {
  const decoded = decodeMembershipResponse(response);
  return decoded.ok ? 'ok' : decoded.error.code;
};

/** Advances the clock until `work` has settled. */
export async function runClock<T>(clock: TestClock, work: Promise<T>): Promise<T> {
  let done = false;
  const watched = work.finally(() => {
    done = true;
  });
  watched.catch(() => {});
  for (let turn = 0; turn < 200 && !done; turn++) {
    for (let i = 0; i < 5; i++) await new Promise<void>((resolve) => setImmediate(resolve));
    if (!done) clock.advance(100);
  }
  return watched;
}
