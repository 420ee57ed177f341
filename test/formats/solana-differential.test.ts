/**
 * Compares the decoder of Solana transactions with `@solana/kit`, and with what LiteSVM executes.
 * `SOLANA_RUNS` sets the number of transactions, each of which is also mutated.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import * as kit from '@solana/kit';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { decodeMessage, LOOKED_UP } from '../../src/formats/solana/message.ts';
import { textsOf } from '../../src/mpc/policy/formats/limit.ts';
import { lacksRuntimes, TOOLS } from '../support/runtimes.ts';
import {
  ASSOCIATED,
  addressOf,
  BUDGET,
  call,
  compile,
  filled,
  groupKey,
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

const numRuns = Number(process.env.SOLANA_RUNS ?? 5_000);
const seed = 1;

const address = fc.uint8Array({ minLength: 32, maxLength: 32, min: 1 }).map(addressOf);
const lamports = fc.bigInt(10n ** 6n, 10n ** 12n);

/** A mint of each token program, with the associated token accounts of the signer and of some recipients. */
const TOKENS = await Promise.all(
  [TOKEN, TOKEN_2022].map(async (program, i) => {
    const mint = filled(4 + i);
    const holder = async (owner: kit.Address) => ({
      owner,
      account: await tokenAccount(owner, mint, program),
    });
    const recipients = await Promise.all([10, 11, 12, 13].map(filled).map(holder));
    return { program, mint, own: await holder(SELF), recipients };
  }),
);
type Token = (typeof TOKENS)[number];
const DECIMALS = 6;

const tokenTransfer = fc.constantFrom(...TOKENS).chain((token) =>
  fc.record({
    token: fc.constant(token),
    to: fc.constantFrom(...token.recipients),
    amount: fc.bigInt(0n, 2n ** 60n),
    isChecked: fc.boolean(),
    /** The data of an instruction that first creates the recipient's account. */
    creation: fc.option(fc.constantFrom([], [0], [1]), { freq: 2 }),
  }),
);

const createAccount = ({ mint, program }: Token, { account, owner }: Token['own'], data = [1]) =>
  call(ASSOCIATED, data, [SELF, account, owner, mint, SYSTEM, program]);

const payment = fc.record({
  transfers: fc.array(fc.tuple(address, lamports), { maxLength: 4 }),
  tokenTransfers: fc.array(tokenTransfer, { maxLength: 3 }),
  limit: fc.option(fc.integer({ min: 100_000, max: 2_000_000 })),
  price: fc.option(fc.bigInt(0n, 10n ** 10n)),
  memo: fc.option(fc.string({ maxLength: 150, size: 'max' })),
  version: fc.constantFrom('legacy' as const, 0 as const),
});
type Payment = typeof payment extends fc.Arbitrary<infer T> ? T : never;

const instructionsOf = ({ transfers, tokenTransfers, limit, price, memo }: Payment) => [
  ...(limit === null ? [] : [call(BUDGET, [2, ...u32(limit)])]),
  ...(price === null ? [] : [call(BUDGET, [3, ...u64(price)])]),
  ...transfers.map(([to, amount]) => pay(to, amount)),
  ...tokenTransfers.flatMap(({ token, to, amount, isChecked, creation }) => [
    ...(creation === null ? [] : [createAccount(token, to, [...creation])]),
    isChecked
      ? call(
          token.program,
          [12, ...u64(amount), DECIMALS],
          [token.own.account, token.mint, to.account, SELF],
        )
      : call(token.program, [3, ...u64(amount)], [token.own.account, to.account, SELF]),
  ]),
  ...(memo === null ? [] : [call(MEMO, [...Buffer.from(memo)])]),
];

/** Replaces, inserts or removes a byte. Small values are the likeliest to be valid. */
const mutation = fc.record({
  at: fc.nat(),
  removed: fc.nat(1),
  added: fc.array(fc.oneof(fc.nat(12), fc.nat(255)), { maxLength: 1 }),
});
const mutate = (bytes: Uint8Array, edits: { at: number; removed: number; added: number[] }[]) =>
  Uint8Array.from(
    edits.reduce(
      (all, { at, removed, added }) => all.toSpliced(at % all.length, removed, ...added),
      [...bytes],
    ),
  );
