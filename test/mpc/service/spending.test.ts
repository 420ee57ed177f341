/** Tests totals, approvals in rules and the rate limit on a cluster of three holders. */
import { expect, it, onTestFinished } from 'vitest';
import { sha256 } from '../../../src/base/bytes.ts';
import { writeRpc } from '../../../src/mpc/spending/wire.ts';
import { FEE, solanaTransfer } from '../../support/solana-transfer.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key } from './key-fixture.ts';
import { plan, propose, signedFor, start as startUsers } from './users-fixture.ts';

const TEN = `total=${10 * FEE}lamports/24h`;

/** A transfer that costs `units` times the fee, including the fee. */
const transfer = (node: TestNode, serial: number, units = 1) =>
  solanaTransfer(entryAt(node).key.groupKey, serial, units * FEE);

const outcome = (signing: Promise<unknown>) =>
  signing.then(
    () => 'signed',
    ({ code, details }) => details.rule ?? code,
  );

const pay = (node: TestNode, serial: number, units = 1, options = {}) =>
  outcome(
    node.party.sign(
      { key, message: transfer(node, serial, units), fresh: false, ...options },
      forever(),
    ),
  );

const remaining = async ({ party }: TestNode) =>
  (await party.totals(key, () => true)).map(({ remaining }) => Number(remaining) / FEE);

async function start(rules: object = { allow: [`sol-tx:${TEN}`] }, count = 3) {
  const fixture = await KeyFixture.start(count, rules);
  onTestFinished(() => fixture.cluster.stop());
  const [a, b, c, d] = fixture.nodes;
  return { fixture, cluster: fixture.cluster, a, b, c, d };
}

it('S8: signs exactly the total of concurrent payments through all hosts', async () => {
  const { a, b, c } = await start();
  const all = await Promise.all(Array.from({ length: 60 }, (_, i) => pay([a, b, c][i % 3]!, i, 3)));
  expect(Object.groupBy(all, String).signed).toHaveLength(3);
  expect(new Set(all)).toEqual(new Set(['signed', 'total']));
  expect(await remaining(c)).toEqual([1]);
  const message = transfer(a, 99, 2);
  await expect(a.party.sign({ key, message, fresh: false }, forever())).rejects.toThrow(
    `it needs 0.00001 SOL, but ${TEN} has 0.000005 SOL left`,
  );
});

it('holds while each holder is offline in turn, and across restarts and refreshes', async () => {
  const { fixture, cluster, a, b, c } = await start();
  const outcomes = [];
  for (const [i, [down, via]] of (
    [
      [c, a],
      [a, b],
      [b, c],
    ] as const
  ).entries()) {
    await cluster.kill(down);
    outcomes.push(await pay(via, i, 4));
    await cluster.boot(down);
  }
  expect(outcomes).toEqual(['signed', 'signed', 'total']);
  await a.party.changeKey({ key }, forever());
  await converged([a, b, c], 1);
  await fixture.restart(a, b, c);
  expect([await pay(b, 3, 3), await pay(b, 4, 2)]).toEqual(['total', 'signed']);
});

it('counts a request once, whichever hosts repeat it', async () => {
  const { a, b, c } = await start();
  const all = await Promise.all([a, b, c].map((node) => pay(node, 1, 10)));
  expect([...all, await pay(c, 1, 10, { fresh: true })]).toEqual(Array(4).fill('signed'));
  expect(await remaining(a)).toEqual([0]);
});

it('needs a majority of the holders, even if fewer can sign', async () => {
  const { cluster, a, c, d } = await start(
    { allow: [`sol-tx:${TEN}`], participants: undefined, parties: 4 },
    4,
  );
  for (const node of [c, d]) await cluster.kill(node);
  expect(await pay(a, 1, 1, { timeoutMs: 300 })).toBe('INSUFFICIENT_PARTIES');
});

it('S8: is enforced by each holder if the requester does not count', async () => {
  const { a, b } = await startUsers(undefined, { allow: [`sol-tx:${TEN}`] });
  const ask = (serial: number, units: number) =>
    propose(a, b, plan(a, { key, message: transfer(a, serial, units), fresh: false }).body);
  expect([await ask(1, 6), await ask(2, 5), await ask(3, 4)]).toEqual([
    'accepted',
    'total',
    'accepted',
  ]);
});

it('takes entries only from holders and requesters', async () => {
  const { a, b, d } = await start(undefined, 4);
  const request = {
    keyId: entryAt(a).key.keyId,
    kind: 'totals' as const,
    entries: [],
    token: null,
  };
  const write = ({ deps }: TestNode) => outcome(writeRpc.call(deps.direct, a.peerId, request));
  expect([await write(b), await write(d)]).toEqual(['signed', 'requester']);
});

