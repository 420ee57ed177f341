/**
 * The simulator of managed CAs: concurrent revocations, crashes, partitions, restores, wrong clocks,
 * and requesters that withhold signatures. `runCommand` defines the options.
 *
 * REVOKED: until a revoked certificate expires, it is in every list that has a higher number than
 * the list that confirmed it. This includes lists that no host has seen.
 *
 * LISTED: a complete search finds every unexpired certificate that was signed after the last restore.
 *
 * LIVENESS: without faults, every revocation is confirmed, and all hosts agree on one valid list.
 */
import { BzzzError } from '../../../src/base/errors.ts';
import { claimCodec } from '../../../src/ca/service/messages.ts';
import { nextList, readList, type SignedList } from '../../../src/ca/state/revocations.ts';
import { DAY_MS, type Leaf, MINUTE_MS } from '../../../src/ca/types.ts';
import { type Host, Lab } from '../../ca/lab.ts';
import { TOY_FORMAT, toySigned } from '../../ca/toy-format.ts';
import { pickWeighted } from '../random.ts';
import { runCommand } from '../seeds.ts';
import { Violation } from '../violation.ts';

const STEPS = 60;
const SHAPES = [
  { hosts: 3, holders: 3, threshold: 2 },
  { hosts: 4, holders: 3, threshold: 2 },
  { hosts: 4, holders: 4, threshold: 2 },
  { hosts: 5, holders: 5, threshold: 3 },
];
const NO_STATS = { confirmed: 0, lists: 0, withheld: 0, crashes: 0, restores: 0 };

class Scenario {
  readonly lab: Lab;
  readonly lines: string[] = [];
  readonly stats = { ...NO_STATS };
  readonly #lists: SignedList[] = [];
  readonly #confirmed: { leaf: Leaf; list: SignedList }[] = [];
  readonly #backups = new Map<Host, Host['disk']>();
  #issued: Leaf[] = [];
  #restoredAt = 0;
  #bug: unknown;

  constructor(seed: number) {
    this.lab = new Lab({ ...SHAPES[seed % SHAPES.length], seed, delayMs: 10 });
    this.lab.onSigned = (message) => {
      const leaf = TOY_FORMAT.readLeaf(message);
      if (leaf) return void this.#issued.push(leaf);
      const list = readList(TOY_FORMAT, toySigned(message))!;
      this.stats.lists = this.#lists.push(list);
      this.#log(`list ${list.number} has ${[...list.entries.keys()]}`);
    };
  }

