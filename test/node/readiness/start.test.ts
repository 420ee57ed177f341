/** Tests the readiness of a real node during its start. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Network } from '../../../src/net/network.ts';
import { Node } from '../../../src/node/node.ts';
import { initNode } from '../../../src/storage/setup.ts';
import { startHost } from '../../budget/world.ts';
import { steadyClock } from '../../support/steady-clock.ts';

it('a node is not ready before its peer port is open', async () => {
  const root = await mkdtemp(join(tmpdir(), 'bzzz-start-'));
  onTestFinished(() => rm(root, { recursive: true, force: true }));
  await initNode(join(root, 'data'), 'lab', 'ada');
  const opened = vi.spyOn(Node, 'open');
  const { start } = Network.prototype;
  let reasons: readonly string[] | undefined;
  const started = vi.spyOn(Network.prototype, 'start').mockImplementation(async function (
    this: Network,
  ) {
    const node: Node = await opened.mock.results[0]?.value;
    reasons = node.unready().map(({ text }) => text);
    await start.call(this);
  });
  onTestFinished(() => {
    for (const spy of [opened, started]) spy.mockRestore();
  });

  const host = await startHost(join(root, 'data'), 'ada', steadyClock);
  onTestFinished(host.stop);
  expect(reasons).toEqual(['the peer port is not open yet']);
  expect(host.node.unready()).toEqual([]);
});
