/**
 * Forks of a key's configuration. A holder that has lost its record of a consent can approve a second
 * reshare of one epoch. If both are certified, the holders disagree until
 * the operators follow docs/how-to/resolve-key-conflicts.md.
 */

import type { KeyId } from '../../../src/base/brands.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { hasPassed } from '../../../src/mpc/certificate/history.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

/** `key resolve` may list a host again, so the operators repeat it this many times. */
const ROUNDS = 3;
const COMMAND_MS = 1_500;

/** True if two of the hosts have configurations of which neither precedes the other. */
export function isForked(hosts: readonly Host[], keyId: KeyId): boolean {
  const entries = hosts.flatMap(({ process }) => process?.deps?.keyring.byId(keyId) ?? []);
  return entries.some((a) =>
    entries.some(
      (b) =>
        a.configHash !== b.configHash &&
        !hasPassed(a.state, b.configHash) &&
        !hasPassed(b.state, a.configHash),
    ),
  );
}

/** While all hosts are up, `key resolve` ends a fork, in favor of one branch or the other. */
export async function resolveForks(world: World, alive: readonly Host[]): Promise<void> {
  const { checker, plan } = world;
  if (alive.length < plan.hosts || checker.suspects.size > 0) return;
  for (const { keyId, name } of [...checker.keys.values()]) {
    if (!isForked(alive, keyId)) continue;
    for (const target of alive) {
      for (let round = 0; round < ROUNDS && isForked(alive, keyId); round++) {
        for (const host of alive) await runResolve(world, host, keyId, target);
      }
    }
    if (isForked(alive, keyId)) checker.fail('K4', `the fork of key ${name} cannot be resolved`);
    // Let the hosts activate the shares of the chosen branch.
    await world.run(COMMAND_MS);
  }
}

async function runResolve(world: World, host: Host, key: KeyId, target: Host): Promise<void> {
  let outcome: string | undefined;
  host.process?.party?.resolveKey({ key, with: target.id }).then(
    ({ state }) => {
      outcome = state;
    },
    (thrown: unknown) => {
      outcome = toBzzzError(thrown).code;
      if (outcome === 'INTERNAL') world.caught(thrown);
    },
  );
  await world.run(COMMAND_MS, () => outcome !== undefined);
  world.trace(host, `-> key resolve --with ${target.name}: ${outcome ?? 'not answered'}`);
}
