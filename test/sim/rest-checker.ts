/**
 * The election simulator's checks of a resting election (src/election/machine/rest.ts). It derives
 * from the messages alone when silence begins to count, which checker.ts needs for E4. It also
 * checks these rules after every step, and reports them as `REST`:
 *
 * - `next` and `wake` are sent only by and to nodes with the tag `rest/1`.
 * - A leader rests only if all connected members have the tag, and nothing is pending.
 */
import type { Millis } from '../../src/base/brands.ts';
import { wakeAt } from '../../src/election/machine/machine.ts';
import type {
  ElectionInput,
  ElectionState,
  ElectionStep,
  Message,
} from '../../src/election/machine/types.ts';
import type { SimNode } from './node.ts';
import type { World } from './world.ts';

/** The checker's record of one node. Times are on that node's clock. */
interface RestRecord {
  wokenAt: number;
  /** For a leader: the time that its last heartbeat announced, or 0. */
  announced: number;
  /** The same for each round of idle heartbeats. */
  readonly rounds: Map<number, number>;
}

export class RestChecker {
  /** Receives every message that a machine decides to send. */
  onSend: ((node: SimNode, message: Message) => void) | undefined;
  readonly #world: World;
  readonly #records: readonly RestRecord[];

  constructor(world: World) {
    this.#world = world;
    this.#records = world.plan.peers.map(() => ({
      wokenAt: Number.NEGATIVE_INFINITY,
      announced: 0,
      rounds: new Map(),
    }));
  }

  #record(node: SimNode): RestRecord {
    return this.#records[node.index] as RestRecord;
  }

  /** Returns the time that the leader's last heartbeat announced, or 0 if it was woken since. */
  announced(leader: SimNode): number {
    return this.#record(leader).announced;
  }

  /** Returns the time that the leader announced in a round, or 0. */
  announcedIn(leader: SimNode, round: number): number {
    return this.#record(leader).rounds.get(round) ?? 0;
  }

  /** Checks a step, and returns whether its input must wake the node. */
  stepped(node: SimNode, input: ElectionInput, before: ElectionState, step: ElectionStep): boolean {
    const record = this.#record(node);
    const wakes = isWakeUp(node, input, before);
    // A leader has further reasons to wake up, which still apply just after it is deposed.
    if (wakes || before.role === 'leader') record.wokenAt = node.localNow;
    if (wakes || before.role !== 'leader') record.announced = 0;
    if (before.role !== 'leader' && record.rounds.size > 0) record.rounds.clear();
    for (const effect of step.effects) {
      if (effect.type !== 'send') continue;
      const { to, message } = effect;
      this.onSend?.(node, message);
      if (message.type !== 'wake' && !('next' in message)) continue;
      if (!node.hasTag || !node.rest.supports(to)) {
        this.#fail(`${node.id} sends ${message.type} to ${to}, and one of them lacks the tag`);
      }
      if (message.type === 'beat') this.#sentIdle(node, message, step.state);
    }
    // A sole member has nobody to announce its heartbeats to.
    if (step.state.role === 'leader' && !this.#hasTaggedMember(node)) {
      record.announced = node.localNow + this.#world.plan.timing.timeoutMs + 1;
    }
    return wakes;
  }

  #hasTaggedMember(node: SimNode): boolean {
    const { members } = node.roster.facts;
    return this.#world.list.some(
      (other) => other !== node && other.hasTag && members.has(other.id),
    );
  }

  #sentIdle(node: SimNode, beat: Extract<Message, { type: 'beat' }>, state: ElectionState): void {
    const record = this.#record(node);
    if (record.rounds.has(beat.round)) return;
    record.announced = node.localNow + (beat.next ?? 0) + 0.001;
    record.rounds.set(beat.round, record.announced);
    this.#world.checker.stats.idle++;
    if (!node.rest.allConnected()) this.#fail(`${node.id} rests beside a node without the tag`);
    if (state.role === 'leader' && (state.proposal !== null || state.pendingChanges.length > 0)) {
      this.#fail(`${node.id} rests while a roster change is pending`);
    }
  }

  /**
   * Checks that a leader's message postpones a voter's campaign by at most two election timeouts
   * (E6). Returns the time from which the leader's silence counts.
   */
  heardLeader(node: SimNode, message: Message, { state }: ElectionStep): Millis {
    const { plan, checker } = this.#world;
    const { timeoutMs, staggerMs } = plan.timing;
    const { voters } = node.roster.facts;
    const now = node.localNow;
    const latest = now + 2 * timeoutMs + staggerMs * (voters.length + 1) + 1;
    if (wakeAt(state) > latest && voters.includes(node.id)) {
      checker.fail(
        'E6',
        `${node.id} would wait ${Math.round(wakeAt(state) - now)} ms for its leader`,
      );
    }
    const isNeeded = now - this.#record(node).wokenAt < timeoutMs;
    if (message.type !== 'beat' || !node.hasTag || isNeeded) return now;
    return (now + Math.min(message.next ?? 0, timeoutMs)) as Millis;
  }

  #fail(message: string): never {
    return this.#world.checker.fail('REST', message);
  }
}

function isWakeUp(node: SimNode, input: ElectionInput, before: ElectionState): boolean {
  if (input.type === 'propose' || input.type === 'transfer') return before.role === 'leader';
  if (input.type !== 'message') return input.type === 'wake';
  if (input.message.type !== 'wake' || !node.roster.facts.members.has(input.from)) return false;
  // A leader may ignore a message whose term is far higher than its own.
  return before.role !== 'leader' || input.message.term <= before.hard.term;
}
