/** Tests whom a host challenges, and when it may erase its old shares. */
import { describe, expect, it } from 'vitest';
import type { KeyId, PeerId, SessionId } from '../../../src/base/brands.ts';
import { unknownReport } from '../../../src/mpc/redundancy/exchange.ts';
import {
  type Answer,
  createState,
  FRESH_MS,
  type Input,
  step,
  type Target,
} from '../../../src/mpc/redundancy/machine.ts';

const [a, b] = ['a', 'b'] as [PeerId, PeerId];
const target = (fields: Partial<Target> = {}): Target => ({
  keyId: 'key' as KeyId,
  link: 'one' as SessionId,
  config: 'rules',
  hosts: [a, b],
  required: [a, b],
  retains: true,
  ...fields,
});

class Driver {
  readonly state = createState();
  readonly online = new Set([a, b]);
  readonly requests = new Map<PeerId, readonly Target[]>();
  readonly erased: Target[] = [];
  readonly resumed: Target[] = [];
  now = 0;

  constructor(first: Input = { type: 'changed', targets: [target()] }) {
    this.input(first);
  }

  input(input: Input): void {
    for (const effect of step(this.state, input, this.now, this.online)) {
      if (effect.type === 'erase') this.erased.push(...effect.targets);
      else if (effect.type === 'resume') this.resumed.push(effect.target);
      else this.requests.set(effect.peer, effect.targets);
    }
  }

  /** Ends the host's request. With null, the request fails. */
  answer(peer: PeerId, fields: Partial<Answer> | null = {}): void {
    const targets = this.requests.get(peer) ?? expect.fail(`${peer} was not challenged`);
    this.requests.delete(peer);
    const answer = {
      report: unknownReport(peer),
      hasLink: true,
      confirms: true,
      isProvisional: false,
      ...fields,
    };
    const answers = new Map(fields === null ? [] : targets.map(({ keyId }) => [keyId, answer]));
    this.input({ type: 'answered', peer, answers });
  }

  /** @returns false if no timer is set. */
  wake(): boolean {
    if (this.state.wakeAt === Infinity) return false;
    this.now = this.state.wakeAt;
    this.input({ type: 'timer' });
    return true;
  }
}

describe('K9: erasure', () => {
  it.each([true, false])('depends on the last holder (confirms: %s)', (confirms) => {
    const host = new Driver();
    host.answer(a);
    expect(host.erased).toEqual([]);
    host.answer(b, { confirms });
    expect(host.erased).toHaveLength(confirms ? 1 : 0);
    expect(host.wake()).toBe(false);
  });

  it('counts the age of a confirmation from its challenge, and renews an expired one', () => {
    const host = new Driver();
    host.now = FRESH_MS + 1;
    for (const peer of [a, b]) host.answer(peer);
    expect(host.erased).toEqual([]);
    for (const peer of [a, b]) host.answer(peer);
    expect(host.erased).toHaveLength(1);
  });

  it.each([{ link: 'two' as SessionId }, { config: 'stricter' }])(
    'ignores answers from before the change %o',
    (change) => {
      const host = new Driver();
      host.input({ type: 'changed', targets: [target(change)] });
      for (const peer of [a, b]) host.answer(peer);
      expect(host.erased).toEqual([]);
      for (const peer of [a, b]) host.answer(peer);
      expect(host.erased).toEqual([target(change)]);
    },
  );

  it('does not count a holder that has restarted since it confirmed', () => {
    const host = new Driver();
    host.answer(a);
    host.input({ type: 'outdated', peer: a, keyIds: null });
    host.answer(b);
    expect(host.erased).toEqual([]);
  });

  it('is repeated after a failed write', () => {
    const host = new Driver();
    for (const peer of [a, b]) host.answer(peer);
    host.input({ type: 'erased', done: [], failed: host.erased.splice(0) });
    host.wake();
    for (const peer of [a, b]) host.answer(peer);
    expect(host.erased).toHaveLength(1);
  });
});

describe('challenges', () => {
  it('wait without a timer until an offline holder returns', () => {
    const host = new Driver();
    host.answer(a);
    host.online.delete(b);
    host.answer(b, null);
    expect(host.wake()).toBe(false);
    host.online.add(b);
    host.input({ type: 'outdated', peer: b, keyIds: null });
    host.wake();
    expect([...host.requests.keys()]).toEqual([b]);
  });

  it('of a host that keeps failing stop until the next day', () => {
    const host = new Driver();
    host.answer(a);
    let failures = 0;
    do host.answer(b, null);
    while (++failures < 100 && host.wake());
    expect(failures).toBe(10);
    host.input({ type: 'daily' });
    host.wake();
    expect([...host.requests.keys()]).toEqual([a, b]);
  });

  it('report a lagging host only after a grace period', () => {
    const host = new Driver();
    const isReported = () => host.state.keys.get(target().keyId)?.reports.has(b);
    host.answer(b, { hasLink: false, confirms: false });
    expect(isReported()).toBe(false);
    while (host.wake()) host.answer(b, { hasLink: false, confirms: false });
    expect(isReported()).toBe(true);
  });

  it('are paced when a host floods this one with hints', () => {
    const host = new Driver();
    let requests = 0;
    for (; requests < 1_000 && host.requests.has(b); requests++) {
      host.answer(b, { confirms: false });
      for (const keyIds of [null, [target().keyId]])
        host.input({ type: 'outdated', peer: b, keyIds });
    }
    expect([requests, host.state.wakeAt]).toEqual([65, 250]);
  });

  it('cover 4,000 keys in paced batches, although another host never responds', () => {
    const targets = Array.from({ length: 4_000 }, (_, i) => target({ keyId: `${i}` as KeyId }));
    const host = new Driver({ type: 'loaded', targets });
    const sizes: unknown[] = [];
    while (host.wake()) {
      sizes.push(host.requests.get(a)?.length);
      host.answer(a);
    }
    expect(sizes).toEqual([...Array(62).fill(64), 32]);
  });
});

describe('a restored key', () => {
  it('resumes only with a threshold of fresh proofs', () => {
    const driver = new Driver({ type: 'changed', targets: [target({ quorum: 2 })] });
    const proof = { confirms: false, provesState: true };
    driver.answer(a, proof);
    driver.now += FRESH_MS + 1;
    driver.answer(b, proof);
    driver.answer(a, proof);
    expect(driver.resumed).toEqual([]);
    driver.answer(b, proof);
    expect(driver.resumed).toHaveLength(1);
  });
});
