/** Asks the hosts for the leader, and runs a program with `bzzz leader run` on all of them. */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Host } from '../harness/host.ts';
import { all, mapOutput, must, now } from '../history.ts';
import type { Workload } from '../round.ts';

const PROGRAM = 'while echo "$BZZZ_TERM"; do sleep 1; done';

export const leader: Workload = async (cluster) => async (round) => {
  const { recorder } = round;
  const ask = (host: Host) =>
    recorder.record('leader', host.name, {}, async () =>
      mapOutput(
        await host.get<{ peerId: string; term: number }>('/v1/leader'),
        ({ peerId, term }) => ({ leader: cluster.nameOf(peerId), term }),
      ),
    );
  const stop = round.keepRunning(async (host, signal) => {
    if (host.pid === undefined) return;
    const command = host.spawn(['leader', 'run', '--', 'sh', '-c', PROGRAM]);
    createInterface(command.stdout).on('line', (line) => {
      recorder.observe('leader-program', host.name, { term: Number(line) });
    });
    const terminate = (): void => void command.kill();
    signal.addEventListener('abort', terminate);
    await once(command, 'exit');
    signal.removeEventListener('abort', terminate);
  });
  await Promise.all(round.hosts.map((host) => round.every(1_500, () => ask(host))));

  return async () => {
    const since = now();
    await round.eventually('the program runs on the leader', async () => {
      const { term } = must(await ask(round.anyHost()));
      return all(round.history, 'leader-program').some(
        (op) => op.begin > since && op.input.term === term,
      );
    });
    await stop();
    for (const host of round.hosts) {
      await round.eventually(`${host.name} lists the past leaders`, async () => {
        const terms = must(
          await host.get<{ term: number; leader: string }[]>('/v1/leader/history'),
        );
        for (const { term, leader } of terms) {
          recorder.observe('past-leader', host.name, { term, leader: cluster.nameOf(leader) });
        }
        return true;
      });
    }
  };
};
