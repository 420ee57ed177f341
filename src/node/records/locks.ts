/**
 * Locks with leases and fencing tokens, built on conditional writes. A held lock is a value with a
 * TTL, so the voters delete it unless its owner renews it. Hosts keep no other state, and any host
 * can serve any call.
 *
 * Every change is a compare-and-swap on the version that the call has examined. A delayed call
 * therefore cannot affect a later owner. Every acquisition and renewal writes a new version, even if
 * it repeats an earlier call, so the lease always starts after the caller has sent its request.
 * @module
 */
import { z } from 'zod';
import { taggedHashHex, utf8Bytes } from '../../base/bytes.ts';
import { wireObject } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause, Wakeup } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import type { AddressServices, WriteRequest } from '../../schemas/services.ts';
import { LOCK_TYPE } from '../../ucxl/lock-type.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import { requireTtl } from '../../ucxl/versions/history-limits.ts';
import { rowKeys } from '../../ucxl/versions/store/rows.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import { competing, type Version } from '../../ucxl/versions/store/version.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';

export interface LocksDeps {
  readonly addresses: Pick<AddressServices, 'seriesOf' | 'resolve' | 'put' | 'removeVersion'>;
  readonly store: Pick<VersionStore, 'topHeads' | 'onAdded' | 'scanAddresses'>;
  readonly versions: Pick<Versions, 'content' | 'fetchContent'>;
  readonly clock: Clock;
}

interface LockCall extends Pick<WriteRequest, 'by' | 'isVisible'> {
  readonly address: string;
  /** The caller's secret. Only its hash is stored. */
  readonly owner: string;
}

/** The lock is held for at least `ttlMs`, counted from `waitedMs` after the call began. */
export interface Lease {
  readonly address: string;
  readonly token: number;
  readonly ttlMs: number;
  readonly waitedMs: number;
}

const MAX_CONTENT_BYTES = 1_024;
/** The content of a held lock. Renewals repeat it, so they share one pin. */
const holderSchema = wireObject({ ownerHash: z.string(), token: z.int() });
type Holder = z.infer<typeof holderSchema> & { readonly ttlMs: number };

/** The latest version of a lock's address. Version 0 means that it was never written. */
type State = { readonly version: number } & (
  | { readonly kind: 'free' | 'file' }
  | { readonly kind: 'held'; readonly holder: Holder }
);

/** A waiter that sees neither a renewal nor the expiry this long after the TTL may be cut off. */
const OVERDUE_MS = 1_000;

const hashOf = (at: string, owner: string): string => taggedHashHex('ucxl/lock/owner', at, owner);

/** Returns the holder of a lock if it is this owner. */
const heldBy = (state: State, at: string, owner: string): Holder | undefined =>
  state.kind === 'held' && state.holder.ownerHash === hashOf(at, owner) ? state.holder : undefined;

export class Locks {
  readonly #deps: LocksDeps;

  constructor(deps: LocksDeps) {
    this.#deps = deps;
  }

