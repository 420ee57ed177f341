/**
 * The record store reports who sent an invalid record, so that the operator can identify that
 * member.
 */
import { Libp2pRecord } from '@libp2p/record';
import { afterAll, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { mesh, type Node, RULES, sendPut, sequence, stopAll, storeNode } from './support.ts';

afterAll(stopAll);

it('reports the sender of an invalid record, but not of a valid one', async () => {
  const reported: PeerId[] = [];
  const nodes: Node[] = [];
  const members = () => nodes.map(({ id }) => id);
  nodes.push(await storeNode(members, { refused: (by) => void reported.push(by) }));
  nodes.push(await storeNode(members));
  await mesh(nodes);
  const [reader, writer] = nodes as [Node, Node];
  const key = RULES.key('n', 'roll');
  const send = (value: Uint8Array) =>
    sendPut(writer, reader, key, new Libp2pRecord(key, value, new Date()).serialize());
  expect(await send(sequence('roll', 1))).toBe('stored');
  expect(reported).toEqual([]);
  expect(await send(utf8Bytes('forged'))).toBe('refused');
  expect(reported).toEqual([writer.id]);
});