const mutations = fc.array(mutation, { minLength: 1, maxLength: 2 });

it('allows every ordinary payment, and reads what it accepts as @solana/kit does', async () => {
  const codec = kit.getCompiledTransactionMessageCodec();
  let accepted = 0;
  const check = (
    one: Payment,
    blockhash: string,
    isLookedUp: boolean,
    edits: Parameters<typeof mutate>[1],
  ) => {
    const recipients = one.transfers.map(([to]) => to);
    const table = isLookedUp && one.version === 0 ? recipients : undefined;
    const message = compile(instructionsOf(one), {
      version: one.version,
      blockhash,
      ...(table && { table }),
    });
    const total = one.transfers.reduce((sum, [, amount]) => sum + amount, 0n);
    const to = table ? '' : recipients.map((each) => `,to=${each}`).join('');
    const tokenTotal = one.tokenTransfers.reduce((sum, { amount }) => sum + amount, 0n);
    const tokens = one.tokenTransfers
      .map(({ token, to }) => `,token=${token.mint},token-to=${to.owner}`)
      .join('');
    const tokenLimits = tokens && `${tokens},token-amount=${tokenTotal}`;
    const rule = `sol-tx:value=${total}lamports,fee=15sol${to}${tokenLimits}`;
    expect(refusal(rule, message)).toBeUndefined();
    expect(request(message).parsed().fields).toMatchObject({
      value: String(total),
      tokenAmount: String(tokenTotal),
    });

    const mutated = mutate(message, edits);
    const ours = decodeMessage(mutated);
    if (ours === undefined) return;
    accepted++;
    const theirs = codec.decode(mutated) as kit.LegacyCompiledTransactionMessage & {
      lifetimeToken: string;
    };
    const at = (index: number) => theirs.staticAccounts[index] ?? LOOKED_UP;
    expect(Uint8Array.from(codec.encode(theirs))).toEqual(mutated);
    expect(ours).toEqual({
      signers: theirs.staticAccounts.slice(0, theirs.header.numSignerAccounts),
      blockhash: theirs.lifetimeToken,
      instructions: theirs.instructions.map(
        ({ programAddressIndex, accountIndices = [], data = [] }) => ({
          program: at(programAddressIndex),
          accounts: accountIndices.map(at),
          data: Uint8Array.from(data),
        }),
      ),
    });
  };
  await fc.assert(fc.property(payment, address, fc.boolean(), mutations, check), { numRuns, seed });
  expect(accepted).toBeGreaterThan(numRuns / 10);
}, 3_600_000);

/** A chain that checks no signatures, and on which the account has SOL and tokens. */
function startChain() {
  const { LiteSVM, TransactionMetadata } = createRequire(join(TOOLS, 'index.js'))('litesvm');
  const svm = new LiteSVM()
    .withSigverify(false)
    .withBlockhashCheck(false)
    .withTransactionHistory(0n);
  svm.airdrop(SELF, 10n ** 9n);
  const send = (messageBytes: Uint8Array): boolean => {
    const { signers } = decodeMessage(messageBytes)!;
    const signatures = Object.fromEntries(signers.map((signer) => [signer, new Uint8Array(64)]));
    return svm.sendTransaction({ messageBytes, signatures }) instanceof TransactionMetadata;
  };
  for (const token of TOKENS) {
    const { program, mint, own, recipients } = token;
    const empty = { data: new Uint8Array(82), space: 82n, programAddress: program };
    svm.setAccount({ ...svm.getAccount(SELF), ...empty, address: mint });
    const setUp = [
      call(program, [20, DECIMALS, ...groupKey, 0], [mint]),
      // The other recipients have no account yet.
      ...[own, ...recipients.slice(0, 2)].map((holder) => createAccount(token, holder)),
      call(program, [7, ...u64(2n ** 63n)], [mint, own.account, SELF]),
    ];
    expect(send(compile(setUp))).toBe(true);
  }
  const none = { ...svm.getAccount(SELF), lamports: 0n };
  const initial = [
    { ...none, lamports: 10n ** 15n },
    ...TOKENS.flatMap(({ own, recipients }) => [own, ...recipients]).map(({ account }) =>
      svm.getAccount(account).exists ? svm.getAccount(account) : { ...none, address: account },
    ),
  ];
  const reset = (): void => {
    for (const account of initial) svm.setAccount(account);
  };
  /** Splits a token account into its balance and the rest, which names its owner and its delegate. */
  const tokensOf = (account: string) => {
    const data = Buffer.from(svm.getAccount(account).data ?? []);
    const amount = data.length === 0 ? 0n : data.readBigUInt64LE(64);
    return { amount, rest: [...data].toSpliced(64, 8).join() };
  };
  const balanceOf = (account: string): bigint => svm.getBalance(account) ?? 0n;
  return { send, reset, tokensOf, balanceOf };
}

