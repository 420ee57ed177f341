/**
 * The workload of the seeds with floors: long histories, `keep`, compactions, retention, purges,
 * values that expire, and hosts that write while they are cut off for longer than the grace period.
 */
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import type { Resolver } from '../../../src/ucxl/resolver.ts';
import { readHistory } from '../../../src/ucxl/versions/queries/history.ts';
import { byRank } from '../../../src/ucxl/versions/store/version.ts';
import type { VersionPutOptions } from '../../../src/ucxl/versions/versions.ts';
import type { Host } from './host.ts';
import type { Service } from './process.ts';
import { numbered, type WriteRequest } from './requests.ts';
import type { World } from './world.ts';

const LEASE = 'ucxl://shared:notes@lab:handbook/lease.md';
const EXPECTED = ['NO_QUORUM', 'CONFLICT', 'GONE', 'NOT_FOUND', 'BUSY', 'TEMPORAL_OUT_OF_RANGE'];

/** Stands in for the resolver, which has nothing to store for small content. */
const resolver = {
  writable: parseConcrete,
  storeContent: async (address: string, small: Uint8Array) => ({
    target: parseConcrete(address),
    pin: contentPin(small),
    size: small.length,
    small,
    outcome: { ack: 'local', holders: [] },
  }),
} as unknown as Resolver;

/** Writes as the API does. */
export function put(
  { versions }: Service,
  { at, text, ...options }: WriteRequest & VersionPutOptions,
) {
  if (text === null) return versions.remove(resolver, at, options);
  return versions.put(resolver, at, utf8Bytes(text), options);
}

export class Floors {
  readonly #world: World;
  /** The least `keep` that a client has used at each address. */
  readonly #keeps = new Map<string, number>();
  readonly #ttlMs: number;
  /** When each write of the lease began, by request id. */
  readonly #began = new Map<string, number>();
  readonly #sent: (WriteRequest & VersionPutOptions)[] = [];
  readonly #uses: { readonly purges: boolean; readonly retries: boolean };

  constructor(world: World) {
    const { rng } = world;
    this.#world = world;
    this.#ttlMs = rng.pick([1_000, 5_000, 20_000]);
    this.#uses = { purges: rng.chance(0.4), retries: rng.chance(0.5) };
  }

  /** The least number of versions that an address may keep. */
  keptBy(at: string): number {
    const { rule, sharedAddresses, hosts } = this.#world;
    if (!sharedAddresses.includes(at) && !hosts.some((host) => host.privateAddress === at))
      return 1;
    return Math.min(this.#keeps.get(at) ?? Infinity, rule.keep || Infinity);
  }

  schedule(): void {
    const world = this.#world;
    const { rng, plan, hosts, net } = world;
    const sometime = (): number => rng.between(0, plan.requestsMs);
    for (let i = 0; i < 12; i++) this.#burst(sometime(), rng.pick(hosts));
    for (let i = rng.below(3); i > 0; i--) {
      const [host, startMs, ms] = [rng.pick(hosts), sometime(), rng.between(5_000, 150_000)];
      world.at(startMs, () => net.cut((a, b) => a === host || b === host, rng.chance(0.8)));
      world.at(startMs + ms, () => net.cut(() => false, false));
      for (const writer of [host, rng.pick(hosts), rng.pick(hosts)])
        this.#burst(startMs + rng.between(0, ms / 2), writer);
    }
    for (let i = rng.pick([0, 3]); i > 0; i--) {
      let atMs = sometime();
      for (let n = rng.below(6); n >= 0; n--, atMs += this.#ttlMs * rng.between(0.5, 1.2))
        this.#on(atMs, rng.pick(hosts), (service) => this.#renew(service));
    }
  }

  #on(afterMs: number, host: Host, work: (service: Service) => Promise<unknown>): void {
    const world = this.#world;
    world.at(afterMs, () => {
      const service = host.process?.service;
      if (service === undefined || world.peaceful) return;
      work(service).catch((thrown: unknown) => {
        const { code, message } = toBzzzError(thrown);
        world.trace(host, `refuses: ${code} ${message}`);
        if (!EXPECTED.includes(code)) world.caught(thrown);
        else world.checker.stats.conflicts++;
      });
    });
  }

  /** Sends a series of requests for one address, mostly to one host. */
  #burst(startMs: number, usual: Host): void {
    const { rng, plan, hosts, sharedAddresses } = this.#world;
    const isOwn = rng.chance(plan.own / 2);
    const at = isOwn ? usual.privateAddress : rng.pick(sharedAddresses.slice(0, 2));
    const pauseMs = rng.pick([5, 100, 2_000]);
    for (let n = 1 + rng.below(12), atMs = startMs; n > 0; n--, atMs += rng.exponential(pauseMs)) {
      const host = isOwn || rng.chance(0.8) ? usual : rng.pick(hosts);
      this.#on(atMs, host, (service) => this.#request(service, at));
    }
  }

