/**
 * Proposes one CA's revocation lists, with optimistic concurrency: if another host's list comes
 * first, it merges that list and tries again. Requests that wait on one host share a list.
 *
 * A revocation is *confirmed* by a list whose number is at least the revocation's floor
 * (state/list-store.ts) on a quorum of holders. Every list with a higher number then contains it.
 * @module
 */
import { backoff, randomFraction } from '../../base/backoff.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import type { CaState } from '../state/ca-state.ts';
import {
  confirmationQuorum,
  highestNumberAt,
  isDue,
  isLasting,
  listTime,
  nextList,
  nextListTime,
  type SignedList,
} from '../state/revocations.ts';
import { CA_LIMITS, type Serial } from '../types.ts';
import { claimCodec, type SyncResponse } from './messages.ts';
import type { CaDeps, Caller } from './ports.ts';
import type { Replication } from './replication.ts';

const RENEWAL_TIMEOUT_MS = 30_000;
const MAX_WAITING = 1_024;

export interface RevokeRequest {
  readonly serials: readonly Serial[];
  /** Whether the certificates' keys stay usable. */
  readonly isRoutine?: boolean;
  readonly caller: Caller;
  readonly timeoutMs: number;
}

export interface Revoked {
  readonly list: SignedList;
  /** The hosts that have stored the list, including this one. */
  readonly storedOn: readonly PeerId[];
}

const isOutdated = ({ code, details }: BzzzError): boolean =>
  code === 'REFUSED_BY_POLICY' && details?.rule === 'ca-outdated';

export class Publisher {
  readonly #state: CaState;
  readonly #replication: Replication;
  readonly #deps: CaDeps;
  readonly #queue = new SerialQueue();
  readonly #waiting = new Set<RevokeRequest>();

  constructor(state: CaState, replication: Replication, deps: CaDeps) {
    this.#state = state;
    this.#replication = replication;
    this.#deps = deps;
  }

  /** Has a list without new entries signed, if one is due. @throws the errors of signing. */
  async renew(signal: AbortSignal): Promise<void> {
    const { lists } = this.#state;
    await this.#replication.pullLists();
    if (!isDue(lists.state, this.#deps.clock.wallMs())) return;
    await this.#propose({ serials: [], caller: {}, timeoutMs: RENEWAL_TIMEOUT_MS }, 0n, signal);
    const list = lists.state.newest?.encoded;
    if (list) await this.#replication.push({ op: 'add-list', list, serials: [] });
  }

  /**
   * Resolves once the revocation is confirmed. After a failure, it may still take effect.
   * @throws NO_QUORUM, TIMEOUT, BUSY; the errors of signing.
   */
  async revoke(request: RevokeRequest, signal: AbortSignal): Promise<Revoked> {
    if (this.#waiting.size >= MAX_WAITING)
      throw new BzzzError('BUSY', `${MAX_WAITING} revocations are already waiting`);
    const timeout = new AbortController();
    const cancel = this.#deps.clock.after(request.timeoutMs, () => timeout.abort());
    const either = AbortSignal.any([signal, timeout.signal]);
    this.#waiting.add(request);
    try {
      return await unlessAborted(either, this.#revoke(request, either));
    } catch (error) {
      if (!timeout.signal.aborted) throw error;
      throw new BzzzError('TIMEOUT', 'the revocation was not confirmed in time', {
        hint: 'check the holders with `bzzz status`, and run the command again',
      });
    } finally {
      this.#waiting.delete(request);
      cancel();
    }
  }

  async #revoke(request: RevokeRequest, signal: AbortSignal): Promise<Revoked> {
    const { clock, random } = this.#deps;
    let floor = 0n;
    for (let attempt = 1; ; attempt++) {
      const list = await this.#queue.run(() => this.#listWith(request, floor, signal));
      if (list !== undefined) {
        this.#state.lists.pin(list);
        const confirmation = await this.#confirm(list, request, floor === 0n);
        if (confirmation.floor <= list.number) return { list, storedOn: confirmation.storedOn };
        floor = confirmation.floor;
      }
      await pause(clock, randomFraction(random) * backoff(attempt, 20, 1_000), signal);
    }
  }

  /** Finds or makes a list with the serials. Returns undefined if another host came first. */
  async #listWith(
    request: RevokeRequest,
    floor: bigint,
    signal: AbortSignal,
  ): Promise<SignedList | undefined> {
    const suitable = (): SignedList | undefined => {
      const { newest } = this.#state.lists.state;
      const isCurrent =
        newest && newest.number >= floor && newest.until > this.#deps.clock.wallMs();
      return isCurrent && this.#isListed(request) ? newest : undefined;
    };
    signal.throwIfAborted();
    if (!suitable()) await this.#replication.pullLists();
    if (!suitable()) await this.#propose(this.#batch(request), floor, signal);
    return suitable();
  }

  #isListed({ serials }: RevokeRequest): boolean {
    const { lists, key } = this.#state;
    const { newest } = lists.state;
    // Judge the entries at the time that a new list would have. It would renew those that are about
    // to expire, so only the others count as listed.
    const from = nextListTime(lists.state, this.#deps.clock.wallMs());
    return serials.every((serial) => isLasting(newest?.entries.get(serial), key, from));
  }

  /** Adds the same caller's waiting serials, unless a person must sign each request. */
  #batch(request: RevokeRequest): RevokeRequest {
    if (this.#state.key.guard !== undefined) return request;
    const { requestedBy, meta } = request.caller;
    const others = [...this.#waiting]
      .filter(({ caller }) => caller.requestedBy === requestedBy && caller.meta === meta)
      .filter((other) => !other.isRoutine === !request.isRoutine && !this.#isListed(other));
    const all = new Set([request, ...others].flatMap(({ serials }) => serials));
    return { ...request, serials: [...all].slice(0, CA_LIMITS.serialsPerRequest) };
  }

  /** Makes one attempt. Losing to another host's list is not an error. */
  async #propose(
    { serials, isRoutine, caller, timeoutMs }: RevokeRequest,
    above: bigint,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, sign } = this.#deps;
    const { key, format, lists } = this.#state;
    const from = nextListTime(lists.state, clock.wallMs(), above);
    // Lists are backdated, and each is dated at least one second after the previous one. A long
    // burst thus reaches the current time, and must wait, because holders refuse a future date.
    if (from > clock.wallMs()) return pause(clock, 1_000, signal);
    const content = nextList(lists.state, key, from, serials);
    const overtaken = new AbortController();
    const before = lists.state.lists;
    const cancel = this.#state.onChange(() => {
      const added = lists.state.lists.filter((list) => !before.includes(list));
      if (added.every(({ number }) => number === content.number)) return;
      // Continue if the added lists are older and do not change this one. Otherwise a faulty host
      // could withhold old lists, and release one during each attempt to abort it.
      const isOlder = added.every((list) => list.from < from);
      if (!isOlder || nextList(lists.state, key, from, serials).number !== content.number)
        overtaken.abort();
    });
    try {
      const message = format.listMessage(content);
      const claim = claimCodec.encode({
        kind: 'list',
        from,
        serials,
        ...(isRoutine && { isRoutine }),
      });
      const either = AbortSignal.any([signal, overtaken.signal]);
      await sign({ ...caller, key: key.keyId, message, claim, timeoutMs }, either);
    } catch (thrown) {
      if (!overtaken.signal.aborted && !isOutdated(toBzzzError(thrown))) throw thrown;
    } finally {
      cancel();
    }
  }

