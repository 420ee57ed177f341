/**
 * Tests that the diff shown to an approving operator includes every difference between two key
 * configurations.
 */
import { describe, expect, it } from 'vitest';
import type { KeyChangeView } from '../../../src/mpc/api/responses.ts';
import { changeDetails } from '../../../src/mpc/review/change.ts';

type Config = KeyChangeView['before'];

const config = (holders: readonly string[], rest: Partial<Config> = {}): Config => ({
  threshold: 2,
  parties: holders.map((peerId, i) => ({
    peerId,
    index: i + 1,
    role: peerId === 'phone' ? 'delegate' : 'persistent',
  })),
  requesters: [...holders],
  policy: 'auto',
  ...rest,
});

const compare = (before: Config, after: Config, called = (peer: string) => peer) =>
  Object.fromEntries(
    changeDetails({ before, after, suite: 'ed25519' }, called).map((row) => [row.name, row.values]),
  );

const HOLDERS = ['attic', 'shed'];
const rule = (form: string, ...limits: [string, string][]) => ({ form, limits });
const allowing = (...allow: ReturnType<typeof rule>[]): Config => config(HOLDERS, { allow });

describe('the diff of a rule change', () => {
  it("reveals a limit that is hidden in another limit's value", () => {
    const before = allowing(rule('ssh-cert', ['principal', 'ops'], ['max', '1h']));
    const after = allowing(rule('ssh-cert', ['principal', 'ops,max=1h']));
    expect(compare(before, after)).toEqual({
      'may sign': [
        'added: ssh-cert:principal="ops,max=1h"',
        'removed: ssh-cert:principal=ops,max=1h',
      ],
      'rule limits': [
        'ssh-cert removes principal=ops',
        'ssh-cert removes max=1h: NO max limit remains',
        'ssh-cert adds principal="ops,max=1h"',
      ],
      warning: [expect.stringContaining('never expire')],
    });
  });

  it('does not present a path as a mere restriction', () => {
    const [without, any] = [allowing(rule('raw')), allowing(rule('raw', ['path', 'any']))];
    expect(compare(without, any)['rule limits']).toEqual([
      'raw adds path=any: ALLOWS signing there',
    ]);
    expect(String(compare(any, without)['rule limits'])).toContain('other keys only at m');
  });

  it('reveals a lookalike name', () => {
    const [before, after] = ['wiki', 'w\u0456ki'].map((aud) => allowing(rule('jws', ['aud', aud])));
    expect(compare(before as Config, after as Config)['may sign']).toEqual([
      'added: jws:aud="w\\u0456ki"',
      'removed: jws:aud=wiki',
    ]);
  });

  it('lists the unchanged rules next to a broader new one', () => {
    const narrow = rule('jws', ['aud', 'wiki']);
    expect(compare(allowing(narrow), allowing(narrow, rule('jws')))).toEqual({
      'may sign': ['added: jws', 'unchanged: jws:aud=wiki'],
      warning: expect.arrayContaining([expect.stringContaining('jws:aud=wiki has no effect')]),
    });
  });

  it('distinguishes having no rules from a rule named "anything"', () => {
    expect(compare(allowing(rule('anything')), config(HOLDERS))['may sign']).toEqual([
      'added: ANYTHING (all rules are removed)',
      'removed: anything',
    ]);
  });

  it('reports when only the order differs', () => {
    const [a, b] = [rule('jws'), rule('x509')];
    expect(Object.keys(compare(allowing(a, b), allowing(b, a)))).toEqual(['change']);
  });

  it('shows policy and limits with their old values', () => {
    const before = config(HOLDERS, { policy: 'approve', limits: { messageBytes: 64 } });
    expect(compare(before, config(HOLDERS, { limits: { perMinute: 5 } }))).toEqual({
      policy: ['auto; was approve'],
      'max message size': ['no limit; was 64 bytes'],
      'rate limit': ['5 requests per minute; was no limit'],
    });
  });
});

describe('the diff of a host change', () => {
  it('lists each holder once, with its role', () => {
    expect(compare(config(['phone', ...HOLDERS]), config(HOLDERS)).holders).toEqual([
      '2 of attic, shed; was 2 of attic, phone as delegate, shed',
    ]);
  });

  it('distinguishes hosts with the same name by peer ID', () => {
    const rows = compare(config(['id1', 'id2']), config(['id1', 'id3']), () => 'pi');
    expect(rows).toMatchObject({ 'new holder': ['pi id3'], 'removed holder': ['pi id2'] });
  });

  it('lists a holder that becomes a requester', () => {
    expect(compare(config(HOLDERS, { requesters: ['attic'] }), config(HOLDERS))).toEqual({
      requesters: ['the holders; was attic'],
      'new requester': ['shed'],
    });
  });
});
