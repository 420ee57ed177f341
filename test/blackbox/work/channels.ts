/** Every host publishes on one channel, and has a subscriber. */
import { channelGaps } from '../checks/channels.ts';
import type { Host } from '../harness/host.ts';
import { listen } from '../harness/http.ts';
import { pollFor } from '../harness/poll.ts';
import { all, busyAsRefusal, mapOutput } from '../history.ts';
import type { Workload } from '../round.ts';

const REPORT_DELAY_MS = 30_000;
/** The manual lets a clock jump drop a host's messages for two minutes. */
const CLOCK_JUMP_MS = 120_000;

export const channels: Workload = async (cluster) => async (round) => {
  const { recorder, history, name: channel } = round;
  let subscriptions = 0;
  const stop = round.keepRunning(async (host, signal) => {
    const subscription = ++subscriptions;
    let isOpen = false;
    await listen(
      host.socket,
      '/v1/channels/subscribe',
      { query: { channel }, signal },
      {
        onEvent({ event = '', data }) {
          isOpen = true;
          const { message, peerId } = JSON.parse(data);
          const sender = peerId && cluster.nameOf(peerId);
          recorder.observe('channel-event', host.name, { subscription, event, message, sender });
        },
      },
    );
    if (isOpen && !signal.aborted)
      recorder.observe('channel-event', host.name, { subscription, event: 'disconnected' });
  });
  const publish = async (host: Host): Promise<string> => {
    const message = round.unique('note');
    await recorder.record('publish', host.name, { message }, async () =>
      mapOutput(
        busyAsRefusal(await host.post('/v1/channels/publish', { channel, message })),
        () => ({}),
      ),
    );
    return message;
  };
  await round.every(1_200, () => {
    const host = round.anyHost();
    const length = round.random.chance(0.02) ? 40 : 1;
    return Promise.all(Array.from({ length }, () => publish(host)));
  });

  return async () => {
    const hasJumped = all(history, 'fault').some(({ input }) => input.fault === 'clock');
    const deliveries = round.hosts.map((host) => {
      const sent = new Set<string | undefined>();
      const reachesAll = async (): Promise<boolean> => {
        sent.add(await publish(host));
        const received = all(history, 'channel-event').filter(({ input }) =>
          sent.has(input.message),
        );
        return new Set(received.map((op) => op.host)).size === round.hosts.length;
      };
      return round.eventually(
        `messages from ${host.name} reach all hosts`,
        reachesAll,
        hasJumped ? CLOCK_JUMP_MS : 0,
      );
    });
    await Promise.all(deliveries);
    // The check reports any gap that is still unreported after this wait.
    await pollFor(REPORT_DELAY_MS, () => [...channelGaps(history)].length === 0);
    await stop();
  };
};