const sumOf = (accounts: readonly string[], amountOf: (account: string) => bigint): bigint =>
  [...new Set(accounts)].reduce((sum, account) => sum + amountOf(account), 0n);

it.skipIf(lacksRuntimes())(
  'displays what LiteSVM takes from the account',
  async () => {
    const { send, reset, tokensOf, balanceOf } = startChain();
    const ownTokens: readonly string[] = TOKENS.map(({ own }) => own.account);
    const executed = { payments: 0, tokenTransfers: 0, creations: 0 };
    const check = (one: Payment, edits: Parameters<typeof mutate>[1]) => {
      const ordinary = compile(instructionsOf(one), { version: one.version });
      for (const messageBytes of [ordinary, mutate(ordinary, edits)]) {
        const { form, fields } = request(messageBytes).parsed();
        if (form !== 'sol-tx' || textsOf(fields.programs).length > 0) continue;
        const recipients = textsOf(fields.to).filter((to) => to !== SELF && to !== LOOKED_UP);
        const destinations = textsOf(fields.tokenDestinations);
        const known = destinations.filter((to) => to !== LOOKED_UP);
        const look = () => ({
          own: balanceOf(SELF),
          received: sumOf(recipients, balanceOf),
          ownTokens: sumOf(ownTokens, (account) => tokensOf(account).amount),
          receivedTokens: sumOf(known, (account) => tokensOf(account).amount),
          authorities: ownTokens.map((account) => tokensOf(account).rest),
        });
        reset();
        const before = look();
        const hasSucceeded = send(messageBytes);
        const after = look();
        const shown = (name: string): bigint => BigInt(String(fields[name]));
        const moved = after.received - before.received;
        const spentTokens = before.ownTokens - after.ownTokens;
        expect(before.own - after.own - moved).toBeLessThanOrEqual(shown('fee'));
        expect(spentTokens).toBeLessThanOrEqual(shown('tokenAmount'));
        expect(after.authorities).toEqual(before.authorities);
        // A mutation can pay the account itself, or let another signer pay the same recipient.
        const isToSelf = [...textsOf(fields.to), ...destinations].some(
          (to) => to === SELF || ownTokens.includes(to),
        );
        if (!hasSucceeded || isToSelf || decodeMessage(messageBytes)!.signers.length > 1) continue;
        expect(moved).toBe(shown('value'));
        expect(spentTokens).toBe(shown('tokenAmount'));
        expect(after.receivedTokens - before.receivedTokens).toBe(spentTokens);
        executed.payments += Number(moved > 0n);
        executed.tokenTransfers += Number(spentTokens > 0n);
        executed.creations += Number(one.tokenTransfers.some(({ creation }) => creation !== null));
      }
    };
    await fc.assert(fc.property(payment, mutations, check), { numRuns: numRuns / 5, seed });
    for (const count of Object.values(executed)) expect(count).toBeGreaterThan(numRuns / 100);
  },
  3_600_000,
);
