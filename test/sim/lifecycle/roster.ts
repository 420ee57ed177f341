/**
 * The cluster's roster. Changes go through the real roster chain, but there is no election or
 * replication: a change needs a majority of reachable voters, and all hosts see it at once.
 */
import type { Epoch, PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { type Chain, createChain, extendChain } from '../../../src/roster/chain.ts';
import type { Change } from '../../../src/roster/entry.ts';
import { nextExclusion } from '../../../src/roster/exclusions.ts';
import { checkChange } from '../../../src/roster/membership.ts';
import { chainAt, planRollback } from '../../../src/roster/rollback.ts';
import type { RosterView } from '../../../src/roster/types.ts';
import { entryAfter, genesisOf, recoveryAfter } from '../../roster/support.ts';
import type { Host } from '../sessions/host.ts';
import { ids, names, type World } from './world.ts';

const signers = (hosts: readonly Host[]): readonly Signer[] => hosts.map(({ signer }) => signer);

const admission = ({ id, name }: Host): Change => ({
  kind: 'admit',
  peer: id,
  role: 'persistent',
  noVoter: false,
  name,
});

export class RosterLog {
  view: RosterView;
  readonly #world: World;
  chain: Chain;

  /** All hosts start as members, and the key's first holders as voters. */
  constructor(world: World) {
    const [founder, ...others] = world.list as [Host, ...Host[]];
    this.#world = world;
    this.chain = createChain(genesisOf('lab', founder.signer));
    for (const host of others) {
      this.#append(admission(host));
      if (host.index < world.plan.holders) this.#append({ kind: 'promote', peer: host.id });
    }
    this.view = this.#view();
  }

  hasQuorum(by: Host): boolean {
    const voters = this.#world.hostsOf(this.view.voters);
    return 2 * voters.filter((voter) => this.#world.reaches(by, voter)).length > voters.length;
  }

  remove(by: Host, host: Host): boolean {
    return this.#propose(by, `roster remove ${host.name}`, {
      kind: 'remove',
      peer: host.id,
      reason: 'removed',
    });
  }

  invite(by: Host, host: Host): boolean {
    return this.#propose(by, `invite ${host.name}`, admission(host));
  }

  removedAt(peer: PeerId): Epoch | undefined {
    return this.chain.membership.removed.get(peer);
  }

  /** Runs `roster recover` on every honest host. */
  recover(voters: readonly Host[]): boolean {
    return this.#run(`roster recover --voters ${names(voters)}`, () =>
      this.#recover(this.chain, voters),
    );
  }

  /**
   * Runs `roster recover --from-epoch` on every honest host. The operators keep the honest members of
   * that epoch, and exclude the faulty ones.
   */
  rollBack(by: Host, fromEpoch: number): boolean {
    const world = this.#world;
    const { members } = chainAt(this.chain, fromEpoch).view;
    const kept = world.honest.filter(({ id }) => members.has(id));
    const voters = kept.filter(({ up }) => up).slice(0, this.chain.genesis.policy.maxVoters);
    const request = {
      fromEpoch,
      voters: ids(voters),
      readmit: ids(kept),
      without: ids(world.adversary.hosts),
    };
    return this.#run(`roster recover --voters ${names(voters)} --from-epoch ${fromEpoch}`, () => {
      this.#recover(planRollback(this.chain, by.id, request).chain, voters);
      for (;;) {
        const next = nextExclusion(this.chain.membership, this.chain.rollback);
        if (next === undefined) return;
        this.#append(next.change);
      }
    });
  }

  #recover(base: Chain, voters: readonly Host[]): void {
    this.chain = extendChain(base, [recoveryAfter(base, signers(voters))], () => true).chain;
    this.#world.stats['roster recoveries']++;
  }

  #propose(by: Host, command: string, change: Change): boolean {
    return this.#run(`${by.name}: ${command}`, () => {
      if (!this.hasQuorum(by)) throw new BzzzError('NO_LEADER', 'too few voters are online');
      checkChange(this.chain.membership, this.chain.genesis.policy, change, undefined);
      this.#append(change);
    });
  }

  /** Returns false if the command is refused. */
  #run(command: string, change: () => void): boolean {
    const world = this.#world;
    try {
      change();
    } catch (error) {
      if (!(error instanceof BzzzError)) throw error;
      world.say(`${command} -> ${error.code}: ${error.message}`);
      return false;
    }
    world.say(`${command} -> ok`);
    this.view = this.#view();
    world.reconnect();
    return true;
  }

  #append(change: Change): void {
    const by = signers(this.#world.hostsOf(this.chain.view.voters));
    this.chain = extendChain(this.chain, [entryAfter(this.chain, change, { by })]).chain;
  }

  #view(): RosterView {
    return { ...this.chain.view, clusterId: this.#world.clusterId };
  }
}
