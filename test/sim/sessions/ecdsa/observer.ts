/**
 * Watches the ECDSA messages that simulated hosts send. It plays the cheating signer, picks the
 * crash points within the rounds, and checks these properties:
 *
 * - N1: a nonce share appears in only one attempt, and for one item.
 * - N2: a process sends each round of an attempt once for each item.
 * - N4: it sends no round of an attempt that it has aborted.
 * - S5: only the cheater's OT setups are revoked.
 * - OT: no fragment follows a corrupted message (rule 12). After a revocation, the peer gets no
 *   message or offer for a minute (rules 7 to 9). No setup serves two epochs of a key (rule 19).
 */
import type { PeerId, SessionId } from '../../../../src/base/brands.ts';
import { toHex } from '../../../../src/base/bytes.ts';
import { isSigning } from '../../../../src/mpc/proposal.ts';
import {
  type MessageOf,
  type SigningMessage,
  signMessage,
} from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { wire } from '../../../../src/mpc/runtime/wire.ts';
import { type Layout, pack, unpack } from '../../../../src/threshold/dkls/bytes.ts';
import { FRAGMENT, ROUND_1, ROUND_2 } from '../../../../src/threshold/dkls/signer.ts';
import { Violation } from '../../violation.ts';
import type { Host } from '../host.ts';
import type { EcdsaRound } from '../plan.ts';
import type { Process } from '../process.ts';
import type { World } from '../world.ts';

type Watched = MessageOf<'round' | 'fragment'>;

const PENALTY_MS = 60_000;

/** What to do with an outgoing message. */
export interface Verdict {
  /** Undefined if the cheater withholds the message. */
  readonly body: Uint8Array | undefined;
  /** Set if the message belongs to one of the three rounds. */
  readonly round?: EcdsaRound;
}

