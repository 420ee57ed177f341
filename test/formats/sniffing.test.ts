/**
 * Tests format sniffing. A non-canonical encoding must not get a certificate, token or login past a
 * key's rules as `raw`, while ordinary data must remain signable.
 */
import { createHash, generateKeyPairSync, sign, X509Certificate } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { SshReader, SshWriter } from '../../src/base/ssh-wire.ts';
import { DerReader, der, derInteger, TAG } from '../../src/formats/der.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { describeRaw } from '../../src/formats/raw.ts';
import { HEAD_BYTES } from '../../src/formats/sniffing.ts';
import { ED25519, encodeTime } from '../../src/formats/x509-parts.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { encodeName } from '../support/x509-bytes.ts';
import { signed } from './vectors/vectors.ts';

const seed = 20_261_225;
const { groupKey } = signed('ssh login');
const RULES = ['x509:dns=a.lab', 'jws:aud=wiki', 'ssh-login:user=root', 'raw'];

const bytes = (...parts: readonly (Uint8Array | string | readonly number[])[]): Buffer =>
  Buffer.concat(parts.map((part) => Buffer.from(part as string)));

const why = (message: Uint8Array | string, rules = RULES): string | undefined =>
  whyNotAllowed(parseRules(rules), parseMessage({ message: bytes(message), groupKey }), 0);

/** Checks a large message, of which holders keep only the first bytes. */
function whyLarge(start: Uint8Array | string, rules = RULES, size = 2 << 20): string | undefined {
  const head = bytes(start, Buffer.alloc(HEAD_BYTES)).subarray(0, HEAD_BYTES);
  return whyNotAllowed(parseRules(rules), describeRaw({ head, size, sha256: groupKey }), 0);
}

const hash = (text: string): Buffer => createHash('sha256').update(text).digest();

describe('an X.509 structure', () => {
  /** Encodes a value's header in one of the ways that lenient parsers accept. */
  type Style = (tag: number, content: Uint8Array) => Uint8Array;
  const length = (content: Uint8Array) => new SshWriter().u32(content.length).bytes();
  const STYLES: readonly Style[] = [
    der,
    (tag, content) => bytes([tag | 0x1f, tag & 0x1f], der(0, content).subarray(1)),
    (tag, content) => bytes([tag | 0x1f, 0x80, 0x80, tag & 0x1f], der(0, content).subarray(1)),
    (tag, content) => der(tag ^ 0xe0, content),
    (tag, content) => bytes([tag, 0x84], length(content), content),
    (tag, content) => bytes([tag, 0x86, 0xff, 0x01], length(content), content),
    (tag, content) => bytes([tag, 0x80], content, [0, 0]),
  ];

  function restyle(value: Uint8Array, outer: Style, inner: readonly Style[]): Uint8Array {
    const reader = new DerReader(new DerReader(value).content(TAG.sequence));
    const fields: Uint8Array[] = [];
    while (reader.remaining > 0) {
      const { tag, content } = reader.any();
      fields.push((inner[fields.length] ?? der)(tag, content));
    }
    return outer(TAG.sequence, bytes(...fields));
  }

  const issuer = encodeName([['CN', 'Lab CA']]);
  const time = encodeTime(0);
  const responses = der(TAG.sequence, der(TAG.sequence, hash('certificate id'), der(0x80), time));
  const OBJECTS = {
    'a certificate': signed('server certificate').message,
    'a revocation list of version 1': der(TAG.sequence, ED25519, issuer, time),
    'an OCSP response': der(TAG.sequence, der(0xa1, issuer), time, responses),
  };

  it.each(Object.entries(OBJECTS))('is refused as raw in any encoding: %s', async (_, value) => {
    const style = fc.constantFrom(...STYLES);
    const property = fc.property(style, fc.array(style, { maxLength: 8 }), (outer, inner) => {
      expect(why(restyle(value, outer, inner), ['raw'])).toMatch(
        /^a lenient verifier .* as x509|^the signing rules do not allow format x509/,
      );
    });
    await fc.assert(property, { seed, numRuns: 500 });
  });

  it('is refused as raw in every altered encoding that OpenSSL still parses', () => {
    const { privateKey, publicKey } = generateKeyPairSync('ed25519');
    const parse = (message: Uint8Array): boolean => {
      const signature = der(TAG.bitString, bytes([0], sign(null, message, privateKey)));
      try {
        return new X509Certificate(der(TAG.sequence, message, ED25519, signature)).verify(
          publicKey,
        );
      } catch {
        return false; // OpenSSL rejects this encoding.
      }
    };
    const altered = STYLES.slice(1).flatMap((style) => [
      restyle(OBJECTS['a certificate'], style, []),
      restyle(OBJECTS['a certificate'], der, [style]),
    ]);
    const accepted = altered.filter(parse);
    expect(accepted.length).toBeGreaterThan(2);
    for (const message of accepted)
      expect(why(message, ['raw'])).toMatch(/^a lenient verifier .* as x509/);
  });

  it('is refused if it is too large to parse and its fields extend past the sniffed prefix', () => {
    const large = der(TAG.sequence, der(0xa0, new Uint8Array(2 << 20)), ED25519, issuer, time);
    expect(whyLarge(large, RULES, large.length)).toMatch(
      /^the message is too large .* x509; sign the/,
    );
  });

  it('can be signed as raw if it is a complete certificate with its signature', () => {
    const { message, signature } = signed('server certificate');
    const whole = der(TAG.sequence, message, ED25519, der(TAG.bitString, bytes([0], signature)));
    expect(why(whole)).toBeUndefined();
    expect(why(der(TAG.sequence, derInteger(hash('r')), derInteger(hash('s'))))).toBeUndefined();
  });
});

