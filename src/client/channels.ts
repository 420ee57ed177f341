/**
 * The stream of a channel's events, for the client library and the command line.
 * @module
 */
import type { ChannelEvent } from '../base/channel-message.ts';
import { queryText } from './responses.ts';
import type { StreamEvent } from './streams.ts';

/**
 * @param open opens a stream that is not portable between hosts. A channel's events have no ids, so
 * it reports `lagged` after each reconnection.
 */
export async function* subscription(
  channel: string,
  open: (path: string) => AsyncIterable<StreamEvent>,
): AsyncGenerator<ChannelEvent, void, undefined> {
  for await (const { event, data } of open(`/v1/channels/subscribe${queryText({ channel })}`)) {
    yield { kind: event, ...(data as object) } as ChannelEvent;
  }
}
