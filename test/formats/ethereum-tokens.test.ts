/** Token calls and permits: how holders decode, display and limit them, and the rules' warnings. */
import {
  concat,
  encodeFunctionData,
  erc20Abi,
  getAddress,
  type Hex,
  maxUint256,
  stringify,
  toFunctionSelector,
} from 'viem';
import { describe, expect, it } from 'vitest';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { ruleWarnings } from '../../src/mpc/policy/formats/warnings.ts';
import {
  members,
  OTHER,
  parse,
  refusal,
  rows,
  TO,
  transfer,
  typedMessage,
} from './ethereum-requests.ts';

const THIRD = getAddress(`0x${'ef'.repeat(20)}`);
const encode = (functionName: string, ...args: unknown[]): Hex =>
  encodeFunctionData({ abi: erc20Abi, functionName, args } as never);
const call = (data: Hex, value = 0n): Hex => transfer({ data, value });
const pay = encode('transfer', OTHER, 100n);
const pull = encode('transferFrom', THIRD, OTHER, 100n);
/** Sets the first byte of an argument. */
const dirty = (data: Hex, word = 0): Hex =>
  `${data.slice(0, 10 + 64 * word)}ff${data.slice(12 + 64 * word)}` as Hex;

describe('token calls', () => {
  it.each([
    ['a transfer', pay, {}],
    ['an extra byte', concat([pay, '0x00']), { tokenExtraBytes: 1 }],
    ['padding past 64 KiB', concat([pay, `0x${'00'.repeat(70_000)}`]), { tokenExtraBytes: 70_000 }],
    ['a dirty address', dirty(pay), { tokenProblem: 'nonzero address padding' }],
    [
      'short data',
      encode('transfer', OTHER, 0x6401n).slice(0, -2),
      { tokenAmount: '25600', tokenProblem: '1 byte missing' },
    ],
    ['approve', encode('approve', OTHER, 100n), { tokenCall: 'approve' }],
    ['transferFrom', pull, { tokenCall: 'transferFrom', tokenFrom: THIRD }],
  ])('have the recipient and amount in the fields, summary and review: %s', (_, data, change) => {
    const expected = {
      ...{ tokenCall: 'transfer', tokenFrom: null, tokenTo: OTHER, tokenAmount: '100' },
      ...{ tokenExtraBytes: 0, tokenProblem: null, ...change },
    };
    const { fields, text } = parse(call(data as Hex));
    expect(fields).toMatchObject(expected);
    expect(text).toMatch(
      new RegExp(` of ${expected.tokenAmount} units .*${OTHER}, contract ${TO} on chain 1`),
    );
    const review = rows(call(data as Hex));
    expect(review['if ERC-20']?.join()).toMatch(
      new RegExp(`${OTHER},.*${expected.tokenAmount} of`),
    );
    const isIrregular = expected.tokenExtraBytes > 0 || expected.tokenProblem !== null;
    expect([review.warning !== undefined, /extra byte|malformed/.test(text)]).toEqual([
      isIrregular,
      isIrregular,
    ]);
    expect(review['if ERC-721']?.at(-1)).toBe(
      expected.tokenCall === 'transfer' ? undefined : 'NFT 100',
    );
  });

  it('keep both addresses in the summary, whatever the amount', () => {
    expect(parse(call(encode('approve', OTHER, maxUint256))).text).toContain('of unlimited units');
    for (const amount of [10n ** 30n - 1n, maxUint256 - 1n]) {
      const { text } = parse(call(dirty(encode('transferFrom', THIRD, OTHER, amount))));
      expect(text).toMatch(new RegExp(`${OTHER}, contract ${TO}`));
    }
  });

  it('do not hide ether that is sent with them', () => {
    expect(parse(call(pay, 10n ** 18n)).text).toContain(`1 ether to ${TO}`);
  });

  const calls = 'call=0xa9059cbb,call=0x095ea7b3,call=0x23b872dd,call=0x39509351';
  const increase = `0x39509351${pay.slice(10)}` as Hex;

  it.each([
    [call(pay), undefined],
    [call(pull), undefined],
    [call(concat([pay, '0x8021'])), undefined],
    [call(encode('transfer', OTHER, 101n)), 'the token amount is 101'],
    [call(concat([encode('transfer', OTHER, 101n), '0x00'])), 'the token amount is 101'],
    [call(encode('approve', OTHER, maxUint256)), 'the token amount is'],
    [call(encode('transfer', THIRD, 1n)), `recipient or spender ${THIRD}`],
    [call(encode('approve', THIRD, 1n)), `recipient or spender ${THIRD}`],
    [call(encode('transferFrom', OTHER, THIRD, 1n)), `recipient or spender ${THIRD}`],
  ])('are checked against the token limits: case %#', (message, why) => {
    const rule = `eth-tx:${calls},token-to=${OTHER.toLowerCase()},token-amount=1e2`;
    expect(refusal(rule, message)).toEqual(why && expect.stringContaining(why));
  });

  it.each([
    [call(dirty(pay)), 'malformed'],
    [call(dirty(pull)), 'malformed'],
    [call(dirty(pull, 1)), 'malformed'],
    [call(pay.slice(0, -2) as Hex), 'malformed'],
    [call('0xa9059cbb'), 'malformed'],
    [call(increase), 'not a token transfer'],
    [call(pay, 1n), 'sending ether'],
  ])('fail closed under either limit, and pass without one: case %#', (message, why) => {
    for (const limit of [`token-to=${OTHER}`, 'token-amount=100'])
      expect(refusal(`eth-tx:${calls},${limit}`, message)).toContain(why);
    expect(refusal(`eth-tx:${calls}`, message)).toBeUndefined();
    expect(refusal(`eth-tx:${calls},token-to=any,token-amount=any`, message)).toBeUndefined();
  });

  it('are the only transactions that a rule with token limits allows', () => {
    expect(refusal('eth-tx:token-amount=100', call('0x'))).toContain('not a token transfer');
  });
});