export class EcdsaObserver {
  readonly #world: World;
  /** The value that was first recorded under each name. */
  readonly #first = new Map<string, string>();
  /** Sender and attempt of each abort. */
  readonly #aborted = new Set<string>();
  /** Receiver, attempt and item of each message that the cheater corrupted detectably. */
  readonly #corrupted = new Set<string>();
  /** When a process revoked its setup with a peer, on its own clock. */
  readonly #revokedAt = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
  }

  /** The cheater is the second host, because faults restore and clone the first. */
  isCheater({ index }: Host): boolean {
    return this.#world.plan.cheat !== undefined && index === 1;
  }

  onWarning(process: Process, message: string, fields: object): void {
    if (!message.includes('violated the ECDSA signing protocol') || !('peer' in fields)) return;
    const { list, checker } = this.#world;
    checker.stats.revocations++;
    this.#revokedAt.set(`${nameOf(process)} ${fields.peer}`, process.clock().now());
    if (list.some((host) => host.id === fields.peer && this.isCheater(host))) return;
    this.#fail('S5', process, 'revoked its OT setup with an honest host');
  }

  onSetup(process: Process, to: PeerId): void {
    this.#checkNotRevoked(process, to);
  }

  onSend(process: Process, to: PeerId, message: SigningMessage, body: Uint8Array): Verdict {
    if (message.kind === 'abort') this.#aborted.add(`${nameOf(process)} ${toHex(message.attempt)}`);
    if (message.kind !== 'round' && message.kind !== 'fragment') return { body };
    const { sid } = message;
    this.#check(process, to, sid, message);
    const round = message.kind === 'round' ? (`round${message.round}` as const) : 'round3';
    const [item = 0] = this.#itemsOf(message);
    const isSpared = this.#world.plan.bursts?.cheatsOnSome === true && item % 2 === 0;
    const cheats = this.isCheater(process.host) && !isSpared && this.#world.rng.chance(0.8);
    return { round, body: cheats ? this.#cheat(process, to, message, round, body) : body };
  }

  #itemsOf(message: Watched): readonly number[] {
    return message.kind === 'round' ? [message.item ?? 0] : this.#world.items.positionsOf(message);
  }

  #check(process: Process, to: PeerId, sid: SessionId, message: Watched): void {
    const attempt = toHex(message.attempt);
    const name = nameOf(process);
    if (message.kind === 'fragment') {
      const runs = this.#itemsOf(message).map((item) => runName(message.attempt, item));
      if (runs.some((run) => this.#corrupted.has(`${process.host.id} ${run}`))) {
        this.#fail('OT', process, 'sent a fragment after a corrupted message');
      }
      return;
    }
    this.#checkNotRevoked(process, to);
    if (this.#aborted.has(`${name} ${attempt}`))
      this.#fail('N4', process, 'continued an attempt that it had aborted');
    const run = runName(message.attempt, message.item);
    if (this.#differs(`${name} ${to} ${run} ${message.round}`, toHex(message.data))) {
      this.#fail('N2', process, `ran round ${message.round} of an attempt twice`);
    }
    if (message.round === 2) {
      const { noncePoint } = unpack(ROUND_2, message.data);
      if (this.#differs(toHex(noncePoint), run)) this.#fail('N1', process, 'reused a nonce');
      return;
    }
    const signed = process.deps?.sessions.get(sid)?.signed;
    if (signed === undefined || !isSigning(signed)) return;
    const { proposal } = signed;
    const setup = toHex(unpack(ROUND_1, message.data).setupId);
    if (this.#differs(`${name} ${setup} ${proposal.keyId}`, `${proposal.keyEpoch}`)) {
      this.#fail('OT', process, 'used one OT setup with the shares of two epochs');
    }
  }

  #checkNotRevoked(process: Process, peer: PeerId): void {
    const at = this.#revokedAt.get(`${nameOf(process)} ${peer}`);
    if (at === undefined || process.clock().now() - at >= PENALTY_MS) return;
    this.#fail('OT', process, 'works with a peer whose setup it has just revoked');
  }

  #cheat(process: Process, to: PeerId, message: Watched, round: EcdsaRound, honest: Uint8Array) {
    const { plan, rng, list, clusterId, peaceful, checker } = this.#world;
    const { sid, attempt } = message;
    const { signer } = process.host;
    const seal = (body: Parameters<typeof signMessage>[1]): Uint8Array => {
      checker.stats.cheats++;
      this.#world.trace(process.host, `cheats (${plan.cheat}) in ${round}`);
      return wire.message(sid, signMessage(sid, body, { clusterId, signer }));
    };
    // Silence costs whole timeouts, so it ends with the other faults. The other cheats continue.
    if (plan.cheat === 'withhold') return peaceful ? honest : undefined;
    if (plan.cheat === 'accuse' && round === 'round3') {
      return seal({ kind: 'abort', attempt, check: 'vole', peer: rng.pick(list).id });
    }
    if (plan.cheat !== round) return honest;
    if (message.kind === 'fragment') {
      return seal({ ...message, share: this.#corrupt(FRAGMENT, message.share).bytes });
    }
    const { bytes, field } = this.#corrupt(message.round === 1 ? ROUND_1 : ROUND_2, message.data);
    // A wrong ψ is detected only when the fragments are combined.
    if (field !== 'maskShift') this.#corrupted.add(`${to} ${runName(attempt, message.item)}`);
    return seal({ ...message, data: bytes });
  }

  /** Flips the last bit of a random field. */
  #corrupt(layout: Layout, message: Uint8Array) {
    const fields = unpack(layout, message);
    const [field, value] = this.#world.rng.pick(
      Object.entries(fields).filter(([, bytes]) => bytes.length > 0),
    );
    const changed = value.with(-1, (value.at(-1) ?? 0) ^ 1);
    return { field, bytes: pack(layout, { ...fields, [field]: changed }) };
  }

  #differs(name: string, value: string): boolean {
    const first = this.#first.get(name) ?? value;
    this.#first.set(name, first);
    return first !== value;
  }

  /** Records the violation without throwing it into the code under test. */
  #fail(invariant: Violation['invariant'], { host }: Process, what: string): void {
    const at = this.#world.now.toFixed(1);
    this.#world.caught(new Violation(invariant, `${host.name} ${what} (at ${at} ms)`));
  }
}

const runName = (attempt: Uint8Array, item = 0): string => `${toHex(attempt)}/${item}`;

const nameOf = ({ host, since }: Process): string => `${host.name}@${since}`;
