/**
 * One CA's revocation lists on this host, and this holder's promises about future lists.
 *
 * As an acceptor does in Paxos, a holder records the highest list number that it has helped to sign.
 * After it learns of a revocation, it signs no list without it. So it can name the highest number
 * that a list without that revocation might have with its help, the revocation's *floor*.
 * @module
 */
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { KeyValueOp } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { ListContent, Serial } from '../types.ts';
import {
  highestNumberAt,
  isFromFuture,
  mergeLists,
  type RevocationState,
  readList,
  type SignedList,
} from './revocations.ts';
import { ROWS, type StateDeps } from './rows.ts';

const PINNED_LISTS = 4;

export class ListStore {
  readonly #deps: StateDeps;
  readonly #queue = new SerialQueue();
  #state: RevocationState = { lists: [], newest: undefined, entries: new Map() };
  #contributed = 0n;
  #floors = new Map<Serial, bigint>();
  #pinned: readonly SignedList[] = [];

  constructor(deps: StateDeps) {
    this.#deps = deps;
  }

  async load(): Promise<void> {
    const { kv, key, format, clock } = this.#deps;
    const { keyId } = key();
    const lists: SignedList[] = [];
    const corrupt: KeyValueOp[] = [];
    for await (const [row, bytes] of kv.entries(ROWS.list(keyId, ''))) {
      const list = readList(format(), bytes);
      if (list === undefined) corrupt.push({ type: 'del', key: row });
      else lists.push(list);
    }
    if (corrupt.length > 0) {
      // This host has forgotten revocations, just as if it had been restored.
      await kv.batch([...corrupt, { type: 'put', key: ROWS.waiting(keyId), value: encode(true) }]);
      this.#deps.log.warn({ keyId }, 'discarded a corrupt revocation list');
    }
    const stored = await kv.get(ROWS.contributed(keyId));
    if (stored) this.#contributed = BigInt(decode('list number', field.text(64), stored, 128));
    // A restored host does not know what it has signed, except that no list was dated later than now.
    if (await kv.get(ROWS.waiting(keyId))) await this.#raise(highestNumberAt(clock.wallMs()));
    this.#adopt({ ...mergeLists(lists, key(), clock.wallMs()), lists });
    await this.refresh();
  }

  get state(): RevocationState {
    return this.#state;
  }

  /**
   * Durably merges a list.
   * @throws BAD_REQUEST unless the CA signed it; TOO_LARGE; DISK_FAILED.
   */
  async add(encoded: Uint8Array): Promise<SignedList> {
    const list = readList(this.#deps.format(), encoded);
    if (list === undefined)
      throw new BzzzError('BAD_REQUEST', `not a revocation list of CA ${this.#deps.key().name}`);
    await this.#queue.run(async () => {
      if (this.#state.lists.every(({ id }) => id !== list.id)) await this.#merge([list]);
    });
    return list;
  }

  /**
   * Remembers a list that this host confirms to a client, until a restart. If a flood of concurrent
   * lists displaces it, it returns as soon as there is room. No peer may call this.
   */
  pin(list: SignedList): void {
    const others = this.#pinned.filter(({ entries }) =>
      [...entries.keys()].some((serial) => !list.entries.has(serial)),
    );
    this.#pinned = [...others, list].slice(-PINNED_LISTS);
  }

  /** Merges the stored lists again, because the key's rules or the clock may have changed. */
  refresh(): Promise<void> {
    return this.#queue.run(() => this.#merge([]));
  }

  /** Records that this host will help to sign a list. No list is added in between. */
  contribute(check: (state: RevocationState) => ListContent): Promise<void> {
    return this.#queue.run(() => this.#raise(check(this.#state).number));
  }

  /** The highest floor of the serials. Undefined if this host does not know one as revoked. */
  floorOf(serials: readonly Serial[]): bigint | undefined {
    let highest = 0n;
    for (const serial of serials) {
      const floor = this.#floors.get(serial);
      if (floor === undefined) return undefined;
      if (this.#plausible(floor) > highest) highest = floor;
    }
    return highest;
  }

  async #raise(number: bigint): Promise<void> {
    const { kv, key } = this.#deps;
    if (number <= this.#plausible(this.#contributed)) return;
    await kv.put(ROWS.contributed(key().keyId), encode(String(number)), { sync: true });
    this.#contributed = number;
  }

  #plausible(number: bigint): bigint {
    return isFromFuture(number, this.#deps.clock.wallMs()) ? 0n : number;
  }

  async #merge(added: readonly SignedList[]): Promise<void> {
    const { kv, key, clock, log, onChange } = this.#deps;
    const before = this.#state.lists;
    const all = [...before, ...added, ...this.#pinned];
    const { overflow, ...state } = mergeLists(all, key(), clock.wallMs());
    if (added.some((list) => overflow.includes(list)))
      throw new BzzzError('TOO_LARGE', `CA ${key().name} has too many unmerged revocation lists`);
    if (before.some((list) => overflow.includes(list)))
      log.warn({ key: key().name }, 'discarded an unmerged revocation list; a host may be faulty');
    const row = ({ id }: SignedList): string => ROWS.list(key().keyId, id);
    const ops: KeyValueOp[] = [];
    for (const list of before)
      if (!state.lists.includes(list)) ops.push({ type: 'del', key: row(list) });
    for (const list of state.lists)
      if (!before.includes(list)) ops.push({ type: 'put', key: row(list), value: list.encoded });
    if (ops.length > 0) await kv.batch(ops, { sync: true });
    this.#adopt(state);
    if (ops.length > 0) onChange('lists');
  }

  #adopt(state: RevocationState): void {
    const floors = new Map<Serial, bigint>();
    for (const [serial, date] of state.entries) {
      const known = this.#state.entries.get(serial) === date ? this.#floors.get(serial) : undefined;
      floors.set(serial, known ?? this.#contributed);
    }
    this.#floors = floors;
    this.#state = state;
  }
}
