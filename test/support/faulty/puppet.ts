/**
 * Loaded into a daemon, has it say what a test wants: for as long as the file `say` stands beside its
 * data directory, ten times a second and to all who are connected.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Network } from '../../../src/net/network.ts';

/** As JSON in the file. */
export interface Said {
  readonly way: 'note' | 'send';
  readonly topic: string;
  /** In hex. */
  readonly body: string;
  /** So often in a row. */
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

function say({ direct }: Network, { way, topic, body: hex, times }: Said): void {
  const body = Buffer.from(hex, 'hex');
  for (const peer of direct.connected()) {
    for (let i = 0; i < times; i++) {
      if (way === 'note') direct.note(peer, topic, body);
      // Whether anybody takes it is theirs to say.
      else direct.send(peer, topic, body, 1_000).catch(() => {});
    }
  }
}
