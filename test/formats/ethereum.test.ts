/** The Ethereum formats, their display and their rules. viem is the independent encoder. */
import * as fc from 'fast-check';
import {
  concat,
  getTypesForEIP712Domain,
  type Hex,
  hashDomain,
  hashStruct,
  keccak256,
  parseEther,
  parseGwei,
  toBytes,
  toPrefixedMessage,
  toRlp,
} from 'viem';
import { describe, expect, it } from 'vitest';
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { ETHER, formatAmount, parseAmount } from '../../src/formats/amounts.ts';
import { checkRules } from '../../src/mpc/changes/rule-checks.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { isPrivate } from '../../src/mpc/policy/private-results.ts';
import {
  key,
  members,
  OTHER,
  parse,
  refusal,
  request,
  rows,
  suite,
  TO,
  transfer,
  typedMessage,
} from './ethereum-requests.ts';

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
  ])('%s is %s wei', (text, wei) => expect(parseAmount(text, ETHER)).toBe(wei));

  it('are displayed without rounding', async () => {
    const amounts = fc.nat(256).chain((bits) => fc.bigInt(0n, 2n ** BigInt(bits)));
    await fc.assert(
      fc.property(amounts, (wei) => parseAmount(formatAmount(wei, ETHER), ETHER) === wei),
    );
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
        // The address of the private key 1.
        ...{ account: '0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf', path: 'm' },
      },
    });
    expect(rows(transfer(change))['access list']?.[0]).toBe(type === 0 ? undefined : OTHER);
  });

  const fields: Hex[] = ['0x01', '0x07', '0x01', '0x02', '0x5208', TO, '0x05', '0x'];
  const typed = (items: unknown[], type: Hex = '0x02'): Hex =>
    concat([type, toRlp(items as Hex[])]);

  it.each([
    ['trailing bytes', concat([transfer(), '0x00']), 'unexpected bytes at offset 50'],
    [
      'a long form of a short list',
      `0x02f8${transfer()
        .slice(4)
        .replace(/^../, (b) => (Number.parseInt(b, 16) - 0xc0).toString(16))}`,
      'offset 1 is not in canonical RLP',
    ],
    ['a truncated transaction', transfer().slice(0, -2), 'offset 1 is truncated'],
    ['an item that overruns its list', '0x02c2018200', 'offset 3 is truncated'],
    ['a prefix on a small byte', '0x02c28101', 'offset 2 is not in canonical RLP'],
    ['a padded length', `0x02f90038${'01'.repeat(56)}`, 'offset 1 is not in canonical RLP'],
    [
      'deep nesting',
      typed(
        Array(20)
          .fill(0)
          .reduce((inner) => [inner], []),
      ),
      'deeply nested',
    ],
    ['a missing field', typed(fields), 'has 8 fields, but type 2 has 9'],
    ['a padded integer', typed([...fields.with(6, '0x0005'), []]), 'invalid value at offset 30'],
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
    ['"final":true', '"final":false', 'does not match the hash of its message'],
    ['"chainId":1', '"chainId":2', 'does not match the hash of its domain'],
    ['"final":true', '\n"final":true,', 'invalid JSON: line 2, column 14'],
    ['"final":true', '"final":"false"', 'message.final is not a valid bool'],
    ['"agents":[]', '"agents":[],"name":""', 'duplicate JSON member message.to[0].name'],
    ['"agents":[]', '"agents":[],"\\u001b":1', 'message.to[0]."\\u001b" is not in its type'],
    ['"final":true', '"final":false,"final":true', 'duplicate JSON member'],
    ['"final":true', '"fin\\u0061l":false,"final":true', 'duplicate JSON member'],
    ['"final":true', '"final":true,"memo":"a refund"', 'not in its type'],
    ['"final":true', '"final":true,"__proto__":{}', 'not in its type'],
    [',"final":true', '', 'message.final is missing'],
    ['"chainId":1', '"chainId":1,"network":"test"', 'not in its type'],
    ['"chainId":1', '"chainId":1.00000000000000000001', 'domain.chainId is not a valid uint256'],
    ['"chainId":1', '"chainId":1e78', 'not a valid uint256'],
    ['"delta":-128', '"delta":128', 'not a valid int8'],
    ['"note":"0x01"', '"note":"0x1"', 'not a valid bytes'],
    ['"0x00000001",', '', 'not a valid bytes4[2]'],
    ['"0xff000000"', '"0xff"', 'not a valid bytes4'],
    ['Zoë', '\\ud800', 'not a valid string'],
    ['"type":"uint256"', '"type":"uint"', 'not a valid uint'],
    ['"name":"amount"', '"name":"amount,uint8 x"', 'invalid member name'],
    ['"Asset":', '"address":', 'invalid type name'],
    ['"Asset":', '"Other":', 'unknown type Asset in types.Order[1]'],
    ['"primaryType":"Order"', '"primaryType":"constructor"', 'invalid primaryType'],
    ['"primaryType"', '"note":"x","primaryType"', 'unknown member'],
    ['"types":{', '"types":{"EIP712Domain":[{"name":"name","type":"string"}],', 'not in its type'],
    ['"types":{', '"types":{"EIP712Domain":[{"name":"chainId","type":"string"}],', 'nonstandard'],
    [
      '"agents":[]',
      `"agents":${`[{"name":"","wallet":"${TO}","agents":`.repeat(30)}[]${'}]'.repeat(30)}`,
      'deeply nested',
    ],
    ['"agents":[]', `"agents":${'['.repeat(100_000)}${']'.repeat(100_000)}`, 'deeply nested'],
  ])('does not decode variant %# of the JSON', (from, to, problem) => {
    expect(json).toContain(from);
    expect(parse(signed, json.replace(from, to))).toMatchObject({
      form: 'raw',
      fields: { problem: expect.stringContaining(problem) },
    });
  });

  it.each([
    ['"chainId":1', '"chainId":"1"'],
    ['"chainId":1', '"chainId":"0x01"'],
    ['"chainId":1', '"chainId":1.0'],
    ['"chainId":1', '"chainId":1,"salt":null'],
    ['"delta":-128', '"delta":"-0x80"'],
    ['"delta":-128', '"delta":-1.28e2'],
    ['"final":true', '"final":1'],
    [`"${2n ** 255n}"`, `${2n ** 255n}`],
    [OTHER, OTHER.toLowerCase()],
    [OTHER, OTHER.slice(2)],
    ['"primaryType":"Order",', ''],
  ])('reads %s and %s alike', (from, to) => {
    expect(json).toContain(from);
    expect(rows(signed, json.replace(from, to))).toEqual(rows(signed, json));
  });

  it('reads UTF-16', () => {
    const bytes = Buffer.from(`\ufeff${json}\r\n`, 'utf16le');
    expect(parse(signed, bytes)).toEqual(parse(signed, json));
    expect(parse(signed, bytes.swap16())).toEqual(parse(signed, json));
  });

  it('accepts names that are not identifiers, and an absent domain', () => {
    const types = {
      'Dex:Withdraw': members('Dex:Leg[1] legs'),
      'Dex:Leg': members('string Order type'),
    };
    const message = { legs: [{ 'Order type': 'limit' }] };
    const typed = { types, primaryType: 'Dex:Withdraw', message };
    const args = [typedMessage(typed), JSON.stringify(typed)] as const;
    expect(rows(...args).values).toEqual(['legs[0].Order type: "limit"']);
    expect(refusal('eth-typed:type=Dex:Withdraw,chain=any', ...args)).toBeUndefined();
    expect(refusal('eth-typed:chain=1', ...args)).toContain('requires a chain ID');
  });

  it('encodes a null struct as zero', () => {
    const typeHash = keccak256(toBytes('Node(Node next)'));
    const hashes = concat([
      signed.slice(0, 70) as Hex,
      keccak256(concat([typeHash, `0x${'00'.repeat(32)}`])),
    ]);
    const typed = {
      ...data,
      types: { Node: members('Node next') },
      primaryType: 'Node',
      message: { next: null },
    };
    expect(rows(hashes, JSON.stringify(typed)).values).toEqual(['next: null']);
  });

  it('decodes a domain that is signed alone, but shows no unsigned message with it', () => {
    const alone = (message: object) =>
      parse(
        signed.slice(0, 70) as Hex,
        JSON.stringify({ ...data, primaryType: 'EIP712Domain', message }),
      );
    expect(alone({}).form).toBe('eth-typed');
    expect(alone(data.message).form).toBe('raw');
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
  ['eth-tx:token-amount=1.5', suite, 'invalid limit'],
  ['eth-tx:token-amount=-1', suite, 'invalid limit'],
  ['eth-tx:token-amount=1ether', suite, 'invalid limit'],
  [`eth-tx:token-to=${TO.slice(0, -1)}0`, suite, 'invalid limit'],
  ['digest', suite, 'unknown format'],
  ['eth-tx', 'ecdsa-p256', 'do not support'],
  ['eth-message', 'ed25519', 'do not support'],
] as const)('rejects the rule %s for %s', (rule, name, problem) => {
  expect(() => checkRules([rule], name)).toThrow(problem);
});
