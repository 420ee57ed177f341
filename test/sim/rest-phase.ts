/**
 * The last phase of an election simulation, in a healthy cluster whose nodes all support `rest/1`.
 * It checks that the cluster rests, that wake-ups cause no election, and that the voters miss a
 * failed leader in time.
 */
import { isResting } from '../../src/election/machine/rest.ts';
import { wakeSome } from './byzantine.ts';
import type { SimNode } from './node.ts';
import type { World } from './world.ts';

/** The longest delay of one message after the fault phase, plus one slow write. */
const HOP_MS = 42;

/** Checks that the cluster rests. `checker.quiet` forbids any campaign meanwhile (E7). */
export function checkIdleCluster(world: World, leader: SimNode, members: readonly SimNode[]): void {
  const { plan, checker, restRng } = world;
  const { timeoutMs } = plan.timing;
  const awaitRest = (): void => {
    const rests = (): boolean => members.every(({ state }) => state && isResting(state));
    if (!world.run(5 * timeoutMs, rests)) checker.fail('REST', 'an idle cluster does not rest');
  };
  const round = (): number => (leader.state?.role === 'leader' ? leader.state.round : 0);
  awaitRest();
  const first = round();
  world.run(2 * timeoutMs);
  // Normal heartbeats would take ten rounds.
  if (round() - first > 5) checker.fail('REST', `${round() - first} heartbeats in two timeouts`);
  if (!restRng.chance(0.25)) return;
  world.run(restRng.between(0, timeoutMs));
  wakeSome(world, restRng.pick(members));
  world.run(timeoutMs);
  awaitRest();
}

/**
 * Fails a resting leader, silently or with its connections closing, and usually makes a request
 * just before or after. E6: one election timeout after the request, or else after the announced
 * heartbeat, no voter still supports that leader and the first one campaigns.
 */
export function failRestingLeader(world: World, leader: SimNode, others: readonly SimNode[]): void {
  const { plan, checker, net, restRng } = world;
  const { timeoutMs, staggerMs } = plan.timing;
  const slowest = (ms: number): number => ms / (1 - plan.skew);
  const { voters } = leader.head.facts;
  const closes = restRng.chance(0.2);
  const requests = !closes && restRng.chance(0.8);
  const fail = (): void => {
    for (const other of others) net.disconnect(leader.index, other.index, closes);
    for (const other of world.list) net.disconnect(leader.index, other.index, false);
    world.killForever(leader);
  };

  let lastBeatAt = world.now;
  let campaignedAt = Number.POSITIVE_INFINITY;
  let missedBy = Number.POSITIVE_INFINITY;
  checker.rest.onSend = (node, message) => {
    if (message.type === 'beat') lastBeatAt = world.now;
    if (message.type === 'pre-vote') campaignedAt = Math.min(campaignedAt, world.now);
    const follows = node.state?.role === 'follower' && node.state.leader?.leader === leader.id;
    if ('refusal' in message && message.refusal === 'led' && follows && world.now > missedBy) {
      checker.fail('E6', `${node.id} still supports ${leader.id}, which failed at rest`);
    }
  };
  world.run(restRng.between(0, timeoutMs));
  checker.quiet = false;
  // Unlike a real stream, a simulated one can deliver a heartbeat after it has closed.
  const isNoticed = closes && world.now - lastBeatAt > HOP_MS;
  const [first, second] = restRng.shuffled([
    fail,
    () => requests && request(world, leader, others),
  ]);
  first?.();
  if (requests) world.run(restRng.between(0, timeoutMs / 2));
  second?.();
  const silenceMs = isNoticed ? 0 : requests ? timeoutMs : 2 * timeoutMs;
  missedBy = world.now + 2 * HOP_MS + slowest(silenceMs);
  const campaignBy = missedBy + slowest(staggerMs * voters.length);
  if (!world.run(campaignBy - world.now, () => campaignedAt <= campaignBy)) {
    checker.fail('E6', `no voter campaigns after ${leader.id} failed at rest`);
  }
}

/**
 * Makes a request on one member. No `wake` reaches the leader, and the requester's own may reach
 * only one voter.
 */
function request(world: World, leader: SimNode, others: readonly SimNode[]): void {
  const { net, restRng } = world;
  const requester = restRng.pick(others);
  const { voters } = leader.head.facts;
  const reached = restRng.pick(others.filter((n) => n !== requester && voters.includes(n.id)));
  const isLossy = restRng.chance(0.5);
  net.losesWake = (from, to) => to === leader || (isLossy && from === requester && to !== reached);
  requester.feed({ type: 'wake' });
}
