/**
 * Finds the replicas of an address for `bzzz dht find`. It asks every member, and compares the
 * answers with the placement rules. Unlike a read, it repairs nothing and caches nothing.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Blocks } from '../../dht/blocks/blocks.ts';
import type { FetchResult } from '../../dht/blocks/client.ts';
import { holderOrder } from '../../dht/blocks/holder-order.ts';
import { asBlockList, type BlockList } from '../../dht/blocks/list.ts';
import type { SampleBlocks } from '../../dht/blocks/sample.ts';
import type { PeerRequests } from '../../dht/kad/peer-requests.ts';
import { nearest } from '../../dht/replica-set.ts';
import type { Rules } from '../../dht/rules.ts';
import type { RecordStore } from '../../dht/store.ts';
import type { ReplicaPart, ReplicasResponse } from '../../schemas/dht-schemas.ts';
import { type ConcreteAddress, format } from '../../ucxl/address.ts';
import { contentLocation, type RecordLocation, recordLocation } from '../../ucxl/locations.ts';
import { findKind, type RecordRules } from '../../ucxl/records.ts';
import { addressDeleted } from '../../ucxl/select.ts';
import type { VersionReader } from '../../ucxl/version-reader.ts';

export interface ReplicaFinderDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly connected: () => readonly PeerId[];
  readonly rules: Rules;
  readonly recordRules: RecordRules;
  readonly isAnnouncement: (address: ConcreteAddress) => boolean;
  readonly store: Pick<RecordStore, 'get'>;
  readonly requests: Pick<PeerRequests, 'fetch'>;
  readonly versions: Pick<VersionReader, 'find' | 'content'>;
  readonly blocks: Pick<Blocks, 'has' | 'describe'>;
  readonly sampleBlocks: SampleBlocks;
}

type State = 'actual' | 'outdated' | 'invalid' | 'missing' | 'unanswered';
type States = ReadonlyMap<PeerId, State>;

const SAMPLE_STATES: Readonly<Record<FetchResult, State>> = {
  done: 'actual',
  missing: 'missing',
  wrong: 'invalid',
  mixed: 'invalid',
  busy: 'unanswered',
  silent: 'unanswered',
};

export class ReplicaFinder {
  readonly #replication: number;
  readonly #deps: ReplicaFinderDeps;

  constructor({ replication }: { readonly replication: number }, deps: ReplicaFinderDeps) {
    this.#replication = replication;
    this.#deps = deps;
  }

  /**
   * The version of a file is selected from this host's history.
   * @throws NOT_FOUND, GONE or TEMPORAL_OUT_OF_RANGE for a file; BAD_REQUEST for an announcement.
   */
  async find(target: ConcreteAddress, signal: AbortSignal): Promise<ReplicasResponse> {
    const { recordRules, isAnnouncement, versions } = this.#deps;
    const address = format(target);
    if (isAnnouncement(target)) {
      throw new BzzzError('BAD_REQUEST', `${address} has no replicas in the DHT`, {
        why: 'announcements travel by gossip and are not stored',
        hint: 'use `bzzz resolve` to read an announcement',
      });
    }
    const kind = findKind(recordRules.kinds, target);
    if (kind !== undefined) {
      const { key, states } = await this.#read(recordLocation(recordRules, kind, target), signal);
      return { address, pin: null, parts: [partOf('record', this.#replicaSet(key), states)] };
    }
    if (target.temporal.form === 'pin') {
      const pin = target.temporal.cid;
      return { address, pin, parts: await this.#content(pin, undefined, signal) };
    }
    const { version, siblings } = await versions.find(target);
    const { pin, size } = version;
    if (pin === null) throw addressDeleted(target, version, siblings);
    return { address, pin, parts: await this.#content(pin, size, signal) };
  }

  /** @param size is known only for a version of a file. */
  async #content(
    pin: string,
    size: number | undefined,
    signal: AbortSignal,
  ): Promise<ReplicaPart[]> {
    const { versions, blocks, members } = this.#deps;
    const own = await versions.content(pin);
    const { key, states, value } = await this.#read(contentLocation(pin), signal, own);
    const bytes = value ?? blocks.describe(pin).list;
    const list = bytes && asBlockList(bytes);
    if (list !== undefined || (size ?? 0) > LIMITS.contentBytes) {
      const listPart = partOf('block-list', this.#replicaSet(key), states);
      return list === undefined ? [listPart] : [listPart, await this.#blocks(pin, list, signal)];
    }
    // Every member stores the small content of a version.
    const isVersion = size !== undefined || own !== undefined;
    return [partOf('content', isVersion ? members() : this.#replicaSet(key), states)];
  }

  #replicaSet(key: Uint8Array): readonly PeerId[] {
    return nearest(key, this.#deps.members(), this.#replication);
  }

  /**
   * Reads a record from every member. `value` is the merge of the valid replicas.
   * @param own this host's replica, if it is outside the record store.
   */
  async #read({ namespace, suffix }: RecordLocation, signal: AbortSignal, own?: Uint8Array) {
    const { rules, store, requests, self } = this.#deps;
    const key = rules.key(namespace, suffix);
    const rule = rules.of(key);
    const local = own ?? (await store.get(namespace, suffix, { localOnly: true }))?.value;
    const values = new Map<PeerId, Uint8Array>(local === undefined ? [] : [[self, local]]);
    const states = await this.#askAll(local !== undefined, async (peer) => {
      const response = await requests.fetch(peer, key, signal);
      if (response.kind !== 'value') return response.kind === 'none' ? 'missing' : 'invalid';
      try {
        rules.check(key, response.value);
      } catch {
        // The state reports the failure.
        return 'invalid';
      }
      values.set(peer, response.value);
      return 'actual';
    });
    const [first, ...others] = values.values();
    const value = first && others.reduce((a, b) => rules.join(rule, a, b), first);
    for (const [peer, held] of values) {
      if (!rules.covers(rule, held, value ?? held)) states.set(peer, 'outdated');
    }
    return { key, states, value };
  }

  async #blocks(pin: string, list: BlockList, signal: AbortSignal): Promise<ReplicaPart> {
    const { blocks, sampleBlocks, members } = this.#deps;
    const states = await this.#askAll(
      blocks.has(pin),
      async (peer) => SAMPLE_STATES[await sampleBlocks(peer, list, signal)],
    );
    // Any member may hold large content. The order only decides which one gets the next replica.
    const order = holderOrder(pin, members());
    const holders = order.filter((peer) => states.get(peer) === 'actual');
    const expected = [...new Set([...holders, ...order])].slice(0, this.#replication);
    return partOf('blocks', expected, states);
  }

  /** Asks the connected members concurrently. One for which `ask` fails counts as unanswered. */
  async #askAll(
    isHere: boolean,
    ask: (peer: PeerId) => Promise<State>,
  ): Promise<Map<PeerId, State>> {
    const { self, members } = this.#deps;
    const connected = new Set(this.#deps.connected());
    const stateOf = async (peer: PeerId): Promise<State> => {
      if (peer === self) return isHere ? 'actual' : 'missing';
      return connected.has(peer) ? ask(peer).catch(() => 'unanswered') : 'unanswered';
    };
    return new Map(
      await Promise.all(members().map(async (peer) => [peer, await stateOf(peer)] as const)),
    );
  }
}

function partOf(
  kind: ReplicaPart['kind'],
  expected: readonly PeerId[],
  states: States,
): ReplicaPart {
  const having = (state: State): PeerId[] =>
    [...states.keys()].filter((peer) => states.get(peer) === state);
  return {
    kind,
    expected,
    actual: having('actual'),
    outdated: having('outdated'),
    invalid: having('invalid'),
    missing: having('missing').filter((peer) => expected.includes(peer)),
    unanswered: having('unanswered'),
  };
}
