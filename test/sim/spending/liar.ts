/**
 * A 2-of-3 key whose first holder lies. It counts nothing, and talks to one honest holder at a time, so
 * that neither learns of the payments that the other signs. It also lies about its ledger, gives its
 * lock to everybody, and takes the others' locks.
 */
import type { KeyId, PeerId } from '../../../src/base/brands.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import { type ReadResponse, readRpc, writeRpc } from '../../../src/mpc/spending/wire.ts';
import type { Outgoing } from '../sessions/cluster.ts';
import type { Host } from '../sessions/host.ts';
import type { Sent } from '../sessions/network.ts';
import type { Process } from '../sessions/process.ts';
import { skip, World } from './world.ts';

type Entries = ReadResponse['entries'];

/** A victim changes after a random time with this mean. */
const TURN_MS = 400;

export class LyingWorld extends World {
  /** The only holder to which the liar proposes now. Before the attack, it behaves. */
  #victim: PeerId | undefined;
  readonly #lie = this.rng.pick(['hide', 'shrink', 'invent'] as const);

  constructor(seed: number, trace: boolean) {
    super(seed, trace, { hosts: 3, holders: 3, threshold: 2, gossip: 0 });
  }

  override get liar(): Host | undefined {
    return this.list[0];
  }

  /** Starts to lie, and changes victims for `ms`. */
  attack(keyId: KeyId, ms: number): void {
    const { rng, list } = this;
    const hogsLocks = rng.chance(0.3);
    for (let at = 0, turn = 0; at < ms; at += rng.exponential(TURN_MS)) {
      const victim = (list[1 + (turn++ % 2)] as Host).id;
      this.at(at, () => {
        this.#victim = victim;
        // A failed attack is of no interest.
        this.#meddle(keyId, victim, hogsLocks).catch(() => {});
      });
    }
  }

  /** Writes false versions of a holder's entries back to it, and never releases its lock. */
  async #meddle(keyId: KeyId, victim: PeerId, lock: boolean): Promise<void> {
    const direct = this.liar?.process?.endpoint.direct;
    if (direct === undefined) return;
    const ledger = { keyId, kind: 'totals' } as const;
    const cursor = { log: '', position: 0 };
    const { entries } = await readRpc.call(direct, victim, { ...ledger, cursor, lock });
    await writeRpc.call(direct, victim, { ...ledger, entries: this.#falsify(entries), token: 'x' });
  }

  #falsify(entries: Entries): Entries {
    if (this.#lie === 'hide') return [];
    if (this.#lie === 'shrink') return entries.map(([account, id]) => [account, id, '1', 1]);
    return entries
      .slice(0, 2)
      .map(([account, , amount, ms]) => [account, `${this.unique()}`, amount, ms]);
  }

  override depsOf({ host }: Process, deps: PartyServiceDeps): PartyServiceDeps {
    if (host !== this.liar) return deps;
    const { direct } = deps;
    const connected = () => direct.connected().filter((peer) => peer === (this.#victim ?? peer));
    return { ...deps, direct: { ...direct, connected } };
  }

  override tamper({ host }: Process, to: PeerId, topic: string, body: Uint8Array): Outgoing {
    const isHidden = host === this.liar && topic === TOPICS.propose && to !== (this.#victim ?? to);
    return { body: isHidden ? undefined : body };
  }

  override async deliver(target: Process, frame: Sent): Promise<Uint8Array | undefined> {
    if (target.host !== this.liar || !this.#victim) return super.deliver(target, frame);
    skip(target, 'charge');
    if (frame.topic === writeRpc.topic) {
      await super.deliver(target, frame);
      return writeRpc.response.encode({ wasLocked: true });
    }
    if (frame.topic !== readRpc.topic) return super.deliver(target, frame);
    const body = readRpc.request.encode({ ...readRpc.request.decode(frame.body), lock: false });
    const bytes = await super.deliver(target, { ...frame, body });
    const truth = readRpc.response.decode(bytes ?? new Uint8Array());
    return readRpc.response.encode({ ...truth, entries: this.#falsify(truth.entries), token: 'x' });
  }
}