  async #request(service: Service, at: string): Promise<unknown> {
    const { rng, plan, checker } = this.#world;
    const { versions, store } = service;
    const target = parseConcrete(at);
    if (rng.chance(0.06)) return versions.compact(target, this.#keep(at), { mayDrop: true });
    if (this.#uses.purges && rng.chance(0.06)) return versions.purge(target, {});
    const latest = (await store.latest(target))?.seq ?? 0;
    if (rng.chance(0.1)) return this.#read(service, at, 1 + rng.below(latest + 1));
    const earlier = this.#sent.filter((one) => one.at === at).slice(-8);
    if (this.#uses.retries && earlier.length > 0 && rng.chance(0.15))
      return put(service, rng.pick(earlier));
    const write = {
      at,
      text: rng.chance(0.1) ? null : `text ${rng.below(30)}`,
      request: this.#requestId(),
      ...(rng.chance(0.1) && { keep: this.#keep(at), mayDrop: true }),
      ...(rng.chance(plan.conditional / 2) && { ifVersion: latest }),
      ...(rng.chance(0.3) && { require: 'quorum' as const }),
    };
    this.#sent.push(write);
    this.#world.writes.push(write);
    await put(service, write);
    return checker.stats.writes++;
  }

  #keep(at: string): number | 'all' {
    const keep = this.#world.rng.pick([1, 1, 2, 3, 6, 'all'] as const);
    if (keep !== 'all') this.#keeps.set(at, Math.min(keep, this.#keeps.get(at) ?? keep));
    return keep;
  }

  #requestId(): string {
    return toHex(Uint8Array.from({ length: 16 }, () => this.#world.rng.below(256)));
  }

  async #read({ versions, store }: Service, at: string, n: number): Promise<void> {
    await readHistory(store, parseConcrete(at), { limit: 20 }, async () => {});
    const { version } = await versions.find(parseConcrete(numbered(at, `*~${n}`)));
    if (version.seq !== n) throw new Error(`number ${n} is ${version.seq} at ${at}`);
  }

  async #renew(service: Service): Promise<void> {
    const request = this.#requestId();
    this.#began.set(request, this.#world.now);
    await put(service, {
      at: LEASE,
      text: request,
      request,
      ttlMs: this.#ttlMs,
      require: 'quorum',
    });
  }

  /** Checks that the lease has expired, and never early. */
  async checkConverged({ store }: Service): Promise<void> {
    const { ledger, checker } = this.#world;
    const versions = ledger.versionsAt(LEASE);
    const expiries = versions.filter(({ isExpiry }) => isExpiry);
    checker.stats.expired += expiries.length;
    if (checker.stats.disks > 0) return;
    for (const expiry of expiries) {
      for (const value of versions.filter((one) => one.pin !== null && byRank(expiry, one) < 0)) {
        const ageMs = ledger.storedAt(expiry) - (this.#began.get(value.request ?? '') ?? 0);
        if (ageMs < this.#ttlMs)
          checker.fail('A14', `version ${value.seq} expired after ${ageMs} of ${this.#ttlMs} ms`);
      }
    }
    const [latest] = await store.topHeads(LEASE, 1);
    if (latest?.ttlMs !== undefined) checker.fail('A14', `version ${latest.seq} does not expire`);
  }
}
