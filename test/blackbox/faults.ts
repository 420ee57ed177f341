/** The faults. Each repairs its own damage before it returns. */

import { setTimeout as sleep } from 'node:timers/promises';
import { AFTER_FAULT_MS } from './checks/check.ts';
import { CALLS } from './harness/application.ts';
import type { Repair } from './harness/disk.ts';
import type { Build, Host } from './harness/host.ts';
import { pollFor } from './harness/poll.ts';
import type { Random } from './harness/random.ts';
import { all, majorityOf, now, ok, successes } from './history.ts';
import type { Round } from './round.ts';
import { NEED_DISK, SHORTAGES } from './shortages.ts';
import { NEED_ROOT, SLOWDOWNS } from './slowdowns.ts';
import { crashUnderWriters, preparePauseProbe } from './work/files.ts';
import { flood } from './work/library.ts';

const START_MS = 60_000;
/** Longer than the minute for which hosts can still serve a version that they have dropped. */
const ABSENCE_MS = 70_000;
/** The faults that make a host unavailable to all others. */
const OUTAGES = ['kill', 'pause', 'partition'];
/** The faults that bring their own burst of requests. */
const OWN_LOAD = ['burst', 'lossy-burst', 'flood'];
const CLOCK_JUMPS_MS = [5_000, 20_000, 300_000, 7_200_000];
/** The faults after which the checker expects no failed call. They need a current, stable cluster. */
export const LOAD_FAULTS: readonly string[] = [...Object.keys(SLOWDOWNS), 'flood'];

interface Plan {
  readonly hosts: readonly Host[];
  readonly detail?: string;
  readonly isSlowdown?: true;
  inject(): Promise<void>;
}

interface Scene {
  readonly round: Round;
  readonly random: Random;
  readonly victim: Host;
  /** The victim, and in a larger cluster sometimes further hosts. */
  readonly minority: readonly Host[];
  readonly others: readonly Host[];
}

async function start(round: Round, host: Host): Promise<void> {
  host.start();
  await round.recorder.record('recovery', host.name, { goal: 'the daemon starts' }, () =>
    pollFor(START_MS, async () => (await host.get('/v1/roster')).result === 'ok'),
  );
}

async function restart(round: Round, host: Host, build: Build = host.build): Promise<void> {
  await round.recorder.record('shutdown', host.name, {}, async () =>
    ok({ status: await host.stop('SIGTERM') }),
  );
  host.build = build;
  await start(round, host);
}

const kill = ({ round, random }: Scene, hosts: readonly Host[], leastMs = 0): Plan => ({
  hosts,
  async inject() {
    await Promise.all(hosts.map((host) => host.stop('SIGKILL')));
    await sleep(leastMs + random.between(0, 4_000));
    await Promise.all(hosts.map((host) => start(round, host)));
  },
});

type Link = readonly [from: Host, to: Host];

const oneWay = (from: readonly Host[], to: readonly Host[]): Link[] =>
  from.flatMap((a) => to.map((b): Link => [a, b]));

const bothWays = (a: readonly Host[], b: readonly Host[]): Link[] => [
  ...oneWay(a, b),
  ...oneWay(b, a),
];

const cut = ({ round, random }: Scene, hosts: readonly Host[], links: readonly Link[]): Plan => ({
  hosts,
  detail: links.map(([from, to]) => `${from.name}>${to.name}`).join(' '),
  async inject() {
    const repairs = links.map(([from, to]) => round.cluster.network.drop(from.place, to.place));
    await sleep(random.pick([3_000, 7_000, 9_000, 15_000]));
    for (const repair of repairs) repair();
  },
});

/**
 * After a plain SIGKILL, the kernel still delivers what the victim has sent. A lossy crash drops
 * those packets, so that the last step of every write exists only on the victim's disk.
 */
