/** A test network whose roster changes, and whose hosts can lag behind it. */
import type { PeerId } from '../../../src/base/brands.ts';
import type { Configuration } from '../../../src/roster/quorums.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

export const idOf = ({ signer }: TestHost): PeerId => signer.peerId;

export class ChangingLan extends TestLan {
  readonly log: Configuration[] = [];
  /** The epoch of each host that does not have the newest one. */
  readonly lagging = new Map<PeerId, number>();
  /** The hosts that cannot be reached. */
  readonly down = new Set<PeerId>();

  constructor() {
    super();
    this.roster = (self) => this.log.slice(0, 1 + (this.lagging.get(self) ?? this.log.length));
    this.cut = (from, to) => this.down.has(from) || this.down.has(to);
  }

  /** Starts a cluster whose hosts are all voters. */
  async found(...names: string[]): Promise<TestHost[]> {
    const hosts: TestHost[] = [];
    for (const name of names) hosts.push(await this.add(name));
    this.log.push({ members: hosts.map(idOf), voters: hosts.map(idOf) });
    // Hosts wait for connections during their first seconds.
    this.clock.advance(10_000);
    return hosts;
  }

  get current(): Configuration {
    return this.log.at(-1)!;
  }

  change(kind: 'admit' | 'remove' | 'promote' | 'demote', host: TestHost): void {
    const peer = idOf(host);
    const without = (peers: readonly PeerId[]) => peers.filter((other) => other !== peer);
    const { members, voters } = this.current;
    this.log.push({
      members:
        kind === 'admit' ? [...members, peer] : kind === 'remove' ? without(members) : members,
      voters: kind === 'promote' ? [...voters, peer] : without(voters),
    });
  }

  async admit(name: string, options?: Parameters<TestLan['add']>[1]): Promise<TestHost> {
    const host = await this.add(name, options);
    this.change('admit', host);
    this.clock.advance(10_000);
    return host;
  }

  sync(host: TestHost): Promise<void> {
    return this.runUntilSettled(host.exchange.transfer.sync(new AbortController().signal));
  }

  /** Returns the version's number, or the error's code. */
  write(...args: Parameters<typeof putText>): Promise<number | string> {
    return this.#outcome(putText(...args).then(({ version }) => version.seq));
  }

  /** A consistent read. Returns the latest version's number, 0 if there is none, or the error's code. */
  read({ exchange: { catchUp }, store }: TestHost, at = PAGE): Promise<number | string> {
    const read = async (): Promise<number> => {
      const quorum = await catchUp.forRead(at);
      const latest = await store.latest(parseSeries(at));
      await catchUp.writeBack(at, quorum);
      return latest?.seq ?? 0;
    };
    return this.#outcome(read());
  }

  /** Advances the clock in large steps, because many of these requests end in a timeout. */
  async #outcome(work: Promise<number>): Promise<number | string> {
    let outcome: number | string | undefined;
    void work.catch(({ code, message }) => code ?? message).then((value) => (outcome = value));
    for (let turn = 0; outcome === undefined; turn++) {
      if (turn === 5_000) throw new Error('the request does not end');
      await new Promise(setImmediate);
      if (turn > 20) this.clock.advance(100);
    }
    return outcome;
  }
}
