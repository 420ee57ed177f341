/**
 * The state of the roster simulator: two honest holders with a chain each, a faulty voter, a stolen
 * holder and the faulty voter's own hosts. There is no network or election. Honest voters sign any
 * valid change, as they do in the daemon.
 */
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { type Chain, createChain, extendChain } from '../../../src/roster/chain.ts';
import type { Change, EntryBody } from '../../../src/roster/entry.ts';
import { createGenesis } from '../../../src/roster/genesis.ts';
import { ada, ben, cyd, dov, entryAfter, eve, fay, NAMES } from '../../roster/support.ts';
import type { Rng } from '../random.ts';

export const [FAULTY, STOLEN] = [cyd, dov];
export const HONEST = [ada, ben];
export const PUPPETS = [eve, fay];
export const HOLDERS = [...HONEST, FAULTY, STOLEN];
export const ALL = [...HOLDERS, ...PUPPETS];

export const ids = (hosts: readonly Signer[]): PeerId[] => hosts.map(({ peerId }) => peerId).sort();
export const isHonest = (peer: PeerId): boolean => ids(HONEST).includes(peer);
export const nameOf = (peer: string): string =>
  NAMES[ALL.findIndex(({ peerId }) => peerId === peer)] ?? peer;

export interface Host {
  readonly id: PeerId;
  chain: Chain;
}

/** Returns the error if the code under test refuses. */
export function attempt<T>(work: () => T): T | BzzzError {
  try {
    return work();
  } catch (error) {
    if (error instanceof BzzzError) return error;
    throw error;
  }
}

export class World {
  readonly rng: Rng;
  readonly hosts: readonly [Host, Host];
  readonly lines: string[] = [];
  readonly stats = { rollbacks: 0, forks: 0, repetitions: 0 };

  constructor(rng: Rng) {
    this.rng = rng;
    const founder = rng.pick([ada, FAULTY]).peerId;
    const salt = new Uint8Array(16);
    const chain = createChain(
      createGenesis({ name: 'lab', salt, founder, founderName: nameOf(founder) }),
    );
    this.hosts = [
      { id: ada.peerId, chain },
      { id: ben.peerId, chain },
    ];
  }

  /** Appends a change on the given hosts, where it is valid. */
  append(change: Change, body: Partial<EntryBody> = {}, to: readonly Host[] = this.hosts): void {
    for (const [chain, hosts] of Map.groupBy(to, (host) => host.chain)) {
      const next = attempt(() => extendChain(chain, [entryAfter(chain, change, { body })]).chain);
      if (next instanceof BzzzError) continue;
      for (const host of hosts) host.chain = next;
      const { epoch, term } = next.view;
      this.say(`${hosts.map(({ id }) => id)}: epoch ${epoch}, term ${term}`, change);
    }
  }

  say(text: string, data: object): void {
    this.lines.push(`${text} ${JSON.stringify(data)}`.replaceAll(/12D3\w+/g, nameOf));
  }
}
