/** Helpers for the tests of `key recover`. */
import { onTestFinished } from 'vitest';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import type { SuppliedShare } from '../../../src/mpc/keys/supplied-share.ts';
import { type Inventory, inventoryRpc } from '../../../src/mpc/protocols/dkg/recovery-wire.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { type ClusterOptions, forever, restoreDisk, type TestNode, until } from './cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key } from './key-fixture.ts';

export const shareCount = ({ disk }: TestNode): number =>
  [...disk.keys()].filter((row) => /^shares![aps]\//.test(row)).length;

export const consent = ({ party }: TestNode, group: readonly TestNode[], extra: object = {}) =>
  party.recoverKey({ key, participants: idsOf(group), ...extra }, forever());

export const review = ({ party }: TestNode, group: readonly TestNode[], extra: object = {}) =>
  party.reviewRecovery({ key, participants: idsOf(group), ...extra });

/** Runs the command on each host in turn, and returns the states that it reports. */
export async function recover(...group: readonly TestNode[]): Promise<readonly string[]> {
  const states: string[] = [];
  for (const node of group) states.push((await consent(node, group)).state);
  return states;
}

/** Alters the inventory that `victim` receives from `liar`. */
export function lie(
  liar: TestNode,
  { deps: { direct } }: TestNode,
  claims: Partial<Inventory>,
): void {
  const request = direct.request.bind(direct);
  direct.request = async (to, topic, ...rest) => {
    const bytes = await request(to, topic, ...rest);
    if (to !== liar.peerId || topic !== inventoryRpc.topic) return bytes;
    return inventoryRpc.response.encode({ ...inventoryRpc.response.decode(bytes), ...claims });
  };
}

/** Returns what a backup file that is taken now would supply. */
export async function savedShare(node: TestNode): Promise<SuppliedShare> {
  const { certificate, state, key: info } = entryAt(node);
  return {
    certificate,
    config: state.config,
    share: (await node.deps.keystore.share(info.keyId))!.share,
  };
}

/** Starts hosts of which `a`, `b` and `c` hold a 2-of-3 key, and backs them all up. */
export async function start(count = 3, rules: object = {}, setup?: ClusterOptions) {
  const fixture = await KeyFixture.start(count, { suite: 'tdh2', ...rules }, setup);
  const { cluster, nodes } = fixture;
  onTestFinished(() => cluster.stop());
  const [a, b, c, d, e] = nodes;
  await until('the shares are active', () =>
    [a, b, c].every(({ party }) => party.key(key).status === 'active'),
  );
  const backups = new Map(nodes.map((node) => [node, new Map(node.disk)]));
  return {
    fixture,
    cluster,
    a,
    b,
    c,
    d,
    e,
    /** The holders in the key's order. The first one proposes a recovery. */
    byIndex: entryAt(a).key.parties.map(({ peerId }) =>
      nodes.find((node) => node.peerId === peerId),
    ) as [TestNode, TestNode, TestNode],
    /** Refreshes the key, and waits until the holders have erased their old shares. */
    async refresh(by = a) {
      const { epoch } = await by.party.changeKey({ key }, forever());
      await converged([a, b, c], epoch);
      await until('the old shares are erased', () => [a, b, c].every((n) => shareCount(n) === 1));
    },
    async restore(...lost: readonly TestNode[]) {
      for (const node of lost) if (node.up) await cluster.kill(node);
      for (const node of lost) {
        restoreDisk(node, backups.get(node)!);
        await markKeysRestored(memoryKeyValue(node.disk).sub('keys'));
        await cluster.boot(node);
      }
    },
    advanceClocks(ms: number) {
      for (const { clock } of nodes) clock.wallMs = () => Date.now() + ms;
    },
  };
}
