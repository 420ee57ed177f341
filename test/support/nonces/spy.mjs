/**
 * Preloaded into a daemon to record its nonce randomness and its outgoing messages.
 * `SPY_DIR/PID.draws` gets every random value that could seed a nonce, and `SPY_DIR/PID.sent` every
 * message, each as one line of hex.
 */
import crypto from 'node:crypto';
import { subscribe } from 'node:diagnostics_channel';
import { appendFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';

/** The number of random bytes per nonce (RFC 9591 §4.1). */
const NONCE_DRAW_BYTES = 32;

const write = (kind, bytes) => {
  const file = join(process.env.SPY_DIR ?? '', `${process.pid}.${kind}`);
  appendFileSync(file, `${Buffer.from(bytes).toString('hex')}\n`);
};

const { randomBytes } = crypto;
crypto.randomBytes = (length, ...more) => {
  const drawn = randomBytes(length, ...more);
  if (length === NONCE_DRAW_BYTES && more.length === 0) write('draws', drawn);
  return drawn;
};
syncBuiltinESMExports();

subscribe('bzzz.direct.frame', ({ body }) => write('sent', body));
