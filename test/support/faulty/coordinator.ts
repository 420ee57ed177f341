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
import type { PooledCommitment } from '../../../src/mpc/protocols/sign/nonces/types.ts';
import { wire } from '../../../src/mpc/runtime/wire.ts';

const home = dirname(process.env.BZZZ_DATA_DIR ?? '');
const cheats = (how: string): boolean => existsSync(join(home, how));

const { propose } = wire;
Object.assign(wire, {
  propose: (body: Parameters<typeof propose>[0], first: Parameters<typeof propose>[1]) =>
    propose(cheats('swap') ? { ...body, message: utf8Bytes('another message') } : body, first),
} satisfies Partial<typeof wire>);

const { draw } = CommitmentPool.prototype;
/** The commitments of the previous signing package. */
let before: readonly PooledCommitment[] | undefined;
let named = 0;
CommitmentPool.prototype.draw = function (lane, self, others, count) {
  const drawn = draw.call(this, lane, self, others, count);
  if (!cheats('twice') || drawn === undefined) return drawn;
  if (before === undefined) {
    before = drawn;
    return drawn;
  }
  // Use fresh commitments for this host, so that it can sign both messages itself.
  const own = drawn.filter(({ author }) => author === self);
  const again = before.filter(({ author }) => author !== self);
  before = undefined;
  writeFileSync(join(home, 'named'), String(++named));
  return [...own, ...again].sort((a, b) => a.index - b.index);
};
