/**
 * Runs one seed of the deterministic session simulator. It creates a key, injects faults while
 * clients make requests, and then heals the cluster and checks liveness: sessions end, requests
 * complete and hosts agree.
 */

import type { PeerId, SessionId } from '../../../src/base/brands.ts';
import { equalBytes } from '../../../src/base/bytes.ts';
import type { SessionResponse } from '../../../src/mpc/api/responses.ts';
import { isReshare } from '../../../src/mpc/proposal.ts';
import type { PartyDeps } from '../../../src/mpc/runtime/ports.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { Disk } from '../disk.ts';
import type { SeedResult } from '../seeds.ts';
import type { Violation } from '../violation.ts';
import type { Stats } from './checker.ts';
import { asViolation } from './cluster.ts';
import { ecdsaExtraMs } from './ecdsa/takeover.ts';
import { scheduleChaos } from './faults.ts';
import { isForked, resolveForks } from './forks.ts';
import { checkIndependence } from './groups/independence.ts';
import { describeItem, type Item } from './groups/ledger.ts';
import { lacksGroups } from './groups/previous-release.ts';
import type { Host } from './host.ts';
import { checkConvergence, checkPausedRequester } from './one-signature.ts';
import type { Process } from './process.ts';
import {
  type ClientRequest,
  messageOf,
  requestKey,
  requestRepair,
  requestSignature,
} from './requests.ts';
import { World } from './world.ts';

/** After the faults have ended, a request must complete within this time. */
const RESPONSE_TIMEOUT_MS = 1_500;
/** Time for other hosts to spread a result whose author has died. */
const RESULT_SPREAD_MS = 3_500;
/**
 * Grace period after a session's deadline, for observed sessions and those from before a restart.
 */
const LATE_MS = 4_000;
/** Even without faults, a request may wait for another host's session before starting its own. */
const SESSIONS_IN_A_ROW = 3;

/** Runs one seed. A failure of the code under test is returned as a violation, never thrown. */
export async function runSeed(seed: number, trace: boolean): Promise<SeedResult<Stats>> {
  const world = new World(seed, trace);
  let violation: Violation | undefined;
  try {
    await startCluster(world);
    scheduleChaos(world);
    await world.run(world.plan.chaosMs);
    await healAndCheck(world);
  } catch (thrown) {
    violation = asViolation(thrown);
    world.trace(undefined, violation.message);
  }
  for (const { process } of world.list) if (process !== undefined) process.dead = true;
  const { events, now, lines } = world;
  return { seed, violation, events, ms: now, stats: world.checker.stats, lines };
}

/** Starts the hosts, on disks that already hold a key if the plan has signing requests. */
async function startCluster(world: World): Promise<void> {
  const { plan, list } = world;
  const size = `${plan.threshold} of ${plan.holders} on ${plan.hosts}`;
  const hasKey = plan.requests > 0 || plan.bursts !== undefined;
  const disks = !hasKey ? [] : (firstDisks.get(size) ?? (await makeDisks(size)));
  for (const [i, contents] of disks.entries()) {
    const host = list[i];
    if (host !== undefined) host.disk = new Disk(contents);
  }
  for (const host of list) world.at(world.rng.between(0, 20), () => host.start());
  if (!(await world.run(2_000, () => isReady(world)))) {
    world.checker.fail('S4', 'the hosts do not start');
  }
  await world.run(50);
  world.checker.checkDisks();
}

const isReady = ({ list }: World): boolean =>
  list.every(({ process }) => process?.party !== undefined);

type Contents = ReadonlyMap<string, Uint8Array>;

/** Caches each cluster size's disks after the initial key generation, for reuse by all seeds. */
const firstDisks = new Map<string, readonly Contents[]>();

async function makeDisks(size: string): Promise<readonly Contents[]> {
  let seed = 0;
  const sizeOf = ({ plan }: World) => `${plan.threshold} of ${plan.holders} on ${plan.hosts}`;
  let world = new World(seed, false);
  while (sizeOf(world) !== size) world = new World(++seed, false);
  const { plan, list } = world;
  for (const host of list) host.start();
  await world.run(2_000, () => isReady(world));
  await world.run(50);
  const [first] = list;
  if (first?.process === undefined) throw new Error('no host to make a key');
  const call = requestKey(world, first.process, plan.threshold, list.slice(0, plan.holders));
  await world.run(plan.ttlMs, () => call.response !== undefined);
  if (call.response === undefined) world.checker.fail('S4', 'key generation fails without faults');
  await world.run(200);
  const disks = list.map(({ disk }) => new Map(disk.contents));
  firstDisks.set(size, disks);
  return disks;
}

