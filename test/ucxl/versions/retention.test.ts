/** The settings `versions.keep` and `versions.keep_age` drop what every member allows, and nothing else. */
import { expect, it, vi } from 'vitest';
import type { RetentionRule } from '../../../src/ucxl/versions/erase/member-rules.ts';
import { VersionRetention } from '../../../src/ucxl/versions/erase/retention.ts';
import { quietLogger } from '../../support/world.ts';
import { numbersOn, PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const DAY = 86_400_000;
const OTHER_PAGE = PAGE.replace('page', 'other');

async function cluster(rules: readonly RetentionRule[], options = {}) {
  const lan = new TestLan();
  for (const [i, rule] of rules.entries()) await lan.add(`h${i}`, { rule: () => rule, ...options });
  await lan.syncAll();
  return { lan, a: lan.hosts[0]! };
}

async function applyPolicy(lan: TestLan, host: TestHost): Promise<void> {
  const { clock } = lan;
  await new VersionRetention({
    ...host,
    clock,
    log: quietLogger,
    rules: host.exchange.rules,
    cautiousWallMs: () => clock.wallMs(),
    mayWrite: () => true,
    dropBelow: (at, seq) => versionsOf(lan, host).dropBelow(at, seq),
  }).run();
  for (const { compactor } of lan.hosts) await compactor.flush();
}

async function write(host: TestHost, count: number, options = {}): Promise<void> {
  for (let n = 0; n < count; n++)
    await putText(host, `${JSON.stringify(options)} ${host.store.end}`.padEnd(744), options);
}

it('drops the old versions beyond the newest ones, by the most cautious settings', async () => {
  const { lan, a } = await cluster([
    { keep: 1, ageMs: DAY },
    { keep: 3, ageMs: 1 },
  ]);
  await write(a, 5);
  lan.clock.advance(1_000);
  await applyPolicy(lan, a);
  expect(await numbersOn(a)).toEqual([1, 2, 3, 4, 5]);
  lan.clock.advance(DAY);
  await applyPolicy(lan, a);
  for (const host of lan.hosts) expect(await numbersOn(host)).toEqual([3, 4, 5]);
  await write(a, 4);
  await applyPolicy(lan, a);
  for (const host of lan.hosts) expect(await numbersOn(host)).toEqual([6, 7, 8, 9]);
  expect(a.contents.usage.bytes).toBe(4 * 1_000);
});

it('drops nothing while one member keeps all versions, even if that member is offline', async () => {
  const rule = { keep: 1, ageMs: 1 };
  const { lan, a } = await cluster([rule, rule, { keep: 0, ageMs: 1 }]);
  await write(a, 3);
  lan.cut = (from, to) => [from, to].includes(lan.hosts[2]!.signer.peerId);
  lan.clock.advance(DAY);
  await applyPolicy(lan, a);
  expect(await numbersOn(a)).toEqual([1, 2, 3]);
});

it('keeps a young write that was made offline on an old version', async () => {
  const rule = { keep: 1, ageMs: DAY };
  const { lan, a } = await cluster([rule, rule, rule]);
  const c = lan.hosts[2]!;
  await write(a, 1);
  lan.cut = (from, to) => [from, to].includes(c.signer.peerId);
  await write(a, 4);
  lan.clock.advance(DAY + 1);
  await applyPolicy(lan, a);
  await putText(c, 'offline');
  lan.cut = () => false;
  for (let round = 0; round < 2; round++) {
    await lan.syncAll();
    await c.compactor.flush();
  }
  await write(a, 1);
  await applyPolicy(lan, a);
  expect(await numbersOn(a)).toEqual([2, 5, 6]);
});

it('leaves an address with its own setting alone', async () => {
  const { lan, a } = await cluster([{ keep: 1, ageMs: 1 }]);
  await write(a, 3, { keep: 'all' });
  lan.clock.advance(DAY);
  await applyPolicy(lan, a);
  expect(await numbersOn(a)).toEqual([1, 2, 3]);
});

it('makes room only in a nearly full store, and logs a failure', async () => {
  const { lan, a } = await cluster([{ keep: 1, ageMs: DAY }], { maxContentBytes: 100_000 });
  const hurry = vi.fn(() => Promise.reject(new Error('broken')));
  const debug = vi.fn();
  const retention = new VersionRetention({
    ...a,
    clock: lan.clock,
    log: { ...quietLogger, debug },
    compactor: { hurry },
    rules: a.exchange.rules,
    cautiousWallMs: () => lan.clock.wallMs(),
    mayWrite: () => true,
    dropBelow: async () => {},
  });
  await retention.makeRoom();
  expect(hurry).not.toHaveBeenCalled();
  await write(a, 41);
  await retention.makeRoom();
  expect(debug).toHaveBeenCalledWith(
    { error: expect.stringContaining('broken') },
    expect.anything(),
  );
});

it('ignores age only for the largest addresses of a nearly full store', async () => {
  const { lan, a } = await cluster([{ keep: 1, ageMs: DAY }], { maxContentBytes: 100_000 });
  await write(a, 3, { at: OTHER_PAGE });
  await write(a, 38);
  await applyPolicy(lan, a);
  expect([await numbersOn(a), await numbersOn(a, OTHER_PAGE)]).toEqual([[38], [1, 2, 3]]);
});