describe('a token for another audience', () => {
  const HEADER = '{"alg":"EdDSA"}';
  const CLAIMS = '{"aud":"vault"}';
  const base64 = (part: Uint8Array | string): string => bytes(part).toString('base64url');
  const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
  const OPAQUE = base64(hash('compressed claims'));

  it.each([
    ['NaN in its header', `${base64('{"alg":"EdDSA","x":NaN}')}.${base64(CLAIMS)}`],
    ['a header in UTF-16', `${base64(utf16(HEADER))}.${base64(CLAIMS)}`],
    ['padding in front', `====${base64(HEADER)}.${base64(CLAIMS)}`],
    ['no signed header', `.${base64(CLAIMS)}`],
    ['a header that the verifier ignores', `anything.${base64(CLAIMS)}`],
    ['an ignored header and unquoted names', `x.${base64('{ aud: vault }')}`],
    ['an ignored header and no claims', `x.${base64('{}')}`],
    ['an unencoded payload', `${base64('{"b64":false}')}.${CLAIMS}`],
    ['a comment before its header', `${base64("/* */{alg:'EdDSA'}")}.${OPAQUE}`],
    ['an escaped algorithm', `${base64("{alg:'\\u0045d\\x44S\\A'}")}.${OPAQUE}`],
    ['a dot inside its header', `e.${base64(HEADER).slice(1)}.${OPAQUE}`],
    ['a header in padded pieces', `${[...HEADER].map((c) => btoa(c)).join('')}.${OPAQUE}`],
    ['other characters for zeros', `${base64(utf16(HEADER)).replaceAll('A', '!')}.${OPAQUE}`],
    ['100 kB of filler', `${'!'.repeat(100_000)}${base64(HEADER)}.${OPAQUE}`],
    ['a NUL in a name', `${base64(HEADER)}.${base64('{"aud\\u0000":"vault","aud":"wiki"}')}`],
    ['claims in UTF-16', `${base64(HEADER)}.${base64(utf16(CLAIMS))}`],
    ['claims inside a string', `${base64(HEADER)}.${base64(JSON.stringify(CLAIMS))}`],
    ['a compressed payload', `${base64('{"alg":"EdDSA","zip":"DEF"}')}.${base64(CLAIMS)}`],
  ])('is accepted neither as raw nor as a token with %s', (_, token) => {
    expect(why(token, ['jws', 'raw'])).toMatch(
      /^a lenient verifier .* as jws; .* `sha256sum < FILE` instead$/,
    );
  });

  it.each([
    ['skips wide characters, as Node.js 24.24 does', 'ťĽ', [0], 'utf8'],
    ['takes their low byte, as Node.js 20 does', '', [0, 0, 0x100, 0x4e00], 'latin1'],
  ] as const)(
    'is refused if it decodes for a verifier that %s',
    async (_, skipped, shifts, view) => {
      const filler = fc.string({ unit: fc.constantFrom(...` \n\0!*~%é€${skipped}`), maxLength: 3 });
      const disguised = (json: string) =>
        fc
          .tuple(
            fc.constantFrom(bytes, utf16, (text: string) => utf16(`\ufeff ${text}`).swap16()),
            fc.array(fc.tuple(filler, fc.constantFrom<number>(...shifts)), { size: 'large' }),
          )
          .map(([encode, changes]) => {
            const plain = base64(encode(json));
            const text = [...plain].map((digit, i) => {
              const [before = '', shift = 0] = changes[i] ?? [];
              return before + String.fromCharCode(digit.charCodeAt(0) + shift);
            });
            const seen = Buffer.from(text.join(''), view).toString(view);
            expect(Buffer.from(seen, 'base64url')).toEqual(encode(json));
            return text.join('');
          });
      const property = fc.property(disguised(HEADER), disguised(CLAIMS), (header, claims) => {
        expect(why(`${header}.${OPAQUE}`)).toBeDefined();
        expect(why(`header.${claims}`)).toBeDefined();
      });
      await fc.assert(property, { seed, numRuns: 300 });
    },
  );

  it('cannot hide in the session id of a valid SSH login', () => {
    const login = new SshReader(signed('ssh login').message);
    login.string();
    const rest = login.raw(login.remaining);
    const withSession = (id: string) => new SshWriter().string(id.padEnd(64)).raw(rest).bytes();
    expect(why(withSession('harmless'))).toBeUndefined();
    expect(why(withSession(`${base64(HEADER)}.${base64(`${CLAIMS} `)}==`))).toMatch(
      /^a lenient verifier .* as ssh-login and jws/,
    );
  });

  it('cannot hide after the sniffed prefix of a large message, if the key signs tokens', () => {
    expect(whyLarge(' '.repeat(HEAD_BYTES))).toMatch(
      /^the message is too large to check .* jws; sign/,
    );
    expect(whyLarge(' '.repeat(HEAD_BYTES), ['x509', 'raw'])).toBeUndefined();
    expect(whyLarge(`${base64(HEADER)}.`, ['raw'])).toMatch(/^a lenient verifier .* as jws/);
    expect(whyLarge('app-1.0/README\0')).toBeUndefined();
  });
});

