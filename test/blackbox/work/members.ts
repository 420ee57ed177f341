/** In each round, a guest host joins, sometimes takes the place of a voter, and is removed. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Roster } from '../harness/cluster.ts';
import type { Host } from '../harness/host.ts';
import { type Input, mapOutput, must, ok } from '../history.ts';
import type { Round, Workload } from '../round.ts';

const memberOn = async (host: Host, member: Host): Promise<Roster['members'][number] | undefined> =>
  must(await host.get<Roster>('/v1/roster')).members.find(({ peerId }) => peerId === member.peerId);

/** Asks two hosts in turn, because both must approve. @returns whether one reported success. */
export async function requestChange(
  round: Round,
  change: 'remove' | 'demote',
  member: Host,
  mayForce = false,
): Promise<boolean> {
  const input = { change, member: member.name };
  for (const host of round.random.shuffle(round.hosts).slice(0, 2)) {
    const ask = (more: object) =>
      round.recorder.record('change-member', host.name, input, async () =>
        mapOutput(
          await host.post<{ epoch: number }>(`/v1/roster/${change}`, {
            peer: member.peerId,
            ...more,
          }),
          ({ epoch }) => ({ epoch }),
        ),
      );
    let outcome = await ask({});
    if (mayForce && outcome.result !== 'ok' && outcome.code === 'CONFLICT')
      outcome = await ask({ force: true });
    if (outcome.result === 'ok') return true;
  }
  return false;
}

export const recordVoters = ({ recorder, cluster }: Round, host: Host): Promise<unknown> =>
  recorder.record('voters', host.name, {}, async () =>
    mapOutput(await host.get<Roster>('/v1/roster'), ({ members }) => ({
      voters: members.filter(({ voter }) => voter).map(({ peerId }) => cluster.nameOf(peerId)),
    })),
  );

async function recordRoster(round: Round, host: Host): Promise<boolean> {
  type Entry = { epoch: number; hash: string; change: string; hosts: { peerId: string }[] };
  const entries: Input<'roster'>['entries'][number][] = [];
  for (;;) {
    const page = must(
      await host.get<Entry[]>('/v1/roster/history', { after: entries.at(-1)?.epoch }),
    );
    if (page.length === 0) break;
    for (const { epoch, hash, change, hosts } of page) {
      const member = hosts.map(({ peerId }) => round.cluster.nameOf(peerId)).join();
      entries.push({ epoch, hash, change, member });
    }
  }
  round.recorder.observe('roster', host.name, { entries });
  return true;
}

export const members: Workload = async (cluster) => async (round) => {
  const { random } = round;
  const guest = await cluster.guest(`guest-${round.name}`);
  const inviter = round.anyHost();
  await sleep(random.between(0, 15_000));
  const hasJoined = await round.eventually(`${guest.name} joins`, async () => {
    if (guest.peerId === '') await cluster.join(guest, inviter);
    await cluster.approve(guest, round.anyHost(inviter));
    const member = await memberOn(guest, guest);
    if (member === undefined) return false;
    const input = { change: 'admit', member: guest.name };
    await round.recorder.record('change-member', guest.name, input, async () =>
      ok({ epoch: member.since }),
    );
    return true;
  });
  if (hasJoined) {
    if (random.chance(0.5)) await requestChange(round, 'demote', round.anyHost());
    await sleep(random.between(2_000, 8_000));
    await round.eventually(`${guest.name} is removed`, async () => {
      if (await requestChange(round, 'remove', guest)) return true;
      const views = await Promise.all(round.hosts.map((host) => memberOn(host, guest)));
      return views.every((member) => member === undefined);
    });
  }
  await guest.stop('SIGKILL');

  return async () => {
    for (const host of round.hosts) {
      await round.eventually(`${host.name} lists the roster`, () => recordRoster(round, host));
    }
  };
};