async function healAndCheck(world: World): Promise<void> {
  const { plan, checker } = world;
  const alive = survivors(world);
  const settledAt = world.now + RESULT_SPREAD_MS;
  world.trace(undefined, `faults end; surviving hosts: ${alive.map(({ name }) => name).join()}`);
  world.heal();
  for (const host of world.list) {
    if (alive.includes(host)) continue;
    host.kill(false);
    host.staysDown = true;
  }
  for (const host of alive) {
    host.resume();
    host.start();
  }
  await world.run(100);
  checker.checkDisks();
  const required = itemsThatMustComplete(world, honest(world, alive));
  await world.run(RESPONSE_TIMEOUT_MS + 1_000);
  await checkCompleted(world, alive, required);
  await resolveForks(world, alive);
  await checkAgreement(world, alive, settledAt);
  await checkRepairs(world, alive);
  // Let the longest open session expire.
  const ttls = alive.flatMap(({ process }) => openSessionsOf(process).map(ttlOf));
  await world.run(Math.max(plan.ttlMs, ...ttls) * (1 + plan.skew) + LATE_MS);
  for (let i = 0; i < SESSIONS_IN_A_ROW; i++) await world.run(timeLeft(world, alive));
  checkAllEnded(world, alive);
  await checkNoPendingShares(world, alive);
  for (const key of checker.suspects.size > 0 ? [] : newest(world, alive)) {
    const holders = holdersOf(world, key, honest(world, alive));
    if (holders.length < key.threshold) continue;
    await checkConvergence(world, key, holders);
    await checkPausedRequester(world, key, holders);
    if (plan.bursts === undefined || world.rng.chance(0.5)) continue;
    await checkIndependence(world, key, holders);
    await world.run(100);
    await world.run(timeLeft(world, alive));
    checkAllEnded(world, alive);
  }
  checker.checkDisks();
}

/**
 * Picks the hosts that stay up after the faults: all of them, or at least t holders. Never a clone.
 */
function survivors(world: World): readonly Host[] {
  const { plan, rng } = world;
  const originals = world.list.slice(0, plan.hosts);
  if (rng.chance(0.6)) return originals;
  const holders = rng.shuffled(originals.slice(0, plan.holders)).slice(0, plan.threshold);
  return originals.filter((host) => holders.includes(host) || rng.chance(0.5));
}

/** A faulty signer stays up, but the others must succeed without it. */
const honest = ({ ecdsa, liar }: World, hosts: readonly Host[]): readonly Host[] =>
  hosts.filter((host) => !ecdsa.isCheater(host) && !liar.is(host));

interface RequiredItem {
  readonly host: Host;
  readonly item: Item;
  readonly key: string | undefined;
  /** The holders that could sign it when the faults ended. */
  readonly able: readonly Host[];
}

/** S3: returns the items that must complete, because at least t holders can sign them. */
function itemsThatMustComplete(world: World, alive: readonly Host[]): readonly RequiredItem[] {
  const { checker, items, plan } = world;
  if (checker.suspects.size > 0) return [];
  const neededMs = RESPONSE_TIMEOUT_MS + 1_500 + ecdsaExtraMs(plan);
  const keys = [...checker.keys.values()];
  return alive.flatMap((host) => {
    const { process } = host;
    return (process?.party?.sessions.list() ?? []).flatMap((session) => {
      const { sessionId: sid, parties } = session;
      const left = Date.parse(session.expiresAt) - (process?.deps?.clock.wallMs() ?? 0);
      if (session.kind !== 'sign' || left < neededMs) return [];
      if (process === undefined || !runsMachine(process, sid)) return [];
      if (isOver(session.state)) return [];
      const holders = alive.filter((other) => {
        const refusal = `${sid} ${other.id}`;
        const refused =
          checker.refusals.has(refusal) ||
          world.list.some((one) => one.process?.refusals.has(refusal)) ||
          (lacksGroups(world, other.id) && !items.isVersion1(sid));
        if (refused || !parties.some(({ peerId }) => peerId === other.id)) return false;
        return holdsShare(world, other, keys) && couldSign(other, sid);
      });
      return items.of(sid).flatMap((item) => {
        const isOpenOn = (one: Host): boolean =>
          !items.isRefusedBy(one, item) && !(one.process && item.outcomes.has(one.process));
        const able = holders.filter(isOpenOn);
        if (!isOpenOn(host) || able.length < plan.threshold) return [];
        return [{ host, item, key: session.keyId, able }];
      });
    });
  });
}