  /**
   * Sends the list to all hosts, and returns the lowest number that a quorum of holders confirms.
   * @param isFirst whether to use the floors (see list-store.ts) of all holders that responded. A
   * faulty holder in the quorum could report a low floor and hide a later list that lacks the
   * revocation. An honest holder outside the quorum would report that list's number. Later rounds
   * use only the quorum: an honest floor does not rise, and a faulty holder that keeps reporting
   * higher floors then causes only one extra list.
   * @throws NO_QUORUM.
   */
  async #confirm(
    list: SignedList,
    { serials, isRoutine = false }: RevokeRequest,
    isFirst: boolean,
  ): Promise<{ readonly floor: bigint; readonly storedOn: readonly PeerId[] }> {
    const { key } = this.#state;
    const { self, clock } = this.#deps;
    const needed = confirmationQuorum(key);
    const own = await this.#state.confirm(serials, isRoutine);
    const floorsIn = (responses: ReadonlyMap<PeerId, SyncResponse>): bigint[] =>
      [...responses, [self, { floor: own }] as const]
        .flatMap(([peer, { floor }]) =>
          floor !== undefined && isHolder(key, peer) ? [BigInt(floor)] : [],
        )
        .sort((a, b) => Number(a - b));
    const responses = await this.#replication.askAll(
      (peer) =>
        this.#replication.call(peer, {
          op: 'add-list',
          list: list.encoded,
          serials,
          ...(isRoutine && { isRoutine }),
        }),
      (all) => floorsIn(all).filter((floor) => listTime(floor) <= clock.wallMs()).length >= needed,
    );
    const floors = floorsIn(responses);
    let floor = floors[needed - 1];
    const latest = highestNumberAt(clock.wallMs());
    for (const other of isFirst && serials.length > 0 ? floors.slice(needed) : [])
      if (floor !== undefined && floor < latest) floor = other < latest ? other : latest;
    if (floor !== undefined) return { floor, storedOn: [self, ...responses.keys()] };
    const message = `only ${floors.length} of ${needed} required holders confirmed the revocation`;
    throw new BzzzError('NO_QUORUM', message, {
      why: 'the list is signed, but the other holders could still sign a later one without this revocation',
      hint: 'bring more holders online, and run the command again',
    });
  }
}
