/** The format `btc-tx`: what holders read from a PSBT, and what the rules allow. */
import { address, payments } from 'bitcoinjs-lib';
import { describe, expect, it } from 'vitest';
import { sha256 } from '../../src/base/bytes.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { reviewRequest } from '../../src/client/approver/review.ts';
import { PSBT_HASH } from '../../src/formats/types.ts';
import { checkRules } from '../../src/mpc/changes/rule-checks.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { readSpend } from '../../src/mpc/policy/psbt-request.ts';
import { requestDetails } from '../../src/mpc/review/message.ts';
import { type Coin, KEY, own, psbtOf, reference, refusal, request } from './bitcoin-requests.ts';

const BTC = 100_000_000n;
const hash = new Uint8Array(20).fill(2);
const SHOP = payments.p2wpkh({ hash }).address!;
const shop = (value: bigint): Coin => ({ script: payments.p2wpkh({ hash }).output!, value });
const thief = (value: bigint): Coin => ({ script: payments.p2pkh({ hash }).output!, value });
const note = (value: bigint): Coin => ({ script: Uint8Array.of(0x6a, 1, 7), value });
const withFields = (coin: Coin, fields: object): Coin => ({
  ...coin,
  fields: { ...coin.fields, ...fields },
});

const TREE = new Uint8Array(32).fill(9);
const COIN = own([0, 7], 3n * BTC);
const REST = 2n * BTC - 1_000n;
const CHANGE = own([0, 8], REST);
const PAYMENT = psbtOf([COIN], [shop(BTC), CHANGE]);
const RULE = `btc-tx:to=${SHOP},value=1btc,fee=1000sat,path=m/0/*`;

describe('an input of a PSBT', () => {
  const shown = (psbt: Uint8Array) => request(reference(psbt).sighash(0), psbt, { path: [0, 7] });

  it('shows the recipient, amount, fee and change', () => {
    expect(shown(PAYMENT).parsed()).toMatchObject({
      form: 'btc-tx',
      text: `Bitcoin: 1 BTC to ${SHOP}, fee 0.00001 BTC`,
      fields: { to: [SHOP], value: '100000000', fee: '1000', txid: reference(PAYMENT).tx.getId() },
    });
    expect(requestDetails(shown(PAYMENT)).slice(0, 3)).toEqual([
      { name: 'pays', values: [`1 BTC to ${SHOP}`] },
      { name: 'fee', values: ['0.00001 BTC'] },
      { name: 'change', values: ['1.99999 BTC to m/0/8'] },
    ]);
  });

  it("shows a test network's addresses with a warning, and compares their scripts", () => {
    const psbt = psbtOf([COIN], [shop(BTC), CHANGE], 'regtest');
    const recipient = address.toBech32(hash, 0, 'bcrt');
    expect(shown(psbt).parsed().text).toContain(`also valid on mainnet): 1 BTC to ${recipient}`);
    expect(requestDetails(shown(psbt)).map(({ name }) => name)).toContain('warning');
    expect(refusal(RULE, psbt)).toBeUndefined();
    expect(refusal(RULE.replace(SHOP, recipient), PAYMENT)).toBeUndefined();
  });

  it("is decoded by the approver's client, unless the host sends another PSBT", async () => {
    const subject = { action: 'sign', messageHash: sha256(PAYMENT), hash: PSBT_HASH };
    const view = { key: { ...KEY, groupKey: KEY.groupKey.toHex() } };
    const review = (psbt: Uint8Array) => {
      const host = { unchecked: async () => ({ message: '', shown: psbt.toBase64() }) };
      return reviewRequest({ host, view, request: { subject } } as never);
    };
    expect((await review(PAYMENT)).what.text).toContain(`1 BTC to ${SHOP}`);
    await expect(review(psbtOf([COIN], [shop(1n)]))).rejects.toThrow('does not match');
  });

  const sighash = reference(PAYMENT).sighash(0);
  it.each([
    ['no PSBT', sighash, undefined, [0, 7]],
    ['another PSBT', reference(psbtOf([COIN], [thief(BTC)])).sighash(0), PAYMENT, [0, 7]],
    ['another path', sighash, PAYMENT, [0, 8]],
    ['a malformed PSBT', sighash, PAYMENT.subarray(0, -1), [0, 7]],
  ])('is a bare hash with %s', (_, message, psbt, path) => {
    const parsed = request(message, psbt, { path }).parsed();
    expect(whyNotAllowed(parseRules([RULE]), parsed, 0, undefined, { ...KEY, path })).toMatch(
      /do not allow format raw.*signPsbt/,
    );
  });

  it('is the only message that is signed with a Merkle root', () => {
    for (const psbt of [undefined, PAYMENT])
      expect(() => request(sighash, psbt, { path: [0, 7], merkleRoot: TREE })).toThrow('Merkle');
  });
});