  /**
   * Takes a lock, or renews it if this owner has it.
   * @param signal aborts if the caller has disconnected.
   * @throws CONFLICT if it is still held after `waitMs`; BAD_REQUEST if the address holds a file
   * or the TTL is out of range; the errors of a conditional write.
   */
  async acquire(
    call: LockCall & { readonly ttlMs: number; readonly waitMs: number },
    signal: AbortSignal,
  ): Promise<Lease> {
    const { addresses, store, clock } = this.#deps;
    const at = addresses.seriesOf(call.address);
    const since = clock.now();
    requireTtl(call.ttlMs);
    await this.#refuseDirectory(at);
    const take = (state: State): Promise<Lease> | undefined => {
      signal.throwIfAborted();
      const own = heldBy(state, at, call.owner);
      if (own === undefined && state.kind !== 'free') return undefined;
      const token = own?.token ?? state.version + 1;
      // A repeat must not shorten the lease that an earlier response has promised.
      const ttlMs = Math.max(call.ttlMs, own?.ttlMs ?? 0);
      return this.#hold(at, call, state, { token, ttlMs }, since, signal).then(async (lease) => {
        // If the owner has repeated the call on another host, its newer version makes this fail.
        if (signal.aborted && own === undefined) await this.#free(at, call, token);
        signal.throwIfAborted();
        return lease;
      });
    };
    const changed = new Wakeup(signal);
    const unsubscribe = store.onAdded((version) => {
      if (version.at === at) changed.wake();
    });
    try {
      for (let needsQuorum = true; ;) {
        changed.reset();
        const outcome = await this.#update(at, take, needsQuorum);
        if (!('kind' in outcome)) return outcome;
        if (outcome.kind !== 'held') throw notALock(at);
        const leftMs = since + call.waitMs - clock.now();
        if (leftMs <= 0 && needsQuorum) throw stillHeld(at, outcome.holder);
        await pause(
          clock,
          Math.max(0, Math.min(leftMs, outcome.holder.ttlMs + OVERDUE_MS)),
          changed.signal,
        );
        needsQuorum = !changed.signal.aborted || leftMs <= 0;
      }
    } finally {
      unsubscribe();
    }
  }

  /**
   * A lock would hide a directory from `get`. One that is already in use keeps working.
   * @throws BAD_REQUEST.
   */
  async #refuseDirectory(at: string): Promise<void> {
    const { store } = this.#deps;
    if ((await store.topHeads(at, 1)).length > 0) return;
    for await (const _ of store.scanAddresses(`${rowKeys.address(parseSeries(at))}/`)) {
      throw new BzzzError('BAD_REQUEST', `cannot lock ${at}: it is a directory`, {
        why: 'a lock is stored at its own path, and would hide the directory',
        hint: 'choose an unused path for the lock, for example in the directory locks/',
      });
    }
  }

  /** @throws GONE if the lock was lost; the errors of a conditional write. */
  async renew(call: LockCall & Pick<Lease, 'token'>, signal: AbortSignal): Promise<Lease> {
    const at = this.#deps.addresses.seriesOf(call.address);
    const since = this.#deps.clock.now();
    const outcome = await this.#update(at, (state) => {
      signal.throwIfAborted();
      const own = heldBy(state, at, call.owner);
      return own?.token === call.token
        ? this.#hold(at, call, state, own, since, signal)
        : undefined;
    });
    if (!('kind' in outcome)) return outcome;
    throw new BzzzError('GONE', `the lock ${at} was lost`, {
      why: `it has expired or was released, or this owner never held it with token ${call.token}`,
      hint: 'stop the work that the lock protects, and acquire it again',
    });
  }

  /**
   * Releases a lock. It does nothing unless this owner holds the lock with this token.
   * @throws the errors of a conditional write.
   */
  async release(
    call: LockCall & Pick<Lease, 'token'>,
  ): Promise<{ readonly address: string; readonly released: boolean }> {
    const at = this.#deps.addresses.seriesOf(call.address);
    const outcome = await this.#update(at, (state) =>
      heldBy(state, at, call.owner)?.token === call.token
        ? this.#free(at, call, state.version)
        : undefined,
    );
    return { address: at, released: !('kind' in outcome) };
  }

  /**
   * A compare-and-swap loop. It starts from this host's copy, because the write checks that anyway.
   * @param write returns undefined if the state allows no write.
   * @param needsQuorum whether a quorum must confirm such a state.
   * @returns the result of the write, or else that state.
   */
  async #update<T>(
    at: string,
    write: (state: State) => Promise<T> | undefined,
    needsQuorum = true,
  ): Promise<T | State> {
    let outdated: number | undefined;
    for (let isConfirmed = false; ;) {
      const state = await this.#read(at);
      if (state.version !== outdated) {
        const writing = write(state);
        if (writing === undefined && (isConfirmed || !needsQuorum)) return state;
        if (writing !== undefined) {
          try {
            return await writing;
          } catch (thrown) {
            // GONE means that the lock is deleted, or that the next version was already dropped.
            if (!['CONFLICT', 'GONE'].includes(toBzzzError(thrown).code)) throw thrown;
            outdated = state.version;
            isConfirmed = false;
            continue;
          }
        }
      } else if (isConfirmed) throw unreadable(at);
      await this.#catchUp(at);
      isConfirmed = true;
    }
  }

  /** Fetches the latest version from a quorum. */
  async #catchUp(at: string): Promise<void> {
    await this.#deps.addresses.resolve(at, { consistent: true }).catch((thrown: unknown) => {
      if (!['NOT_FOUND', 'GONE'].includes(toBzzzError(thrown).code)) throw thrown;
    });
  }

  async #read(at: string): Promise<State> {
    const [latest, rival] = competing(await this.#deps.store.topHeads(at, 2));
    const version = latest?.seq ?? 0;
    if (rival !== undefined) return { kind: 'file', version };
    if (latest === undefined || latest.pin === null) return { kind: 'free', version };
    const holder = await this.#holderOf(latest, latest.pin);
    return holder ? { kind: 'held', version, holder } : { kind: 'file', version };
  }

  async #holderOf({ at, type, size, ttlMs }: Version, pin: string): Promise<Holder | undefined> {
    const { versions } = this.#deps;
    if (type !== LOCK_TYPE || ttlMs === undefined || size > MAX_CONTENT_BYTES) return undefined;
    const found = (await versions.content(pin)) ?? (await versions.fetchContent(pin));
    if (typeof found === 'string') throw unreadable(at);
    try {
      const bytes = found instanceof Uint8Array ? found : found[1];
      return { ...holderSchema.parse(JSON.parse(new TextDecoder().decode(bytes))), ttlMs };
    } catch {
      // Any writer can give a file this media type.
      return undefined;
    }
  }

  async #hold(
    at: string,
    { owner, by, isVisible }: LockCall,
    { version }: State,
    { token, ttlMs }: Pick<Holder, 'token' | 'ttlMs'>,
    since: number,
    signal: AbortSignal,
  ): Promise<Lease> {
    const { addresses, clock } = this.#deps;
    const waitedMs = Math.floor(clock.now() - since);
    const content = utf8Bytes(`${JSON.stringify({ ownerHash: hashOf(at, owner), token })}\n`);
    // If this host has stalled and the owner has died meanwhile, a new lease would only delay its heir.
    const beforeAccept = async (): Promise<void> => signal.throwIfAborted();
    const options = {
      ...conditionOf(version, by),
      type: LOCK_TYPE,
      ttlMs,
      isVisible,
      beforeAccept,
    };
    await addresses.put(at, content, options).catch((thrown: unknown) => {
      // The advice for a deleted file's history names an option that a lock does not have.
      throw version > 0 && toBzzzError(thrown).code === 'BAD_REQUEST' ? notALock(at) : thrown;
    });
    return { address: at, token, ttlMs, waitedMs };
  }

  #free(at: string, { by, isVisible }: LockCall, version: number) {
    return this.#deps.addresses.removeVersion(at, { ...conditionOf(version, by), isVisible });
  }
}

const conditionOf = (ifVersion: number, by: string | undefined): WriteRequest => ({
  ifVersion,
  require: 'quorum',
  ...(by !== undefined && { by }),
});

const notALock = (at: string): BzzzError =>
  new BzzzError(
    'BAD_REQUEST',
    `cannot lock ${at}: it holds an ordinary file, or the history of one`,
    {
      why: 'a lock is stored at its own path, and would replace the file',
      hint: 'choose an unused path for the lock, for example in the directory locks/',
    },
  );

const stillHeld = (at: string, { token }: Holder): BzzzError =>
  new BzzzError('CONFLICT', `the lock ${at} is held by another owner`, {
    why: `that owner acquired it with token ${token}`,
    hint: 'try again later, or wait longer',
    details: { version: token },
  });

const unreadable = (at: string): BzzzError =>
  new BzzzError('NO_QUORUM', `cannot read the lock ${at}`, {
    why: 'this host has not received its latest version yet',
    hint: 'try again in a moment, or use another host',
  });
