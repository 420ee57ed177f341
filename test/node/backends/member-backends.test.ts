/**
 * The backends of the components that depend on a majority of the members: `resolver` and `sync`.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Backend } from '../../../src/base/switch.ts';
import { MemberBackends } from '../../../src/node/records/member-backends.ts';
import { writeVersion } from '../../../src/node/records/sync-backends.ts';
import { testClock } from '../../support/world.ts';

/** Creates the backends of one of three members. */
function setup(backend: Backend, mayFallBack = false) {
  const others = new Set(['b', 'c'] as PeerId[]);
  const events: string[] = [];
  let changed = (): void => {};
  const backends = new MemberBackends(
    { component: 'sync', backend, consequence: { hybrid: 'later', real: 'never' } },
    {
      clock: testClock(),
      mayFallBack: () => mayFallBack,
      direct: {
        connected: () => [...others],
        onPeer: (listener) => {
          changed = () => listener('b' as PeerId, true);
          return () => {};
        },
      },
      roster: {
        status: 'member',
        view: { members: { size: 3 } },
        onChange: () => () => {},
      } as never,
      emit: (kind, data) => void events.push(`${kind} ${data.component}`),
    },
  );
  backends.start();
  const lose = (): void => {
    others.clear();
    changed();
  };
  const meet = (): void => {
    others.add('b' as PeerId);
    changed();
  };
  return { backends, events, lose, meet };
}

describe('without a majority of the members', () => {
  it.each([
    ['mock', 'healthy', undefined],
    ['real', 'failed', 'connected to 0 of 2 other hosts: never'],
    ['hybrid', 'degraded', 'connected to 0 of 2 other hosts: later'],
  ] as const)('%s is %s', (backend, status, reason) => {
    const { backends, lose } = setup(backend);
    expect(backends.health).toMatchObject({ component: 'sync', backend, status: 'healthy' });
    lose();
    expect(backends.health.status).toBe(status);
    expect(backends.health.reason).toBe(reason);
  });

  it('hybrid falls back, recovers when a member returns, and emits each event once', () => {
    const { backends, events, lose, meet } = setup('hybrid');
    lose();
    lose();
    expect(backends.hybridBackend).toBe('mock');
    meet();
    expect(backends.hybridBackend).toBe('real');
    expect(events).toEqual(['backend.fallback sync', 'backend.recovery sync']);
    expect(backends.meter.metrics()).toMatchObject({ fallback_events: 1, recovery_events: 1 });
  });

  it('no other backend falls back', () => {
    const { events, lose, meet } = setup('real');
    lose();
    meet();
    expect(events).toEqual([]);
  });
});

describe('requests', () => {
  it("are counted for the backend that served them, and callers' mistakes are not errors", async () => {
    const { backends } = setup('hybrid');
    const fail = (code: 'NOT_FOUND' | 'NO_QUORUM') =>
      backends.serve('x', () => Promise.reject(new BzzzError(code, '')), Boolean);
    await backends.serve('x', async () => true, Boolean);
    await backends.serve('x', async () => false, Boolean);
    await expect(fail('NOT_FOUND')).rejects.toThrow();
    await expect(fail('NO_QUORUM')).rejects.toThrow();
    expect(backends.meter.metrics()).toMatchObject({
      mock_requests: 1,
      real_requests: 3,
      error_rate_mock: 0,
      error_rate_real: 0.333,
    });
    expect(backends.health.error_count).toBe(1);
  });
});

describe('writing a version', () => {
  const write = async (
    backend: Backend,
    options: object,
    isCutOff = false,
    mayFallBack = false,
  ) => {
    const { backends, lose } = setup(backend, mayFallBack);
    if (isCutOff) lose();
    const seen: object[] = [];
    await writeVersion(backends, 'ucxl://x', options, async (how) => {
      seen.push(how);
      return { ack: 'quorum' };
    });
    return seen;
  };

  const QUORUM = [{ require: 'quorum', isReplicated: true }];

  it.each(['real', 'hybrid'] as const)('on %s requires a quorum by default', async (backend) => {
    expect(await write(backend, {}, true)).toEqual(QUORUM);
    for (const options of [{ require: 'local' }, { optimistic: true }]) {
      expect(await write(backend, options, true)).toEqual([{ ...options, isReplicated: true }]);
    }
  });

  it('needs no quorum on a host that is set to work offline', async () => {
    expect(await write('mock', {}, true)).toEqual([{ isReplicated: false }]);
    expect(await write('hybrid', {}, true, true)).toEqual([{ isReplicated: true }]);
    expect(await write('hybrid', {}, false, true)).toEqual(QUORUM);
    expect(await write('real', {}, true, true)).toEqual(QUORUM);
  });
});
