/** The ssh-agent's policy, its wire format, and the order of its keys. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { SshWriter } from '../../../src/base/ssh-wire.ts';
import { sshFingerprint } from '../../../src/formats/ssh-key.ts';
import {
  mayBeOffered,
  type OfferedKey,
  offeredKeys,
  SSH_FORMATS,
} from '../../../src/frontends/ssh-agent/offered-keys.ts';
import { type Decision, decide } from '../../../src/frontends/ssh-agent/policy.ts';
import {
  decodeRequest,
  encodeIdentities,
  encodeSignature,
} from '../../../src/frontends/ssh-agent/protocol.ts';
import type { KeyView } from '../../../src/mpc/api/responses.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { KEY as DOCUMENT, PEER_A, PEER_B } from '../../api/fake-node.ts';
import { bind, blob, certificate, fileHash, HOST, KEY, LIST, login, signing } from './messages.ts';

const offered = (name: string, ...forms: OfferedKey['formats']): OfferedKey => ({
  keyId: name,
  name,
  publicKey: KEY,
  formats: forms,
});
const all = offered('all', ...SSH_FORMATS);
const ca = offered('ca', 'ssh-cert');

const decided = (frame: Uint8Array, isBound = false, keys = [all]): Decision =>
  decide(decodeRequest(frame), isBound, keys);
const reasonOf = (decision: Decision): string | undefined =>
  decision.action === 'refuse' ? decision.reason : decision.action;

describe('the agent', () => {
  it('lists all keys, and only login keys after a session-bind', () => {
    expect(decided(LIST, false, [all, ca])).toEqual({ action: 'list', keys: [all, ca] });
    expect(decided(LIST, true, [all, ca])).toEqual({ action: 'list', keys: [all] });
  });

  it('allows 110 s for a login and ten minutes for other signatures', () => {
    expect(decided(signing(login()))).toMatchObject({ action: 'sign', timeoutMs: 110_000 });
    expect(decided(signing(fileHash()))).toMatchObject({ action: 'sign', timeoutMs: 600_000 });
  });

  it('signs only logins on a bound connection', () => {
    expect(decided(bind(true))).toEqual({ action: 'bind' });
    expect(decided(bind(false))).toEqual({ action: 'bind' });
    expect(decided(signing(login()), true)).toMatchObject({ action: 'sign' });
    expect(reasonOf(decided(signing(fileHash()), true))).toMatch(/only for logins/);
  });

  it('refuses data that is not in an SSH format, such as the random bytes of `ssh-add -T`', () => {
    for (const data of [new Uint8Array(0), new Uint8Array(1_024).fill(9), login().subarray(1)]) {
      expect(reasonOf(decided(signing(data)))).toMatch(/not in a recognized SSH format/);
    }
  });

  it.each([
    ['ssh-mldsa44-ed25519@openssh.com', 'ssh-mldsa44-ed25519-cert-v01@openssh.com'],
    ['ssh-mldsa44-ed25519', 'ssh-mldsa44-ed25519-cert'],
  ])('certifies a key of type %s, and shows its fingerprint', (type, certificateType) => {
    const key = new Uint8Array(1_312 + 32).fill(9);
    const hash = createHash('sha256').update(new SshWriter().string(type).string(key).bytes());
    expect(decided(signing(certificate(certificateType, key)))).toMatchObject({
      action: 'sign',
      parsed: {
        form: 'ssh-cert',
        fields: { principals: ['deploy'], key: `SHA256:${hash.digest('base64').slice(0, 43)}` },
      },
    });
  });

  it('refuses a certificate of an unknown type, and names the type', () => {
    for (const type of ['ssh-future-cert-v01@openssh.com', 'ssh-future-cert']) {
      expect(reasonOf(decided(signing(certificate(type, KEY))))).toContain(`of type ${type};`);
    }
    for (const type of ['ssh-ed25519-cert-v01@openssh.com', 'x-cert\u001b[2J']) {
      expect(reasonOf(decided(signing(certificate(type))))).toBe(
        'the message is not in a recognized SSH format',
      );
    }
  });

  it('signs only the formats that the key allows', () => {
    expect(reasonOf(decided(signing(login()), false, [ca]))).toMatch(
      /rules of key ca do not allow ssh-login/,
    );
  });

  it('requires an exact match of the public key blob', () => {
    const other = new Uint8Array(32).fill(6);
    const longer = Buffer.concat([blob(), Uint8Array.of(0)]);
    for (const key of [blob(other), longer, KEY, new Uint8Array(0)]) {
      expect(reasonOf(decided(signing(login(), key)))).toMatch(/does not offer this key/);
    }
  });

  it('refuses all other requests, and describes them', () => {
    expect(reasonOf(decided(Uint8Array.of(19)))).toMatch(/to remove all keys/);
    expect(reasonOf(decided(Uint8Array.of(17, 0, 0)))).toMatch(/to add a key/);
    expect(reasonOf(decided(Uint8Array.of(22, 0, 0, 0, 0)))).toMatch(/to lock/);
    for (const type of [0, 1, 5, 12, 14, 28, 255]) {
      expect(decided(Uint8Array.of(type))).toEqual({ action: 'refuse', reason: undefined });
    }
  });

  it('refuses every truncated message without throwing', () => {
    const whole = signing(login());
    for (let end = 1; end < whole.length; end++) {
      expect(decided(whole.subarray(0, end)).action).toBe('refuse');
    }
    expect(decided(Buffer.concat([whole, Uint8Array.of(0)])).action).toBe('refuse');
  });
});

describe('responses', () => {
  it('are encoded as in RFC 9987', () => {
    const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
    const key = `0000000b7373682d65643235353139${'00000020'}${'07'.repeat(32)}`;
    expect(hex(encodeIdentities([{ publicKey: KEY, name: 'ab' }]))).toBe(
      `0c0000000100000033${key}000000026162`,
    );
    expect(hex(encodeSignature(new Uint8Array(64).fill(1)))).toBe(
      `0e000000530000000b7373682d6564323535313900000040${'01'.repeat(64)}`,
    );
  });
});

describe('offered keys', () => {
  const ssh = { ...DOCUMENT, purpose: 'ssh' };
  const formsOf = (key: object): OfferedKey['formats'] | undefined =>
    offeredKeys([{ ...ssh, ...key }], PEER_A)[0]?.formats;

  it('have an SSH rule, or no rules and the purpose ssh', () => {
    expect(formsOf({})).toEqual(SSH_FORMATS);
    expect(formsOf({ purpose: 'releases' })).toBeUndefined();
    expect(formsOf({ purpose: 'x', allow: ['ssh-cert:max=8h', 'jws'] })).toEqual(['ssh-cert']);
    expect(formsOf({ purpose: 'x', allow: ['ssh'] })).toEqual(SSH_FORMATS);
    expect(formsOf({ allow: ['jws'] })).toBeUndefined();
  });

  it('can be pre-filtered without building their views', () => {
    const key = { suite: 'ed25519', requesters: [PEER_A], purpose: 'ssh' } as unknown as KeyInfo;
    expect(mayBeOffered(key, PEER_A)).toBe(true);
    expect(mayBeOffered({ ...key, purpose: 'x', allow: [] }, PEER_A)).toBe(true);
    expect(mayBeOffered({ ...key, purpose: 'x' }, PEER_A)).toBe(false);
    expect(mayBeOffered({ ...key, suite: 'p256' }, PEER_A)).toBe(false);
    expect(mayBeOffered(key, PEER_B)).toBe(false);
  });

  it('are active Ed25519 keys for which this host is a requester', () => {
    expect(formsOf({ status: 'public' })).toEqual(SSH_FORMATS);
    for (const status of ['pending', 'stopped', 'retired'])
      expect(formsOf({ status })).toBe(undefined);
    expect(formsOf({ suite: 'p256' })).toBeUndefined();
    expect(formsOf({ requesters: [PEER_B] })).toBeUndefined();
  });
});

describe('the order of keys', () => {
  const server = sshFingerprint(blob(HOST));
  const key = (name: string, allow: string[], more: Partial<KeyView> = {}): KeyView => ({
    ...DOCUMENT,
    keyId: name,
    name,
    allow,
    policy: 'auto',
    ...more,
  });
  const names = (keys: readonly KeyView[], host?: string): string[] =>
    offeredKeys(keys, PEER_A, host).map(({ name }) => name);
  const keys = [
    key('a-git', ['ssh-sig:namespace=git']),
    key('b-host', [`ssh-login:user=deploy,host=${server}`]),
    key('c-lost', ['ssh-login'], { status: 'lost' }),
    key('d-approve', ['ssh'], { guard: { approvals: 1 } }),
    key('d-rule', ['ssh-login:approvals=1', 'ssh-sig'], { guard: { approvals: 0 } }),
    key('e-user', ['ssh-login:user=deploy', `ssh-login:host=${sshFingerprint(blob())}`]),
    key('f-any', ['ssh-cert:principal=deploy', 'ssh-login']),
  ];

  it('starts with the keys that are most likely to log in', () => {
    const expected = ['f-any', 'e-user', 'd-approve', 'd-rule', 'c-lost', 'b-host', 'a-git'];
    expect(names(keys)).toEqual(expected);
    expect(names(keys.toReversed())).toEqual(expected);
  });

  it('starts with the keys for the server that the client is bound to', () => {
    expect(decodeRequest(bind(false))).toEqual({ type: 'bind', server });
    expect(names(keys, server).slice(0, 2)).toEqual(['b-host', 'f-any']);
  });

  it('puts older keys before newer ones', () => {
    const created = [null, '2026-02-01T00:00:00.000Z', '2026-01-01T00:00:00.000Z'];
    const equal = created.map((createdAt, i) => key(`k${i}`, ['ssh'], { createdAt }));
    expect(names(equal)).toEqual(['k2', 'k1', 'k0']);
  });

  it("keeps the login key when the list is truncated to the clients' limit", () => {
    const many = Array.from({ length: 2_100 }, (_, i) => key(`a${i}`, ['ssh-sig']));
    expect(names([...many, key('z', ['ssh-login'])])[0]).toBe('z');
  });
});
