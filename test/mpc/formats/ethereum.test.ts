/** The Ethereum formats, their display and their rules. viem is the independent encoder. */
import fc from 'fast-check';
import {
  concat,
  getAddress,
  getTypesForEIP712Domain,
  type Hex,
  hashDomain,
  hashStruct,
  parseEther,
  parseGwei,
  serializeTransaction,
  type TransactionSerializable,
  toBytes,
  toPrefixedMessage,
  toRlp,
} from 'viem';
import { describe, expect, it } from 'vitest';
import type { ClusterId, KeyId } from '../../../src/base/brands.ts';
import { sha256, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { checkRules } from '../../../src/mpc/changes/rule-checks.ts';
import { formatAmount, parseAmount } from '../../../src/mpc/formats/ethereum/amounts.ts';
import { whyNotAllowed } from '../../../src/mpc/policy/formats/rules.ts';
import { isPrivate } from '../../../src/mpc/policy/private-results.ts';
import { hashRequest } from '../../../src/mpc/policy/request.ts';
import { requestDetails } from '../../../src/mpc/review/message.ts';
import type { EcdsaHash, KeyInfo } from '../../../src/mpc/types.ts';

const suite = 'ecdsa-secp256k1';
const GENERATOR = '0x0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798';
const keyId = '11'.repeat(32) as KeyId;
const key = { suite, keyId, purpose: '', groupKey: toBytes(GENERATOR) } as KeyInfo;
const TO = getAddress(`0x${'ab'.repeat(20)}`);
const OTHER = getAddress(`0x${'cd'.repeat(20)}`);

function request(message: Hex, shown?: string, hash: EcdsaHash = 'keccak256', signer = key) {
  const content = {
    message: toBytes(message),
    shown: shown === undefined ? shown : utf8Bytes(shown),
  };
  return hashRequest(signer, { ...content, ecdsa: { hash, path: [] } }, '22' as ClusterId);
}
const parse = (...args: Parameters<typeof request>) => request(...args).parsed();
const rows = (...args: Parameters<typeof request>) =>
  Object.fromEntries(requestDetails(request(...args)).map(({ name, values }) => [name, values]));
const refusal = (rules: string, ...args: Parameters<typeof request>) =>
  whyNotAllowed(checkRules(rules.split(' '), suite), parse(...args), 0);

const transfer = (change: object = {}): Hex =>
  serializeTransaction({
    ...{ chainId: 1, nonce: 7, to: TO, value: parseEther('0.5'), gas: 21_000n },
    ...{ maxFeePerGas: parseGwei('30'), maxPriorityFeePerGas: parseGwei('1'), ...change },
  } as TransactionSerializable);

describe('amounts', () => {
  it.each<readonly [string, bigint | undefined]>([
    ['0', 0n],
    ['0.5ether', parseEther('0.5')],
    ['.5 ETH', parseEther('0.5')],
    ['30gwei', parseGwei('30')],
    ['1.000000000000000001ether', 10n ** 18n + 1n],
    ...['1', '0.5', '-1wei', '1.5wei', '1e3wei', 'ether', '1btc', '1.ether'].map(
      (text) => [text, undefined] as const,
    ),
  ])('%s is %s wei', (text, wei) => expect(parseAmount(text)).toBe(wei));

  it('are displayed without rounding', () => {
    const amounts = fc.nat(256).chain((bits) => fc.bigInt(0n, 2n ** BigInt(bits)));
    fc.assert(fc.property(amounts, (wei) => parseAmount(formatAmount(wei)) === wei));
  });
});

describe('transactions', () => {
  const accessList = [{ address: OTHER, storageKeys: [`0x${'00'.repeat(32)}`] }];
  const priced = {
    maxFeePerGas: undefined,
    maxPriorityFeePerGas: undefined,
    gasPrice: parseGwei('30'),
  };

  it.each([
    [0, priced],
    [1, { ...priced, accessList }],
    [2, { accessList }],
  ])('decodes type %i', (type, change) => {
    expect(parse(transfer(change))).toEqual({
      form: 'eth-tx',
      text: `Ethereum transfer, 0.5 ether to ${TO} on chain 1, fee up to 0.00063 ether`,
      fields: {
        ...{ type, chain: '1', nonce: '7', to: TO, value: '500000000000000000', call: null },
        ...{ gas: '21000', gasPrice: '30000000000', fee: '630000000000000' },
      },
    });
    expect(rows(transfer(change))['access list']?.[0]).toBe(type === 0 ? undefined : OTHER);
  });

  const fields: Hex[] = ['0x01', '0x07', '0x01', '0x02', '0x5208', TO, '0x05', '0x'];
  const typed = (items: unknown[], type: Hex = '0x02'): Hex =>
    concat([type, toRlp(items as Hex[])]);

  it.each([
    ['trailing bytes', concat([transfer(), '0x00']), 'canonical RLP'],
    [
      'a long form of a short list',
      `0x02f8${transfer()
        .slice(4)
        .replace(/^../, (b) => (Number.parseInt(b, 16) - 0xc0).toString(16))}`,
      'canonical RLP',
    ],
    ['a padded integer', typed([...fields.with(6, '0x0005'), []]), 'invalid value'],
    ['a 33-byte integer', typed([...fields.with(6, `0x${'01'.repeat(33)}`), []]), 'invalid value'],
    ['a short recipient', typed([...fields.with(5, '0x01'), []]), 'invalid recipient'],
    ['a malformed access list', typed([...fields, [[TO, [], '0x']]]), 'invalid access list'],
    ['a signature', typed([...fields, [], '0x', '0x01', '0x01']), 'not an unsigned'],
    ['a legacy signature', toRlp([...fields.slice(2), '0x25', '0x01', '0x01']), 'not an unsigned'],
    ['no chain ID', toRlp(fields.slice(2)), 'no chain ID'],
    ['chain 0', typed([...fields.with(0, '0x'), []]), 'no chain ID'],
    ['type 4', typed([...fields, []], '0x04'), 'type 0, 1 or 2'],
    ['an EIP-7702 authorization', typed(['0x01', TO, '0x'], '0x05'), 'type 0, 1 or 2'],
    ['many small items', typed([...fields, Array(8_183).fill('0x01')]), '8,192 RLP items'],
    ['many empty lists', typed([...fields, Array(8_183).fill([])]), '8,192 RLP items'],
    ['no bytes', '0x', 'type 0, 1 or 2'],
  ])('does not decode %s', (_, message, problem) => {
    expect(parse(typed([...fields, []])).form).toBe('eth-tx');
    expect(parse(message as Hex)).toMatchObject({
      form: 'raw',
      text: expect.stringContaining(problem),
    });
    expect(refusal('eth-tx raw', message as Hex)).toContain('only the Ethereum formats');
  });

  it('decodes the largest call data and access list', () => {
    const slots = Array(3_900).fill(`0x${'01'.repeat(32)}`);
    const data: Hex = `0x${'01'.repeat(130_000)}`;
    expect(parse(typed([...fields, [[TO, slots]]])).form).toBe('eth-tx');
    expect(parse(typed([...fields.with(7, data), []])).form).toBe('eth-tx');
  });

  it('reads every modified transaction differently or not at all', () => {
    const bytes = toBytes(transfer({ accessList, data: '0xa9059cbb01' }));
    const seen = new Set<string>();
    for (const [i, byte] of bytes.entries()) {
      for (const bit of [1, 0x40, 0x80]) {
        const message: Hex = `0x${toHex(bytes.with(i, byte ^ bit))}`;
        const shown = JSON.stringify({ ...rows(message), digest: undefined });
        expect(seen).not.toContain(shown);
        seen.add(shown);
      }
    }
  });

  it('shows the arguments of a token transfer', () => {
    const data = `0xa9059cbb${OTHER.slice(2).padStart(64, '0')}${'64'.padStart(64, '0')}`;
    expect(rows(transfer({ data }))).toMatchObject({
      call: ['0xa9059cbb'],
      'if ERC-20': [`transfer to ${OTHER}`, "100 of the token's smallest unit"],
    });
  });

  const rule = `eth-tx:chain=1,to=${TO.toLowerCase()},value=0.5ether,fee=0.00063ether,gas-price=30gwei`;
  it.each([
    [{}, undefined],
    [{ to: OTHER }, `the rule does not allow recipient ${OTHER}`],
    [{ value: parseEther('0.5') + 1n }, 'the value is 0.500000000000000001 ether'],
    [{ chainId: 10 }, 'does not allow chain 10'],
    [{ gas: 21_001n }, 'the maximum fee is'],
    [{ gas: 1n, maxFeePerGas: parseGwei('31') }, 'the gas price is 31 gwei'],
    [{ data: '0x00' }, 'does not allow call data'],
    [{ to: undefined }, 'creating a contract'],
  ])('checks the limits: %o', (change, why) => {
    expect(refusal(rule, transfer(change))).toEqual(why && expect.stringContaining(why));
  });

  it('allows call data only for a listed selector', () => {
    const calls = (data: Hex, to: Hex | null = TO) =>
      refusal('eth-tx:call=0xA9059CBB', transfer({ data, to }));
    expect(calls('0xa9059cbb00')).toBeUndefined();
    expect(calls('0x095ea7b3')).toContain('does not allow call 0x095ea7b3');
    expect(calls('0xa9059c')).toContain('does not allow call');
    expect(calls('0x')).toContain('requires call data');
    expect(calls('0xa9059cbb', null)).toContain('creating a contract');
    expect(refusal('eth-tx', transfer({ data: '0xa9059cbb' }))).toContain('call data');
  });
});

describe('the hash separates the formats', () => {
  it('a transaction is raw under SHA-256 and on P-256', () => {
    expect(refusal('eth-tx', transfer(), undefined, 'sha256')).toContain('do not allow format raw');
    expect(parse(transfer(), undefined, 'keccak256', { ...key, suite: 'ecdsa-p256' }).form).toBe(
      'raw',
    );
  });

  it('raw allows neither Keccak-256 nor a bare digest (rule 18)', () => {
    const digest: Hex = `0x${'07'.repeat(32)}`;
    expect(refusal('raw', digest, undefined, 'sha256')).toBeUndefined();
    expect(refusal('raw', digest)).toContain('only the Ethereum formats');
    expect(refusal('raw', transfer())).toContain('do not allow format eth-tx');
    expect(refusal('raw', digest, undefined, 'none')).toContain('bare digest');
    const smuggled = [{ form: 'digest', limits: [] }];
    expect(whyNotAllowed(smuggled, parse(digest, undefined, 'none'), 0)).toContain('bare digest');
  });

  it('attached content is shown for a raw message only if the message is its hash', () => {
    const message: Hex = `0x${toHex(sha256(utf8Bytes('a spend')))}`;
    expect(rows(message, 'a spend', 'sha256').text).toEqual(['| a spend']);
    expect(rows(message, 'another', 'sha256').text).toBeUndefined();
  });
});

describe('messages', () => {
  it.each(['', 'hello', '123456789', '1234567890', 'línea 1\r\n\tlínea 2', 'x'.repeat(100)])(
    'decodes %j',
    (text) => expect(refusal('eth-message', toPrefixedMessage(text))).toBeUndefined(),
  );

  it.each([
    [toPrefixedMessage('x'.repeat(32)), '32 bytes'],
    [toPrefixedMessage('a\x1b[2J'), 'not printable'],
    [toPrefixedMessage({ raw: '0xff' }), 'not printable'],
    [concat([toPrefixedMessage('hello'), '0x21']), 'invalid EIP-191'],
    [concat(['0x1900', TO]), 'invalid EIP-191'],
  ])('does not decode %s', (message, problem) => expect(parse(message).text).toContain(problem));

  it('escapes the text, and keeps its signature private under rules', () => {
    const message = toPrefixedMessage('pay\u202e\nme');
    expect(rows(message).text).toEqual(['| pay\\u202e', '| me']);
    const allow = checkRules(['eth-message'], suite);
    expect(isPrivate(request(message, undefined, 'keccak256', { ...key, allow }))).toBe(true);
  });
});

describe('typed data', () => {
  const members = (text: string) =>
    text
      .split(',')
      .map((one) => ({ type: one.split(' ')[0] ?? '', name: one.split(' ')[1] ?? '' }));
  const data = {
    domain: { name: 'Lab', chainId: 1, verifyingContract: TO },
    types: {
      Order: members('Party[] to,Asset asset,int8 delta,bytes note,bytes4[2][] tags,bool final'),
      Party: members('string name,address wallet,Party[] agents'),
      Asset: members('uint256 amount'),
    },
    primaryType: 'Order',
    message: {
      to: [{ name: 'Zoë\n', wallet: OTHER, agents: [] }],
      asset: { amount: String(2n ** 255n) },
      ...{ delta: -128, note: '0x01', tags: [['0x00000001', '0xff000000']], final: true },
    },
  };
  const types = { ...data.types, EIP712Domain: getTypesForEIP712Domain(data) };
  const signed = concat([
    '0x1901',
    hashDomain({ domain: data.domain, types } as never),
    hashStruct({ data: data.message, primaryType: 'Order', types } as never),
  ]);
  const json = JSON.stringify(data);

  it('hashes like viem and shows every value', () => {
    expect(parse(signed, `\ufeff${JSON.stringify({ ...data, types }, null, 2)}\r\n`)).toMatchObject(
      {
        text: `Ethereum typed data Order for ${TO} on chain 1`,
      },
    );
    expect(rows(signed, json)).toMatchObject({
      domain: ['name: "Lab"', 'chainId: 1', `verifyingContract: ${TO}`],
      values: [
        ...['to[0].name: "Zo\\u00eb\\n"', `to[0].wallet: ${OTHER}`, 'to[0].agents: []'],
        ...[`asset.amount: ${2n ** 255n}`, 'delta: -128', 'note: 0x01'],
        ...['tags[0][0]: 0x00000001', 'tags[0][1]: 0xff000000', 'final: true'],
      ],
    });
  });

  it.each([
    ['"final":true', '"final":false', 'does not match'],
    ['"final":true', '"final":false,"final":true', 'duplicate JSON member'],
    ['"final":true', '"fin\\u0061l":false,"final":true', 'duplicate JSON member'],
    ['"final":true', '"final":true,"memo":"a refund"', 'not in its type'],
    ['"final":true', '"final":true,"__proto__":{}', 'not in its type'],
    [',"final":true', '', 'final is not a valid bool'],
    ['"chainId":1', '"chainId":1,"network":"test"', 'not in its type'],
    ['"chainId":1', '"chainId":1.0', 'fraction or exponent'],
    ['"chainId":1', '"chainId":9007199254740993', 'not a valid uint256'],
    ['"delta":-128', '"delta":128', 'not a valid int8'],
    ['"note":"0x01"', '"note":"0x1"', 'not a valid bytes'],
    ['"0x00000001",', '', 'not a valid bytes4[2]'],
    ['"0xff000000"', '"0xff"', 'not a valid bytes4'],
    ['Zoë', '\\ud800', 'not a valid string'],
    ['"type":"uint256"', '"type":"uint"', 'not a valid uint'],
    ['"name":"amount"', '"name":"amount,uint8 x"', 'invalid member name'],
    ['"Asset":', '"address":', 'invalid type name'],
    ['"Asset":', '"Other":', 'unknown type Asset'],
    ['"primaryType":"Order"', '"primaryType":"constructor"', 'invalid primaryType'],
    ['"primaryType"', '"note":"x","primaryType"', 'unknown member'],
    ['"types":{', '"types":{"EIP712Domain":[{"name":"name","type":"string"}],', 'not in its type'],
    ['"types":{', '"types":{"EIP712Domain":[{"name":"chainId","type":"string"}],', 'nonstandard'],
    [
      '"agents":[]',
      `"agents":${`[{"name":"","wallet":"${TO}","agents":`.repeat(30)}[]${'}]'.repeat(30)}`,
      'deeply nested',
    ],
    ['"agents":[]', `"agents":${'['.repeat(100_000)}${']'.repeat(100_000)}`, ''],
  ])('does not decode variant %# of the JSON', (from, to, problem) => {
    expect(json).toContain(from);
    expect(parse(signed, json.replace(from, to))).toMatchObject({
      form: 'raw',
      fields: { problem: expect.stringContaining(problem) },
    });
  });

  it('does not hash a large type once for each of many structs', () => {
    const names = Array.from({ length: 60 }, (_, i) => `T${i}`);
    const each = (value: unknown) => Object.fromEntries(names.map((name) => [name, value]));
    const types = {
      Root: names.map((name) => ({ name, type: name })),
      Large: names.map((name) => ({ name: name.padEnd(64, 'x'), type: 'bool' })),
      ...each([{ name: 'list', type: 'Large[]' }]),
    };
    const data = { types, primaryType: 'Root', domain: {}, message: each({ list: [] }) };
    expect(parse(signed, JSON.stringify(data)).fields).toMatchObject({
      problem: 'the encoded types are larger than 64 KiB',
    });
  });

  it.each([
    [`eth-typed:chain=1,contract=${TO},type=Order`, json, undefined],
    ['eth-typed:chain=5', json, 'does not allow chain 1'],
    [`eth-typed:contract=${OTHER}`, json, `does not allow contract ${TO}`],
    ['eth-typed:type=Permit', json, 'does not allow type Order'],
    ['eth-typed', undefined, 'only the Ethereum formats'],
  ])('checks the rule %s', (rule, shown, why) => {
    expect(refusal(rule, signed, shown)).toEqual(why && expect.stringContaining(why));
  });
});

it.each([
  ['eth-tx:value=1', suite, 'invalid limit'],
  ['eth-tx:chain=mainnet', suite, 'invalid limit'],
  ['eth-tx:to=0xabab', suite, 'invalid limit'],
  [`eth-tx:to=${TO.slice(0, -1)}0`, suite, 'invalid checksum'],
  ['digest', suite, 'unknown format'],
  ['eth-tx', 'ecdsa-p256', 'do not support'],
  ['eth-message', 'ed25519', 'do not support'],
] as const)('rejects the rule %s for %s', (rule, name, problem) => {
  expect(() => checkRules([rule], name)).toThrow(problem);
});
