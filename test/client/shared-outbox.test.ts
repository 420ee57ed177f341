/** Programs with different tokens that share an outbox. */
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Permission } from '../../src/auth/scope.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { connect } from '../../src/client/node/connect.ts';
import type { Connector } from '../../src/client/types.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { freePort } from '../support/free-port.ts';

const PUBLIC = 'ucxl://shared:notes@lab:public/a';
const PRIVATE = 'ucxl://shared:notes@lab:private/a';
const READ: Permission = { scope: 'read' };
const WRITE: Permission = { scope: 'write', address: null };
const WRITE_PUBLIC: Permission = { scope: 'write', address: PUBLIC };

let daemon: NetworkHarness;
beforeEach(async () => {
  daemon = await NetworkHarness.start();
});
afterEach(() => daemon.stop());

/** @returns a function that starts a program with a new token, online or offline. */
async function program(name: string, may: Permission): Promise<(isOnline: boolean) => Connector> {
  const made = await daemon.tokens.create({ name, may: [may], ttlMs: 3_600_000 });
  const { pin } = daemon.access.identity();
  const offline = [`127.0.0.1:${await freePort()}`];
  return (isOnline) => {
    const endpoints = isOnline ? daemon.access.listener.endpoints : offline;
    const tokens = [formatToken({ ...made, pin, endpoints })];
    return connect({ tokens, outbox: join(daemon.dir, 'outbox') });
  };
}
type Program = Awaited<ReturnType<typeof program>>;

async function queue(start: Program, ...addresses: readonly string[]): Promise<void> {
  const bzzz = start(false);
  for (const address of addresses) await bzzz.put(address, 'text', { optimistic: true });
  await bzzz.close();
}

/**
 * Delivers what the program can.
 * @returns the state of each remaining write.
 */
async function deliver(start: Program): Promise<readonly string[]> {
  const bzzz = start(true);
  await bzzz.settled();
  const left = await bzzz.pending();
  await bzzz.close();
  return left.map(({ refused }) => refused?.code ?? 'waiting');
}

const stored = (): readonly unknown[] =>
  daemon.node.calls.filter(([call]) => call === 'put').map(([, address]) => address);

it.each([
  ['only read', READ],
  ['write at only one of the addresses', WRITE_PUBLIC],
])(
  "a program that may %s leaves another program's writes pending, in order",
  async (_what, may) => {
    const writer = await program('writer', WRITE);
    await queue(writer, PRIVATE, PUBLIC);
    expect(await deliver(await program('other', may))).toEqual(['waiting', 'waiting']);
    expect(await deliver(writer)).toEqual([]);
    expect(stored()).toEqual([PRIVATE, PUBLIC]);
  },
);

it('a write that a program may not send does not block its own writes', async () => {
  const narrow = await program('narrow', WRITE_PUBLIC);
  await queue(await program('writer', WRITE), PRIVATE);
  await queue(narrow, PUBLIC);
  expect(await deliver(narrow)).toEqual(['waiting']);
  expect(stored()).toEqual([PUBLIC]);
});

it('a write does not gain the rights of the program that delivers it', async () => {
  const narrow = await program('narrow', WRITE_PUBLIC);
  await queue(narrow, PUBLIC, PRIVATE);
  expect(await deliver(await program('wide', WRITE))).toEqual(['waiting']);
  expect(await deliver(narrow)).toEqual(['UNAUTHORISED']);
  expect(stored()).toEqual([PUBLIC]);
});

it('writes are delivered after their token was rotated', async () => {
  await queue(await program('writer', WRITE), PRIVATE);
  await daemon.tokens.revoke('writer');
  expect(await deliver(await program('writer', WRITE))).toEqual([]);
  expect(stored()).toEqual([PRIVATE]);
});
