/**
 * A FROST signer that is faulty for only some items of a message, and sends correct shares for the
 * others. ecdsa/observer.ts plays the faulty ECDSA signer.
 */
import type { PeerId, SessionId } from '../../../../src/base/brands.ts';
import { joinParts, partOf } from '../../../../src/mpc/protocols/sign/machine/items.ts';
import {
  type MessageBody,
  type MessageOf,
  signMessage,
} from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { TOPICS, wire } from '../../../../src/mpc/runtime/wire.ts';
import type { Host } from '../host.ts';
import type { Process } from '../process.ts';
import type { World } from '../world.ts';

/** The sessions to which the liar claims to have yielded. They sort before and after all others. */
const RIVALS = ['1'.padStart(64, '0'), 'f'.repeat(64)] as SessionId[];

export class Liar {
  readonly #world: World;
  #hasCorrupted = false;

  constructor(world: World) {
    this.#world = world;
  }

  /** The liar is the second host, because faults restore and clone the first. */
  is({ index }: Host): boolean {
    return this.#world.plan.bursts?.lie !== undefined && index === 1;
  }

  /** S5: only an invalid share is a provable fault. */
  mayBeBlamed(peer: string): boolean {
    return this.#hasCorrupted && this.#world.list.some((host) => host.id === peer && this.is(host));
  }

  /** Returns the frame that replaces a message with shares, or undefined to send the original. */
  onShares(process: Process, to: PeerId, message: MessageOf<'share'>): Uint8Array | undefined {
    const { plan, rng, clusterId, checker, hasItemFaults, items: ledger } = this.#world;
    const { sid, attempt, share } = message;
    const items = ledger.positionsOf(message);
    if (!this.is(process.host) || !hasItemFaults || items.length < 2) return undefined;
    const lie = plan.bursts?.lie;
    const victims = rng.shuffled(items).slice(0, 1 + rng.below(items.length - 1));
    victims.sort((a, b) => a - b);
    checker.stats.lies++;
    this.#world.trace(process.host, `lies (${lie}) about items ${victims} of ${sid.slice(0, 8)}`);
    const seal = (body: MessageBody): Uint8Array =>
      wire.message(sid, signMessage(sid, body, { clusterId, signer: process.host.signer }));
    const sharesOf = (some: readonly number[]): Uint8Array => {
      const parts = some.map((item) => {
        const part = partOf(share, items.indexOf(item), items.length);
        return victims.includes(item) ? part.with(-1, (part.at(-1) ?? 0) ^ 1) : part;
      });
      return seal({ kind: 'share', attempt, items: some, share: joinParts(parts) });
    };
    if (lie === 'corrupt') {
      this.#hasCorrupted = true;
      return sharesOf(items);
    }
    if (lie !== 'omit') {
      const excuse = seal(
        lie === 'refuse'
          ? { kind: 'refuse', items: victims, code: 'REFUSED_BY_POLICY' }
          : { kind: 'superseded', items: victims, by: rng.pick(RIVALS) },
      );
      // The excuse may be lost like any other message.
      process.later(
        0,
        () => void process.deps?.direct.send(to, TOPICS.message, excuse).catch(() => {}),
      );
    }
    return sharesOf(items.filter((item) => !victims.includes(item)));
  }
}