/** True if the session started in this process and was not dropped because of a failed write. */
const runsMachine = ({ machines, deps }: Process, sid: string): boolean =>
  machines.has(sid) && deps?.sessions.get(sid as SessionId)?.participating === true;

/** True if the host has lost no share of any key. A session gives only its key's id. */
const holdsShare = ({ checker }: World, host: Host, keys: readonly KeyInfo[]): boolean =>
  keys.every((key) => !checker.losses.has(host, key));

/** True if the host has neither refused nor ended the session. */
function couldSign({ id, process }: Host, sid: string): boolean {
  const known = process?.party?.sessions.list().find(({ sessionId }) => sessionId === sid);
  const own = known?.parties.find(({ peerId }) => peerId === id)?.state;
  return known === undefined || (!isOver(known.state) && own !== 'refused');
}

const isOver = (state: string): boolean =>
  ['completed', 'failed', 'expired', 'cancelled'].includes(state);

/**
 * S3 lets a faulty ECDSA signer delay a request until the deadline. That happens if a running
 * session needs the cheater because an honest holder has refused it. The cheater responds, so the
 * session does not count as stuck, and equal requests wait for it.
 */
function waitsForCheater(world: World, alive: readonly Host[], message: Uint8Array): boolean {
  const { plan, checker, items } = world;
  if (plan.cheat === undefined) return false;
  return alive.some(({ process }) =>
    (process?.party?.sessions.list() ?? []).some(({ sessionId, state, parties }) => {
      const item = items.of(sessionId).find((one) => equalBytes(one.message, message));
      if (isOver(state) || item === undefined) return false;
      const holders = honest(world, alive).filter(({ id }) =>
        parties.some((one) => one.peerId === id),
      );
      const willing = holders.filter(
        (host) =>
          !checker.refusals.has(`${sessionId} ${host.id}`) && !items.isRefusedBy(host, item),
      );
      return willing.length < holders.length && willing.length < plan.threshold;
    }),
  );
}

/** S3: the required items have completed, or do so after the slower takeover of ECDSA. */
async function checkCompleted(
  world: World,
  alive: readonly Host[],
  required: readonly RequiredItem[],
): Promise<void> {
  const findLate = () => required.find((one) => isLate(world, alive, one));
  if (findLate() !== undefined && ecdsaExtraMs(world.plan) > 0) {
    await world.run(ecdsaExtraMs(world.plan), () => findLate() === undefined);
  }
  const late = findLate();
  if (late === undefined) return;
  const { item, host } = late;
  const state = stateOf(world, host, item);
  world.checker.fail('S3', `${describeItem(item)} is ${state} at ${host.name} after the faults`);
}

function isLate(world: World, alive: readonly Host[], required: RequiredItem): boolean {
  const { host, item, key, able } = required;
  if (stateOf(world, host, item) === 'completed') return false;
  // A host that missed the cancellation only sees the other holders refuse.
  if (item.isCancelled || alive.some((one) => stateOf(world, one, item) === 'cancelled'))
    return false;
  // A holder that joined after the faults may still have had no tokens for the requester.
  if (able.filter(({ id }) => !item.rateLimitedBy.has(id)).length < world.plan.threshold)
    return false;
  if (waitsForCheater(world, alive, item.message)) return false;
  // After a refresh or reshare, holders no longer sign with the old epoch's shares.
  const keys = [...world.checker.keys.values()];
  return !keys.some(({ keyId, epoch }) => keyId === key && epoch > 0);
}

/** The only item of a session has the session's state. */
function stateOf({ items }: World, { process }: Host, { sid, outcomes }: Item): string {
  if (process === undefined) return 'forgotten';
  if (items.of(sid).length > 1)
    return outcomes.get(process)?.replace('ok', 'completed') ?? 'unfinished';
  const session = process.party?.sessions.list().find(({ sessionId }) => sessionId === sid);
  return session?.state ?? 'forgotten';
}

