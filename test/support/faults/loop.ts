/**
 * Runs one fault injection case. It makes a request, fails a node at a given step, and immediately
 * asks the surviving holders to sign. Then it restores the node and checks that the cluster
 * converges.
 */
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { type TestNode, until } from '../cluster.ts';
import { NO_FAULT_TTL_MS, type Protocol, SIGN_TTL_MS, TTL_MS, thresholdOf } from './protocols.ts';
import type { Fault, FaultRig, Fired, KeyView, Signed } from './rig.ts';

export interface Case {
  readonly protocol: Protocol;
  readonly role: string;
  readonly fault: Fault;
  readonly step: number;
}

export interface Outcome {
  /** Undefined if the session had fewer steps in this run. */
  readonly fired: Fired | undefined;
  /** `done` or the error code. `why` holds the error message. */
  readonly request: string;
  readonly why: string;
  /** Time from the fault to each surviving holder's signature, in ms. */
  readonly signed: readonly number[];
  /** Baseline: the duration of a signature just before the fault, in ms. */
  readonly paceMs: number;
  /** How long the survivors and this process waited for a CPU during those signatures, in ms. */
  readonly starvedMs: number;
  /** Time from the node's return until the cluster converged, in ms. */
  readonly restMs: number;
}

/** Length of a short outage. The session has not expired when it ends. */
const SHORT_OUTAGE_MS = 2_000;
/** How late a session may end on a busy machine. */
const LATE_MS = 15_000;
/** The longest that a signature takes on an otherwise idle machine. */
const BASELINE_LATENCY_MS = 400;
/** How long changes left open by an earlier case may take to resolve once all nodes are back. */
const OPEN_MS = 60_000;
let cases = 0;

/** Runs one case and throws on a violation. The cluster is restored either way. */
async function inject(rig: FaultRig, each: Case): Promise<Outcome> {
  try {
    const end = performance.now() + OPEN_MS;
    for (;;) {
      const outcome = await run(rig, each);
      if (outcome.fired !== undefined || outcome.request !== 'CONFLICT') return outcome;
      if (performance.now() > end) throw new Error(`K4: a change stays open: ${outcome.why}`);
      await sleep(1_000);
    }
  } catch (error) {
    const { down } = rig;
    await rig.revive();
    if (down.length === 0 || !(error instanceof Error)) throw error;
    throw new Error(`${error.message} (down: ${down.join(', ')})`, { cause: error });
  }
}

/**
 * Runs a case, falling back to the previous step if the chosen one is not reached: the signers and
 * the number of messages vary between runs. A violation is returned as an error that names the
 * case.
 */
export async function injectNear(rig: FaultRig, each: Case): Promise<(Outcome & Case) | Error> {
  const { protocol, role, fault } = each;
  const ends: string[] = [];
  for (let { step } = each; step > 0; step--) {
    try {
      const outcome = await inject(rig, { ...each, step });
      if (outcome.fired !== undefined) return { ...each, step, ...outcome };
      ends.push(`${outcome.request} ${outcome.why}`);
    } catch (cause) {
      const what = `${protocol.name}: ${fault} of ${role} at step ${step}`;
      const why = cause instanceof Error ? cause.message : cause;
      const failure = new Error(`${what}: ${why}`, { cause });
      console.error(failure);
      return failure;
    }
  }
  return new Error(`${protocol.name}: no ${fault} of ${role}: ${ends.join('; ')}`);
}

async function run(rig: FaultRig, each: Case): Promise<Outcome> {
  const { protocol, role, fault, step } = each;
  const what = `${protocol.name}-${role}-${fault}-${step}`;
  const id = `${what}-${++cases}`;
  await rig.reconnectAll();
  await protocol.prepare(rig);
  const paceMs = await measureLatency(rig, id);
  // Let these sessions end everywhere. Otherwise, if the requesting node dies, a node that missed
  // their result would wait until they expire.
  await rig.ended(`${id}: no fault`);
  const ttlMs = Math.round(TTL_MS * slowness(paceMs));
  rig.arm(protocol.kind, step, fault, protocol.roles(rig)[role] ?? []);
  const asked = { since: performance.now(), endedMs: 0 };
  const request = settle(protocol.request(rig, id, ttlMs)).finally(() => {
    asked.endedMs = performance.now() - asked.since;
  });
  const fired = await waitForFault(rig, request);
  if (fired === undefined) {
    const { code, why } = await request;
    const restMs = await checkConverged(rig, protocol, id, code);
    return { fired, request: code, why, signed: [], paceMs, starvedMs: 0, restMs };
  }
  const victim = rig.named(fired.name);
  const pids = [process.pid, ...rig.nodes.filter((node) => node !== victim).map(({ pid }) => pid)];
  const queuedBefore = runQueueMs(pids);
  const signed = await signatures(rig, protocol, victim, fired, { id, ttlMs });
  const starvedMs = Math.round(runQueueMs(pids) - queuedBefore);
  const end = (): Promise<unknown> => Promise.race([request, sleep(ttlMs + LATE_MS)]);
  await waitOutOutage(fault, each, victim === rig.node(0), end);
  await rig.restore(victim, fault);
  const { code, why } = await request;
  expect(asked.endedMs, `S1: ${what}: the request has ended`).toBeLessThan(ttlMs + LATE_MS);
  const restMs = await checkConverged(rig, protocol, id, code);
  return { fired, request: code, why, signed, paceMs, starvedMs, restMs };
}

