/**
 * Clients that rely on the guarantees of docs/reference/guarantees.md, and checks of what they see.
 * One address gets only conditional writes, and another only quorum writes. Both get consistent
 * reads. A client repeats a write with an unknown outcome on any host.
 */
import { toBzzzError } from '../../../src/base/errors.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import type { Version } from '../../../src/ucxl/versions/store/version.ts';
import { put } from './floors.ts';
import type { Service } from './process.ts';
import { type WriteRequest, writeTo } from './requests.ts';
import type { World } from './world.ts';

const CONDITIONAL = 'ucxl://shared:notes@lab:handbook/conditional.md';
const ORDERED = 'ucxl://shared:notes@lab:handbook/ordered.md';
const BURSTS = 8;

interface Write {
  readonly request: WriteRequest;
  readonly began: number;
  /** The attempts that have not ended with a definite result. */
  inDoubt: number;
  acknowledged?: number;
  isRefused?: true;
}

export class Registers {
  readonly #world: World;
  readonly #writes = new Map<string, Write>();
  /** Orders events, several of which can have the same virtual time. */
  #tick = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** The guarantees do not cover a lost disk. */
  get #applies(): boolean {
    return !this.#world.plan.faults.some(([fault]) => fault.endsWith('-disk'));
  }

  schedule(): void {
    if (!this.#applies) return;
    const { rng, plan } = this.#world;
    for (let n = 0; n < BURSTS; n++) {
      const [startMs, at] = [rng.between(0, plan.faultsMs), rng.pick([CONDITIONAL, ORDERED])];
      const spreadMs = rng.pick([2, 20, 200]) * plan.delay;
      const soon = () => Math.min(plan.faultsMs, startMs + rng.between(0, spreadMs));
      for (let i = 0; i < 3; i++) this.#onAnyHost(soon(), (host) => this.#write(host, at));
      for (let i = 0; i < 2; i++) this.#onAnyHost(soon(), (host) => this.#read(host, at));
    }
  }

  #onAnyHost(afterMs: number, work: (service: Service) => Promise<void>): void {
    const world = this.#world;
    world.at(afterMs, () => {
      const service = world.rng.pick(world.hosts).process?.service;
      if (service && !world.peaceful) work(service).catch((thrown) => world.caught(thrown));
    });
  }

  async #write(service: Service, at: string): Promise<void> {
    const ifVersion = (await service.store.latest(parseSeries(at)))?.seq ?? 0;
    const request = `${this.#writes.size}`.padStart(32, '0');
    const options = at === CONDITIONAL ? { ifVersion } : { require: 'quorum' as const };
    const write = {
      request: { at, text: request, request, ...options },
      began: this.#tick++,
      inDoubt: 0,
    };
    this.#writes.set(request, write);
    await this.#attempt(service, write);
  }

  async #attempt(service: Service, write: Write): Promise<void> {
    const world = this.#world;
    const { rng } = world;
    // The client's timeout may expire while this attempt is still running.
    if (rng.chance(0.7)) {
      this.#onAnyHost(rng.exponential(8_000), async (other) => {
        if (write.acknowledged === undefined && !write.isRefused) await this.#attempt(other, write);
      });
    }
    // The worst moment for a crash: the version is on this disk, and on no other.
    const host = world.hosts.find(({ process }) => process?.service === service);
    const stop = service.store.onAdded(({ request }) => {
      if (request === write.request.request && !world.peaceful && rng.chance(0.1))
        host?.kill(false);
    });
    write.inDoubt++;
    try {
      await (world.hasFloors
        ? put(service, { ...write.request, keep: 1, mayDrop: true })
        : writeTo(service, write.request));
      write.acknowledged = this.#tick++;
      write.inDoubt--;
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      if (code === 'CONFLICT' && write.request.at === CONDITIONAL) write.isRefused = true;
      // With floors, GONE leaves the outcome unknown, and BUSY precedes the first sync.
      else if (code !== 'NO_QUORUM' && !(world.hasFloors && /GONE|BUSY/.test(code))) throw thrown;
    }
    stop();
    world.trace(host, `ends an attempt of ${JSON.stringify(write)}`);
  }

  async #read({ exchange, store }: Service, at: string): Promise<void> {
    const earlier = this.#writesAt(at).filter(({ acknowledged }) => acknowledged !== undefined);
    try {
      await exchange.catchUp.forRead(at);
    } catch (thrown) {
      if (toBzzzError(thrown).code === 'NO_QUORUM') return;
      throw thrown;
    }
    this.#checkLatest((await store.topHeads(at, 1))[0], earlier);
  }

  #writesAt(at: string): readonly Write[] {
    return [...this.#writes.values()].filter(({ request }) => request.at === at);
  }

  #checkLatest(latest: Version | undefined, acknowledged: readonly Write[]): void {
    const found = this.#writes.get(latest?.request ?? '');
    const ended = found?.inDoubt === 0 ? found.acknowledged : undefined;
    for (const { began, request } of acknowledged) {
      const isOld = (latest?.seq ?? 0) <= (request.ifVersion ?? 0) || (ended ?? began) < began;
      if (isOld) this.#fail('A12', `a read of ${request.at} misses write ${request.request}`);
    }
  }

  /** @param service any host, after all have converged. */
  async checkConverged(service: Service): Promise<void> {
    if (!this.#applies) return;
    const world = this.#world;
    for (const at of [CONDITIONAL, ORDERED]) {
      const acknowledged = this.#writesAt(at).filter((write) => write.acknowledged !== undefined);
      this.#checkLatest((await service.store.topHeads(at, 1))[0], acknowledged);
    }
    const history: Version[] = [];
    if (world.hasFloors) history.push(...world.ledger.versionsAt(CONDITIONAL));
    else
      for await (const one of service.store.feed(0)) if (one.at === CONDITIONAL) history.push(one);
    if (history.some(({ seq }, i) => seq !== i + 1))
      this.#fail('A11', `conditional writes created versions ${history.map(({ seq }) => seq)}`);
    for (const { request, acknowledged, isRefused } of this.#writesAt(CONDITIONAL)) {
      const isApplied = history.some((version) => version.request === request.request);
      if (isApplied ? isRefused : acknowledged !== undefined)
        this.#fail('A11', `write ${request.request} was ${isApplied ? 'refused' : 'lost'}`);
    }
    const next = writeTo(service, { at: CONDITIONAL, text: 'last', ifVersion: history.length });
    const [[result]] = await Promise.all([Promise.allSettled([next]), world.run(30_000)]);
    if (result.status === 'rejected') this.#fail('A11', `the next write fails: ${result.reason}`);
  }

  #fail(invariant: 'A11' | 'A12', message: string): never {
    return this.#world.checker.fail(invariant, message);
  }
}
