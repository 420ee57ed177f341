/**
 * Simulates a program that creates keys while requests are canceled or duplicated, hosts crash, and
 * one host cheats. It checks what the program sees: each name can be created once the faults have
 * ended and yields one key, the current owner can sign with it, and nobody else can. The services
 * run in real time, so a seed fixes only the events.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ed25519 } from '@noble/curves/ed25519.js';
import { expect } from 'vitest';
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import { forever, until } from '../../mpc/service/cluster.ts';
import { listsOf } from '../../mpc/service/users-fixture.ts';
import { createRng } from '../random.ts';
import { FORGERIES, World } from './world.ts';

export async function runSeed(seed: number, steps: number): Promise<void> {
  const rng = createRng(seed);
  const { pick } = rng;
  const world = await World.start(3);
  const nodes = world.members;
  const keys = new Map<string, KeyView>();
  const strangers = ['root', 'other'];

  function record(key: KeyView): void {
    if (!keys.has(key.name)) keys.set(key.name, key);
    const { keyId } = keys.get(key.name)!;
    expect(key).toMatchObject({ keyId, threshold: 2, guard: { approvals: 0 }, imported: false });
  }
  const create = (name: string) => world.create(pick(nodes), { name }).then(record);
  /** A request that is interrupted may fail, but must not return another key than its retry. */
  const attempt = (name: string, signal: AbortSignal) =>
    world.create(pick(nodes), { name }, signal).then(record, () => {});

  const events: readonly ((name: string) => Promise<unknown>)[] = [
    (name) => Promise.all([create(name), create(name), create(name)]),
    (name) => attempt(name, AbortSignal.timeout(rng.below(150))),
    async (name) => {
      const running = attempt(name, AbortSignal.timeout(1_000));
      await sleep(rng.below(150));
      await world.restart(pick(nodes));
      await running;
    },
    async (name) => {
      const responses = await world.forge({ name }, pick(Object.values(FORGERIES)));
      expect(responses).not.toContain('accepted');
    },
    async (name) => {
      const certificate = await world.completeInSecret({ name });
      const reveal = async () => {
        await sleep(rng.below(200));
        await pick(world.honest).deps.keyring.add(certificate);
      };
      await Promise.all([create(name), reveal()]);
    },
    async (name) => {
      const silent = await world.join();
      const sid = await world.interrupt(pick(nodes), { name }, silent);
      await world.cluster.kill(silent);
      if (rng.below(2) === 0) await pick(nodes).party.sessions.cancel(sid);
      if (rng.below(2) === 0) await world.restart(pick(nodes));
      await world.remove(silent);
      if (rng.below(2) === 0) await world.restart(pick(nodes));
      // After a restart, a host first waits for the access list of the lost member.
      await Promise.all(nodes.map((node) => listsOf(node).started()));
      await until(`${name} is released`, () =>
        nodes.every(({ party }) => party.keys().every(({ sessionId }) => sessionId !== sid)),
      );
    },
    async (name) => {
      strangers.push(world.owner);
      await world.handOver(`owner-since-${name}`);
    },
  ];
  for (let step = 0; step < steps; step++) {
    const name = `customer-${step}`;
    await pick(events)(name);
    await create(name);
  }

  for (const [name, { keyId, publicKey }] of keys) {
    await until(`every host has ${name}`, () =>
      nodes.every(({ deps }) => deps.keyring.byId(keyId as never)),
    );
    for (const node of world.honest) record(await world.create(node, { name }));
    const via = pick(world.honest);
    const call = world.call(via, name);
    const { signature } = await via.party.sign(call, forever());
    const bytes = (hex: string) => Buffer.from(hex, 'hex');
    expect(ed25519.verify(bytes(signature), call.message, bytes(publicKey))).toBe(true);
    for (const stranger of strangers)
      expect(await world.misuse(name, stranger, keyId)).toEqual(['user', 'user']);
  }
}
