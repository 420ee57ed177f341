/**
 * Controls the faulty host, knows every list that was ever signed, and has the SSH keys of an
 * ordinary user and of all removed administrators. If the quorum is 2, it also has the key of one
 * current administrator.
 */
import { createList, encodeSignedList, type SignedList } from '../../../src/access/list.ts';
import { syncRpc } from '../../../src/access/replication/wire.ts';
import { admin, signedBy } from '../../access/support.ts';
import { type Host, succeeds, type World } from './world.ts';

export class Adversary {
  readonly keys = ['user0', 'intruder'];
  readonly known = new Map<string, SignedList>();
  /** Makes the faulty host claim that it has no list. */
  isQuiet = false;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
    if (world.faulty === undefined) return;
    world.faulty.handler = async (_from, body) => {
      const { after, invited } = syncRpc.request.decode(body);
      const parent = this.isQuiet ? undefined : this.known.get(after ?? invited ?? '');
      const lists = parent === undefined ? [] : this.#offer(parent, after === null);
      const head = world.rng.chance(0.3) ? parent : (lists.at(-1) ?? parent);
      return syncRpc.response.encode({
        head: head?.hash ?? null,
        isSuspended: false,
        address: null,
        lists: lists.map(encodeSignedList),
      });
    };
  }

  /** An empty offer confirms whatever list the host has. */
  #offer(parent: SignedList, isInvited: boolean): readonly SignedList[] {
    const { rng } = this.#world;
    if (rng.chance(0.35)) return isInvited ? [parent] : [];
    return [rng.chance(0.3) ? rng.pick([...this.known.values()]) : this.forge(parent)];
  }

  /** Adds the intruder, and disguises that as a removal or a merge. */
  forge(parent: SignedList): SignedList {
    const { rng, stats, hosts } = this.#world;
    stats.attacks++;
    const heads = rng.chance(0.5) ? hosts.flatMap(({ lists }) => lists?.current?.hash ?? []) : [];
    const parents = [...new Set([parent.hash, ...heads])];
    const dropped = parent.list.users.findLast((user) => !user.admin);
    const kept = parent.list.users.filter((user) => user !== dropped && user.name !== 'intruder');
    const list = createList({
      ...parent.list,
      parents,
      serial: parent.list.serial + (parents.length > 1 ? 100 : 1),
      quorum: rng.chance(0.3) ? 1 : parent.list.quorum,
      users: [...kept, admin('intruder')],
    });
    const { signatures } = signedBy(list, ...this.keys);
    const forged = { ...list, signatures: [...signatures, ...signatures] };
    this.known.set(forged.hash, forged);
    return forged;
  }

  /** Sends a forged or an old list to a host's API, where it waits if the host is starting. */
  submit({ lists }: Host, isForged = this.#world.rng.chance(0.7)): void {
    if (lists?.current === undefined) return;
    const old = this.#world.rng.pick([...this.known.values()]);
    void succeeds(lists.submit(isForged ? this.forge(lists.current) : old));
  }
}
