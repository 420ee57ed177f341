/**
 * The facade of `src/ca`: runs an {@link Authority} for each managed key that this host knows.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { encode } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import type { AuthorityPort, AuthorityRequest, Clearance } from '../../mpc/policy/authority.ts';
import { CaState } from '../state/ca-state.ts';
import { type Change, ROWS } from '../state/rows.ts';
import { CA_LIMITS, type ManagedKey } from '../types.ts';
import { Authority } from './authority.ts';
import { caSync } from './messages.ts';
import type { CaDeps } from './ports.ts';

const memoryOf = (all: readonly Authority[]): number =>
  all.reduce((sum, { state }) => sum + state.inventory.memoryBytes, 0);

export class Authorities implements AuthorityPort {
  readonly #deps: CaDeps;
  readonly #open = new Map<KeyId, Authority>();
  readonly #queue = new SerialQueue();
  readonly #listeners: Listeners<Authority, [Change | 'key']>;
  #peers: readonly PeerId[] = [];
  #isRunning = false;

  private constructor(deps: CaDeps) {
    this.#deps = deps;
    this.#listeners = new Listeners(deps.log);
    deps.reserve?.onRecovered(() => {
      for (const authority of this.list()) authority.wake();
    });
  }

  static async open(deps: CaDeps): Promise<Authorities> {
    const all = new Authorities(deps);
    // Known CAs come first, so that one that exceeds the limit cannot displace them.
    for (const key of deps.keys())
      if (await deps.kv.get(ROWS.known(key.keyId)))
        await all.#add(key).catch((error: unknown) => all.#failed(key, error));
    await all.keysChanged();
    caSync.handle(deps.direct, async (_, request) =>
      (await all.get(request.keyId)).respond(request),
    );
    return all;
  }

  start(): void {
    this.#isRunning = true;
    for (const authority of this.list()) authority.start();
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#queue.idle();
    await Promise.all(this.list().map((authority) => authority.stop()));
  }

  list(): readonly Authority[] {
    return [...this.#open.values()];
  }

  /** Waits until the key's latest configuration has been applied. @throws NOT_FOUND. */
  async get(keyId: KeyId): Promise<Authority> {
    // The first request to a new CA can arrive before this holder has stored the key.
    if (!this.#open.has(keyId)) await this.#deps.keyStored?.(keyId);
    await this.#queue.idle();
    const authority = this.#open.get(keyId);
    if (authority !== undefined) return authority;
    throw new BzzzError('NOT_FOUND', `key ${keyId} is not a managed CA on this host`);
  }

  hasCapacity(creator: PeerId): boolean {
    if (this.#open.size >= CA_LIMITS.authorities) return false;
    return this.#createdBy(creator).length < CA_LIMITS.authoritiesPerCreator;
  }

  #createdBy(creator: PeerId): readonly Authority[] {
    return this.list().filter(({ state }) => state.key.creator === creator);
  }

  async review(request: AuthorityRequest): Promise<Clearance> {
    return (await this.get(request.key.keyId)).review(request);
  }

  onChange(listener: (authority: Authority, change: Change | 'key') => void): Cancel {
    return this.#listeners.add(listener);
  }

  /** Call it whenever `deps.peers` may have changed. */
  peersChanged(): void {
    if (this.#open.size === 0) return;
    const before = this.#peers;
    this.#peers = this.#deps.peers();
    if (this.#peers.every((peer) => before.includes(peer))) return;
    for (const authority of this.list()) authority.wake();
  }

  /** Call it whenever `deps.keys` may have changed. It never rejects. */
  keysChanged(): Promise<void> {
    return this.#queue.run(async () => {
      const keys = this.#deps.keys();
      for (const [keyId, authority] of this.#open) {
        if (keys.some((key) => key.keyId === keyId)) continue;
        this.#open.delete(keyId);
        void authority.stop();
      }
      for (const key of keys)
        await this.#apply(key).catch((error: unknown) => this.#failed(key, error));
    });
  }

  /** Any member can create a CA, so one that fails to open must not stop the daemon. */
  #failed({ name }: ManagedKey, error: unknown): void {
    this.#deps.log.error({ key: name, error: errorText(error) }, 'failed to open the CA');
  }

  async #apply(key: ManagedKey): Promise<void> {
    const authority = this.#open.get(key.keyId);
    if (authority === undefined) {
      if (this.hasCapacity(key.creator)) await this.#add(key);
    } else if (authority.state.key !== key) {
      const { state } = authority;
      const isNewHolder = isHolder(key, this.#deps.self) && !isHolder(state.key, this.#deps.self);
      // The former holders confirmed revocations without this host.
      const suspended = isNewHolder ? state.suspend(state.key) : undefined;
      state.setKey(key);
      authority.wake();
      this.#listeners.emit(authority, 'key');
      await suspended;
    }
  }

  async #add(key: ManagedKey): Promise<void> {
    await this.#deps.kv.put(ROWS.known(key.keyId), encode(true));
    const isMemoryFull = (): boolean =>
      memoryOf(this.#createdBy(key.creator)) > CA_LIMITS.creatorMemoryBytes ||
      memoryOf(this.list()) > CA_LIMITS.totalMemoryBytes;
    const state = await CaState.open(key, { ...this.#deps, isMemoryFull });
    const authority = new Authority(state, this.#deps);
    authority.state.onChange((change) => this.#listeners.emit(authority, change));
    this.#open.set(key.keyId, authority);
    if (this.#isRunning) authority.start();
    this.#listeners.emit(authority, 'key');
  }
}