describe('a rule', () => {
  it.each([
    ['a payment with change', [COIN], [shop(BTC), CHANGE]],
    ['a note without a value', [COIN], [shop(BTC), note(0n), CHANGE]],
    ['only change', [own([0, 1], 1_000n), own([0, 2], REST)], [CHANGE]],
    ['an input with a script tree', [own([0, 7], BTC, TREE)], [shop(BTC)]],
    [
      "another's input of any type",
      [own([0, 7], 1n), withFields(thief(1n), { sighashType: 2 })],
      [shop(2n)],
    ],
  ])('allows %s', (_, inputs, outputs) => {
    expect(refusal(RULE, psbtOf(inputs, outputs))).toBeUndefined();
    expect(refusal('raw:path=m/0/*', psbtOf(inputs, outputs))).toBeUndefined();
  });

  it.each([
    ['another recipient', [COIN], [thief(BTC), CHANGE], 'does not allow recipient 1'],
    ['a larger sum', [COIN], [shop(BTC), shop(1n), CHANGE], 'the value is 1.00000001 BTC'],
    ['a larger fee', [COIN], [shop(BTC - 1n), CHANGE], 'the fee is 0.00001001 BTC'],
    [
      'a fee from an undeclared input',
      [own([0, 1], BTC), { ...COIN, fields: {} }],
      [shop(BTC)],
      'the fee is 3 BTC',
    ],
    ['burning coins', [COIN], [note(BTC), CHANGE], 'a script without an address'],
    ['false change', [COIN], [shop(BTC), { ...CHANGE, ...thief(REST) }], 'recipient 1'],
    [
      'change with a script tree',
      [COIN],
      [shop(BTC), { ...CHANGE, script: own([0, 8], 0n, TREE).script }],
      'recipient bc1p',
    ],
    [
      'change at another path',
      [COIN],
      [shop(BTC), own([5, 8], REST)],
      'for its change, the rule does not allow path m/5/8',
    ],
    ['an input at another path', [own([0, 1], 1n), own([1, 1], 1n)], [shop(2n)], 'path m/1/1'],
  ])('refuses %s', (_, inputs, outputs, why) => {
    expect(refusal(RULE, psbtOf(inputs, outputs))).toContain(why);
  });

  it.each([
    [['btc-tx:value=1btc'], 'whole balance on fees'],
    [['btc-tx:value=1,fee=any'], 'invalid limit'],
    [['btc-tx:value=0.5sat,fee=any'], 'invalid limit'],
    [[`btc-tx:to=${SHOP.slice(0, -1)}q,fee=any`], 'invalid limit'],
    [[`btc-tx:to=${address.toBech32(hash, 0, 'ltc')},fee=any`], 'invalid limit'],
    [[`btc-tx:to=${address.toBase58Check(hash, 0x30)},fee=any`], 'invalid limit'],
    [[RULE, 'raw'], 'cannot allow both btc-tx and raw'],
  ])('cannot be %s', (rules, why) => {
    expect(() => checkRules(rules, 'secp256k1-tr')).toThrow(why);
  });

  it('needs a Taproot key', () => {
    expect(checkRules([RULE], 'secp256k1-tr')).toHaveLength(1);
    expect(() => checkRules([RULE], 'ed25519')).toThrow('do not support the btc-tx format');
    expect(() => readSpend({ ...KEY, suite: 'ed25519' }, PAYMENT)).toThrow('cannot sign a PSBT');
  });
});

describe('a PSBT', () => {
  const deep = (first: number) => {
    const [origin] = (COIN.fields as { tapBip32Derivation: object[] }).tapBip32Derivation;
    return withFields(COIN, {
      tapBip32Derivation: [{ ...origin, path: `m/${first}/0/0/0/0/0/0/0` }],
    });
  };
  const spliced = (at: number, removed: number, ...added: number[]) =>
    Uint8Array.from([...PAYMENT].toSpliced(at, removed, ...added));

  it.each([2, 3, 0x81, 0x82, 0x83, 0x80, 0x101])('cannot have the sighash type %i', (type) => {
    const psbt = psbtOf([withFields(COIN, { sighashType: type })], [shop(BTC)]);
    expect(() => readSpend(KEY, psbt)).toThrow('leaves outputs or input amounts open');
  });

  it.each([
    ['a trailing byte', spliced(PAYMENT.length, 0, 0), 'not canonical'],
    ['a long length', spliced(5, 1, 0xfd, 1, 0), 'malformed'],
    ['a repeated field', spliced(-1, 0, 1, 0xaa, 0, 1, 0xaa, 0), 'not canonical'],
    ['version 2', spliced(5, 0, 1, 0xfb, 4, 2, 0, 0, 0), 'only version 0'],
    ['an unknown network', psbtOf([COIN], [shop(BTC)], 'play money'), 'unknown network'],
    [
      'a coin that is spent twice',
      psbtOf([COIN, withFields(COIN, { index: 0 })], [shop(BTC)]),
      'a coin twice',
    ],
    ['a negative fee', psbtOf([COIN], [shop(4n * BTC)]), 'outputs exceed its inputs'],
    ['no input of the key', psbtOf([thief(BTC)], [shop(1n)]), 'none of its inputs'],
    [
      'an undeclared script tree',
      psbtOf([{ ...COIN, script: own([0, 7], 0n, TREE).script }], [shop(1n)]),
      'another script',
    ],
    ['too many bytes', new Uint8Array(LIMITS.psbtBytes + 1), 'exceeds the limit'],
    [
      'more paths for change than an audit row has',
      psbtOf(
        [COIN],
        Array.from({ length: 17 }, (_, i) => own([1, i], 1n)),
      ),
      '17 paths for change',
    ],
    [
      'too many keys to derive',
      psbtOf(
        Array.from({ length: 513 }, (_, i) => deep(i)),
        [shop(1n)],
      ),
      '4104 distinct steps',
    ],
    [
      'too many paths',
      psbtOf([COIN], Array(LIMITS.psbtPaths).fill({ ...CHANGE, value: 1n })),
      'exceeds the limit',
    ],
  ])('is refused with %s', (_, psbt, why) => {
    expect(() => readSpend(KEY, psbt)).toThrow(why);
  });
});
