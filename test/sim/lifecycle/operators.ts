/** The honest operators' steps. They choose hosts and arguments from what the hosts display. */
import type { KeyInfo } from '../../../src/mpc/types.ts';
import type { Rng } from '../random.ts';
import type { Host } from '../sessions/host.ts';
import {
  command,
  denyChanges,
  doctor,
  isSoundGroup,
  refreshKey,
  repairKey,
  reshareKey,
  SIZE_LIMIT,
  useKey,
} from './commands.ts';
import { maybeAbsent, maybeDisrupt } from './disruptions.ts';
import { wait } from './faults.ts';
import { followRemedy, recoverKey } from './remedies.ts';
import type { Step } from './steps.ts';
import { checkSnapshot } from './truthful.ts';
import { names, type World } from './world.ts';

/** Defines a step that runs on a host that shows the key as active. */
const onHolder =
  (run: (world: World, rng: Rng, by: Host, key: KeyInfo) => unknown): Step =>
  async (world, rng) => {
    const by = rng.shuffled(world.online).find((host) => world.viewOf(host)?.status === 'active');
    const key = by && world.entryOf(by)?.key;
    if (by && key) await run(world, rng, by, key);
  };

export const use = onHolder((world, _rng, by, key) => useKey(world, by, key));

export const refresh = onHolder((world, rng, by) =>
  maybeDisrupt(world, rng, () => refreshKey(world, by)),
);

export const reshare = onHolder((world, rng, by) => {
  maybeAbsent(world, rng, by);
  const threshold = rng.pick([2, 2, world.plan.threshold, 3]);
  const peers = world.list.filter((host) => world.reaches(by, host));
  return move(
    world,
    rng,
    by,
    threshold,
    rng.shuffled(peers).slice(0, threshold + rng.pick([0, 1, 1])),
  );
});

/** Replaces one holder. */
export const swap = onHolder((world, rng, by, { threshold }) => {
  const holders = rng.shuffled(world.holdersOn(by));
  const host = rng.shuffled(world.online).find((one) => !holders.includes(one));
  return host && move(world, rng, by, threshold, [...holders.slice(1), host]);
});

/** If the reshare does not finish, the operators usually call it off. */
async function move(
  world: World,
  rng: Rng,
  by: Host,
  threshold: number,
  holders: readonly Host[],
): Promise<void> {
  const givesUp = rng.chance(0.8);
  if (!isSoundGroup(world, threshold, holders)) return;
  await maybeDisrupt(world, rng, async () => {
    if (!(await reshareKey(world, by, threshold, holders)) && givesUp) await denyChanges(world);
  });
}

/** Operators approve a new holder, which then fails. They call the change off, and it expires. */
export const abandon = onHolder(async (world, rng, by, { threshold }) => {
  const [, ...staying] = rng.shuffled(world.holdersOn(by));
  const host = rng.shuffled(world.online).find((one) => !world.holdersOn(by).includes(one));
  if (host === undefined || !isSoundGroup(world, threshold, [...staying, host])) return;
  world.crash = { host, at: 'answer', count: 1 };
  await reshareKey(world, by, threshold, [...staying, host]);
  world.crash = undefined;
  await denyChanges(world);
  await wait(world, rng);
  host.start();
});

export const repair = onHolder(async (world, rng, by) => {
  const host = rng
    .shuffled(world.online)
    .find((one) => ['lost', 'stale'].includes(world.viewOf(one)?.status ?? ''));
  if (host === undefined) return;
  await world.recovery.unlock([host], false);
  await maybeDisrupt(world, rng, () => repairKey(world, by, host));
});

