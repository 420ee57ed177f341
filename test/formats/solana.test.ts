/** The format `sol-tx`: what holders read from a Solana transaction, and what the rules allow. */
import { describe, expect, it } from 'vitest';
import { associatedTokenAccount } from '../../src/formats/solana/token-account.ts';
import { newRules } from '../../src/mpc/policy/formats/new-rules.ts';
import { requestDetails } from '../../src/mpc/review/message.ts';
import {
  ASSOCIATED,
  addressOf,
  BUDGET,
  call,
  compile,
  filled,
  MEMO,
  pay,
  refusal,
  request,
  SELF,
  SYSTEM,
  TOKEN,
  TOKEN_2022,
  tokenAccount,
  u32,
  u64,
} from './solana-requests.ts';

const [SHOP, THIEF, MINT, OTHER_MINT, PROGRAM] = [
  filled(2),
  filled(3),
  filled(4),
  filled(5),
  filled(6),
];
const [OWN_TOKENS, SHOP_TOKENS] = [await tokenAccount(SELF, MINT), await tokenAccount(SHOP, MINT)];
const SOL = 1_000_000_000n;

const checked = (amount: bigint, to = SHOP_TOKENS, mint = MINT) =>
  call(TOKEN, [12, ...u64(amount), 6], [OWN_TOKENS, mint, to, SELF]);
const unchecked = (amount: bigint, from = OWN_TOKENS) =>
  call(TOKEN, [3, ...u64(amount)], [from, SHOP_TOKENS, SELF]);
const create = (program = TOKEN as typeof SELF) =>
  call(ASSOCIATED, [1], [SELF, SHOP_TOKENS, SHOP, MINT, SYSTEM, program]);
const createFor = (owner: typeof SELF) =>
  call(ASSOCIATED, [1], [SELF, filled(9), owner, MINT, SYSTEM, TOKEN]);
const price = (microLamports: bigint, ...extra: number[]) =>
  call(BUDGET, [3, ...u64(microLamports), ...extra]);
const advanceNonce = call(SYSTEM, u32(4), [filled(7), filled(8), SELF]);
const memo = call(MEMO, [...Buffer.from('order\n7')]);
const parse = (...args: Parameters<typeof compile>) => request(compile(...args)).parsed();

describe('an approver', () => {
  it.each(['legacy', 0] as const)('sees the recipient, amount and fee in version %s', (version) => {
    expect(parse([pay(SHOP, 500n * SOL)], { version })).toMatchObject({
      form: 'sol-tx',
      text: `Solana: 500 SOL to ${SHOP}, fee up to 0.000005 SOL`,
    });
  });

  it('sees every transfer, and the owner of a new token account', () => {
    const all = request(compile([advanceNonce, pay(SHOP, SOL), create(), checked(7n), memo]));
    expect(all.parsed().text).toBe(
      'Solana: 1 SOL in 1 transfer, 1 token transfer, fee up to 0.00267764 SOL',
    );
    expect(
      Object.fromEntries(requestDetails(all).map(({ name, values }) => [name, values])),
    ).toEqual({
      pays: [
        `1 SOL to ${SHOP}`,
        `7 units of token ${MINT} to ${SHOP}`,
        `the rent of a token account of ${SHOP}`,
      ],
      'maximum fee': ['0.00267764 SOL'],
      memos: ['"order 7"'],
      warning: ['it has a durable nonce, and does not expire'],
      account: [SELF],
    });
  });

  it('sees a long memo in full, and that a blockhash expires', () => {
    const text = `${'x'.repeat(900)} end`;
    const details = requestDetails(request(compile([call(MEMO, [...Buffer.from(text)])])));
    expect(Object.fromEntries(details.map(({ name, values }) => [name, values]))).toMatchObject({
      memos: [`"${text}"`],
      warning: [expect.stringMatching(/about a minute.*use a durable nonce/)],
    });
  });

  it('is not told the owner of an account in a lookup table', () => {
    const { fields } = parse([create(), checked(7n, THIEF)], { table: [SHOP_TOKENS, THIEF] });
    expect(fields.actions).toEqual([
      expect.stringMatching(/in a lookup table$/),
      `the rent of a token account of ${SHOP}`,
    ]);
  });

  it("sees neither another signer's transfers nor a sponsor's fee", () => {
    const { fields } = parse([pay(SHOP, SOL, THIEF), pay(SHOP, 2n), price(10n ** 9n)], {
      payer: THIEF,
    });
    expect(fields).toMatchObject({ value: '2', fee: '0' });
  });
});