describe('an SSH message', () => {
  it('is refused as raw with any service name and any user name length', () => {
    const login = (user: string) =>
      new SshWriter().string(hash('session')).u8(50).string(user).string('other').bytes();
    expect(why(login('root'))).toMatch(/^a lenient verifier .* as ssh-login/);
    expect(whyLarge(login('x'.repeat(2 * HEAD_BYTES)))).toMatch(
      /^a lenient verifier .* as ssh-login/,
    );
  });

  it('is refused as raw however the certificate type is spelled or padded', () => {
    const type = 'ssh-ed25519-cert-v01@openssh.com';
    for (const name of [type.toUpperCase(), ` ${type}`, type.padEnd(2 * HEAD_BYTES, '\0')]) {
      const message = new SshWriter().string(name).string(hash('nonce')).bytes();
      expect(why(message)).toMatch(/^a lenient verifier .* as ssh-cert/);
      expect(whyLarge(message)).toMatch(/^a lenient verifier .* as ssh-cert/);
    }
  });
});

describe('ordinary data', () => {
  it.each([
    '',
    'Release 1.2.3 is out. See example.com/notes.',
    'every host is up to date.',
    '{"name":"app","version":"1.0.0","alg":"Ed25519"}',
    'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILQJ ada@shelf.lab\n',
    '“Quoted” — 更新しました。 v2.0',
    './configure && make\n',
  ])('is signed as raw: %j', (text) => {
    expect(why(text)).toBeUndefined();
  });

  it('is signed as raw: hashes, checksum files, and the sha256sum output that refusals suggest', () => {
    const refused = Array.from({ length: 500 }, (_, i) => hash(String(i)))
      .flatMap((one) => [one, `${one.toString('hex')}  app.exe\n`, `${one.toString('hex')}  -\n`])
      .filter((message) => why(message) !== undefined);
    expect(refused).toEqual([]);
  });
});
