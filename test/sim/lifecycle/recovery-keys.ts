/** The operators' recovery keys, and the commands `recovery keygen`, `set` and `unlock`. */
import { isDeepStrictEqual } from 'node:util';
import type { SuppliedShare } from '../../../src/mpc/keys/supplied-share.ts';
import { type IssuedPass, issuePass } from '../../../src/mpc/protection/pass.ts';
import { RECOVERY_TABLE } from '../../../src/mpc/protection/protection.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import type { RecoveryEntry } from '../../../src/mpc/protection/recovery-list.ts';
import { openOwnSeal, verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import type { Party } from '../../../src/mpc/service/party.ts';
import { testRandom } from '../../support/world.ts';
import type { Host } from '../sessions/host.ts';
import type { Copy } from './census.ts';
import { command } from './commands.ts';
import type { World } from './world.ts';

/** All seeds share their keys, to save time. */
const generated = new Map<string, RecoveryKey>();

export function recoveryKeyNamed(name: string): RecoveryKey {
  const key = generated.get(name) ?? RecoveryKey.generate(testRandom(name));
  generated.set(name, key);
  return key;
}

export const entryFor = ({ id }: Host, { recipient, passKey }: RecoveryKey): RecoveryEntry => ({
  peerId: id,
  recipient,
  passKey,
});

export class RecoveryKeys {
  /** The recipients of the keys that have been lost or destroyed. */
  readonly #lost = new Set<string>();
  /** Each host's keys, newest first. */
  readonly #keys = new Map<Host, readonly [RecoveryKey, ...RecoveryKey[]]>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The operators' current list. Hosts may still have older ones. */
  get list(): readonly RecoveryEntry[] {
    return [...this.#keys].map(([host, [key]]) => entryFor(host, key));
  }

  /** Whether every host has been given a list, and no backup is from before that. */
  get isInForce(): boolean {
    const { plan, list, backups } = this.#world;
    if (plan.protection !== 'host by host') return plan.protection !== 'never';
    return list.every(
      (host) =>
        (host.staysDown || host.disk.keys(`${RECOVERY_TABLE}!`).length > 0) &&
        backups.of(host)?.hasList !== false,
    );
  }

  /** The keys that a host's operator still has, newest first. */
  keysOf(host: Host): readonly RecoveryKey[] {
    return this.#keys.get(host)?.filter(({ recipient }) => !this.#lost.has(recipient)) ?? [];
  }

  /** Whether a recipient is an honest operator's. */
  isSafe(recipient: string): boolean {
    return this.#world.honest.some((host) =>
      this.#keys.get(host)?.some((key) => key.recipient === recipient),
    );
  }

  generate(host: Host): void {
    const old = this.#keys.get(host) ?? [];
    this.#keys.set(host, [recoveryKeyNamed(`${host.name} ${old.length}`), ...old]);
  }

  /** Loses the keys, if the budget allows their loss together with that of the copies. */
  tryToLose(keys: readonly RecoveryKey[], copies: readonly (Copy | undefined)[] = []): boolean {
    for (const { recipient } of keys) this.#lost.add(recipient);
    if (this.#world.census.canLose(copies)) return true;
    for (const { recipient } of keys) this.#lost.delete(recipient);
    return false;
  }

  /** Whether a host lists only recovery keys that operators have generated. */
  hasGenuineList({ process }: Host): boolean {
    const genuine = [...this.#keys.values()].flat().map(({ recipient }) => recipient);
    return (process?.party?.protection.list ?? []).every((one) => genuine.includes(one.recipient));
  }

  hasCurrentList({ process }: Host): boolean {
    return isDeepStrictEqual(process?.party?.protection.list, this.list);
  }

  async set(hosts: readonly Host[]): Promise<void> {
    for (const host of hosts.filter((one) => !this.hasCurrentList(one)))
      await command(this.#world, host, 'recovery set', (party) => party.setRecoveryList(this.list));
  }

  passFor(host: Host, key: RecoveryKey, ageMs = 0): IssuedPass {
    const world = this.#world;
    const nowMs = (host.process?.clock().wallMs() ?? 0) - ageMs;
    const terms = { clusterId: world.clusterId, host: host.id, nowMs };
    return issuePass(key, terms, testRandom(`${world.unique()}`));
  }

  /**
   * Unlocks the hosts that are on their own lists. Returns true if any of them succeeds.
   * @param opensSeals false leaves only the pass, like an unlock just before a share was lost.
   */
  async unlock(hosts: readonly Host[], opensSeals = true): Promise<boolean> {
    const results: unknown[] = [];
    for (const host of hosts) {
      const listed = host.process?.party?.protection.recipientOf(host.id);
      const key = this.keysOf(host).find(({ recipient }) => recipient === listed);
      if (key === undefined) {
        // The command's hint, if the host is not on its own list or the listed key is lost.
        if (host.up) this.#world.printed.push('run `bzzz recovery set FILE` on every host');
        continue;
      }
      const { pass, oneTimeSecret } = this.passFor(host, key);
      const result = await command(this.#world, host, 'recovery unlock', async (party, signal) => {
        await party.protection.unlock(pass, oneTimeSecret);
        return { state: opensSeals ? await this.#openSeals(host, key, party, signal) : 'ok' };
      });
      results.push(result);
    }
    return results.some(Boolean);
  }

  async #openSeals(
    host: Host,
    key: RecoveryKey,
    party: Party,
    signal: AbortSignal,
  ): Promise<string> {
    const { clusterId, suites, seals, keyId, stats } = this.#world;
    const deps = { clusterId, suites, sealer: seals.sealerOf(host) };
    const shares: SuppliedShare[] = [];
    let failure: unknown;
    await party.redundancy.check([keyId]);
    if (!party.keysToUnlock().some((one) => one.keyId === keyId)) return 'not needed';
    for (const set of await party.collectSeals(keyId, signal)) {
      // As in the command, a bad seal of one link does not block the others.
      const opened = await openOwnSeal(verifySealSet(set, deps), host.id, key, deps).catch(
        (thrown: unknown) => {
          failure ??= thrown;
        },
      );
      if (opened)
        shares.push({ certificate: set.certificate, config: set.config, share: opened.share });
    }
    const state = shares.length === 0 ? 'no seal' : await party.installShare(shares);
    if (state === 'repaired') stats['shares unsealed']++;
    else if (failure !== undefined) throw failure;
    return state;
  }
}
