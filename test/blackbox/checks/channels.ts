/** Checks of what each subscription to a channel received. */
import { all, type History, type Operation, successes } from '../history.ts';
import { type Check, contradiction, groups } from './check.ts';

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

/** A loss must be reported before the sender's next message, or else by the end of the round. */
export const channelGaps: Check = function* (history) {
  const published = new Map(successes(history, 'publish').map((op) => [op.input.message, op]));
  for (const events of subscriptionsOf(history)) {
    const start = events[0]!;
    const received = new Set(events.map(({ input }) => input.message));
    for (const [message, lost] of published) {
      if (lost.begin < start.end || received.has(message)) continue;
      const next = events.find(({ end, input }) => {
        if (input.event === 'disconnected') return true;
        if (input.event === 'lagged') return end > lost.begin;
        const source = published.get(input.message ?? '');
        return source?.host === lost.host && source.begin > lost.end;
      });
      if (next && next.input.event !== 'message') continue;
      const text = `${start.host} missed ${message} without a "lagged" event`;
      yield contradiction(text, start, lost, ...(next ? [next] : []));
    }
  }
};