/**
 * Measures the current signing latency. Signs twice, because the first signature after a pause is
 * slower.
 */
async function measureLatency(rig: FaultRig, id: string): Promise<number> {
  const latencies: number[] = [];
  for (const time of ['first', 'second']) {
    const since = performance.now();
    await rig.sign(rig.node(0), rig.reshareKey, `${id}: no fault, ${time}`, NO_FAULT_TTL_MS);
    latencies.push(performance.now() - since);
  }
  return Math.round(Math.min(...latencies));
}

/** The guarantee: a surviving holder gets a signature within this time after a fault. */
export const GUARANTEE_MS = 1_500;
/**
 * The guarantee plus a margin for a busy machine. Other tests' load raises the margin, but a daemon
 * that waits for a timeout does not.
 */
export const limitOf = ({ paceMs, starvedMs }: Outcome): number =>
  GUARANTEE_MS + 500 + 10 * paceMs + starvedMs;

/** The total time that the processes' main threads were ready to run but had no CPU. Linux only. */
function runQueueMs(pids: readonly number[]): number {
  const files = pids.map((pid) => `/proc/${pid}/schedstat`).filter((file) => existsSync(file));
  const nanoseconds = files.map((file) => Number(readFileSync(file, 'utf8').split(' ')[1]));
  return nanoseconds.reduce((sum, one) => sum + one, 0) / 1e6;
}

/** The factor by which session lifetimes are extended on a busy machine. */
const slowness = (paceMs: number): number => Math.min(6, Math.max(1, paceMs / BASELINE_LATENCY_MS));

interface Settled {
  /** `done` or the error code. */
  readonly code: string;
  readonly why: string;
}

const settle = (work: Promise<unknown>): Promise<Settled> =>
  work.then(
    () => ({ code: 'done', why: '' }),
    (error: { readonly code?: string; readonly message: string }) => {
      if (error.code === undefined) throw error;
      return { code: error.code, why: error.message };
    },
  );

/**
 * Waits for the fault to fire. Returns undefined if it has not fired shortly after the request
 * ends.
 */
async function waitForFault(rig: FaultRig, request: Promise<Settled>): Promise<Fired | undefined> {
  const over = request.then(() => sleep(500)).then(() => true);
  for (;;) {
    const fired = rig.fired();
    if (fired !== undefined) return fired;
    if ((await Promise.race([over, sleep(5).then(() => false)])) && rig.disarm()) return undefined;
  }
}

/** Waits out the outage. In every second case the node stays down until the request has ended. */
async function waitOutOutage(
  fault: Fault,
  { step }: Case,
  isAsking: boolean,
  end: () => Promise<unknown>,
): Promise<void> {
  if (fault === 'kill') return;
  if (step % 2 === 0 || isAsking) await sleep(SHORT_OUTAGE_MS);
  else await end();
}

/**
 * Asks two surviving holders to sign, repeating the original request if it was for a signature. If
 * fewer than the threshold of shares are available, each must get an error that says why.
 */
