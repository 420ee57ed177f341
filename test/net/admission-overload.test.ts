/** Tests the timeouts of a roster exchange, on a fake connection. */
import { peerIdFromString } from '@libp2p/peer-id';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Admission, type AdmissionDeps } from '../../src/net/members/admission.ts';
import type { RosterPort } from '../../src/net/members/ports.ts';
import { ada, admit, ben, chainWith } from '../roster/support.ts';
import { overloadedClock } from '../support/overloaded-clock.ts';
import { quietLogger, testClock } from '../support/world.ts';

it.each([
  ['a healthy', 5_000, testClock()],
  ['an overloaded', 8_000, overloadedClock(150)],
])('%s host allows %d ms to open the stream and to exchange rosters', async (_, ms, clock) => {
  const { view } = chainWith([admit(ben)]);
  const stream = Object.assign(new EventTarget(), { status: 'open', close: async () => {} });
  const connection = {
    status: 'open',
    direction: 'outbound',
    remotePeer: peerIdFromString(ben.peerId),
    newStream: async () => stream,
  };
  const host = Object.assign(new EventTarget(), {
    handle: async () => {},
    unhandle: async () => {},
    getConnections: () => [connection],
  });
  const exchange = vi.fn<RosterPort['exchange']>(() => new Promise(() => {}));
  const admission = new Admission({ self: ada.peerId, protocol: '/roster' }, {
    clock,
    log: quietLogger,
    host,
    gate: { isCleared: () => false, membershipChanged: () => {} },
    versions: { check: async () => 'accepted' },
    roster: { view: () => view, ready: () => true, onChange: () => () => {}, exchange },
  } as unknown as AdmissionDeps);
  const timeout = vi.spyOn(AbortSignal, 'timeout');
  onTestFinished(async () => {
    timeout.mockRestore();
    await admission.stop();
  });

  await admission.start();
  host.dispatchEvent(new CustomEvent('connection:open', { detail: connection }));
  await vi.waitFor(() => expect(exchange).toHaveBeenCalled());
  expect(timeout).toHaveBeenCalledWith(ms);
  expect(exchange).toHaveBeenCalledWith(expect.anything(), ben.peerId, ms);
});
