/**
 * Differential test cases for OpenPGP, built packet by packet: a table of defects, and random key
 * histories.
 */
import * as fc from 'fast-check';
import { type Case, concat, type Outcome } from './case.ts';
import {
  created,
  expires,
  flags,
  Key,
  keyExpires,
  packet,
  reason,
  type SignOptions,
  subpacket,
  today,
} from './packets.ts';

const [CERTIFY, SIGN, ENCRYPT] = [flags(1), flags(3), flags(12)];
const CRITICAL = 0x80;
const UNKNOWN = subpacket(CRITICAL | 100, Buffer.of(1));

/** Bodies that are well-formed for their subpacket type. */
const SUBPACKETS: readonly (readonly [type: number, body: Buffer, critical: Outcome])[] = [
  [4, Buffer.of(1), 'valid'],
  [5, Buffer.of(0, 0), 'valid'],
  [7, Buffer.of(1), 'valid'],
  [11, Buffer.of(9), 'valid'],
  [21, Buffer.of(10), 'valid'],
  [22, Buffer.of(0), 'valid'],
  [23, Buffer.of(0x80), 'unsupported'],
  [24, Buffer.from('hkps://lab.example'), 'valid'],
  [25, Buffer.of(1), 'valid'],
  [26, Buffer.from('https://lab.example'), 'valid'],
  [28, Buffer.from('ada@lab'), 'unsupported'],
  [30, Buffer.of(1), 'valid'],
  [100, Buffer.of(1), 'unsupported'],
];

