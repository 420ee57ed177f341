/**
 * A fake election for roster tests: the test chooses the leader, and all voters sign its proposals.
 */
import type { Epoch, PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { type Change, majority } from '../../src/roster/entry.ts';
import { checkChange } from '../../src/roster/membership.ts';
import type { Certifier, RosterService } from '../../src/roster/service.ts';
import { entryAfter, signerOf } from './support.ts';

export class FakeElection {
  leader: PeerId | undefined;
  /** Awaited before each entry is created. */
  before: () => Promise<void> = async () => {};
  /** Runs after an entry is created and before its proposer gets the response. May throw. */
  after: () => Promise<void> = async () => {};
  readonly #rosters = new Map<PeerId, RosterService>();

  /** Adds a node. */
  attach(roster: RosterService): void {
    this.#rosters.set(roster.self, roster);
    roster.useCertifier(this.#certifierOf(roster));
  }

  #certifierOf(roster: RosterService): Certifier {
    const election = this;
    return {
      get isLeader() {
        return election.leader === roster.self;
      },
      propose: (change, invitationId) => election.#propose(change, invitationId),
    };
  }

  /** Proposes against the leader's roster, as `ElectionService` does. */
  async #propose(change: Change, invitationId?: Uint8Array): Promise<Epoch> {
    await this.before();
    const roster = this.leader && this.#rosters.get(this.leader);
    if (!roster) throw new BzzzError('NO_LEADER', 'nobody leads');
    const { chain } = roster;
    checkChange(chain.membership, chain.genesis.policy, change, invitationId);
    const by = chain.view.voters.slice(0, majority(chain.view.voters.length)).map(signerOf);
    const body = invitationId === undefined ? {} : { invitationId };
    const entry = entryAfter(chain, change, { body, by });
    for (const each of this.#rosters.values()) await each.extend([entry.bytes]);
    await this.after();
    return entry.body.epoch;
  }
}
