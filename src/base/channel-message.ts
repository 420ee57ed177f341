/**
 * The names, messages and events of application channels, as the daemon, the command line and the
 * client library share them. Pure.
 * @module
 */

import { BzzzError } from './errors.ts';
import type { QueueItem } from './queue.ts';
import { limitText } from './size-text.ts';

export const CHANNEL_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;
/** The longest message, in bytes of UTF-8. */
export const CHANNEL_MESSAGE_BYTES = 8_192;
/** The messages that wait for one subscriber. Beyond that, the oldest is dropped. */
export const SUBSCRIBER_QUEUE = 256;

export interface ChannelMessage {
  readonly kind: 'message';
  readonly channel: string;
  /** The name of the publishing host, or its abbreviated peer id if the name is ambiguous. */
  readonly sender: string;
  /** The peer id of the publishing host, which signed the message. */
  readonly peerId: string;
  /** When the message was published, by the sender's clock, in ISO 8601. */
  readonly time: string;
  readonly message: string;
}

export type ChannelEvent =
  | ChannelMessage
  /** The subscription is active. It is repeated after each reconnection. */
  | { readonly kind: 'subscribed' }
  /**
   * The subscriber was too slow and lost `missed` messages. Without `missed`, it may have lost any
   * number: between the hosts if `upstream` is set, and otherwise while it reconnected.
   * With `upstream`, the lost message may belong to another channel, or may still arrive.
   */
  | { readonly kind: 'lagged'; readonly missed?: number; readonly upstream?: true };

/** Converts a subscriber's queue to its events. */
export async function* channelEvents(
  queue: AsyncIterable<QueueItem<ChannelEvent>>,
): AsyncGenerator<ChannelEvent, void, undefined> {
  yield { kind: 'subscribed' };
  for await (const item of queue) yield item.kind === 'item' ? item.value : item;
}

/** @throws BAD_REQUEST. */
export function checkChannelName(name: string): void {
  if (CHANNEL_NAME.test(name)) return;
  throw new BzzzError('BAD_REQUEST', `invalid channel name "${name.slice(0, 80)}"`, {
    hint: 'use up to 64 letters, digits, dots, dashes and underscores, starting with a letter or digit',
  });
}

export const messageTooLarge = (): BzzzError =>
  new BzzzError('TOO_LARGE', `the message is larger than ${limitText(CHANNEL_MESSAGE_BYTES)}`, {
    hint: 'store the content with `bzzz put`, and publish its path',
  });

/** Encodes a message as UTF-8. @throws TOO_LARGE; BAD_REQUEST if it has a lone surrogate. */
export function messageBytes(message: string): Uint8Array {
  const bytes = new TextEncoder().encode(message);
  if (bytes.length > CHANNEL_MESSAGE_BYTES) throw messageTooLarge();
  if (/\p{Surrogate}/u.test(message)) throw notText();
  return bytes;
}

export const notText = (): BzzzError =>
  new BzzzError('BAD_REQUEST', 'the message is not valid UTF-8 text', {
    hint: 'encode binary data first, for example with `base64`',
  });
