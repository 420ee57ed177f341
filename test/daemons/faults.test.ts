/**
 * Kills one daemon at one step of each protocol. test/cluster/faults-*.test.ts cover the other
 * steps.
 */
import { beforeAll, expect, it } from 'vitest';
import { injectNear, limitOf } from '../support/faults/loop.ts';
import { NO_FAULT_TTL_MS, newKey, PROTOCOLS, thresholdOf } from '../support/faults/protocols.ts';
import type { FaultRig } from '../support/faults/rig.ts';
import { sharedRig } from '../support/shared-cluster.ts';

let rig: FaultRig;
beforeAll(async () => {
  rig = await sharedRig();
  const peers = rig.nodes.map(({ peerId }) => peerId);
  await rig.node(0).post('/v1/keys', newKey('main', peers, thresholdOf(5), NO_FAULT_TTL_MS));
  await rig.renewReshareKey();
});

/** The role that is killed in each protocol, and the step at which it is killed. */
const DEATHS: Readonly<Record<string, readonly [role: string, step: number]>> = {
  sign: ['asking', 3],
  keygen: ['other', 4],
  refresh: ['asking', 5],
  reshare: ['moving', 4],
  repair: ['helping', 2],
};

it.each(PROTOCOLS.map((protocol) => [protocol.name, protocol] as const))(
  'S1, S3, S4, S5, K2, K4: %s: the others sign, sessions terminate, nothing is lost, nobody is blamed',
  async (name, protocol) => {
    const [role = '', step = 0] = DEATHS[name] ?? [];
    const outcome = await injectNear(rig, { protocol, role, step, fault: 'kill' });
    if (outcome instanceof Error) throw outcome;
    expect(Math.max(0, ...outcome.signed)).toBeLessThan(limitOf(outcome));
  },
);
