/** Records that need a feature tag are replicated only to hosts that support it. */
import { afterAll, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { allTagsSupported } from '../support/world.ts';
import { mesh, type Node, onDisk, RULES, stopAll, storeNode, until } from './support.ts';

afterAll(stopAll);

it('sends no replica to a host without the tag until that host is upgraded', async () => {
  const nodes: Node[] = [];
  const old = new Set<PeerId>();
  const tags = { ...allTagsSupported, supports: (peer: PeerId) => !old.has(peer) };
  const members = () => nodes.map(({ id }) => id);
  for (let i = 0; i < 3; i++) nodes.push(await storeNode(members, { tags }));
  await mesh(nodes);
  const [writer, other, late] = nodes as [Node, Node, Node];
  old.add(late.id);
  const value = utf8Bytes('new');
  const outcome = await writer.store.put('w', 'some', value);
  expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
  expect([...outcome.holders].sort()).toEqual([writer.id, other.id].sort());
  expect(late.counters.get('refused.invalid')).toBe(0);
  const key = RULES.key('w', 'some');
  expect(await onDisk(late, key)).toBeUndefined();

  old.clear();
  await writer.store.put('w', 'some', value);
  await until(async () => (await onDisk(late, key)) !== undefined);
});

it('the only upgraded host keeps such a record and reports no network failure', async () => {
  const nodes: Node[] = [];
  const tags = { ...allTagsSupported, supports: (peer: PeerId) => peer === nodes[0]?.id };
  const members = () => nodes.map(({ id }) => id);
  for (let i = 0; i < 2; i++) nodes.push(await storeNode(members, { tags }));
  await mesh(nodes);
  const events: unknown[] = [];
  nodes[0]?.store.onNetwork((event) => events.push(event));
  const outcome = await nodes[0]?.store.put('w', 'some', utf8Bytes('new'), { require: 'quorum' });
  expect(outcome).toMatchObject({ pending: 0, holders: [nodes[0]?.id] });
  expect(events).toEqual([]);
});
