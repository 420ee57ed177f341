/** A program with a backend's login tries to get past a total, on real daemons that crash meanwhile. */
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { type Address, getAddressEncoder } from '@solana/kit';
import { expect, it, onTestFinished } from 'vitest';
import { toBzzzError } from '../../src/base/errors.ts';
import { solanaSigner } from '../../src/client/wallets/solana.ts';
import { connect, readTokens } from '../../src/daemon/connector.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { solanaTransfer } from '../support/solana-transfer.ts';
import { Users } from '../support/users.ts';

const PAYMENTS = 1_000;
const PATHS = 50;
/** Each payment costs 0.01 SOL, so the total has room for 600. */
const COST = 10_000_000;
const ROOM = 600;
const TOTAL = 'total=6sol/24h';

it('S8: 1,000 payments at once stay within the total while each host is killed', async () => {
  const cluster = await Cluster.start(3);
  onTestFinished(() => cluster.stop());
  const { founder, nodes } = cluster;
  expect(await founder.get<RosterResponse>('/v1/roster')).toMatchObject({ hardened: true });
  const users = await Users.init(cluster);
  const allow = [`sol-tx:${TOTAL},path=m/0/*`];
  const key = { name: 'wallet', suite: 'ed25519', threshold: 2, parties: 3, allow };
  await founder.post('/v1/keys', { ...key, guard: { approvals: 0 } });
  const backend = await users.add('backend', '--may', 'read,sign:wallet');
  const tokens = await readTokens(backend.file);
  // Each client has one host, because the library would send all payments to the same one.
  const clients = nodes.map(({ name }) =>
    connect({ tokens, endpoints: [name], outbox: join(backend.home, name) }),
  );
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.close()))));
  const wallet = await clients[0]!.key('wallet');

  const signed = new Set<number>();
  const errors: Record<string, number> = {};
  /** Returns whether the payment has a final answer. */
  async function pay(serial: number, host: number): Promise<boolean> {
    const path = `m/0/${serial % PATHS}`;
    const signer = await solanaSigner(clients[host % nodes.length]!, wallet, { path });
    const publicKey = Uint8Array.from(getAddressEncoder().encode(signer.address));
    const content = solanaTransfer(publicKey, serial, COST);
    try {
      const [signatures] = await signer.signMessages([{ content, signatures: {} }]);
      if (ed25519.verify(signatures![signer.address as Address]!, content, publicKey))
        signed.add(serial);
      return true;
    } catch (thrown) {
      const { code, details } = toBzzzError(thrown);
      const cause = String(details.rule ?? code);
      errors[cause] = (errors[cause] ?? 0) + 1;
      return cause === 'total';
    }
  }
  const payments = Array.from({ length: PAYMENTS }, async (_, serial) => {
    let host = serial;
    await until(`payment ${serial} is decided`, () => pay(serial, host++), 240_000, 500);
  });
  let isOver = false;
  const all = Promise.all(payments).finally(() => {
    isOver = true;
  });
  async function restart(node: TestNode, after: number): Promise<void> {
    await until(`${after} signatures`, () => isOver || signed.size >= after, 240_000, 5);
    await node.kill();
    await node.start();
  }
  const restarts = async (): Promise<void> => {
    for (const [i, node] of nodes.entries()) await restart(node, 1 + 100 * i);
  };
  await Promise.all([all, restarts()]);
  await cluster.meshed();
  // A signature may exist although no client received it. A repeated request returns it.
  const refused = payments.map((_, serial) => serial).filter((serial) => !signed.has(serial));
  for (const host of nodes.keys()) await Promise.all(refused.map((serial) => pay(serial, host)));

  console.log(`${signed.size} of ${ROOM} payments were signed. Errors: ${JSON.stringify(errors)}`);
  expect(signed.size).toBeLessThanOrEqual(ROOM);
  expect(signed.size).toBeGreaterThan(ROOM / 2);
  expect(errors).not.toHaveProperty('INTERNAL');
  const args = ['key', 'show', 'wallet'];
  for (const asker of [backend, ...nodes])
    expect((await asker.cli(args)).stdout).toContain(`0 SOL of ${TOTAL}`);
}, 600_000);
