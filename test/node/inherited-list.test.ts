/** Which hosts take the access list that their invitation names. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { openAccessLists } from '../../src/node/users/lists.ts';
import { CLUSTER } from '../access/support.ts';
import { memoryKeyValue } from '../support/world.ts';

it.each([
  ['no share', 'kek', 'suspended'],
  ['an active share', 'a/1', 'none'],
  ['a pending share', 'p/1', 'none'],
  ['a disabled share', 's/1', 'none'],
])('a host with %s is invited', async (_, row, mode) => {
  const root = memoryKeyValue();
  await root.sub('shares').put(row, Uint8Array.of(1));
  const warn = vi.fn();
  const lists = await openAccessLists({
    store: { root },
    files: { invitation: { accessList: 'a1'.repeat(32), issuer: 'inviter' } },
    roster: { view: { clusterId: CLUSTER, members: new Map() }, onChange: vi.fn() },
    network: { announcer: { onChange: vi.fn() }, direct: { onPeer: vi.fn(), handle: vi.fn() } },
    log: { warn },
  } as never);
  onTestFinished(() => lists.stop());
  expect(lists.mode).toBe(mode);
  expect(warn).toHaveBeenCalledTimes(mode === 'none' ? 1 : 0);
});