/** S3, S6: without faults every request completes, and all hosts return the same signature. */
async function checkAgreement(
  world: World,
  alive: readonly Host[],
  settledAt: number,
): Promise<void> {
  const { checker, plan, rng } = world;
  if (checker.suspects.size > 0) return;
  for (const key of newest(world, alive)) {
    if (rng.chance(0.5)) continue;
    const holders = holdersOf(world, key, honest(world, alive));
    if (holders.length < key.threshold) continue;
    const n = rng.chance(0.5) ? rng.below(plan.messages) : 100;
    await checkSameSignature(world, key, holders, messageOf(n), settledAt);
  }
}

/**
 * Returns each key's latest epoch that any of these hosts knows. The others will learn it. A key
 * with an unresolved fork is omitted, because neither branch may have enough holders.
 */
function newest({ checker }: World, alive: readonly Host[]): readonly KeyInfo[] {
  const found = new Map<string, KeyInfo>();
  for (const key of checker.keys.values()) {
    const { keyId, epoch, sid } = key;
    if (isForked(alive, keyId)) continue;
    // If only dead hosts have the certificate, the others keep their shares and wait.
    const known = alive.some(({ process }) => {
      const own = process?.deps?.keyring.byId(keyId)?.key;
      return own !== undefined && (own.epoch > epoch || own.sid === sid);
    });
    if (known && epoch >= (found.get(keyId)?.epoch ?? 0)) found.set(keyId, key);
  }
  return [...found.values()];
}

/** Returns the hosts that have a share of the key. */
const holdersOf = (world: World, key: KeyInfo, alive: readonly Host[]): readonly Host[] =>
  alive.filter(
    (host) =>
      key.parties.some(({ peerId }) => peerId === host.id) && !world.checker.losses.has(host, key),
  );

/**
 * K2: without faults a lost share can be repaired, provided that enough other holders have theirs.
 */
async function checkRepairs(world: World, alive: readonly Host[]): Promise<void> {
  const { checker, plan } = world;
  if (checker.suspects.size > 0 || plan.liar) return;
  for (const { process } of alive) if (process !== undefined) checker.losses.detectRepairs(process);
  for (const key of newest(world, alive)) {
    const loss = checker.losses.list.find(({ host }) => checker.losses.has(host, key));
    const helpers = holdersOf(world, key, alive);
    const process = helpers[0]?.process;
    if (loss === undefined || process === undefined || !alive.includes(loss.host)) continue;
    if (helpers.length < key.threshold || process.party === undefined) continue;
    const call = requestRepair(world, process, key, loss.host);
    await world.run(plan.ttlMs, () => (call.response ?? call.error) !== undefined);
    // A repair that was requested during the faults may have succeeded instead.
    if (!checker.losses.has(loss.host, key)) continue;
    checker.fail('K2', `${call.what} is ${call.error ?? 'not answered'} after the faults`);
  }
}

async function checkSameSignature(
  world: World,
  key: KeyInfo,
  holders: readonly Host[],
  message: Uint8Array,
  settledAt: number,
): Promise<void> {
  const { rng, plan } = world;
  if (waitsForCheater(world, holders, message)) return;
  // The first attempt may include a signer whose failure nobody has noticed.
  const extraMs = Math.ceil(ecdsaExtraMs(plan));
  const calls: ClientRequest[] = [];
  for (const { process } of rng.shuffled(holders).slice(0, 2)) {
    if (process?.party === undefined) continue;
    calls.push(requestSignature(world, process, key, message, { timeoutMs: plan.ttlMs + extraMs }));
  }
  const over = (): boolean =>
    calls.every(({ response: answer, error }) => (answer ?? error) !== undefined);
  await world.run(RESPONSE_TIMEOUT_MS + extraMs, over);
  for (const call of calls) {
    if (call.response !== undefined) continue;
    world.checker.fail('S3', `${call.what} is ${call.error ?? 'not answered'} after the faults`);
  }
  // Concurrent requests may be served by two sessions. Once both end, all hosts must agree.
  await world.run(Math.max(100, settledAt - world.now));
  const read = new Set<string>();
  // A host that gave up its share in a reshare may no longer be a requester.
  const now = newest(world, holders).find(({ keyId }) => keyId === key.keyId) ?? key;
  for (const { process } of holdersOf(world, now, holders).slice(0, 2)) {
    if (process?.party === undefined) continue;
    const call = requestSignature(world, process, key, message);
    await world.run(RESPONSE_TIMEOUT_MS, () => (call.response ?? call.error) !== undefined);
    read.add(call.response ?? `no answer: ${call.error}`);
  }
  if (read.size > 1) {
    world.checker.fail('S6', `${read.size} signatures for one request to key ${key.name}`);
  }
}