describe('permits', () => {
  function permit(primaryType: string, type: string, values: readonly unknown[]) {
    const list = members(type);
    const message = Object.fromEntries(list.map(({ name }, i) => [name, values[i]]));
    const domain = { chainId: 1, verifyingContract: TO };
    const typed = { domain, types: { [primaryType]: list }, primaryType, message };
    return [typedMessage(typed), stringify(typed)] as const;
  }
  const erc2612 = 'address owner,address spender,uint256 value,uint256 nonce,uint256 deadline';
  const dai = 'address holder,address spender,uint256 nonce,uint256 expiry,bool allowed';
  const erc3009 =
    'address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce';
  const nonce = `0x${'01'.repeat(32)}`;

  it.each([
    [permit('Permit', erc2612, [THIRD, OTHER, 100n, 0n, 0n]), undefined],
    [permit('Permit', erc2612, [THIRD, OTHER, 101n, 0n, 0n]), 'the token amount is 101'],
    [permit('Permit', erc2612, [OTHER, THIRD, 1n, 0n, 0n]), `spender ${THIRD}`],
    [permit('Permit', dai, [THIRD, OTHER, 0n, 0n, false]), undefined],
    [permit('Permit', dai, [THIRD, OTHER, 0n, 0n, true]), `the token amount is ${maxUint256}`],
    [permit('TransferWithAuthorization', erc3009, [THIRD, OTHER, 100n, 0n, 1n, nonce]), undefined],
    [permit('ReceiveWithAuthorization', erc3009, [THIRD, OTHER, 101n, 0n, 1n, nonce]), 'is 101'],
    [permit('Permit', `${erc2612},bool all`, [THIRD, OTHER, 1n, 0n, 0n, true]), 'not a token'],
    [permit('PermitSingle', erc2612, [THIRD, OTHER, 1n, 0n, 0n]), 'not a token'],
  ])('are checked against the token limits: case %#', (args, why) => {
    const rule = `eth-typed:token-to=${OTHER},token-amount=100`;
    expect(refusal(rule, ...args)).toEqual(why && expect.stringContaining(why));
    expect(refusal('eth-typed', ...args)).toBeUndefined();
  });

  it('show the spender and amount', () => {
    const args = permit('Permit', erc2612, [THIRD, OTHER, maxUint256, 0n, 0n]);
    const plain = `Ethereum typed data Permit for ${TO} on chain 1`;
    expect(parse(...args).text).toBe(`${plain}; token permit of unlimited units for ${OTHER}`);
    expect(rows(...args)['if ERC-20']?.at(-1)).toContain('(unlimited)');
  });
});

