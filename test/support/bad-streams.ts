/** Ways for a peer to violate the protocol on a stream. None of them closes the stream. */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Stream } from '@libp2p/interface';

export const BAD_STREAMS: Readonly<Record<string, (stream: Stream) => Promise<void>>> = {
  garbage: async (stream) => {
    for (let i = 0; i < 16 && stream.status === 'open'; i++) stream.send(randomBytes(16_384));
  },
  'a huge length prefix': async (stream) => {
    stream.send(Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0x7f));
    for (let i = 0; i < 8 && stream.status === 'open'; i++) stream.send(randomBytes(65_536));
  },
  'a frame that never ends': async (stream) => {
    stream.send(Uint8Array.of(0x90, 0x4e));
    for (let i = 0; i < 10 && stream.status === 'open'; i++) {
      stream.send(Uint8Array.of(0xa1));
      await sleep(100);
    }
  },
};