  async run(): Promise<void> {
    const { lab } = this;
    const { rng, hosts } = lab;
    for (const host of hosts) await lab.start(host);
    for (let i = 0; i < STEPS; i++) {
      const host = rng.pick(hosts);
      if (!host.handlers) await lab.start(host);
      const actions: Record<string, readonly [() => unknown, number]> = {
        issue: [() => this.#spawn(lab.issue(host)), 2],
        revoke: [() => this.#spawn(this.#revoke(host)), 10],
        hideCertificate: [() => this.#spawn(lab.sign(host, lab.leaf(), 'requester')), 1],
        hideList: [() => this.#spawn(this.#withholdList(host)), 2],
        replay: [() => this.#replay(host), 1],
        crash: [() => ++this.stats.crashes && lab.crash(host), 1],
        partition: [() => lab.partition(...hosts.filter(() => rng.chance(0.4))), 1],
        heal: [() => lab.partition(), 2],
        backUp: [() => this.#backups.set(host, new Map(host.disk)), 1],
        restore: [() => this.#restore(rng.chance(0.2) ? hosts : [host]), 0.5],
        wait: [() => lab.advance(rng.chance(0.1) ? 1.1 * DAY_MS : 3_000), 1],
        converge: [() => this.#converge(), 0.5],
      };
      const weighted = Object.entries(actions).map(([name, [, weight]]) => [name, weight] as const);
      const name = pickWeighted(rng, weighted);
      this.#log(`${host.name}: ${name}`);
      await actions[name]![0]();
      await lab.advance(rng.exponential(100));
      this.#check();
    }
    await this.#converge();
  }

  #log(text: string): void {
    this.lines.push(`${Math.round(this.lab.time.now)} ${text}`);
  }

  /** Faults make requests fail. Any other error is a bug. */
  #spawn(work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      if (!(error instanceof BzzzError) || error.code === 'INTERNAL') this.#bug = error;
    });
  }

  async #revoke(host: Host): Promise<void> {
    const { lab } = this;
    const { handlers } = host;
    const isNew = this.#issued.length === 0 || lab.rng.chance(0.7);
    const leaf = isNew ? await lab.issue(host) : lab.rng.pick(this.#issued);
    const { list } = await lab.revoke(host, [leaf.serial], lab.rng.pick(['owner', 'token ci']));
    if (host.handlers !== handlers) return;
    this.#log(`${host.name} confirms ${leaf.serial} with ${list.number}`);
    this.stats.confirmed = this.#confirmed.push({ leaf, list });
  }

  /** Obtains a list with a number above those that honest hosts will choose. */
  async #withholdList(host: Host): Promise<void> {
    const { lab } = this;
    const from = (Math.floor(lab.now / 1_000) - lab.rng.below(600)) * 1_000;
    const serials = [lab.leaf().serial];
    const message = TOY_FORMAT.listMessage(nextList(host.lists, lab.key, from, serials));
    const claim = claimCodec.encode({ kind: 'list', from, serials });
    await lab.sign(host, { message, claim }, 'requester');
    this.stats.withheld++;
  }

  #replay(host: Host): void {
    const list = this.#lists.length > 0 && this.lab.rng.pick(this.#lists);
    if (list) this.#spawn(host.ca.state.lists.add(list.encoded));
  }

  /** A restore takes longer than any request. */
  async #restore(hosts: readonly Host[]): Promise<void> {
    const { lab } = this;
    for (const host of hosts) lab.crash(host);
    await lab.advance(31_000);
    for (const host of hosts) await lab.restore(host, this.#backups.get(host) ?? new Map());
    this.#restoredAt = lab.now;
    this.stats.restores++;
  }

  #check(): void {
    if (this.#bug) throw this.#bug;
    for (const { leaf, list } of this.#confirmed) {
      const lacking = this.#lists.find(
        ({ number, from, entries }) =>
          number >= list.number && from <= leaf.until && !entries.has(leaf.serial),
      );
      if (lacking) throw new Violation('REVOKED', `list ${lacking.number} lacks ${leaf.serial}`);
    }
  }

  /** Follows the manual: start all hosts, and resume restored ones with the clients' lists. */
  async #converge(): Promise<void> {
    const { lab } = this;
    const { hosts, rng } = lab;
    lab.partition();
    for (const host of hosts) if (!host.handlers) await lab.start(host);
    await lab.advance(MINUTE_MS);
    for (const { state } of hosts.map(({ ca }) => ca).filter(({ state }) => state.isWaiting)) {
      for (const { list } of this.#confirmed) await state.lists.add(list.encoded);
      await state.resume();
    }
    await lab.run(Promise.all(hosts.map((host) => this.#revoke(host)))).catch((error) => {
      throw new Violation('LIVENESS', `a revocation failed: ${error}`);
    });
    await lab.advance(62 * MINUTE_MS);
    this.#check();
    for (const { name, lists } of hosts) {
      const isCurrent = lists.newest?.id === hosts[0].lists.newest?.id && lists.lists.length === 1;
      if (!isCurrent || lists.newest!.until < lab.now + 5 * DAY_MS)
        throw new Violation('LIVENESS', `host ${name} has an outdated list`);
    }
    const [searcher, absent] = rng.shuffled(hosts) as [Host, Host];
    lab.partition(absent);
    const { entries, isComplete } = await lab.run(
      searcher.ca.search({ filter: {}, after: '', limit: 1_000 }),
    );
    lab.partition();
    this.#issued = this.#issued.filter(({ until }) => until > lab.now);
    const missing = this.#issued.find(
      ({ serial, from }) =>
        from >= this.#restoredAt && entries.every((one) => one.serial !== serial),
    );
    if (missing || !isComplete)
      throw new Violation('LISTED', `the search missed ${missing?.serial}`);
    // Clocks only drift ahead here, because a restored host relies on its clock not going back.
    rng.pick(hosts).skewMs += rng.below(5_000);
  }
}

await runCommand({
  name: 'ca',
  none: NO_STATS,
  async runSeed(seed) {
    const scenario = new Scenario(seed);
    const violation = await scenario.run().then(
      () => undefined,
      (error: unknown) =>
        error instanceof Violation ? error : new Violation('ANSWER', `${error}`),
    );
    const { lines, stats, lab } = scenario;
    return { seed, violation, events: lab.time.events, ms: lab.time.now, stats, lines };
  },
  summarize: ({ stats }) =>
    Object.entries(stats)
      .map(([what, count]) => `${count} ${what}`)
      .join(', '),
});