it('asks for approval above a limit or a total, unless the payment cannot be signed', async () => {
  const { a, b, c } = await startUsers({ approvals: 0 });
  const small = `sol-tx:value=${FEE}lamports,total=${3 * FEE}lamports/24h`;
  await a.party.changeRules({ key, allow: [small, `sol-tx:approvals=1,${TEN}`] }, forever());
  await converged([a, b, c]);
  const signed = (serial: number, units: number, approvers: string[]) => {
    const message = transfer(a, serial, units);
    const subject = { action: 'sign', key, messageHash: sha256(message) } as const;
    return { key, message, fresh: false, ...signedFor(a, subject, { approvers }) };
  };
  const asked: unknown[] = [];
  const ask = (serial: number, units: number) => {
    const { evidence, ...call } = signed(serial, units, ['ann']);
    const collectApprovals = async (pending: { readonly isOverTotal?: boolean | undefined }) => {
      asked.push([serial, pending.isOverTotal]);
      return evidence.approvals;
    };
    const request = { ...call, evidence: { ...evidence, approvals: [] }, collectApprovals };
    return outcome(a.party.sign(request, forever()));
  };
  const outcomes = [await ask(1, 2), await ask(2, 5), await ask(3, 2), await ask(4, 4)];
  expect(outcomes).toEqual(['signed', 'signed', 'signed', 'total']);
  expect(asked).toEqual([
    [2, false],
    [3, true],
  ]);
  expect(await remaining(b)).toEqual([1, 3]);
  expect(await propose(a, b, plan(a, signed(5, 3, [])).body)).toBe('approver');
  await expect(a.party.changeRules({ key, guard: null }, forever())).rejects.toThrow(
    'the rules of a key without a guard cannot have approvals',
  );
});

it('counts the rate limit for all hosts together', async () => {
  const { a, b, c } = await start({ limits: { perMinute: 4 } });
  const all = await Promise.all(
    Array.from({ length: 12 }, (_, i) => pay([a, b, c][i % 3]!, i, 1, { timeoutMs: 10_000 })),
  );
  expect(all.toSorted()).toEqual([...Array(8).fill('rate'), ...Array(4).fill('signed')]);
});

it('S8: hands the count over to new holders, which need no payment for that', async () => {
  const { fixture, cluster } = await start(undefined, 5);
  const [a, b, c, d, e] = fixture.nodes;
  expect(await pay(a, 1, 6)).toBe('signed');
  await c.party.changeKey({ key, participants: idsOf([c, d, e]) }, forever());
  const hasStored = ({ disk }: TestNode) => disk.keys().some((row) => row.includes('ledgers'));
  await until('the new holders have the payment', () => [d, e].every(hasStored));
  for (const node of [a, b, c]) await cluster.kill(node);
  expect([await pay(d, 2, 5), await pay(e, 3, 4)]).toEqual(['total', 'signed']);
});

const rowsOf = ({ disk }: TestNode) => [...disk.keys()].filter((row) => row.includes('ledgers'));

it('S8: restores the count of holders that lose it one after another', async () => {
  const { cluster, a, b, c } = await start();
  expect(await pay(a, 1, 6)).toBe('signed');
  for (const node of [a, b, c]) {
    await cluster.kill(node);
    for (const row of rowsOf(node)) node.disk.delete(row);
    await cluster.boot(node);
    await until('it has the payment again', () => rowsOf(node).length > 0);
  }
  expect(await pay(b, 2, 5)).toBe('total');
});

it("keeps a liar's entries only for the current rules, and for at most their period", async () => {
  const { a, b } = await start({ allow: [`sol-tx:${TEN}`], limits: { perMinute: 60 } });
  const lie = (kind: 'totals' | 'rate', account: string) => {
    const entries: [string, string, string, number][] = [
      [account, 'x', '1000000', 300 * 86_400_000],
    ];
    const request = { keyId: entryAt(a).key.keyId, kind, entries, token: null };
    return outcome(writeRpc.call(b.deps.direct, a.peerId, request));
  };
  expect([await lie('totals', 'invented'), rowsOf(a)]).toEqual(['BUSY', []]);
  await lie('rate', 'requests');
  const { spending } = a.party.kinds.sign.context;
  const waitMs = await spending.take(entryAt(a).key, 60, 1);
  expect([waitMs > 0, waitMs <= 60_000]).toEqual([true, true]);
});

it('counts again for a key that a requester had forgotten when it restarted', async () => {
  const cluster = await TestCluster.start(4);
  onTestFinished(() => cluster.stop());
  const [a, d, requesters] = [cluster.node(0), cluster.node(3), idsOf(cluster.nodes)];
  const config = { suite: 'ed25519', threshold: 2, allow: [`sol-tx:${TEN}`], requesters };
  await a.party.createKey(
    { name: key, participants: requesters.slice(0, 3), ...config },
    forever(),
  );
  await keyEverywhere(cluster);
  const { keyId } = entryAt(a).key;
  expect(await pay(d, 1, 6)).toBe('signed');
  await d.party.forgetKeys({ key: keyId });
  await cluster.kill(d);
  await cluster.boot(d);
  await d.party.forgetKeys({ key: keyId, undo: true });
  await until('it has the key again', () => d.deps.keyring.byId(keyId) !== undefined);
  expect([await pay(d, 2, 5), await pay(d, 3, 4)]).toEqual(['total', 'signed']);
});

it('S8: keeps counting for a key that is stopped', async () => {
  const { a, c } = await start();
  await c.party.stopKey(key);
  expect(await pay(a, 1, 6)).toBe('signed');
  await until('the stopped host has the payment', () => rowsOf(c).length > 0);
  await c.party.startKey(key);
  expect(await pay(c, 2, 5)).toBe('total');
});

it('refuses a payment under a total with an ephemeral key', async () => {
  const rules = {
    allow: [`sol-tx:${TEN}`],
    ephemeral: true,
    composition: { persistent: 1, temporary: 2 },
  };
  const { cluster } = await KeyFixture.start(3, rules, {
    roles: ['persistent', 'temporary', 'temporary'],
  });
  onTestFinished(() => cluster.stop());
  expect(await pay(cluster.node(0), 1)).toBe('NOT_SUPPORTED');
});