export function packetCases(): readonly Case[] {
  const [key, sub, other] = [new Key(), new Key(), new Key()];
  const self = (...signatures: readonly SignOptions[]) =>
    concat(key.primary, key.userId('ada', ...signatures));
  const signs = { hashed: [SIGN] };
  const plain = self(signs);
  const found: Case[] = [];
  const add = (
    name: string,
    expected: Outcome,
    ring: readonly Buffer[],
    signature: Buffer,
  ): void => {
    found.push({ name, expected, key: concat(...ring), signature });
  };
  const ofDocument = (name: string, expected: Outcome, options: SignOptions) =>
    add(`signature: ${name}`, expected, [plain], key.document(options));
  const ofKey = (name: string, expected: Outcome, ...ring: readonly Buffer[]) =>
    add(`key: ${name}`, expected, ring, key.document());
  const ofSubkey = (name: string, expected: Outcome, ...rest: readonly Buffer[]) =>
    add(`subkey: ${name}`, expected, [plain, packet(14, sub.body), ...rest], sub.document());

  ofDocument('plain', 'valid', {});
  ofDocument('key id only', 'valid', { issuer: 'id' });
  ofDocument('fingerprint only', 'valid', { issuer: 'fingerprint' });
  ofDocument('wrong key id', 'valid', {
    issuer: 'fingerprint',
    unhashed: [subpacket(16, Buffer.alloc(8, 1))],
  });
  ofDocument('subpacket of 9000 bytes', 'valid', { hashed: [subpacket(100, Buffer.alloc(9_000))] });
  ofDocument('subpacket of 12000 bytes', 'unsupported', {
    hashed: [subpacket(100, Buffer.alloc(12_000))],
  });
  ofKey('self-signature without an issuer', 'unsupported', self({ ...signs, issuer: 'none' }));
  ofKey(
    'self-signature with a fingerprint only',
    'unsupported',
    self({ ...signs, issuer: 'fingerprint' }),
  );
  ofKey('self-signature older than the key', 'invalid', self({ ...signs, day: -1 }));
  ofKey(
    'self-signature that expired after signing',
    'valid',
    self({ hashed: [SIGN, expires(60)] }),
  );
  ofDocument('no issuer', 'unsupported', { issuer: 'none' });
  ofDocument('no creation time', 'invalid', { day: null });
  ofDocument('unsigned creation time', 'invalid', { day: null, unhashed: [created(50)] });
  ofDocument('two creation times', 'unsupported', { day: -5, hashed: [created(50)] });
  ofDocument('older than the key', 'invalid', { day: -1 });
  ofDocument('created at the same time as the key', 'valid', { day: 0 });
  ofDocument('20 minutes in the future', 'invalid', { day: today() + 20 / 1_440 });
  ofDocument('expiry of 0', 'valid', { hashed: [expires(0)] });
  ofDocument('unsigned expiry', 'valid', { unhashed: [expires(1)] });
  ofDocument('unsigned critical subpacket', 'unsupported', { unhashed: [UNKNOWN] });
  add('signature: standalone', 'unreadable', [plain], key.document({}, 2));
  add('signature: followed by a key', 'unreadable', [plain], concat(key.document(), plain));
  add(
    'signature: after a marker',
    'valid',
    [plain],
    concat(packet(10, Buffer.from('PGP')), key.document()),
  );
  add('signature: version 6', 'unsupported', [plain], packet(2, Buffer.alloc(80, 6)));
  add(
    'signature: good and expired',
    'invalid',
    [plain],
    concat(key.document(), key.document({ hashed: [expires(1)] })),
  );
  for (const hash of [
    'md5',
    'sha1',
    'ripemd160',
    'sha3-256',
    'sha224',
    'sha256',
    'sha384',
    'sha512',
  ] as const) {
    const expected = /^sha\d{3}$/.test(hash) ? 'valid' : 'unsupported';
    ofDocument(hash, expected, { hash });
    ofKey(`self-signature with ${hash}`, expected, self({ ...signs, hash }));
    ofSubkey(`binding with ${hash}`, expected, key.bind(sub, { ...signs, hash }));
  }
  for (const [type, body, expected] of SUBPACKETS) {
    const critical = subpacket(CRITICAL | type, body);
    ofDocument(`subpacket ${type}`, 'valid', { hashed: [subpacket(type, body)] });
    ofDocument(`critical subpacket ${type}`, expected, { hashed: [critical] });
    ofKey(`critical subpacket ${type}`, expected, self({ hashed: [SIGN, critical] }));
  }

  for (const issuer of ['none', 'fingerprint'] as const) {
    const shortened = { day: 10, hashed: [SIGN, keyExpires(20)], issuer };
    ofKey(`expiry shortened, issuer ${issuer}`, 'unsupported', self(signs, shortened));
  }
  const young = new Key(30);
  add(
    'subkey: bound before its creation',
    'invalid',
    [plain, packet(14, young.body), key.bind(young, signs)],
    young.document(),
  );
  ofKey('bare', 'invalid', key.primary);
  ofKey('no self-signature', 'invalid', self());
  ofKey('bad self-signature', 'invalid', self({ ...signs, isBad: true }));
  ofKey('no flags', 'unsupported', self({}));
  ofKey('unsigned flags', 'unsupported', self({ unhashed: [SIGN] }));
  ofKey('certifies only', 'invalid', self({ hashed: [CERTIFY] }));
  ofKey('signing flag removed later', 'invalid', self(signs, { day: 60, hashed: [CERTIFY] }));
  ofKey('signing flag added later', 'invalid', self({ hashed: [CERTIFY] }, { day: 60, ...signs }));
  ofKey(
    'expires in the same second as the signature',
    'invalid',
    self({ hashed: [SIGN, keyExpires(50)] }),
  );
  ofKey('expiry shortened', 'invalid', self(signs, { day: 10, hashed: [SIGN, keyExpires(20)] }));
  ofKey(
    'extended after the signature',
    'invalid',
    self({ hashed: [SIGN, keyExpires(20)] }, { day: 60, ...signs }),
  );
  ofKey(
    'forged extension',
    'invalid',
    self({ hashed: [SIGN, keyExpires(20)] }, { day: 10, ...signs, isBad: true }),
  );
  ofKey('expired self-signature', 'invalid', self({ hashed: [SIGN, expires(20)] }));
  ofKey('direct-key signature only', 'valid', key.primary, key.overKey(0x1f, signs));
  ofKey(
    'expiry in the direct-key signature',
    'invalid',
    key.primary,
    key.overKey(0x1f, { hashed: [keyExpires(20)] }),
    key.userId('ada', signs),
  );
  ofKey(
    'expiry on the primary user id',
    'invalid',
    self({ hashed: [SIGN, keyExpires(20), subpacket(25, Buffer.of(1))] }),
    key.userId('new', { day: 10, ...signs }),
  );
  ofKey('revoked user id', 'valid', plain, key.userId('old', signs, { type: 0x30, day: 10 }));
  ofKey(
    'trust packets',
    'valid',
    key.primary,
    packet(12, Buffer.of(0, 0)),
    key.userId('ada', signs),
  );
  ofKey(
    'forged revocation',
    'valid',
    key.primary,
    key.overKey(0x20, { isBad: true }),
    key.userId('ada', signs),
  );
  ofKey(
    'revocation by an unrelated key',
    'valid',
    key.primary,
    other.overKey(0x20, {}, key),
    key.userId('ada', signs),
  );
  ofKey(
    'revocation by a designated revoker',
    'unsupported',
    key.primary,
    other.overKey(0x20, {}, key),
    key.overKey(0x1f, {
      hashed: [SIGN, subpacket(12, concat(Buffer.of(0x80, 22), other.fingerprint))],
    }),
    key.userId('ada', signs),
  );
  ofKey('revocation with SHA-1', 'invalid', plain, key.overKey(0x20, { hash: 'sha1' }));
  ofKey(
    'revocation without an issuer',
    'unsupported',
    key.primary,
    key.overKey(0x20, { issuer: 'none' }),
    key.userId('ada', signs),
  );
  ofKey('revocation from the future', 'invalid', plain, key.overKey(0x20, { day: 20_000 }));
  ofKey(
    'revocation for an unknown reason',
    'invalid',
    plain,
    key.overKey(0x20, { day: 60, hashed: [reason(77)] }),
  );
  ofKey(
    'self-signed after a hard revocation',
    'invalid',
    self(signs, { day: 20, ...signs }),
    key.overKey(0x20, { day: 10, hashed: [reason(2)] }),
  );

  const bound = key.bind(sub, signs);
  ofSubkey('bound', 'valid', bound);
  ofSubkey('no binding', 'invalid');
  ofSubkey('bad binding', 'invalid', key.bind(sub, { ...signs, isBad: true }));
  ofSubkey('bound by another key', 'invalid', other.bind(sub, signs));
  ofSubkey('no back signature', 'invalid', key.bind(sub, signs, null));
  ofSubkey('bad back signature', 'invalid', key.bind(sub, signs, { isBad: true }));
  ofSubkey('back signature with SHA-1', 'unsupported', key.bind(sub, signs, { hash: 'sha1' }));
  ofSubkey('expired back signature', 'invalid', key.bind(sub, signs, { hashed: [expires(10)] }));
  ofSubkey('encrypts only', 'invalid', key.bind(sub, { hashed: [ENCRYPT] }));
  ofSubkey('no flags', 'unsupported', key.bind(sub, {}));
  ofSubkey('expired', 'invalid', key.bind(sub, { hashed: [SIGN, keyExpires(20)] }));
  ofSubkey(
    'extended',
    'valid',
    key.bind(sub, { hashed: [SIGN, keyExpires(20)] }),
    key.bind(sub, { day: 10, ...signs }),
  );
  ofSubkey(
    'binding that expired after signing',
    'invalid',
    key.bind(sub, { hashed: [SIGN, expires(60)] }),
  );
  ofSubkey(
    'revoked in a second copy',
    'invalid',
    bound,
    key.primary,
    packet(14, sub.body),
    key.revokeSubkey(sub, {}),
  );
  add(
    'subkey: primary key expired',
    'invalid',
    [self({ hashed: [SIGN, keyExpires(20)] }), packet(14, sub.body), bound],
    sub.document(),
  );
  ofSubkey('primary key revoked', 'invalid', bound, key.overKey(0x20, {}));
  ofKey(
    'only its subkey is revoked',
    'valid',
    plain,
    packet(14, sub.body),
    bound,
    key.revokeSubkey(sub, {}),
  );
  add(
    'subkey: primary key has no self-signature',
    'invalid',
    [self(), packet(14, sub.body), bound],
    sub.document(),
  );
  return found;
}