async function signatures(
  rig: FaultRig,
  protocol: Protocol,
  victim: TestNode,
  { at }: Fired,
  { id, ttlMs }: { readonly id: string; readonly ttlMs: number },
): Promise<readonly number[]> {
  const { kind } = protocol;
  const key = protocol.key(rig);
  const alive = async (): Promise<readonly TestNode[]> =>
    (await holders(rig, key)).filter((node) => node !== victim);
  const survivors = await alive();
  const able = await canSign(survivors, key);
  // If signing is impossible, the error arrives only when the session expires. Keep that short.
  const signTtlMs = able ? Math.round(ttlMs * (SIGN_TTL_MS / TTL_MS)) : ttlMs;
  const made = await Promise.all(
    survivors.slice(0, 2).map(async (node) => {
      const message = kind === 'sign' ? id : `${id} by ${node.name}`;
      const signed = await rig.sign(node, key, message, signTtlMs).catch((error: Error) => error);
      if (!(signed instanceof Error)) return [{ ...signed, ms: Math.round(Date.now() - at) }];
      // A reshare may since have removed this holder or another survivor from the key.
      if (able && (await holds(node, key)) && (await canSign(await alive(), key))) {
        throw new Error(`S3: ${node.name} did not sign: ${signed.message}`);
      }
      return [];
    }),
  );
  const results = made.flat();
  const different = new Set(results.map(({ signature }) => signature)).size;
  if (kind === 'sign') expect(different, `S6: ${id}: one result`).toBe(1);
  return results.map(({ ms }) => ms);
}

/** Whether the node itself reports that it holds the key. */
async function holds(node: TestNode, key: string): Promise<boolean> {
  const { parties } = await node.get<KeyView>(`/v1/keys/${key}`);
  return parties.some(({ peerId }) => peerId === node.peerId);
}

/** Whether the surviving nodes have enough shares to sign. */
async function canSign(survivors: readonly TestNode[], key: string): Promise<boolean> {
  const views = await Promise.all(survivors.map((node) => node.get<KeyView>(`/v1/keys/${key}`)));
  const active = views.filter(({ status }) => status === 'active').length;
  return active >= Math.max(...views.map(({ threshold }) => threshold));
}

/** Returns the key's holders according to the first node that responds. */
async function holders(rig: FaultRig, key: string): Promise<readonly TestNode[]> {
  const views = rig.nodes.map((node) =>
    node.control(1_000).call<KeyView>('GET', `/v1/keys/${key}`),
  );
  const { parties } = await Promise.any(views);
  return rig.nodes.filter(({ peerId }) => parties.some((party) => party.peerId === peerId));
}

/**
 * Checks S1, S4, S5 and K4 on every node after a case.
 * @returns the time to converge, in ms.
 */
async function checkConverged(
  rig: FaultRig,
  protocol: Protocol,
  id: string,
  code: string,
): Promise<number> {
  const since = performance.now();
  await rig.reconnectAll();
  const sessions = await rig.ended(id);
  const name = protocol.result(rig, id);
  let views = await rig.agreed(name);
  const ms = Math.round(performance.now() - since);
  expect(
    sessions.flatMap(({ culprits = [] }) => culprits),
    `S5: ${id}: nobody is blamed`,
  ).toEqual([]);
  const silent = sessions.filter(
    ({ state, error }) => (state === 'failed' || state === 'expired') && error === undefined,
  );
  expect(silent, `S4: ${id}: a session that did not complete says why`).toEqual([]);
  if (views.some((view) => view?.status === 'lost')) {
    expect(protocol.name, `K2: ${id}: no share is lost`).toBe('repair');
    expect(code, `${id}: a repair that came through`).not.toBe('done');
    await repairAgain(rig, protocol, id);
    views = await rig.agreed(name);
  }
  if (code === 'done') expect(views[0], `K4: ${id}: the key that was told of`).toBeDefined();
  if (views[0] !== undefined) await everyHolderSigns(rig, name, id);
  return ms;
}

async function repairAgain(rig: FaultRig, protocol: Protocol, id: string): Promise<void> {
  // The cluster's automatic repair may already be running.
  await until(`${id}: the share is back`, async () => {
    const { code } = await settle(protocol.request(rig, id, NO_FAULT_TTL_MS));
    return code === 'done' || code === 'CONFLICT';
  });
}

/** Requests a signature from each holder. A holder always takes part in its own request. */
async function everyHolderSigns(rig: FaultRig, key: string, id: string): Promise<void> {
  const signed: Signed[] = [];
  for (const node of await holders(rig, key)) {
    const made = rig.sign(node, key, `${id}: ${node.name} still signs`, NO_FAULT_TTL_MS);
    const one = await made.catch((error: Error) => error);
    if (!(one instanceof Error)) signed.push(one);
    // A pending change may have been committed since, and moved the key to other holders.
    else if (await holds(node, key)) throw one;
    else return everyHolderSigns(rig, key, `${id}, once more`);
  }
  expect(signed.length).toBeGreaterThanOrEqual(thresholdOf(3));
}
