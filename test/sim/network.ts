/**
 * The election simulator's network. Each direction of a link can be cut, with or without the nodes
 * noticing. Messages sent into a partition may arrive when it heals, as if buffered by the kernel.
 */
import type { PeerId } from '../../src/base/brands.ts';
import type { Message } from '../../src/election/machine/types.ts';
import { LinkModel } from './link-model.ts';
import type { SimNode } from './node.ts';
import type { World } from './world.ts';

interface Held {
  readonly from: PeerId;
  readonly to: PeerId;
  readonly message: Message;
}

/** A delay above this counts as a fault. */
const LATE_MS = 40;

/** Hosts are identified by node index. */
export class Network extends LinkModel<number> {
  /** If true, the next TimeoutNow message is held back until a partition heals. */
  holdTimeoutNow = false;
  /** Selects the `wake` messages to lose. Losing them does not count as a fault. */
  losesWake: (from: SimNode, to: SimNode) => boolean = () => false;
  readonly #world: World;
  readonly #count: number;
  #held: Held[] = [];

  constructor(world: World, count: number) {
    super(world, LATE_MS / 2);
    this.#world = world;
    this.#count = count;
    for (let a = 0; a < count; a++) for (let b = 0; b <= a; b++) this.setOpen(a, b, true);
  }

  /** Whether the stream is open and both directions work. */
  connects(a: number, b: number): boolean {
    return this.passes(a, b) && this.isOpen(a, b);
  }

  /** Sends a message, or drops it if there is no open stream. */
  send(from: PeerId, to: PeerId, message: Message): void {
    const { plan, rng, nodes } = this.#world;
    const source = nodes.get(from);
    const target = nodes.get(to);
    if (source === undefined || target === undefined) return;
    if (!this.isOpen(source.index, target.index)) return;
    if (message.type === 'wake' && this.losesWake(source, target)) return;
    if (this.holdTimeoutNow && message.type === 'stand') {
      this.holdTimeoutNow = false;
      this.#held.push({ from, to, message });
      return;
    }
    if (this.isCut(source.index, target.index)) {
      if (rng.chance(plan.hold)) this.#held.push({ from, to, message });
      return;
    }
    const deliveries = this.deliveries();
    if (deliveries.length === 0) this.#world.checker.disturbPair(source.index, target.index);
    for (const ms of deliveries) this.#carry(source, target, message, ms);
  }

  /** Cuts exactly the directions that the predicate selects, and restores all others. */
  cut(is: (from: number, to: number) => boolean, noticed: boolean): void {
    const { rng, checker } = this.#world;
    for (let a = 0; a < this.#count; a++) {
      for (let b = 0; b < a; b++) {
        const there = is(a, b);
        const back = is(b, a);
        if (there || back || !this.passes(a, b)) checker.disturbPair(a, b);
        this.setCut(a, b, there);
        this.setCut(b, a, back);
        if (!there && !back) this.#join(a, b, rng.between(0, 60));
        else if (noticed) this.disconnect(a, b, true);
      }
    }
  }

  /** Ends all partitions and delivers the held messages late. */
  heal(): void {
    this.cut(() => false, false);
    this.release(2 * LATE_MS);
  }

  /**
   * Delivers the held messages within `ms`, even across a partition that began after they were
   * sent.
   */
  release(ms: number): void {
    const { rng } = this.#world;
    const held = this.#held;
    this.#held = [];
    for (const { from, to, message } of held) {
      const source = this.#world.nodes.get(from);
      const target = this.#world.nodes.get(to);
      if (source !== undefined && target !== undefined) {
        this.#carry(source, target, message, rng.between(0, ms));
      }
    }
  }

  /** Closes a stream. The nodes learn of it soon if `noticed`, and otherwise when it reopens. */
  disconnect(a: number, b: number, noticed: boolean): void {
    if (!this.isOpen(a, b)) return;
    this.setOpen(a, b, false);
    this.#world.checker.disturbPair(a, b);
    if (noticed) this.#notifyLink(a, b, false, this.#world.rng.between(0, 20));
  }

  /** Opens streams from a newly started node to all running nodes. */
  joinAll(a: number): void {
    for (let b = 0; b < this.#count; b++) {
      if (b !== a && this.passes(a, b)) {
        const { plan, rng } = this.#world;
        this.#join(a, b, plan.quick ? rng.between(0, 1) : rng.between(0, 60));
      }
    }
  }

  #join(a: number, b: number, after: number): void {
    if (this.isOpen(a, b)) return;
    this.#world.at(after, () => {
      const { list } = this.#world;
      if (!this.passes(a, b) || this.isOpen(a, b)) return;
      if (list[a]?.up !== true || list[b]?.up !== true) return;
      this.setOpen(a, b, true);
      this.#world.checker.disturbPair(a, b);
      this.#notifyLink(a, b, false, 0);
      this.#notifyLink(a, b, true, 0.1);
      this.#world.syncRosters(a, b, true);
    });
  }

  #notifyLink(a: number, b: number, live: boolean, after: number): void {
    const { list } = this.#world;
    for (const [self, other] of [
      [list[a], list[b]],
      [list[b], list[a]],
    ]) {
      if (self === undefined || other === undefined) continue;
      this.#world.at(after, () => {
        // A node cannot see a stream close across a partition.
        const heard = live || !this.isCut(other.index, self.index);
        if (heard && self.head.facts.members.has(other.id))
          self.feed({ type: 'link', peer: other.id, live });
      });
    }
  }

  #carry(source: SimNode, target: SimNode, message: Message, delay: number): void {
    const world = this.#world;
    if (delay > LATE_MS) world.checker.disturbPair(source.index, target.index);
    world.at(delay, () => {
      if (delay > LATE_MS) world.checker.late(source.index, target.index, message);
      if (!target.up) return;
      if (!this.#admits(source, target) && world.plan.gated) return;
      const arrived = world.intercept(source, target, message);
      if (arrived) target.feed({ type: 'message', from: source.id, message: arrived });
    });
  }

  /**
   * Whether both list each other as members. If not, they sync rosters, which may reveal a removal.
   */
  #admits(source: SimNode, target: SimNode): boolean {
    const known = target.head.facts.members.has(source.id);
    if (known && source.head.facts.members.has(target.id)) return true;
    this.#world.syncRosters(source.index, target.index);
    return false;
  }
}
