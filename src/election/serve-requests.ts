/**
 * The server side of requests to the leader: changes to the roster (the cluster's membership log),
 * leadership transfers, step-downs, and requests for a leader certificate (the signed votes that
 * elected a leader). Any member may fetch a certificate or remove itself from the roster. So may
 * it propose an endorsed change. All other requests must come from a voter.
 * @module
 */
import type { Epoch, PeerId, Term } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Direct, DirectHandler } from '../base/ports.ts';
import { entriesFrom } from '../roster/chain.ts';
import type { Change } from '../roster/entry.ts';
import type { RosterService } from '../roster/service.ts';
import type { TermHistory } from './history.ts';
import { LEADER_TOPICS, leaderWire } from './leader-wire.ts';
import type { Leadership, Trigger } from './machine/types.ts';

export interface ServeDeps {
  readonly direct: Pick<Direct, 'handle'>;
  readonly roster: Pick<RosterService, 'view' | 'chain' | 'self'>;
  readonly leader: () => Leadership | undefined;
  readonly certificate: (term: Term) => Uint8Array | undefined;
  readonly history: Pick<TermHistory, 'records'>;
  readonly assertNotOusted: (voter: PeerId) => void;
  readonly propose: (
    change: Change,
    invitationId: Uint8Array | undefined,
    waitMs: number,
    endorsements: readonly Uint8Array[] | undefined,
  ) => Promise<Epoch>;
  readonly transfer: (to: PeerId | undefined, force: boolean) => Promise<void>;
  readonly stepDown: () => Promise<void>;
}

/** Registers the handlers. All but the certificate handler throw NOT_LEADER on a follower. */
export function serveLeaderRequests(deps: ServeDeps): void {
  const { direct, certificate } = deps;
  const asVoter =
    (work: (body: Uint8Array) => Promise<void>): DirectHandler =>
    async (from, body) => {
      const { term } = assertLeading(deps);
      assertVoter(deps, from);
      deps.assertNotOusted(from);
      await work(body);
      return leaderWire.term.encode({ term });
    };
  direct.handle(LEADER_TOPICS.propose, (from, body) => propose(deps, from, body));
  direct.handle(
    LEADER_TOPICS.transfer,
    asVoter((body) => {
      const { to, force } = leaderWire.transfer.decode(body);
      return deps.transfer(to ?? undefined, force);
    }),
  );
  direct.handle(
    LEADER_TOPICS.stepDown,
    asVoter(() => deps.stepDown()),
  );
  direct.handle(LEADER_TOPICS.certificate, async (_from, body) => {
    const { term } = leaderWire.term.decode(body);
    const proof = certificate(term) ?? null;
    return leaderWire.certificate.encode({ certificate: proof, ...triggerField(deps, term) });
  });
}

/**
 * Returns the trigger (the reason) of an election that this node won.
 */
function triggerField({ history, roster }: ServeDeps, term: Term): { readonly trigger?: Trigger } {
  const won = history.records.find(
    (record) => record.term === term && record.leader === roster.self,
  );
  return won === undefined ? {} : { trigger: won.trigger };
}

async function propose(deps: ServeDeps, from: PeerId, body: Uint8Array): Promise<Uint8Array> {
  assertLeading(deps);
  const { change, invitationId, endorsements, have, waitMs } = leaderWire.propose.decode(body);
  const leaves = change.kind === 'remove' && change.peer === from;
  // The election machine verifies the endorsements.
  if (!leaves && endorsements === undefined) assertVoter(deps, from);
  const epoch = await deps.propose(change, invitationId ?? undefined, waitMs, endorsements);
  const entries = have < epoch ? entriesFrom(deps.roster.chain, have + 1) : [];
  return leaderWire.proposed.encode({ epoch, entries });
}

function assertLeading({ leader, roster }: ServeDeps): Leadership {
  const known = leader();
  if (known?.leader === roster.self) return known;
  throw new BzzzError('NOT_LEADER', 'this host is not the leader', {
    why:
      known === undefined
        ? 'no leader is currently known'
        : `the leader of term ${known.term} is ${known.leader}`,
  });
}

function assertVoter({ roster }: ServeDeps, peer: PeerId): void {
  const { voters } = roster.view;
  if (voters.includes(peer)) return;
  throw new BzzzError('NOT_A_VOTER', `${peer} is not a voter`, {
    why: `the voters are ${voters.join(', ')}`,
  });
}