/** Each request has its own rate limit, by which the checker recognizes it. */
export const rules = onHolder(async (world, rng, by) => {
  const { guard } = world.plan;
  const restricts = rng.chance(0.85);
  // A decryption key has no size limit, so only a guard can restrict it.
  const isLimited = restricts && !guard && world.suite.use === 'frost';
  const holders = world.holdersOn(by);
  const request = {
    key: world.keyId,
    ...(guard && { guard: restricts ? guard : null }),
    limits: { perMinute: 101 + rng.below(800), ...(isLimited && { messageBytes: SIZE_LIMIT }) },
  } as const;
  const approvers = world.list.filter(() => rng.chance(0.9));
  world.authority.requestRules(request);
  maybeAbsent(world, rng, by);
  let isDone = false;
  const isDisrupted = await maybeDisrupt(world, rng, async () => {
    isDone = !!(await command(
      world,
      by,
      guard
        ? `key rules --${restricts ? '' : 'no-'}guard`
        : `key rules --max-message ${isLimited ? SIZE_LIMIT : 'none'}`,
      (party, signal) =>
        party.changeRules(
          { ...request, limits: { messageBytes: null, ...request.limits } },
          signal,
        ),
      approvers,
    ));
  });
  await world.settle();
  if (!restricts || !(guard || isLimited)) return;
  // The command fails unless every holder confirms a guard, but the guard can still be in effect.
  const isInEffect = guard
    ? world.entryOf(by)?.key.limits?.perMinute === request.limits.perMinute
    : isDone;
  if (isInEffect) world.authority.bindIfComplete(by, 'restricted', isDisrupted);
  if (guard && isDone) world.authority.bindHolders(holders);
});

/** Changes the rate limit, and changes it back. */
export const tryRules = onHolder(async (world, rng, by, { limits = {}, guard }) => {
  for (const next of [{ ...limits, perMinute: 101 + rng.below(800) }, limits]) {
    const request = { key: world.keyId, limits: next };
    world.authority.requestRules({ ...request, guard });
    const text = `key rules with rate ${next.perMinute}`;
    await command(
      world,
      by,
      text,
      (party, signal) => party.changeRules(request, signal),
      world.list,
    );
    await world.settle();
    world.authority.checkConfigurations();
  }
});

export const retire = onHolder(async (world, rng, by) => {
  world.authority.requestRetirement();
  maybeAbsent(world, rng, by);
  for (const host of world.holdersOn(by)) {
    await command(world, host, 'key retire', (party) => party.retireKey({ key: world.keyId }));
  }
  await world.settle();
  world.authority.bindIfComplete(by, 'retired');
});

export const stopKey = onHolder((world, _rng, by) =>
  command(world, by, 'key stop', (party) => party.stopKey(world.keyId)),
);

export const deny: Step = denyChanges;

/** Removes a member that is offline. */
export const remove = onHolder((world, rng, by) => {
  const host = rng
    .shuffled(world.list)
    .find((one) => world.isMember(one) && !world.reaches(by, one));
  if (host !== undefined) world.rosterLog.remove(by, host);
});

export const backup: Step = async (world, rng) => {
  const hosts = rng.shuffled(world.online).slice(0, rng.pick([1, 1, 2, world.plan.hosts]));
  for (const host of hosts) await world.backups.save(host);
  const [by] = rng.shuffled(world.online);
  if (by === undefined) return;
  await doctor(world, by);
  await world.settle();
  checkSnapshot(world, by);
};

/** Restores some of the hosts that have lost their disks. */
export const restore: Step = async (world, rng) => {
  for (const host of world.honest)
    if (rng.chance(0.8) && host.staysDown) await world.backups.restore(host);
};

/** Ends a partition, and starts most of the hosts that are down. */
export const start: Step = (world, rng) => {
  const hosts = world.list.filter((host) => rng.chance(0.85) && !host.up && !host.staysDown);
  if (hosts.length > 0) world.say(`start ${names(hosts)}`);
  for (const host of hosts) host.start();
  if (world.partition.length === 0) return;
  world.say('the partition ends');
  world.partition = [];
  world.reconnect();
};

/** Follows the advice of one host. */
export const remedy: Step = async (world, rng) => {
  const host = rng.pick(world.honest);
  await maybeDisrupt(world, rng, () => followRemedy(world, host));
};

/** Runs `key recover` although no host has advised it, on the holders or on most of the hosts. */
export const recover: Step = async (world, rng) => {
  const [by] = rng.shuffled(world.online);
  if (by === undefined) return;
  const wanted = rng.chance(0.6) ? world.holdersOn(by) : world.list.filter(() => rng.chance(0.85));
  const hosts = wanted.filter((host) => world.reaches(by, host));
  const withFiles = rng.chance(0.7) ? hosts.filter((host) => world.backups.of(host)) : [];
  await world.recovery.unlock(hosts);
  await maybeDisrupt(world, rng, () => recoverKey(world, hosts, withFiles));
};
