/** When a managed CA starts the listener on the peer port. */
import { expect, it, vi } from 'vitest';
import type { Authority } from '../../../src/ca/service/authority.ts';
import { UserListener } from '../../../src/node/users/listener.ts';
import { quietLogger, testClock } from '../../support/world.ts';

it.each([
  [{ kind: 'ssh' }, 1],
  [{ kind: 'x509', url: 'https://ca.lab' }, 1],
  [{ kind: 'x509' }, 0],
])('the CA %j starts %i listeners', async (ca, count) => {
  const listen = vi.fn(async () => {});
  const onChange = () => () => {};
  await new UserListener({
    clock: testClock(),
    log: quietLogger,
    lists: { current: undefined, onChange, announce: () => {} },
    authorities: { list: () => [{ state: { key: { ca } } } as Authority], onChange },
    isListening: () => false,
    listen,
    onListening: () => {},
  }).start();
  expect(listen).toHaveBeenCalledTimes(count);
});
