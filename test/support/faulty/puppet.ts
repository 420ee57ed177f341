/**
 * Loaded into a daemon to make it send a message chosen by the test. While the file `say` exists
 * next to the data directory, the daemon sends it to all connected peers ten times a second.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Network } from '../../../src/net/network.ts';

/** The JSON content of the file `say`. */
export interface ScriptedMessage {
  readonly way: 'note' | 'send';
  readonly topic: string;
  /** Hex-encoded. */
  readonly body: string;
  /** Number of repetitions per tick. */
  readonly times: number;
}

const file = join(dirname(process.env.BZZZ_DATA_DIR ?? ''), 'say');

const { start } = Network.prototype;
Network.prototype.start = async function () {
  await start.call(this);
  setInterval(() => {
    if (existsSync(file)) say(this, JSON.parse(readFileSync(file, 'utf8')));
  }, 100);
};

function say({ direct }: Network, { way, topic, body: hex, times }: ScriptedMessage): void {
  const body = Buffer.from(hex, 'hex');
  for (const peer of direct.connected()) {
    for (let i = 0; i < times; i++) {
      if (way === 'note') direct.note(peer, topic, body);
      // Peers may reject the message.
      else direct.send(peer, topic, body, 1_000).catch(() => {});
    }
  }
}
