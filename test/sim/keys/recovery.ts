/**
 * The liveness check at the end of a key simulator run. The adversary stops, and disks and clocks
 * work again. The honest hosts must then converge, using `key resolve` after a fork, and must be
 * able to change the rules, reshare and refresh. The check ends early if too few holders are both
 * honest and not misled.
 */
import { encode } from '../../../src/base/codec.ts';
import { CLOCK_TOLERANCE_MS, openConsent } from '../../../src/mpc/certificate/consents.ts';
import { planResolution } from '../../../src/mpc/certificate/resolution.ts';
import type { KeyEntry } from '../../../src/mpc/keys/keyring.ts';
import { Violation } from '../violation.ts';
import type { Host, View } from './host.ts';
import { type Change, clusterId, configOf, describeLink } from './ledger.ts';
import { TOYS } from './program.ts';
import type { Informed, World } from './world.ts';

const EVENTFUL = ['forks', 'rival links', 'misled hosts', 'restores'] as const;

function fail(message: string): never {
  throw new Violation('LIVENESS', message);
}

const stateOf = ({ entry }: View) => (entry as KeyEntry).state;

/**
 * Whether two hosts have the same state. All retired states are equal, whatever their last link.
 */
const isInSync = (a: View | undefined, b: View | undefined): boolean =>
  a?.config.id === b?.config.id && (a?.config.spec === null || a?.link === b?.link);

export async function recover(world: World): Promise<void> {
  world.log('the adversary stops');
  world.offline.clear();
  for (const host of world.honest()) {
    world.setClock(host, 0);
    host.cancelFault();
    if (host.hasFailed) await world.restart(host);
  }
  const unmisled = world.honest().filter(({ isMisled }) => !isMisled);
  await exchange(world, unmisled);
  const hosts = world.sound();
  const [first] = hosts;
  if (first === undefined) return;
  if (hosts.length < unmisled.length) fail('a host has not learned the key from honest ones');

  const branches = [...new Map(hosts.map(({ view }) => [view.config.id, view])).values()];
  if (branches.length > 1) {
    const isFork = checkBranches(world, branches);
    if (isFork) world.reached.add('forks');
    if (!(await resolve(world, hosts, branches))) return;
    if (isFork) world.reached.add('resolved forks');
  }
  if (!hosts.every(({ view }) => isInSync(view, first.view))) fail('honest hosts did not converge');
  if (new Set(hosts.map(({ program }) => program.configHash())).size > 1) {
    fail('hosts with one configuration report different hashes');
  }
  // This step is a third of a run's cost, so only a sample of the uneventful runs take it.
  const isEventful = EVENTFUL.some((milestone) => world.reached.has(milestone));
  if (isEventful || world.rng.chance(0.2)) await changeAndRefresh(world, hosts);
}

/** Hosts exchange certificates until none learns anything new. */
async function exchange(world: World, hosts: readonly Host[]): Promise<void> {
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false;
    for (const to of hosts) {
      const before = to.view;
      for (const from of hosts) if (!isInSync(to.view, from.view)) await world.gossip(to, from);
      hasMoved ||= to.view !== before;
    }
  }
}

/**
 * Checks that a host that was only behind has caught up, unless the last consents have expired.
 * @returns whether the states include a fork.
 */
function checkBranches(world: World, branches: readonly View[]): boolean {
  const leadsTo = (behind: View, ahead: View): boolean =>
    behind.link.epoch <= ahead.link.epoch &&
    world.checker.changesOf(ahead).some(({ from }) => from.id === behind.config.id);
  const isExpired = (envelope: Uint8Array): boolean =>
    openConsent(envelope, clusterId, TOYS.open).untilMs + CLOCK_TOLERANCE_MS < world.nowMs;
  for (const ahead of branches) {
    const behind = branches.find((view) => leadsTo(view, ahead));
    if (behind !== undefined && !ahead.changes.at(-1)?.consents.some(isExpired)) {
      fail(`a host stays at ${behind.config.id}, although another is at ${ahead.config.id}`);
    }
  }
  return branches.some((a) => branches.some((b) => a !== b && !leadsTo(a, b) && !leadsTo(b, a)));
}

/**
 * Executes the plan of `key resolve`.
 * @returns false if a branch has too few usable holders.
 */
async function resolve(
  world: World,
  hosts: readonly Informed[],
  branches: readonly View[],
): Promise<boolean> {
  const { ledger } = world;
  const newest = Math.max(...branches.map(({ link }) => link.epoch));
  const retired = branches.find(({ config }) => config.spec === null);
  const target = retired ?? world.rng.pick(branches.filter(({ link }) => link.epoch === newest));
  world.log(`the operators resolve towards ${target.config.id}, ${describeLink(target.link)}`);
  const plans = planResolution(stateOf(target), branches.map(stateOf));
  const certificates = new Map<string, Uint8Array>();
  for (const [i, { config }] of branches.entries()) {
    const changes: Change[] = [];
    for (const planned of plans[i] ?? []) {
      const change = ledger.change(changes.at(-1)?.to ?? config, target.config.spec);
      if (change.open.id !== planned.change.id) fail(`the plan for ${config.id} leads elsewhere`);
      const voters = world.sound(change.from.spec.holders);
      if (voters.length < change.from.spec.threshold) return false;
      world.consent(change, voters);
      changes.push(change);
    }
    const agreed = changes.map((change) => ledger.withConsents(change, world.nowMs));
    certificates.set(config.id, encode({ v: 3, links: target.links, changes: agreed }));
  }
  for (const host of hosts) {
    await world.send(host, certificates.get(host.view.config.id) as Uint8Array, host.name);
  }
  await exchange(world, hosts);
  return true;
}

/** Changes the rules, reshares the key to the given hosts, and refreshes it. */
async function changeAndRefresh(world: World, hosts: readonly Informed[]): Promise<void> {
  const { config, link } = (hosts[0] as Informed).view;
  if (config.spec === null) return;
  const holders = world.sound(link.holders);
  const able: Informed[] = [];
  for (const host of holders) {
    if ((await host.activeShare()) === link) able.push(host);
    else if (!host.isRestored) fail(`${host.name} cannot sign with ${describeLink(link)}`);
  }
  const [proposer] = able;
  if (proposer === undefined || able.length < link.threshold) return;
  if (2 * holders.length <= link.holders.length) return;

  world.isolateAllBut(hosts);
  const spec = { threshold: 2, holders: hosts.map(({ name }) => name), rules: 1 };
  await world.propose(proposer, { ...config.spec, rules: 1 }, 1);
  await world.propose(proposer, spec, 1);
  const { epoch } = proposer.view.link;
  await world.deal(proposer, undefined, 1);
  for (const host of hosts) {
    const { view, name } = host;
    const isDone =
      view.config.id === configOf(config.number + 2, spec).id &&
      view.link.epoch === epoch + 1 &&
      (await host.activeShare()) === view.link;
    if (!isDone) fail(`the last changes and refresh did not go through on ${name}`);
  }
  world.reached.add('full recoveries');
}
