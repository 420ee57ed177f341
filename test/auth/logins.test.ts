import { describe, expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import type { Mode } from '../../src/access/replication/replica.ts';
import type { AccessChange } from '../../src/access/replication/service.ts';
import { type Login, signStatement } from '../../src/access/statements.ts';
import type { AccessList, User } from '../../src/access/types.ts';
import { StatementVerifier } from '../../src/access/verifier.ts';
import { admitCaller } from '../../src/api/core/admission.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { LOGIN_LIMITS, Logins } from '../../src/auth/logins.ts';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { Listeners } from '../../src/base/listeners.ts';
import { systemRandom } from '../../src/system/system.ts';
import { admin, CLUSTER, firstList, loginKeyOf, user } from '../access/support.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { testClock } from '../support/world.ts';

const [MINUTE, HOUR] = [60_000, 3_600_000];
const START = Date.UTC(2027, 0, 1);
const keysOf = (byte: string): AccessList['keys'] => [['release', byte.repeat(32) as KeyId]];
const BOB = user('bob', { may: ['read', 'sign:release'] });

function fixture() {
  const clock = testClock(START);
  const listeners = new Listeners<AccessChange>();
  const rows: AuditEvent[] = [];
  const lists = {
    mode: 'serving' as Mode,
    current: firstList([admin('ann'), BOB], { keys: keysOf('aa') }),
    started: async () => {},
    onChange: listeners.add.bind(listeners),
    serving(): AccessList {
      if (lists.mode === 'serving') return lists.current.list;
      throw new BzzzError('BUSY', 'not serving', { details: { access: lists.mode } });
    },
  };
  const roster = { isRemoved: false };
  const logins = new Logins({
    clock,
    lists,
    random: systemRandom,
    self: PEER_A as PeerId,
    verifier: new StatementVerifier(CLUSTER, () => Promise.reject(new Error('no provider'))),
    pin: () => 'pin',
    isRemoved: () => roster.isRemoved,
    expand: (pattern) => pattern,
    record: (row) => void rows.push(row),
  });
  const statement = (name: string, fields: Partial<Login> = {}) => {
    const body = { peerId: PEER_A as PeerId, pin: 'pin', expires: START + 5 * MINUTE, ...fields };
    return signStatement('login', body, loginKeyOf(name, START));
  };
  const logIn = (...args: Parameters<typeof statement>) => logins.logIn(statement(...args));
  /** Logs in and starts a request. */
  async function busy(name: string) {
    const login = await logIn(name);
    login.grant.ended.addEventListener('abort', () => {});
    return { ...login, signal: login.grant.ended };
  }
  function change(users: readonly User[], { keys = keysOf('aa'), mode = lists.mode } = {}) {
    Object.assign(lists, { mode, current: firstList([admin('ann'), ...users], { keys }) });
    listeners.emit({ previous: undefined, adopted: [] });
  }
  return { clock, logins, rows, roster, statement, logIn, busy, change };
}

describe('a login', () => {
  it.each<[string, Partial<Login>]>([
    ['another host', { peerId: PEER_B as PeerId }],
    ['another TLS key', { pin: 'other' }],
    ['has expired', { expires: START - 11 * MINUTE }],
    ['dated in the future', { expires: START + 16 * MINUTE }],
  ])('is refused: %s', async (message, fields) => {
    await expect(fixture().logIn('bob', fields)).rejects.toThrow(message);
  });

  it.each([-10, 10])('tolerates a clock that is off by %i minutes', async (skew) => {
    const { grant } = await fixture().logIn('bob', { expires: START + (5 + skew) * MINUTE });
    expect(grant.actor).toBe('login bob');
  });

  it('is refused by a host that was removed from the cluster', async () => {
    const { roster, logIn, logins } = fixture();
    const { token } = await logIn('bob');
    roster.isRemoved = true;
    expect(logins.check(token)).toBeUndefined();
    await expect(logIn('bob')).rejects.toMatchObject({ details: { access: 'removed' } });
  });

  it('is audited, and repeated ones are counted', async () => {
    const { logIn, rows, clock } = fixture();
    for (let i = 0; i < 10; i++) await logIn('bob');
    await logIn('ann');
    clock.advance(10 * MINUTE);
    expect(rows.map(({ actor, details }) => `${actor} ${details?.omitted ?? 0}`)).toEqual([
      ...Array(3).fill('login bob 0'),
      'login ann 0',
      'login bob 6',
    ]);
  });
});

describe('a login token', () => {
  it('needs its secret, and ends with a logout', async () => {
    const { logIn, logins } = fixture();
    const [one, other] = [await logIn('bob'), await logIn('bob')];
    expect(logins.check(one.token.slice(0, 17) + other.token.slice(17))).toBeUndefined();
    logins.logOut(one.grant);
    expect([one, other].map(({ token }) => logins.check(token)?.actor)).toEqual([
      undefined,
      'login bob',
    ]);
  });

  it('lasts an hour, and its requests until the delegation ends', async () => {
    const { busy, logins, clock } = fixture();
    const { token, signal } = await busy('bob');
    clock.advance(HOUR - 1);
    expect(logins.check(token)).toBeDefined();
    clock.advance(1);
    expect(logins.check(token)).toBeUndefined();
    clock.advance(11 * HOUR);
    expect(signal.aborted).toBe(false);
    clock.advance(10 * MINUTE);
    expect(signal.reason).toMatchObject({ details: { login: 'stale' } });
  });

  it('is evicted only by its own user, and not while in use', async () => {
    const { busy, logIn, logins, statement } = fixture();
    const tokens = [await logIn('ann'), await busy('bob'), await logIn('bob')];
    const again = statement('bob');
    for (let i = 0; i < LOGIN_LIMITS.tokensPerUser; i++) await logins.logIn(again);
    expect(tokens.map(({ token }) => logins.check(token) !== undefined)).toEqual([
      true,
      true,
      false,
    ]);
  });
});

describe('running requests', () => {
  it.each<[string, User[], string?]>([
    ['a removal', []],
    ['a lost permission', [{ ...BOB, may: ['read'] }]],
    ['a new limit', [{ ...BOB, may: ['read'], allow: [['release', 'raw']] }]],
    ['a replaced credential', [{ ...BOB, credentials: user('other').credentials }]],
    ['a credential that moves to another user', [{ ...BOB, name: 'rob' }]],
    ['a key name that moves to another key', [BOB], 'bb'],
  ])('are canceled by %s, only for that user', async (_, users, key = 'aa') => {
    const { busy, change, logins } = fixture();
    const [ann, bob] = [await busy('ann'), await busy('bob')];
    change(users, { keys: keysOf(key) });
    expect([ann.signal.aborted, bob.signal.reason?.code]).toEqual([false, 'UNAUTHORISED']);
    expect(logins.check(bob.token)).toBeUndefined();
  });

  it('survive a new permission, and end when the user expires', async () => {
    const { busy, change, logins, clock } = fixture();
    const { token, signal } = await busy('bob');
    change([{ ...BOB, may: [...BOB.may, 'operate'], expires: START + 1_000 }]);
    expect(logins.check(token)?.may).toContainEqual({ scope: 'operate' });
    expect(signal.aborted).toBe(false);
    clock.advance(1_000);
    expect(signal.reason).toMatchObject({ details: { login: 'expired' } });
  });

  it.each(['forked', 'starting', 'suspended'] as const)(
    'are canceled when the host is %s',
    async (mode) => {
      const { busy, change, logIn } = fixture();
      const running = [await busy('ann'), await busy('bob')];
      change([BOB], { mode });
      for (const { signal } of running) expect(signal.reason?.details).toEqual({ access: mode });
      await expect(logIn('bob')).rejects.toMatchObject({ details: { access: mode } });
    },
  );
});

it('a forked host lets administrators read only its lists', async () => {
  const { change, logIn } = fixture();
  change([BOB], { mode: 'forked' });
  const { grant } = await logIn('ann');
  const admitted = ALL_ROUTES.filter(({ name, operation }) => {
    try {
      return admitCaller(operation, grant, name) !== 'open';
    } catch (thrown) {
      expect(thrown).toMatchObject({ details: { access: 'forked' } });
      return false;
    }
  });
  expect(admitted.map(({ path }) => path)).toEqual([
    '/v1/access',
    '/v1/access/history',
    '/v1/logout',
    '/v1/whoami',
  ]);
});