/** Returns the time until the last open session must have ended. */
function timeLeft(world: World, alive: readonly Host[]): number {
  const left = alive.flatMap(({ process }) =>
    openSessionsOf(process).map((session) => timeOf(session, process, world)),
  );
  return Math.max(0, ...left);
}

const ttlOf = ({ createdAt, expiresAt }: SessionResponse): number =>
  Date.parse(expiresAt) - Date.parse(createdAt);

/** Returns the time in ms until a session must have ended, allowing for clock skew. */
function timeOf(session: SessionResponse, process: Process | undefined, { plan }: World): number {
  const late = LATE_MS + plan.skew * ttlOf(session);
  return Date.parse(session.expiresAt) + late - (process?.deps?.clock.wallMs() ?? 0);
}

/**
 * Returns the open sessions. Key changes are excluded: they stay open for a day and start their own
 * sessions.
 */
const openSessionsOf = (process: Process | undefined): readonly SessionResponse[] =>
  (process?.party?.sessions.list() ?? []).filter(
    ({ change, state }) => change === undefined && !isOver(state),
  );

/** S1, S4: every session has ended on time on every host, and every client has a response. */
function checkAllEnded(world: World, alive: readonly Host[]): void {
  for (const { process, name, id } of alive) {
    // The events of two hosts with one identity do not form a valid chain.
    if (world.checker.suspects.has(id)) continue;
    const open = openSessionsOf(process);
    for (const session of open) {
      const { sessionId, state, kind, initiator } = session;
      // A session that the holders started later may still have time left.
      if (timeOf(session, process, world) > 0) continue;
      if (world.checker.suspects.has(initiator as PeerId)) continue;
      const which = `${kind} session ${sessionId.slice(0, 8)}`;
      world.checker.fail('S1', `${which} is still ${state} at ${name} after its deadline`);
    }
    const sids = open.map(({ sessionId }) => sessionId);
    if (process !== undefined) world.items.checkEnded(process, sids);
  }
  for (const { what, process, response: answer, error } of world.requests) {
    if (process.dead || (answer ?? error) !== undefined) continue;
    world.checker.fail('S4', `${what} is never answered`);
  }
}

/** True if another session produced the epoch that this one was meant to produce. */
function isRival(sid: SessionId, deps: PartyDeps | undefined): boolean {
  const signed = deps?.sessions.get(sid)?.signed;
  if (signed === undefined || !isReshare(signed)) return false;
  const { proposal } = signed;
  const key = deps?.keyring.byId(proposal.keyId)?.key;
  return key?.epoch === proposal.keyEpoch + 1 && key.sid !== sid;
}

/**
 * True if `id` names this host's share of a certified link that lost to a rival of the same epoch.
 * A share that was already active becomes pending again under an id that is not its session's.
 */
function isDisplaced({ checker }: World, { process }: Host, id: SessionId): boolean {
  const origin = checker.displacedFrom(id);
  const current = origin && process?.deps?.keyring.byId(origin.keyId)?.key;
  return current !== undefined && current.epoch === origin?.epoch && current.sid !== origin.sid;
}

/**
 * K4: once all parties are up, either all hold the key or none does, so no share stays pending.
 * There are two exceptions. A share is kept after another party's refusal, in case that party lied.
 * A rival session's share is kept until the key has a later epoch.
 */
async function checkNoPendingShares(world: World, alive: readonly Host[]): Promise<void> {
  const { checker } = world;
  if (alive.length < world.plan.hosts || checker.suspects.size > 0) return;
  const pending = (): readonly string[] =>
    alive.flatMap((host) =>
      host.disk
        .keys('shares!p/')
        .map((key) => key.slice('shares!p/'.length) as SessionId)
        .filter((id) => !isRival(id, host.process?.deps) && !isDisplaced(world, host, id))
        .filter((id) => !host.disk.isSynced(`sessions!r/${id}`))
        .map((id) => `${host.name} shares!p/${id}`),
    );
  if (pending().length === 0) return;
  // Inquiries are up to 30 s apart.
  await world.run(70_000, () => pending().length === 0);
  if (pending().length > 0) {
    checker.fail('K4', `shares stay pending: ${pending().join().slice(0, 80)}`);
  }
}
