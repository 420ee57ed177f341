/** Tests the encoding and parsing of invitation strings. */
import { decode } from '@ipld/dag-cbor';
import { base32 } from 'multiformats/bases/base32';
import { describe, expect, test } from 'vitest';
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { encodeInvitation, parseInvitation } from '../../src/roster/invitation.ts';
import { publicKeyOf, signToken } from '../../src/roster/invitation-token.ts';
import { testRandom } from '../support/world.ts';
import { ada, ben, chainWith, codeOf, epoch, genesisOf } from './support.ts';

const genesis = genesisOf();
const random = testRandom('invitation');
const secret = random.bytes(32);
const head = chainWith([]).view.head;
const token = {
  v: 1,
  clusterId: genesis.clusterId,
  id: random.bytes(16),
  role: 'persistent',
  noVoter: false,
  expiresAt: Date.UTC(2026, 0, 1),
  publicKey: publicKeyOf(secret),
} as const;
const addresses = Array.from(
  { length: 8 },
  (_, i) => `/ip4/192.168.1.${i + 1}/tcp/4750/p2p/${ada.peerId}`,
);
const parts = {
  genesis,
  signedToken: signToken(ada, token),
  secret,
  checkpoint: { epoch: epoch(0), head },
  addresses,
};
const text = encodeInvitation(parts);

const whyNot = (wrong: string): string => {
  try {
    parseInvitation(wrong);
  } catch (thrown) {
    if (thrown instanceof BzzzError && thrown.code === 'INVALID_INVITATION') return thrown.why!;
    throw thrown;
  }
  throw new Error('it was accepted');
};

describe('an invitation string', () => {
  test('contains everything a host needs, on one line without special characters', () => {
    expect(text).toMatch(/^bzzz1[a-z2-7]+$/);
    expect(parseInvitation(text)).toEqual({
      ...parts,
      token,
      issuer: ada.peerId,
      further: [],
    });
    expect(text.length).toBeLessThan(2_000);
  });

  test('names the access list', () => {
    const accessList = 'ab'.repeat(32);
    const withList = encodeInvitation({ ...parts, accessList });
    expect(parseInvitation(withList).accessList).toBe(accessList);
  });

  test('may contain line breaks, spaces and upper case', () => {
    const mangled = ` ${text.slice(0, 80)}\n  ${text.slice(80, 300)}\r\n${text.slice(300)}\t`;
    expect(parseInvitation(mangled).token).toEqual(token);
    expect(parseInvitation(text.toUpperCase()).token).toEqual(token);
  });

  test('names three other members with two usable addresses each, in optional fields', () => {
    const addrs = [1, 2, 3].map((i) => `/ip4/10.0.0.${i}/tcp/4750`);
    const unusable = [`/dns/${'a'.repeat(300)}/tcp/1`, '/dns/a\u001bb/tcp/1'];
    const members = Array(5).fill({ peerId: ada.peerId, addrs: [...unusable, ...addrs] });
    const named = encodeInvitation({ ...parts, issuerName: 'attic', members });
    expect(parseInvitation(named)).toMatchObject({
      issuerName: 'attic',
      members: Array(3).fill({ peerId: ada.peerId, addrs: addrs.slice(0, 2) }),
    });
    expect(named.length - text.length).toBeLessThan(400);
    expect(decode(base32.baseDecode(named.slice(5)).subarray(0, -4))).not.toHaveProperty('must');
    const tickets = Array(31).fill({ ...parts, token });
    expect(encodeInvitation({ ...parts, members }, tickets)).toBe(encodeInvitation(parts, tickets));
  });

  test('contains at most 8 different addresses', () => {
    const many = [...addresses, ...addresses, '/ip4/10.0.0.1/tcp/1'];
    expect(parseInvitation(encodeInvitation({ ...parts, addresses: many })).addresses).toEqual(
      addresses,
    );
  });

  test('is rejected if any character is changed, without revealing the secret', () => {
    for (let at = 0; at < text.length; at++) {
      const other = text[at] === 'a' ? 'b' : 'a';
      const why = whyNot(text.slice(0, at) + other + text.slice(at + 1));
      expect(why).not.toContain(toHex(secret));
    }
  });

  test('is rejected if it is truncated', () => {
    for (let end = 0; end < text.length; end += 3) whyNot(text.slice(0, end));
  });

  test.each([
    ['', 'the invitation is empty'],
    ['bzzz2abc', 'must start with bzzz1'],
    ['hello', 'must start with bzzz1'],
    ['bzzz1', 'checksum mismatch'],
    ['bzzz1a!b', 'contains the invalid character "!"'],
    [`${text}aaaaaaaa`, 'checksum mismatch'],
    [`bzzz1${'a'.repeat(100_000)}`, 'the invitation is too long'],
  ])('rejects invalid text %#', (wrong, why) => {
    expect(whyNot(wrong)).toContain(why);
  });

  test('with the secret of another token is rejected', () => {
    const other = sha256(utf8Bytes('another secret'));
    expect(whyNot(encodeInvitation({ ...parts, secret: other }))).toContain('secret');
  });

  test('with the token of another cluster is rejected', () => {
    const foreign = signToken(ada, { ...token, clusterId: genesisOf('other').clusterId });
    expect(whyNot(encodeInvitation({ ...parts, signedToken: foreign }))).toContain('signature');
  });

  test('names the peer that signed it, even if that is not a voter', () => {
    const byBen = encodeInvitation({ ...parts, signedToken: signToken(ben, token) });
    expect(parseInvitation(byBen).issuer).toBe(ben.peerId);
  });

  test('cannot be created with an invalid address', () => {
    for (const address of ['nonsense', `/dns4/${'x'.repeat(300)}/tcp/1`]) {
      expect(codeOf(() => encodeInvitation({ ...parts, addresses: [address] }))).toBe('BAD_USAGE');
    }
  });
});
