/** Tests that signing timeouts adapt to the latency of a key's recent attempts. */
import { describe, expect, it } from 'vitest';
import { type KeyId, type Millis, millis, type PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import type { Clock } from '../../../src/base/ports.ts';
import { AttemptLatency } from '../../../src/mpc/protocols/sign/attempt-latency.ts';
import { SIGNING_TIMING } from '../../../src/mpc/protocols/sign/machine/timing.ts';
import { Net, peer } from '../protocols/sign/net.ts';
import { Pools } from '../protocols/sign/pools.ts';

const key = 'b2'.repeat(32) as KeyId;
const message = utf8Bytes('on busy hosts');
/** The timeouts for a key whose attempts finish quickly. */
const SOON = { ...SIGNING_TIMING, sharesMs: 240, leaseMs: 300, takeoverMs: 360 };

function fakeLatency() {
  let now: Millis = millis(1_000);
  const clock: Clock = { now: () => now, wallMs: () => 0, after: () => () => {} };
  const latency = new AttemptLatency(clock);
  const pass = (ms: number): void => {
    now = millis(now + ms);
  };
  const gather = (ms: number): void => {
    const read = latency.reader(key);
    read('package', { attempt: 'a', driver: peer(1) });
    pass(ms);
    read('gathered', { attempt: 'a' });
    read('result', { author: peer(1) });
  };
  return { latency, pass, gather, waitMs: () => latency.timing(key).sharesMs };
}

describe('adaptive timeouts', () => {
  it('shrink to a minimum on fast hosts', () => {
    const { latency, gather } = fakeLatency();
    for (let i = 0; i < 20; i++) gather(20);
    expect(latency.timing(key)).toEqual(SOON);
    const other = 'c3'.repeat(32) as KeyId;
    expect(latency.timing(other)).toEqual(SIGNING_TIMING);
    for (const one of [key, other]) expect(latency.slowAfterMs(one, 250)).toBe(250);
  });

  it.each([0, 100, 120, 200, 300, 1_000])(
    'keep the order retry, lease expiry, takeover at a latency of %i ms',
    (ms) => {
      const { latency, gather } = fakeLatency();
      gather(ms);
      const { sharesMs, leaseMs, takeoverMs } = latency.timing(key);
      expect(leaseMs - sharesMs).toBeGreaterThanOrEqual(50);
      expect(takeoverMs - leaseMs).toBeGreaterThanOrEqual(50);
    },
  );

  it('grow for one key while its hosts are busy, and shrink again afterwards', () => {
    const { latency, gather } = fakeLatency();
    for (const ms of [20, 20, 20, 210, 190, 230, 210, 250, 210]) gather(ms);
    const { sharesMs, exchangeMs, leaseMs, takeoverMs, ...others } = latency.timing(key);
    expect([sharesMs, exchangeMs, leaseMs, takeoverMs]).toEqual([420, 420, 525, 630]);
    expect(latency.slowAfterMs(key, 250)).toBe(840);
    expect(SIGNING_TIMING).toMatchObject(others);
    expect(latency.timing('c3'.repeat(32) as KeyId)).toEqual(SIGNING_TIMING);
    for (let i = 0; i < 5; i++) gather(20);
    expect(latency.timing(key)).toEqual(SOON);
  });

  it('are capped so that a request still ends in time', () => {
    const { latency, gather, waitMs } = fakeLatency();
    for (let i = 0; i < 10; i++) gather(60_000);
    expect(waitMs()).toBe(600);
    expect(latency.timing(key)).toMatchObject({ takeoverMs: 900, exchangeMs: 2_000 });
    expect(latency.slowAfterMs(key, 250)).toBe(2_000);
  });

  it('ignore outliers from dead or paused hosts', () => {
    const { latency, gather } = fakeLatency();
    for (const ms of [20, 30, 20, 30, 20]) gather(ms);
    for (const ms of [900, 60_000, 700, 20, 1_200, 30]) {
      gather(ms);
      expect(latency.timing(key)).toEqual(SOON);
    }
  });

  it('count a late attempt even if another one has started since', () => {
    const { latency, pass, waitMs } = fakeLatency();
    const read = latency.reader(key);
    read('package', { attempt: 'a', driver: peer(1) });
    pass(200);
    read('package', { attempt: 'b', driver: peer(1) });
    pass(50);
    read('gathered', { attempt: 'a' });
    read('result', { author: peer(1) });
    expect(waitMs()).toBe(500);
  });

  it.each([
    ['the coordinator of the only attempt', [1], 1, 400],
    ['another signer than the coordinator', [1], 2, 300],
    ['a coordinator with several attempts', [1, 1], 1, 300],
    ['one of two coordinators', [1, 2], 1, 300],
  ])('are measured from a result by %s', (_, coordinators, author, expected) => {
    const { latency, pass, waitMs } = fakeLatency();
    const read = latency.reader(key);
    coordinators.forEach(
      (coordinator, i) => void read('package', { attempt: i, driver: peer(coordinator) }),
    );
    pass(200);
    read('result', { author: peer(author) });
    expect(waitMs()).toBe(expected);
  });
});

describe('machines on a slow network', () => {
  /** Runs `sessions` signatures one after another and returns each one's message kinds. */
  function run(sessions: number, patient: boolean): readonly string[][] {
    const pools = new Pools();
    const net = new Net({ threshold: 7, n: 10, nonces: pools.portOf });
    net.wire = ({ envelope }) => [{ envelope, delayMs: 180 }];
    const clock: Clock = { now: () => millis(net.now), wallMs: () => 0, after: () => () => {} };
    const latency = new Map<PeerId, AttemptLatency>();
    const latencyOf = (one: PeerId): AttemptLatency => {
      const known = latency.get(one) ?? new AttemptLatency(clock);
      latency.set(one, known);
      return known;
    };
    if (patient) net.timing = (one) => latencyOf(one).timing(key);
    const sids = Array.from({ length: sessions }, (_, salt) => {
      pools.issue(net, peer(1), 3);
      const signed = net.proposal(peer(1), message, { salt, fresh: true });
      const readers = new Map(
        [...net.dealt.shares.keys()].map((one) => [one, latencyOf(one).reader(key)]),
      );
      net.onEvent = (one, { kind, data }) => readers.get(one)?.(kind, data);
      net.beginAll(signed, message, 0);
      net.run();
      expect(net.completion(peer(1), signed.sid).state).toBe('completed');
      return signed.sid;
    });
    return sids.map((sid) =>
      net.sent.filter((one) => one.sid === sid).map((one) => net.decode(sid, one.envelope).kind),
    );
  }
  const count = (kinds: readonly string[] | undefined, kind: string): number =>
    (kinds ?? []).filter((one) => one === kind).length;

  it('ask each signer once if the latency is known, and twice if it is not', () => {
    const [first, ...others] = run(4, true);
    for (const hasty of [first, run(4, false).at(-1)]) {
      expect(count(hasty, 'commitRequest')).toBe(9);
      expect(count(hasty, 'share')).toBeGreaterThan(6 * 6);
    }
    const last = others.at(-1);
    const counts = ['pooled', 'commitRequest', 'share'].map((kind) => count(last, kind));
    expect(counts).toEqual([6, 0, 6]);
  });
});
