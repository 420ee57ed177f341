/** Which versions and contents a purge covers when hosts write concurrently. */
import { expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { Eraser } from '../../../src/ucxl/versions/erase/eraser.ts';
import { coverageOf, type PurgeInput } from '../../../src/ucxl/versions/erase/purge-rule.ts';
import { Purges } from '../../../src/ucxl/versions/erase/purges.ts';
import { quietLogger as log } from '../../support/world.ts';
import { PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const purge = (lan: TestLan, host: TestHost) =>
  versionsOf(lan, host).purge(parseConcrete(PAGE), {});

it('purges concurrent versions that are older or have purged content, and keeps others', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await lan.syncAll();
  lan.cut = () => true;
  const versions = [await putText(a, 'secret'), await putText(b, 'unseen secret')];
  lan.clock.advance(1_000);
  await purge(lan, a);
  lan.clock.advance(1_000);
  versions.push(await putText(b, 'secret'), await putText(b, 'new work'));
  lan.cut = () => false;
  await lan.syncAll();
  versions.push(await putText(a, 'unseen secret'));
  for (const { purges } of [a, b]) {
    const markers = await Promise.all(versions.map(({ version }) => purges.markerOf(version)));
    expect(markers.map((marker) => marker?.seq)).toEqual([2, 2, 2, undefined, undefined]);
    const revoked = versions.map(({ version }) => purges.isRevoked(version.pin));
    expect(revoked).toEqual([true, false, true, false, false]);
  }
});

it('does not restore the content when its version is pushed again', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const { version } = await putText(a, 'secret');
  const pin = version.pin!;
  const bytes = (await a.contents.get(pin))!;
  await purge(lan, a);
  await a.contents.drop([pin]);
  await a.store.add([version], () => 'author', new Map([[pin, bytes]]));
  await a.contents.put([bytes], new Map([[pin, version.author]]));
  expect(await a.contents.has(pin)).toBe(false);
});

it('repeats an erasure that a restart interrupted, and spares a running write', async () => {
  const lan = new TestLan();
  let a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  await a.contents.drop([pin]);
  a = await lan.restart(a);
  let sweeps = 0;
  const copies = { delete: async () => {}, sweep: async () => void sweeps++ };
  const eraser = new Eraser({ ...a, clock: lan.clock, log, copies });
  const unprotect = await eraser.protectWrite(pin);
  eraser.start();
  await a.purges.settle();
  await new Promise(setImmediate);
  expect([sweeps, a.purges.isErased(pin)]).toEqual([0, false]);
  unprotect();
  await expect.poll(() => a.purges.isErased(pin)).toBe(true);
  expect(sweeps).toBe(1);
  await eraser.stop();
});

it('spares later writes if a retry on another host has left no head above the marker', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await putText(a, 'original');
  await lan.syncAll();
  lan.cut = () => true;
  await purge(lan, a);
  lan.clock.advance(1_000);
  const request = 'ab'.repeat(16);
  await putText(a, 'retried', { request });
  for (const text of ['two', 'three']) await putText(b, text);
  const { version: retry } = await putText(b, 'retried', { request });
  lan.cut = () => false;
  await lan.syncAll();
  expect((await a.store.topHeads(PAGE, 9)).map(({ id }) => id)).toEqual([retry.id]);
  const { version } = await putText(a, 'original');
  await lan.syncAll();
  for (const { purges } of [a, b]) expect(await purges.markerOf(version)).toBeUndefined();
  expect((await putText(b, 'next')).version.parents).toEqual([version.id]);
});

it('does linear work for many concurrent markers, and purges all their ancestors', () => {
  const count = 300;
  const versions = Array.from({ length: count }, (_, i): PurgeInput[] => {
    const id = `file ${i}` as VersionId;
    const marker = { id: `marker ${i}` as VersionId, pin: null, isPurge: true } as const;
    return [
      { id, seq: 1, parents: [], pin: `${i}`, timeMs: i % 2 ? 1 : 3 },
      { ...marker, seq: 2, parents: [id], timeMs: 2 },
    ];
  }).flat();
  const purged = [...coverageOf(versions)].flatMap((one) => one.purged);
  expect(new Set(purged).size).toBe(count);
  expect(purged.length).toBeLessThan(17 * count);
});

it('erases again after a run of release 0.3, but not after a plain restart', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  const erasures: number[] = [];
  for (const boot of [1, 2, 3, 5, 6]) {
    const purges = await Purges.open({ ...a, nextTurn: async () => {}, boot });
    await purges.settle();
    if (!purges.isErased(pin)) erasures.push(boot);
    await purges.markErased(purges.unerased);
  }
  expect(erasures).toEqual([1, 5]);
});

it('leaves a valid time for a new write, whatever time a member has signed', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  a.purges.voidRequestsUntil(pin, Number.MAX_SAFE_INTEGER);
  expect(Number.isSafeInteger(a.purges.revokedAt(pin)! + 1)).toBe(true);
});