/** Usually picks the first value, so that a fair share of the histories is valid. */
const mostly = <T>(usual: T, ...others: readonly T[]): fc.Arbitrary<T> =>
  fc.oneof(
    { weight: 3, arbitrary: fc.constant(usual) },
    { weight: 1, arbitrary: fc.constantFrom(...others) },
  );

const day = fc.constantFrom(0, 10, 20, 50, 60, 70);
const selfSignature = fc.record({
  day,
  hash: mostly<'sha256' | 'sha512' | 'sha1'>('sha256', 'sha512', 'sha512', 'sha1'),
  hashed: fc
    .tuple(
      mostly([SIGN], [SIGN], [CERTIFY], []),
      mostly([], [keyExpires(0)], [keyExpires(30)], [keyExpires(55)]),
      mostly([], [subpacket(25, Buffer.of(1))], [expires(25)], [expires(55)], [expires(9_000)]),
    )
    .map((parts) => parts.flat()),
});
/**
 * The first self-signature is from day 0. Times are distinct, because the tools break ties
 * differently.
 */
const history = fc
  .tuple(selfSignature, fc.uniqueArray(selfSignature, { maxLength: 2, selector: (one) => one.day }))
  .map(([first, later]) => [{ ...first, day: 0 }, ...later.filter((one) => one.day > 0)]);
