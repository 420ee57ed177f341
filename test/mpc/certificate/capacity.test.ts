/** Checks the numbers of key changes in docs/reference/limits.md. */
import { expect, it } from 'vitest';
import { historyUsage } from '../../../src/mpc/certificate/capacity.ts';
import { signConfirmation } from '../../../src/mpc/certificate/confirmation.ts';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { configHashAfter, keyOf } from '../../../src/mpc/certificate/history.ts';
import { testSigner } from '../../support/world.ts';
import { makeKey } from '../protocols/dkg/reshare/support.ts';
import { clusterId } from '../service/cluster.ts';

/** The usage of a compacted certificate in which each reshare gives a share to a new host. */
async function usage(threshold: number, count: number, reshares: number, ruleChanges: number) {
  const { chain } = makeKey(threshold, count).certified;
  const hosts = await Promise.all(
    Array.from({ length: count + reshares }, (_, i) => testSigner(`host ${i}`)),
  );
  let key = keyOf(chain);
  const changes = Array.from({ length: reshares + ruleChanges }, (_, number) => {
    const holders = hosts.slice(Math.min(number + 1, reshares)).slice(0, count);
    const parties = holders.map(({ peerId }, i) => ({
      peerId,
      index: i + 1,
      role: 'persistent' as const,
    }));
    const requesters = parties.map(({ peerId }) => peerId).sort();
    const next = { ...key, parties, requesters, limits: { perMinute: 100 + number } };
    const change = createChange(key, number, next);
    key = next;
    const quorum = holders.slice(0, threshold);
    const timeMs = 1.8e12 + number * 3_141_592_653;
    const consents = quorum.map(
      (by, i) => signConsent(change.id, timeMs + i * 77_777, clusterId, by).envelope,
    );
    const confirmations = quorum.map(
      (by) => signConfirmation(key.keyId, configHashAfter(change), clusterId, by).envelope,
    );
    return { body: change.body, consents, ...(number < reshares && { confirmations }) };
  });
  return historyUsage({
    key,
    state: { ...chain, changes },
    changeCount: changes.length,
    isCompacted: true,
  } as never);
}

it.each([
  [2, 3, 190, 0],
  [3, 5, 140, 0],
  [4, 7, 100, 0],
  [5, 9, 36, 80],
])('a %i-of-%i key has room for %i reshares and %i rule changes', async (...history) => {
  expect(await usage(...history)).toBeLessThan(1);
});
