/** The certificates and lists of an SSH CA, and the defaults that `cert ssh` derives from rules. */
import { describe, expect, it } from 'vitest';
import { allowedSshMessage, type SshRequest } from '../../../src/ca/ssh/template.ts';
import { nextList, readList } from '../../../src/ca/state/revocations.ts';
import { timeField } from '../../../src/ca/state/rows.ts';
import { CA_LIMITS, HOUR_MS } from '../../../src/ca/types.ts';
import { decode, encodeSshCertificate } from '../../../src/formats/ssh-cert.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { listOf, localCa, requestOf } from './support.ts';

const flipped = (bytes: Uint8Array): Uint8Array[] =>
  Array.from(bytes, (byte, i) => bytes.with(i, byte ^ 1));

describe.each(['ed25519', 'ecdsa-p256'] as const)('an SSH CA of suite %s', (suite) => {
  const ca = localCa(suite);
  const { format } = ca;
  const changed = (fields: object): Uint8Array =>
    encodeSshCertificate({ ...(decode(ca.message()) ?? expect.unreachable()), ...fields });

  it('refuses the serial 0', () => {
    expect(format.leafProblem(changed({ serial: 0n }), undefined)).toContain('ssh-keygen -z');
    const serials = ['0', '1', '01', 'a', '1-9', '1\n', `${2n ** 64n - 1n}`, `${2n ** 64n}`];
    expect(serials.filter(format.isSerial)).toEqual(['1', '18446744073709551615']);
  });

  it("requires the user's name as the identity", () => {
    expect(format.leafProblem(ca.message(), 'alice')).toBeUndefined();
    expect(format.leafProblem(ca.message(), undefined)).toBeUndefined();
    expect(format.leafProblem(ca.message(), 'bob')).toContain('ssh-keygen -I bob');
    expect(format.leafProblem(changed({ id: 'ali\u200bce' }), 'alice')).toContain('identity');
  });

  it('refuses a certificate that names another CA', () => {
    const message = localCa(suite).message();
    expect(format.leafProblem(message, undefined)).toContain('another key');
    expect(format.verifyCertificate(ca.certify(message))).toBeUndefined();
  });

  it('reads a host certificate that never expires', () => {
    const leaf = format.readLeaf(changed({ kind: 2, serial: 7n, validBefore: 2n ** 64n - 1n }));
    expect(leaf).toMatchObject({ serial: '7', role: 'server', subject: 'alice' });
    expect(timeField.parse(leaf?.until)).toBeGreaterThan(Date.UTC(9999, 0));
    expect(format.readLeaf(changed({ kind: 3 }))).toBeUndefined();
    expect(format.readLeaf(format.listMessage(listOf([])))).toBeUndefined();
  });

  it('accepts no altered certificate', () => {
    const message = ca.message();
    const certificate = ca.certify(message);
    expect(format.verifyCertificate(certificate)).toEqual(message);
    const altered = [...flipped(certificate), message, Uint8Array.of(...certificate, 0)];
    expect(altered.filter(format.verifyCertificate)).toHaveLength(0);
  });

  it('accepts no altered list', () => {
    const content = listOf([5, 6]);
    const list = ca.list(content);
    expect(format.verifyList(list)).toMatchObject(content);
    const altered = [...flipped(list), Uint8Array.of(...list, 10), localCa(suite).list(content)];
    expect(altered.filter(format.verifyList)).toHaveLength(0);
  });

  it('has room for the longest list', () => {
    const length = 1.2 * CA_LIMITS.listEntries;
    const { from, entries } = listOf(Array.from({ length }, (_, i) => 10n ** 19n + BigInt(i)));
    const state = { lists: [], newest: undefined, entries };
    const read = readList(format, ca.list(nextList(state, { longestLifetimeMs: 1 }, from, [])));
    expect([read?.isManaged, read?.entries.size]).toEqual([true, length]);
  });
});

describe('the defaults of an SSH certificate', () => {
  const rulesOf = (limits: string[]) => parseRules(limits.map((text) => `ssh-cert:${text}`));
  function issue(rules: string[], own: string[] = [], fields: Partial<SshRequest> = {}) {
    const ca = { ...localCa(), name: 'staff', allow: rulesOf(rules) };
    const request = requestOf({ wallMs: Date.UTC(2030, 0), ...fields });
    const { message, fields: found } = allowedSshMessage(ca, rulesOf(own), request);
    const hours = ((ca.format.readLeaf(message)?.until ?? 0) - request.wallMs) / HOUR_MS;
    return { ...found, hours };
  }

  it("are the user's name and ssh-keygen's extensions if the rule lists none", () => {
    expect(issue(['max=8h,max=1d12h'], ['max=any'])).toMatchObject({
      principals: ['alice'],
      hours: 36,
      critical: [],
      extensions: { length: 5 },
    });
  });

  it("are the intersection of the CA's rule and the user's", () => {
    const rule = 'principal=a,principal=b,max=8h,source=10.0.0.0/8,source=::1,command=env A=1';
    const own = 'principal=b,principal=c,max=1h,extension=permit-pty,extension=no-touch-required';
    expect(issue(['principal=root,max=5m', rule], [own])).toMatchObject({
      principals: ['b'],
      hours: 1,
      critical: ['force-command=env A=1', 'source-address=10.0.0.0/8,::1'],
      extensions: ['permit-pty'],
    });
  });

  it('come from the first rule that allows the request', () => {
    const rules = ['kind=host,max=30d', 'principal=deploy,max=8h', 'principal=root,max=1h'];
    expect(issue(rules)).toMatchObject({ principals: ['deploy'], hours: 8 });
    expect(issue(rules, [], { principals: ['root'] })).toMatchObject({ hours: 1 });
    expect(issue(rules, [], { kind: 'host' })).toMatchObject({ hours: 720, extensions: [] });
  });

  it('never replace an option that the rules forbid', () => {
    const rules = ['principal=a,principal=b,max=8h'];
    expect(() => issue(rules, [], { ttlMs: 9 * HOUR_MS })).toThrow('limits it to 8h');
    expect(() => issue(rules, ['principal=a'], { principals: ['b'] })).toThrow('principal b');
    expect(() => issue(rules, ['principal=c'])).toThrow('none of your principals');
  });
});
