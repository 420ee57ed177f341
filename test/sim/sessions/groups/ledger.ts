/**
 * Follows each item of the signing sessions through messages, events and audit entries, and checks
 * these properties:
 *
 * - S1: on every host, an item ends with its session at the latest. Its outcome can change only to
 *   `ok`.
 * - S7: a host creates or sends a share only for an item that its policy program and the key's rules
 *   allow, and sends none after refusing the item. It refuses or cancels only the items for which it
 *   has a reason.
 */
import type { SessionId } from '../../../../src/base/brands.ts';
import { equalBytes, sha256, toHex } from '../../../../src/base/bytes.ts';
import { assert } from '../../../../src/base/errors.ts';
import type { PolicyInput } from '../../../../src/mpc/policy/policy-program.ts';
import { isSigning } from '../../../../src/mpc/proposal.ts';
import type { SigningMessage } from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { optionFields, optionsOf } from '../../../../src/mpc/signing-options.ts';
import type { SignProposal } from '../../../../src/mpc/types.ts';
import type { Message } from '../../../../src/threshold/types.ts';
import { type Invariant, Violation } from '../../violation.ts';
import type { Host } from '../host.ts';
import type { Process } from '../process.ts';
import type { ClientRequest } from '../requests.ts';
import type { World } from '../world.ts';
import { MESSAGE_BYTES } from './programs.ts';

type Data = Readonly<Record<string, unknown>>;

export interface Item {
  readonly sid: string;
  readonly position: number;
  /** The message hash and the path, which identify a request to one key. */
  readonly name: string;
  readonly message: Uint8Array;
  /** The outcome that each process has reported. */
  readonly outcomes: Map<Process, string>;
  /** The verdict of each process's policy program. */
  readonly verdicts: Map<Process, boolean>;
  /** The processes that have sent a refusal of the item. */
  readonly refusers: Set<Process>;
  /** The processes that could not store its session. */
  readonly droppedBy: Set<Process>;
  /** The holders that have refused it because of the key's rate limit. */
  readonly rateLimitedBy: Set<string>;
  /** True once its requester has sent a cancellation. */
  isCancelled: boolean;
}

const nameOf = ({ messageHash, path = 'm' }: Data): string => `${messageHash} ${path}`;

const nameOfCall = ({ message = new Uint8Array(), path }: ClientRequest): string =>
  nameOf({ messageHash: toHex(sha256(message)), path });

export const describeItem = ({ sid, position }: Item): string =>
  `item ${position} of session ${sid.slice(0, 8)}`;

export class ItemLedger {
  readonly #world: World;
  readonly #sessions = new Map<string, { proposal: SignProposal; items: readonly Item[] }>();
  /** The verdicts on each session's items, by session and item name. They may precede the session. */
  readonly #verdicts = new Map<string, Map<Process, boolean>>();
  /** The hashes of the messages that each process's policy program has allowed. */
  readonly #allowed = new Map<Process, Set<string>>();
  readonly #joined = new Map<Process, Set<string>>();
  /** The sessions with several items that have had a takeover. */
  readonly #takenOver = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns no items unless some host has joined the session. */
  of(sid: string): readonly Item[] {
    return this.#sessions.get(sid)?.items ?? [];
  }

  /** True if a host without the tag `groups/1` can read the session's proposal. */
  isVersion1(sid: string): boolean {
    return this.#sessions.get(sid)?.proposal.v === 1;
  }

  positionsOf({ sid, items }: { sid: string; items?: readonly number[] }): readonly number[] {
    return items ?? this.of(sid).map(({ position }) => position);
  }

  /** True if a change of the key's rules may forbid the message. */
  mayBeForbidden(message: Uint8Array): boolean {
    return this.#world.plan.bursts?.changesRules === true && message.length > MESSAGE_BYTES;
  }

  /** True if the host has refused the item, or may do so. */
  isRefusedBy(host: Host, { refusers, outcomes, message }: Item): boolean {
    const audited = [...outcomes].flatMap(([one, outcome]) => (outcome === 'refused' ? [one] : []));
    return (
      [...refusers, ...audited].some((process) => process.host.id === host.id) ||
      this.#world.programs.denies(host, message) ||
      this.mayBeForbidden(message)
    );
  }

  onVerdict(process: Process, input: PolicyInput, isAllowed: boolean): void {
    const { sessionId, messageHash } = input;
    this.#verdictsOf(sessionId, nameOf({ ...input })).set(process, isAllowed);
    if (isAllowed) this.#allowed.getOrInsertComputed(process, () => new Set()).add(messageHash);
  }