const burst = ({ round, victim }: Scene, isLossy: boolean): Plan => ({
  hosts: [victim],
  async inject() {
    let repairs: (() => void)[] = [];
    await crashUnderWriters(round, victim, async () => {
      if (isLossy) {
        victim.signal('SIGSTOP');
        await sleep(100);
        repairs = round.hosts
          .filter((peer) => peer !== victim)
          .map((peer) => round.cluster.network.drop(victim.place, peer.place));
        victim.signal('SIGCONT');
        await sleep(700);
      }
      await victim.stop('SIGKILL');
    });
    for (const repair of repairs) repair();
    await start(round, victim);
  },
});

const shortage =
  (cause: (host: Host) => Repair) =>
  ({ random, victim }: Scene): Plan => ({
    hosts: [victim],
    async inject() {
      const repair = cause(victim);
      await sleep(random.between(2_000, 12_000));
      repair();
    },
  });

/** Waits until the earlier faults no longer excuse a failure. */
async function calm({ history }: Round): Promise<void> {
  const end = all(history, 'fault').at(-1)?.end ?? 0;
  await sleep(Math.max(0, end + AFTER_FAULT_MS - now()));
}

const slowdown =
  (name: string) =>
  async ({ round, random, minority }: Scene): Promise<Plan> => {
    await calm(round);
    return {
      hosts: minority,
      isSlowdown: true,
      async inject() {
        // A daemon that has crashed stays down until the round ends.
        const running = minority.filter(({ pid }) => pid !== undefined);
        const repairs = await Promise.all(
          running.map((host) => SLOWDOWNS[name]!.cause(host, round.cluster.network)),
        );
        // Longer than a call may take, so that waiting for the repair does not pass.
        await sleep(random.between(20_000, 30_000));
        await Promise.all(repairs.map((repair) => repair()));
      },
    };
  };

/** Replaces or omits the faults that need namespaces. */
export function withoutNamespaces(faults: readonly string[]): string[] {
  const lossless = new Set(faults.map((name) => (name === 'lossy-burst' ? 'burst' : name)));
  const impossible = ['partition', 'one-way', 'link', ...NEED_DISK, ...NEED_ROOT];
  return [...lossless].filter((name) => !impossible.includes(name));
}

export const FAULTS: Readonly<Record<string, (scene: Scene) => Plan | Promise<Plan>>> = {
  kill: (scene) => kill(scene, scene.random.chance(0.2) ? scene.round.hosts : scene.minority),
  absence: (scene) => kill(scene, scene.minority, ABSENCE_MS),
  burst: (scene) => burst(scene, false),
  'lossy-burst': (scene) => burst(scene, true),
  restart: ({ round, victim }) => ({ hosts: [victim], inject: () => restart(round, victim) }),
  async pause({ round, random, minority, others }) {
    // Prepare first, because `fencing` counts from the recorded beginning of the fault.
    const probe = await preparePauseProbe(round, minority, others[0]!);
    return {
      hosts: minority,
      async inject() {
        for (const host of minority) host.signal('SIGSTOP');
        await Promise.all([sleep(random.between(2_000, 9_000)), probe()]);
        for (const host of minority) host.signal('SIGCONT');
      },
    };
  },
  partition: (scene) => cut(scene, scene.minority, bothWays(scene.minority, scene.others)),
  'one-way'(scene) {
    const { random, minority, others } = scene;
    const links = random.chance(0.5) ? oneWay(minority, others) : oneWay(others, minority);
    return cut(scene, minority, links);
  },
  link(scene) {
    const peer = scene.others[0]!;
    return cut(scene, [scene.victim, peer], bothWays([scene.victim], [peer]));
  },
  clock({ random, victim }) {
    const offset = random.pick(CLOCK_JUMPS_MS) * random.pick([-1, 1]);
    return {
      hosts: [victim],
      detail: `${offset / 1_000} s`,
      async inject() {
        victim.setClockOffset(offset);
        await sleep(random.between(3_000, 7_000));
        victim.setClockOffset(0);
      },
    };
  },
  ...Object.fromEntries(Object.entries(SHORTAGES).map(([name, cause]) => [name, shortage(cause)])),
  backend({ round, random, victim }) {
    const [component, backend] = random.pick([
      ['dht', 'local'],
      ['dht', 'dht'],
      ['sync', 'dht'],
    ] as const);
    const select = (name: string) =>
      round.recorder.record('recovery', victim.name, { goal: 'the backend switches' }, () =>
        pollFor(START_MS, async () => {
          const { result } = await victim.post(`/v1/backends/${component}`, { backend: name });
          return result === 'ok';
        }),
      );
    return {
      hosts: [victim],
      detail: `${component}=${backend}`,
      async inject() {
        await select(backend);
        await sleep(random.between(2_000, 4_000));
        await select('hybrid');
      },
    };
  },
  ...Object.fromEntries(Object.keys(SLOWDOWNS).map((name) => [name, slowdown(name)])),
  async flood({ round, random }) {
    await calm(round);
    const application = await round.cluster.startApplication();
    const calls = random.pick([['sign'], ['put'], CALLS] as const);
    return {
      hosts: round.hosts,
      detail: calls.join(),
      inject: () => flood(round, application, calls).finally(() => application.stop()),
    };
  },
};

