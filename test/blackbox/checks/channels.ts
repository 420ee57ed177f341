/** Checks of what each subscription to a channel received. */
import { all, type History, type Operation, successes } from '../history.ts';
import { type Check, contradiction, groups } from './check.ts';

/** A subscription that a fault ended must have reported the gaps that it had known for this long. */
const REPORT_MS = 20_000;

const subscriptionsOf = (history: History): Operation<'channel-event'>[][] =>
  groups(all(history, 'channel-event'), ({ input }) => input.subscription);

export const channelOnce: Check = function* (history) {
  const published = new Map(all(history, 'publish').map((op) => [op.input.message, op]));
  for (const events of subscriptionsOf(history)) {
    const messages = events.filter(({ input }) => input.event === 'message');
    for (const copies of groups(messages, ({ input }) => input.message)) {
      if (copies.length > 1) yield contradiction('a message was delivered twice', ...copies);
      const { message = '', sender } = copies[0]!.input;
      const source = published.get(message);
      if (!source || source.host !== sender || source.result === 'failed') {
        yield contradiction('the sender did not publish this message', ...copies);
      }
    }
  }
};

export const channelGaps: Check = function* (history) {
  const published = successes(history, 'publish');
  for (const events of subscriptionsOf(history)) {
    const [start, last] = [events[0]!, events.at(-1)!];
    const received = new Map(events.map((op) => [op.input.message, op.end]));
    const reported = events.findLast(({ input }) => input.event === 'lagged') ?? start;
    const isDue = (lost: Operation): boolean =>
      last.input.event !== 'disconnected' ||
      published.some(
        ({ host, begin, input }) =>
          host === lost.host &&
          begin > lost.end &&
          (received.get(input.message) ?? Infinity) < last.end - REPORT_MS,
      );
    const lost = published.filter(
      (op) => op.begin > reported.end && !received.has(op.input.message) && isDue(op),
    );
    if (lost.length === 0) continue;
    yield contradiction(
      `${start.host} missed ${lost.length} messages without a later "lagged" event`,
      reported,
      ...lost.slice(0, 3),
    );
  }
};
