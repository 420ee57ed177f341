/**
 * Loaded into a daemon to make it a Byzantine coordinator. A file next to the data directory
 * enables each attack: `swap` sends the holders a different message from the one in the proposal,
 * and `twice` reuses other holders' nonce commitments in a second signing package. The file `named`
 * counts the packages that reused commitments.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { CommitmentPool } from '../../../src/mpc/protocols/sign/nonces/pool.ts';
import type { DrawnCommitments } from '../../../src/mpc/protocols/sign/nonces/types.ts';
import { wire } from '../../../src/mpc/runtime/wire.ts';

const home = dirname(process.env.BZZZ_DATA_DIR ?? '');
const cheats = (how: string): boolean => existsSync(join(home, how));

const { propose } = wire;
type Body = Parameters<typeof propose>[0];
const message = utf8Bytes('another message');
const swapped = (body: Body): Body =>
  body.messages ? { ...body, messages: body.messages.with(-1, message) } : { ...body, message };
Object.assign(wire, {
  propose: (body: Body, first: Parameters<typeof propose>[1]) =>
    propose(cheats('swap') ? swapped(body) : body, first),
} satisfies Partial<typeof wire>);

const { draw } = CommitmentPool.prototype;
/** The commitments of the previous signing package. */
let before: readonly DrawnCommitments[] | undefined;
let named = 0;
CommitmentPool.prototype.draw = function (lane, self, others, threshold, count) {
  const drawn = draw.call(this, lane, self, others, threshold, count);
  if (!cheats('twice') || drawn === undefined) return drawn;
  if (before === undefined) {
    before = drawn;
    return drawn;
  }
  // Use fresh commitments for this host, so that it can sign both messages itself.
  const own = drawn.filter(([{ author }]) => author === self);
  const again = before.filter(([{ author }]) => author !== self);
  before = undefined;
  writeFileSync(join(home, 'named'), String(++named));
  return [...own, ...again].sort(([a], [b]) => a.index - b.index);
};