async function perform(round: Round, fault: string, { inject, ...plan }: Plan): Promise<void> {
  const hosts = plan.hosts.map(({ name }) => name);
  if (!OWN_LOAD.includes(fault)) await round.startBurst();
  await round.recorder.record('fault', hosts.join(), { fault, ...plan, hosts }, async () => {
    await inject();
    return ok({});
  });
}

/** Deals names like cards, so that each occurs before any repeats. */
function* deal(names: readonly string[], random: Random): Generator<string, undefined> {
  while (names.length > 0) yield* random.shuffle(names);
}

/** Chooses among the faults of a run, and injects them. A round needs at least three hosts. */
export class Faults {
  readonly #random: Random;
  readonly #any: Generator<string, undefined>;
  readonly #outages: Generator<string, undefined>;

  constructor(names: readonly string[], random: Random) {
    this.#random = random;
    this.#any = deal(names, random);
    this.#outages = deal(
      names.filter((name) => OUTAGES.includes(name)),
      random,
    );
  }

  /** Decides with the seed of the faults, which the clients' timing does not affect. */
  chance(probability: number): boolean {
    return this.#random.chance(probability);
  }

  /** Injects a fault into random hosts, with a preference for the leader. */
  async next(round: Round): Promise<void> {
    const { value: fault } = this.#any.next();
    if (!fault) return;
    const hosts = this.#random.shuffle(round.hosts);
    const leader = successes(round.history, 'leader').at(-1)?.output.leader;
    if (this.chance(0.3))
      hosts.sort((a, b) => Number(b.name === leader) - Number(a.name === leader));
    await this.#inject(
      round,
      fault,
      hosts,
      this.#random.pick([1, hosts.length - majorityOf(hosts)]),
    );
  }

  /** Makes as many of the victims unavailable as the cluster tolerates. */
  async outage(round: Round, victims: readonly Host[]): Promise<void> {
    const { value: fault } = this.#outages.next();
    if (!fault) return;
    const hosts = [...new Set([...victims, ...round.hosts])];
    const tolerated = hosts.length - majorityOf(hosts);
    await this.#inject(round, fault, hosts, Math.min(victims.length, tolerated));
  }

  async #inject(round: Round, fault: string, hosts: readonly Host[], count: number): Promise<void> {
    const [minority, others] = [hosts.slice(0, count), hosts.slice(count)];
    const scene = { round, random: this.#random, victim: hosts[0]!, minority, others };
    await perform(round, fault, await FAULTS[fault]!(scene));
  }
}

export function upgrade(round: Round, host: Host, build: Build): Promise<void> {
  return perform(round, 'upgrade', { hosts: [host], inject: () => restart(round, host, build) });
}
