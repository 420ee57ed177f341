/**
 * Publishes every message to another member on the diagnostics channel `bzzz.direct.frame`, before
 * encryption. Tracing tools use it, and tests that check what leaves a node. It costs nothing
 * without a subscriber.
 * @module
 */
import { channel } from 'node:diagnostics_channel';
import type { PeerId } from '../../base/brands.ts';

/** The event of the channel. The body may contain a message that is to be signed. */
export interface TracedFrame {
  readonly to: PeerId;
  readonly topic: string;
  readonly body: Uint8Array;
}

const FRAMES = channel('bzzz.direct.frame');

/** Publishes a message once, however often it is written. @param body as the handler gets it. */
export function traceFrame(to: PeerId, topic: string, body: Uint8Array): void {
  if (FRAMES.hasSubscribers) FRAMES.publish({ to, topic, body } satisfies TracedFrame);
}
