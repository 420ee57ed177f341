/** In each round, an administrator adds and removes a user, who makes requests before and after. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../harness/host.ts';
import { mapOutput, must, type Outcome } from '../history.ts';
import type { Workload } from '../round.ts';

const isDenied = (outcome: Outcome<object>): boolean =>
  outcome.result !== 'ok' && outcome.code === 'EXIT_7';

export const users: Workload = async (cluster) => {
  const { hosts } = cluster;
  const laptop = await cluster.laptop();
  must(await laptop.command('key', 'create', 'guarded', '--guard'));
  const run = async (...args: string[]) => mapOutput(await laptop.command(...args), () => ({}));

  return async (round) => {
    const { recorder, random } = round;
    let user = '';
    const signOn = (host: Host) =>
      recorder.record('user-request', host.name, { user }, () =>
        run(
          '--token-file',
          user,
          '--endpoint',
          host.name,
          'sign',
          'guarded',
          '--message',
          round.unique('text'),
        ),
      );
    const steps = {
      'a user is added': () => {
        user = round.unique('user');
        return recorder.record('add-user', laptop.name, { user }, () =>
          run('user', 'add', user, '--may', 'sign:guarded', '--out', user),
        );
      },
      'the user signs': () => signOn(round.anyHost()),
      'the user is removed': () =>
        recorder.record('remove-user', laptop.name, { user }, () => run('user', 'remove', user)),
    };
    for (const [goal, step] of Object.entries(steps)) {
      const isDone = await round.eventually(goal, async () => {
        await sleep(random.between(1_000, 8_000));
        return Boolean(must(await step()));
      });
      if (!isDone) return async () => {};
    }
    const outcomes = await Promise.all(hosts.map(signOn));
    const unanswered = hosts.filter((_, i) => !isDenied(outcomes[i]!));

    return async () => {
      for (const host of new Set([...unanswered, round.anyHost()])) {
        await round.eventually(`${host.name} answers the removed user`, async () => {
          const outcome = await signOn(host);
          return isDenied(outcome) || Boolean(must(outcome));
        });
      }
    };
  };
};