const revocation = fc.record({
  day,
  hashed: fc.constantFrom([], [reason(1)], [reason(2)], [reason(3)], [reason(32)]),
});
const rarely = <T>(one: fc.Arbitrary<T>): fc.Arbitrary<readonly T[]> =>
  fc.tuple(mostly(false, true), one).map(([isThere, value]) => (isThere ? [value] : []));

/**
 * Generates keys with random self-signatures and revocations before and after a signature on day
 * 50.
 */
export async function randomCases(count: number, seed: number): Promise<readonly Case[]> {
  const plans = fc.record({
    direct: rarely(selfSignature),
    first: history,
    second: rarely(history),
    firstRevoked: rarely(revocation),
    revoked: rarely(revocation),
    bindings: history,
    subkeyRevoked: rarely(revocation),
    bySubkey: fc.boolean(),
  });
  const [key, sub] = [new Key(), new Key()];
  const sampled = await fc.sample<typeof plans extends fc.Arbitrary<infer Plan> ? Plan : never>(
    plans,
    { numRuns: count, seed, plugins: [fc.unbiased()] },
  );
  return sampled.map((plan, i) => ({
    name: `history ${i} of seed ${seed}`,
    key: concat(
      key.primary,
      ...plan.revoked.map((one) => key.overKey(0x20, one)),
      ...plan.direct.map((one) => key.overKey(0x1f, one)),
      key.userId(
        'first',
        ...plan.first,
        ...plan.firstRevoked.map((one) => ({ ...one, type: 0x30 })),
      ),
      ...plan.second.map((signatures) => key.userId('second', ...signatures)),
      packet(14, sub.body),
      ...plan.bindings.map((one) => key.bind(sub, one)),
      ...plan.subkeyRevoked.map((one) => key.revokeSubkey(sub, one)),
    ),
    signature: (plan.bySubkey ? sub : key).document(),
  }));
}