describe('warnings', () => {
  const safe = `eth-tx:chain=1,to=${TO},fee=1ether`;
  const limited = `token-to=${OTHER},token-amount=5`;
  const unlimited = 'token-to=any,token-amount=any';
  const expectWarnings = (rule: string, parts: readonly string[]): void =>
    expect(ruleWarnings(parseRules([rule]))).toEqual(
      parts.map((part) => expect.stringContaining(part)),
    );

  it.each<readonly [string, readonly string[]]>([
    ['eth-tx', ['fee=any', 'chain=any']],
    [safe, []],
    [`eth-tx:chain=1,to=${TO},value=0.5ether`, ['fee=any']],
    ['eth-tx:value=1ether,gas-price=1gwei', ['fee=any', 'chain=any']],
    ['eth-tx:value=1ether,fee=any,chain=any', []],
    [`${safe},value=1ether,value=2ether`, ['repeats value']],
    [`${safe},call=0xA9059CBB`, ['transfer of any amount to anyone']],
    [
      `${safe},call=0x095ea7b3,token-to=${OTHER}`,
      ['approve of any amount; add token-amount=AMOUNT, or token-amount=any'],
    ],
    [`${safe},call=0xa9059cbb,${limited}`, []],
    [`${safe},call=0xa9059cbb,call=0xa22cb465,${unlimited}`, []],
    [`${safe},call=0xa9059cbb,call=0xa22cb465,${limited}`, ['never allows setApprovalForAll']],
    [`${safe},${limited}`, ['allows nothing']],
    [`eth-tx:chain=1,fee=any,call=0xa9059cbb,${limited}`, ['every token']],
    ['eth-typed', ['chain=any', 'including permits']],
    [`eth-typed:chain=any,${unlimited}`, []],
    ['eth-typed:chain=1,type=Order', []],
    ['eth-typed:chain=1,type=Permit', ['Permit of any amount to anyone']],
    ['eth-typed:chain=1,type=PermitSingle', ['no limit can check']],
    [`eth-typed:chain=1,contract=${TO},type=Permit,${limited}`, []],
    [`eth-typed:chain=1,contract=${TO},type=Order,${limited}`, ['allows nothing']],
  ])('%s', expectWarnings);

  it.each([
    'increaseAllowance(address,uint256)',
    'increaseApproval(address,uint256)',
    'transferAndCall(address,uint256,bytes)',
    'approveAndCall(address,uint256,bytes)',
    'setApprovalForAll(address,bool)',
    'safeTransferFrom(address,address,uint256)',
    'safeTransferFrom(address,address,uint256,bytes)',
    'safeTransferFrom(address,address,uint256,uint256,bytes)',
    'safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)',
    'approve(address,address,uint160,uint48)',
    'multicall(bytes[])',
  ])('name %s', (signature) => {
    const name = signature.replace(/\(.*/, '');
    expectWarnings(`${safe},call=${toFunctionSelector(signature)}`, [`${name}, which can move`]);
  });
});

it('`any` allows everything', () => {
  const rule = 'eth-tx:chain=any,fee=any';
  expect(refusal(rule, transfer({ chainId: 10, gas: 10n ** 18n }))).toBeUndefined();
});