describe('a rule', () => {
  const COINS = `sol-tx:to=${SHOP},value=1sol,fee=0.003sol`;
  const TOKENS = `sol-tx:value=0,fee=0.003sol,token=${MINT},token-to=${SHOP},token-amount=250e6`;
  const ANYONE = `${COINS},token=${MINT},token-to=any,token-amount=1`;
  const limit = call(BUDGET, [2, ...u32(1_000)]);

  it.each([
    ['a payment', COINS, [pay(SHOP, SOL)]],
    [
      'a nonce, a budget and a memo',
      COINS,
      [advanceNonce, limit, price(10n ** 9n), pay(SHOP, 1n), memo],
    ],
    ['tokens to a new account', TOKENS, [create(), checked(250_000_000n)]],
    ["the signer's own token account", COINS, [createFor(SELF)]],
    ["a stranger's rent under a total", `${ANYONE},total=1sol/24h`, [createFor(THIEF)]],
    ['tokens without a mint', TOKENS, [unchecked(1n)]],
    ['a listed token account', TOKENS.replace(SHOP, THIEF), [checked(1n, THIEF)]],
    ['a listed program', `sol-tx:value=0,fee=any,program=${PROGRAM}`, [call(PROGRAM, [], [SELF])]],
    ['any transaction as raw', 'raw', [call(PROGRAM, [], [SELF])]],
  ])('allows %s', (_, rule, instructions) => {
    expect(newRules([rule], 'ed25519')).toHaveLength(1);
    expect(refusal(rule, compile(instructions))).toBeUndefined();
  });

  it.each([
    ['a split payment', COINS, [pay(SHOP, SOL), pay(SHOP, 1n)], 'the value is 1.000000001 SOL'],
    ['a second recipient', COINS, [pay(SHOP, 1n), pay(THIEF, 1n)], 'does not allow recipient'],
    ['a priority fee', COINS, [price(10n ** 9n)], 'maximum fee is 0.200005 SOL'],
    ['a priority fee with extra bytes', COINS, [price(10n ** 9n, 0)], 'maximum fee'],
    ['rent for two accounts', COINS, [create(), create()], 'maximum fee'],
    ["a stranger's rent", COINS, [createFor(THIEF)], `does not allow recipient ${THIEF}`],
    ["a stranger's rent with tokens", TOKENS, [createFor(THIEF)], `token account ${THIEF}`],
    ["a stranger's rent without a total", ANYONE, [createFor(THIEF)], `recipient ${THIEF}`],
    ['tokens under a rule for coins', COINS, [checked(1n)], 'does not allow token'],
    ['coins under a rule for tokens', TOKENS, [checked(1n), pay(SHOP, 1n)], 'the value is'],
    ['split tokens', TOKENS, [checked(250_000_000n), unchecked(1n)], 'token amount is 250000001'],
    ['another mint', TOKENS, [checked(1n, SHOP_TOKENS, OTHER_MINT)], 'does not allow token'],
    ['an unknown source', TOKENS, [unchecked(1n, filled(9))], 'does not allow token unknown'],
    ['another token account', TOKENS, [checked(1n, THIEF)], 'does not allow token account'],
  ])('refuses %s', (_, rule, instructions, reason) => {
    expect(refusal(rule, compile(instructions))).toContain(reason);
  });

  it.each(
    Object.entries({
      'another program': call(PROGRAM, [], [SELF]),
      Assign: call(SYSTEM, [...u32(1), ...new Array(32).fill(6)], [SELF]),
      WithdrawNonceAccount: call(SYSTEM, [...u32(5), ...u64(SOL)], [filled(7), THIEF, SELF]),
      'a transfer with extra bytes': call(SYSTEM, [...u32(2), ...u64(1n), 0], [SELF, SHOP]),
      Approve: call(TOKEN, [4, ...u64(1n)], [OWN_TOKENS, THIEF, SELF]),
      SetAuthority: call(TOKEN, [6, 2, 1, ...new Array(32).fill(3)], [OWN_TOKENS, SELF]),
      CloseAccount: call(TOKEN, [9], [OWN_TOKENS, THIEF, SELF]),
      "a multisig's transfer": call(TOKEN, [3, ...u64(1n)], [filled(8), THIEF, filled(9), SELF]),
      RecoverNested: call(ASSOCIATED, [2], [SELF, THIEF, SHOP, MINT, SYSTEM, TOKEN]),
      'an account of another token program': create(PROGRAM),
    }),
  )('refuses %s unless it names the program', (_, instruction) => {
    const open = 'sol-tx:value=any,fee=any,token=any,token-to=any,token-amount=any';
    const message = compile([instruction]);
    expect(refusal(open, message)).toContain('other instructions of program');
    expect(refusal(`${open},program=${instruction.programAddress}`, message)).toBeUndefined();
  });

  it('is not satisfied by an account in a lookup table', () => {
    const coins = compile([pay(SHOP, 1n)], { table: [SHOP] });
    expect(refusal(COINS, coins)).toContain('an account in a lookup table');
    expect(refusal('sol-tx:value=1sol,fee=any', coins)).toBeUndefined();
    expect(refusal(TOKENS, compile([checked(1n)], { table: [SHOP_TOKENS] }))).toContain(
      'lookup table',
    );
  });

  it('refuses what holders cannot decode, and cannot be combined with raw', () => {
    const message = compile([pay(SHOP, 1n)]);
    for (const other of [Uint8Array.of(...message, 0), message.with(0, 0x81)])
      expect(refusal(COINS, other)).toContain('do not allow format raw');
    expect(() => newRules([COINS, 'raw'], 'ed25519')).toThrow('cannot allow both sol-tx and raw');
  });

  it('minds a resemblance to a JWT only if the key may sign JWTs', () => {
    const to = addressOf(
      Uint8Array.fromHex('ea854d9aee0c04fc12320d9d3237782ed4ff106578605a14724f7c6c407beaaa'),
    );
    const message = compile([pay(to, 1n)]);
    expect(request(message).parsed().fields.resembles).toEqual(['jws']);
    expect(refusal('sol-tx:fee=any', message)).toBeUndefined();
    expect(refusal('raw:path=m/0/*', message, [0, 7])).toBeUndefined();
    for (const rules of ['raw', 'sol-tx:fee=any jws'])
      expect(refusal(rules, message)).toContain('could accept the message as jws');
  });

  it.each([
    ['sol-tx:value=1sol', 'whole balance on fees'],
    ['sol-tx:value=1,fee=any', 'invalid limit'],
    [`sol-tx:to=${SHOP.slice(0, -3)},fee=any`, 'invalid limit'],
    [`${COINS},program=${SYSTEM}`, 'past its other limits'],
    [`sol-tx:fee=any,program=${PROGRAM}`, 'any amount of SOL'],
    [`${TOKENS},token=${OTHER_MINT}`, 'several tokens'],
    [TOKENS.replace('value=0,', ''), 'any amount of SOL'],
    [`sol-tx:value=0,fee=any,token=${MINT}`, 'does not limit its tokens'],
    ['sol-tx:fee=any,token-amount=1', 'allows no token'],
    [TOKENS.replace(MINT, 'any'), 'several tokens'],
  ])('%s is refused when it is added', (rule, reason) => {
    expect(() => newRules([rule], 'ed25519')).toThrow(reason);
  });
});

it('derives the same token accounts as @solana/kit', async () => {
  for (let n = 10; n < 20; n++) {
    const program = n % 2 === 0 ? TOKEN : TOKEN_2022;
    expect(associatedTokenAccount(filled(n), program, MINT)).toBe(
      await tokenAccount(filled(n), MINT, program),
    );
  }
});
