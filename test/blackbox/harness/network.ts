/** The network between the machines: namespaces if they are available, and otherwise loopback. */
import { execFileSync } from 'node:child_process';
import { freePort } from '../../support/free-port.ts';
import { Lan, lanMissing } from '../../support/netns.ts';

export interface Place {
  readonly index: number;
  /** The command that runs a program on this machine. */
  readonly prefix: readonly string[];
  readonly listen: string;
}

const UNUSED_MAC = '02:00:00:00:00:01';

export class Network {
  /** Why partitions are impossible, if they are. */
  readonly limitation: string | undefined = lanMissing();
  readonly #lan: Lan | undefined;

  constructor(machines: number) {
    this.#lan = this.limitation === undefined ? new Lan(machines) : undefined;
  }

  async place(index: number): Promise<Place> {
    if (this.#lan) return { index, ...this.#lan.place(index) };
    return { index, prefix: [], listen: `/ip4/127.0.0.1/tcp/${await freePort()}` };
  }

  /**
   * Silently drops the packets in one direction, with a false ARP entry.
   * @returns a function that repairs the link.
   */
  drop(from: Place, to: Place): () => void {
    const lan = this.#lan!;
    const entry = [lan.address(to.index), 'dev', 'eth0'];
    const neighbor = (...args: string[]): void =>
      void execFileSync('ip', ['-n', lan.namespace(from.index), 'neigh', ...args]);
    neighbor('replace', ...entry, 'lladdr', UNUSED_MAC, 'nud', 'permanent');
    return () => neighbor('del', ...entry);
  }

  portOf({ index }: Place): ReturnType<Lan['port']> {
    return this.#lan!.port(index);
  }

  remove(): void {
    this.#lan?.remove();
  }
}