  /** Called before a process computes a FROST share, even if it never sends it. */
  onSign(process: Process, message: Message): void {
    const { programs, requests } = this.#world;
    if (process.dead || !(message instanceof Uint8Array)) return;
    const text = Buffer.from(message).toString();
    if (programs.runsOn(process.host) && !this.#allowed.get(process)?.has(toHex(sha256(message))))
      this.#fail('S7', process, `signs "${text}" without its program's permission`);
    const [entry] = process.deps?.keyring.list() ?? [];
    if (message.length <= (entry?.key.limits?.messageBytes ?? Number.POSITIVE_INFINITY)) return;
    // New rules do not end a host's own requests.
    const isOwn = requests.some(
      (call) => call.process === process && call.message && equalBytes(call.message, message),
    );
    if (!isOwn) this.#fail('S7', process, `signs "${text}" against the key's rules`);
  }

  /** Checks a message as the process's code has sent it, before any tampering. */
  onMessage(process: Process, message: SigningMessage): void {
    const all = this.of(message.sid);
    const positions = message.kind === 'round' ? [message.item ?? 0] : this.positionsOf(message);
    for (const item of all.filter(({ position }) => positions.includes(position))) {
      if (message.kind === 'refuse') this.#onRefuse(process, item, message.rule);
      else if (message.kind === 'cancel') this.#onCancel(process, item, message.reason);
      else if (message.kind !== 'abort' && message.kind !== 'blame')
        this.#onContribution(process, item, message.kind);
    }
  }

  #onContribution(process: Process, item: Item, kind: string): void {
    const what = `sends a ${kind} for ${describeItem(item)}`;
    if (item.refusers.has(process)) this.#fail('S7', process, `${what}, which it has refused`);
    if (this.#world.programs.runsOn(process.host) && item.verdicts.get(process) !== true)
      this.#fail('S7', process, `${what} without its program's permission`);
  }

  #onRefuse(process: Process, item: Item, rule: string | undefined): void {
    const { liar, programs, checker } = this.#world;
    if (rule !== undefined && !item.refusers.has(process) && this.of(item.sid).length > 1)
      checker.stats.refusedItems++;
    // The liar's code knows nothing of its false refusals, which have no rule.
    if (rule !== undefined || !liar.is(process.host)) item.refusers.add(process);
    const isUnfounded =
      (rule === 'program' && !programs.denies(process.host, item.message)) ||
      (rule === 'size' && !this.mayBeForbidden(item.message));
    if (isUnfounded)
      this.#fail('S7', process, `refuses ${describeItem(item)} for another's fault (${rule})`);
  }

  #onCancel(process: Process, item: Item, reason: string): void {
    item.isCancelled = true;
    if (reason !== 'the client disconnected') return;
    const now = process.clock().now();
    const hasLeft = (call: ClientRequest): boolean =>
      call.process === process &&
      (call.abort.signal.aborted || now >= call.deadline - 1) &&
      nameOfCall(call) === item.name;
    if (!this.#world.requests.some(hasLeft))
      this.#fail('S7', process, `cancels ${describeItem(item)}, whose client still waits`);
  }

  onEvent(process: Process, kind: string, data: Data): void {
    const sid = String(data.sessionId);
    if (data.author !== undefined) return;
    if (kind === 'session.joined') this.#onJoined(process, sid);
    if (data.event === 'driving') this.#onCoordinating(process, sid);
    if (data.event === 'refused' && data.rule === 'rate') {
      for (const position of this.positionsOf({ sid, ...data }))
        this.of(sid)[position]?.rateLimitedBy.add(String(data.peerId));
    }
    if (kind !== 'audit.item') return;
    const item = this.of(sid).find(({ name }) => name === nameOf(data));
    // A host that refuses a whole proposal has not joined, and may refuse it again after a restart.
    if (item === undefined || !this.#joined.get(process)?.has(sid)) return;
    // A host that cannot store a session drops it and refuses the proposal, but may join again.
    if (data.code === 'DISK_FAILED') item.droppedBy.add(process);
    const [before, outcome] = [item.outcomes.get(process), String(data.outcome)];
    if (before !== undefined && outcome !== 'ok' && !item.droppedBy.has(process))
      this.#fail('S1', process, `reports ${describeItem(item)} as ${before}, then as ${outcome}`);
    item.outcomes.set(process, outcome);
  }

  #onJoined(process: Process, sid: string): void {
    const { requests, checker, peaceful } = this.#world;
    const signed = process.deps?.sessions.get(sid as SessionId)?.signed;
    if (signed === undefined || !isSigning(signed)) return;
    this.#joined.getOrInsertComputed(process, () => new Set()).add(sid);
    for (const { outcomes } of this.of(sid)) outcomes.delete(process);
    if (this.#sessions.has(sid)) return;
    const { proposal } = signed;
    const items = proposal.items.map((proposed, position): Item => {
      const { messageHash } = proposed;
      const name = nameOf({
        messageHash: toHex(messageHash),
        ...optionFields(optionsOf(proposed)),
      });
      const message = requests.findLast((call) => nameOfCall(call) === name)?.message;
      assert(message !== undefined, 'a client must have requested the item');
      const verdicts = this.#verdictsOf(sid, name);
      return {
        sid,
        position,
        name,
        message,
        verdicts,
        outcomes: new Map(),
        refusers: new Set(),
        droppedBy: new Set(),
        rateLimitedBy: new Set(),
        isCancelled: false,
      };
    });
    this.#sessions.set(sid, { proposal, items });
    if (items.length === 1) return;
    checker.stats.groupSeeds = 1;
    if (!peaceful) checker.stats.faultyGroupSeeds = 1;
  }

  #onCoordinating({ host }: Process, sid: string): void {
    const { proposal } = this.#sessions.get(sid) ?? {};
    if (proposal === undefined || proposal.items.length === 1 || proposal.proposer === host.id)
      return;
    this.#world.checker.stats.takeovers = this.#takenOver.add(sid).size;
  }

  /** S1: every item has an outcome on the process, except in the sessions that are still open. */
  checkEnded(process: Process, open: readonly string[]): void {
    for (const sid of this.#joined.get(process) ?? []) {
      const items = this.of(sid);
      const item = items.find(({ outcomes }) => !outcomes.has(process));
      if (items.length > 1 && item !== undefined && !open.includes(sid))
        this.#world.checker.fail('S1', `${describeItem(item)} never ends at ${process.host.name}`);
    }
  }

  #verdictsOf(sid: string, name: string): Map<Process, boolean> {
    return this.#verdicts.getOrInsertComputed(`${sid} ${name}`, () => new Map());
  }

  /** Records the violation without throwing it into the code under test. */
  #fail(invariant: Invariant, { host }: Process, what: string): void {
    const at = this.#world.now.toFixed(1);
    this.#world.caught(new Violation(invariant, `${host.name} ${what} (at ${at} ms)`));
  }
}
