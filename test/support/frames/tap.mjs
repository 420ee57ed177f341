/**
 * Preloaded into a daemon to capture the frames that it sends in signing sessions. Each line of
 * `FRAMES_DIR/PID.frames` holds a topic and a hex-encoded body.
 */
import { subscribe } from 'node:diagnostics_channel';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';

const file = join(process.env.FRAMES_DIR ?? '', `${process.pid}.frames`);
const TOPICS = new Set(['mpc/propose', 'mpc/msg']);

subscribe('bzzz.direct.frame', ({ topic, body }) => {
  if (!TOPICS.has(topic)) return;
  appendFileSync(file, `${topic} ${Buffer.from(body).toString('hex')}\n`);
});
