/**
 * ECDSA keys as their users see them, on real daemons. Other implementations check the signatures:
 * OpenSSL, an EVM and a Bitcoin script interpreter. The fourth daemon ignores signing rules.
 */

import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { createTxFromRLP } from '@ethereumjs/tx';
import { createAccount, createAddressFromString } from '@ethereumjs/util';
import { createVM, runTx } from '@ethereumjs/vm';
import { HDKey } from '@scure/bip32';
import * as btc from '@scure/btc-signer';
import * as viem from 'viem';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId } from '../../src/base/brands.ts';
import { sha256, toHex } from '../../src/base/bytes.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import type { KeyView, SignResponse } from '../../src/mpc/api/responses.ts';
import { openResult } from '../../src/mpc/protocols/sign/machine/result.ts';
import { members, typedMessage } from '../formats/ethereum-requests.ts';
import { withApprovals } from '../support/approvals.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, projectRoot, run, type TestNode, until } from '../support/cluster.ts';
import { agree, type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { loseShare } from '../support/lost-share.ts';
import { steps } from '../support/pages.ts';
import { addPatchedDaemon, patchedLaunchOptions } from '../support/patched-daemon.ts';
import { type TestUser, Users } from '../support/users.ts';

const RECIPIENT = viem.getAddress(`0x${'ab'.repeat(20)}`);
const CONTRACT = viem.getAddress(`0x${'ef'.repeat(20)}`);
const STRANGER = viem.getAddress(`0x${'cd'.repeat(20)}`);
const tokenCall = (to: viem.Hex, amount: bigint): viem.Hex =>
  viem.encodeFunctionData({ abi: viem.erc20Abi, functionName: 'transfer', args: [to, amount] });
const payment = (change: object = {}): viem.Hex =>
  viem.serializeTransaction({
    ...{ chainId: 1, to: RECIPIENT, value: viem.parseEther('0.5'), gas: 21_000n },
    ...{ maxFeePerGas: 100n, ...change },
  });
const tokenPayment = (data: string): viem.Hex => payment({ to: CONTRACT, value: 0n, data });
const suite = 'ecdsa-secp256k1';
let cluster: Cluster;
let a: TestNode;
let b: TestNode;
let c: TestNode;
let modified: TestNode;
let users: Users;

const ids = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId);
const hasStatus = (nodes: readonly TestNode[], name: string, epoch: number, status = 'active') =>
  Promise.all(
    nodes.map((node) =>
      until(`${name} is ${status} on ${node.name}`, async () => {
        const key = await node.get<KeyView>(`/v1/keys/${name}`);
        return key.status === status && key.epoch === epoch;
      }),
    ),
  );

/** Creates a key without a guard, so that the hosts' owners can use it. */
async function create(name: string, options: object = {}, holders = [a, b, c]): Promise<KeyView> {
  const participants = ids(holders);
  const request = { name, suite, threshold: 2, parties: holders.length, participants, ...options };
  const key = await a.post<KeyView>('/v1/keys', { ...request, guard: null });
  await hasStatus(holders, name, 0);
  return key;
}

const sign = (node: TestNode, key: string, message: viem.Hex, options: object = {}) =>
  node.post<SignResponse>('/v1/sign', {
    key,
    message: message.slice(2),
    encoding: 'hex',
    ...options,
  });
const exported = async (key: string, query: string): Promise<string> =>
  (await a.get<{ text: string }>(`/v1/keys/${key}/export?${query}`)).text.trim();

/** Runs a program that imports the client library and viem. */
async function runProgram(
  source: string,
  env = a.env,
  args: readonly string[] = [],
): Promise<string> {
  writeFileSync(join(a.home, 'program.js'), source);
  const ran = await run(process.execPath, ['program.js', ...args], { env, cwd: a.home });
  expect(ran.code, ran.stderr).toBe(0);
  return ran.stdout.trim();
}

/** Signs a payment from the key `treasury` as a user, with viem. */
const pay = (user: TestUser, ...args: [to: string, nonce: string, ether: string]) =>
  runProgram(
    `import { connect, fromSettings } from 'bzzz/client';
    import { viemAccount } from 'bzzz/client/viem';
    import { parseEther, parseGwei } from 'viem';
    const [to, nonce, ether] = process.argv.slice(2);
    const bzzz = connect(await fromSettings());
    const account = await viemAccount(bzzz, 'treasury', { path: 'm/0/7' });
    console.log(await account.signTransaction({
      chainId: 1, nonce: Number(nonce), to, value: parseEther(ether),
      gas: 21_000n, maxFeePerGas: parseGwei('100'),
    }));
    await bzzz.close();`,
    user.env,
    args,
  );

/** Approves the next payment as the user alice, and returns the review that she saw. */
async function approvePayment(): Promise<string> {
  const alice = users.get('alice');
  const review = await until('the request is listed', async () => {
    const text = await type(b, alice.shell('bzzz session ls'));
    return text.includes('pending approval: ') && text;
  });
  await type(b, alice.shell(/^pending approval: (.*)$/m.exec(review)?.[1] ?? 'false'));
  return review;
}

beforeAll(async () => {
  const launch = await patchedLaunchOptions();
  const listening = { prefix: ['env', `BZZZ_HTTP_LISTEN=127.0.0.1:${await freePort()}`] };
  cluster = await Cluster.start(3, {}, (i) => (i === 0 ? listening : i === 3 ? launch : undefined));
  [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  mkdirSync(join(a.home, 'node_modules'));
  symlinkSync(projectRoot, join(a.home, 'node_modules/bzzz'));
  symlinkSync(join(projectRoot, 'node_modules/viem'), join(a.home, 'node_modules/viem'));
  writeFileSync(join(a.home, 'package.json'), '{ "type": "module" }');
  await create('wallet');
  await create('web', { suite: 'ecdsa-p256' });
});
afterAll(() => cluster?.stop());

it.each(['wallet --path m/0/7', 'web'])(
  'openssl and `verify` accept a signature by %s',
  async (key) => {
    const printed = await type(
      a,
      `echo hello > file
    bzzz sign ${key} --file file --format der --out file.sig
    bzzz key export ${key} --format pem > key.pem
    openssl dgst -sha256 -verify key.pem -signature file.sig file
    bzzz verify ${key} --file file --signature-file file.sig
    bzzz verify --key key.pem --file file --signature-file file.sig
    bzzz verify ${key} --file file --signature-file file.sig --hash keccak256 || echo "exit $?"`,
    );
    expect(printed).toMatch(/Verified OK\nvalid: .*\nvalid: .*\nNOT valid.*--hash.*\nexit 1\n/);
  },
);

it('a bare digest is signed as it is', async () => {
  const digest = viem.keccak256('0x01');
  const done = await a.json<SignResponse>(['sign', 'wallet', '--hex', digest, '--hash', 'none']);
  expect(await viem.recoverAddress({ hash: digest, signature: `0x${done.signature}` })).toBe(
    await exported('wallet', 'format=ethereum'),
  );
});

it('invalid options are rejected with their cause', async () => {
  await create('plain', { suite: 'ed25519' });
  for (const [key, options, problem] of [
    ['wallet', { hash: 'none' }, 'expected 32 bytes, got 1'],
    ['wallet', { path: "m/44'/60'" }, 'hardened'],
    ['web', { path: 'm/0' }, 'do not support derivation'],
    ['plain', { hash: 'sha256' }, 'cannot choose a hash'],
  ] as const)
    await expect(sign(a, key, '0x01', options)).rejects.toThrow(problem);
  const der = await a.cli(['sign', 'plain', '--message', 'x', '--format', 'der']);
  expect(der.stderr).toContain('requires an ECDSA key');
});

it('a request is audited with its hash and path', async () => {
  await create('asked', {}, [a, b]);
  await sign(a, 'asked', payment(), { hash: 'keccak256', path: 'm/0/7' });
  for (const [node, action] of [
    [a, 'key.sign'],
    [b, 'key.signed'],
  ] as const) {
    await until(`${action} is audited with its hash and path`, async () => {
      const { stdout } = await node.cli(['audit', '--key', 'asked', '--action', action, '--json']);
      return stdout.includes('"keccak256"') && stdout.includes('"m/0/7"');
    });
  }
});

it('an EVM executes a payment from a key that always needs approval', async () => {
  users = await Users.init(cluster);
  const created = await type(
    a,
    users.admin.shell(`bzzz key create treasury --suite ${suite} --threshold 2 --parties 3 --approvals 1 \\
      --allow eth-tx:chain=1,to=${RECIPIENT},value=0.5ether,fee=0.01ether,path=m/0/7
    bzzz key export treasury --format ethereum --path m/0/7`),
  );
  const from = createAddressFromString(/^0x\w{40}$/m.exec(created)?.[0] ?? '');
  await hasStatus([a, b, c], 'treasury', 0);
  await users.add('alice', '--may', 'approve:treasury');
  const payer = await users.add('payments', '--may', 'sign:treasury');
  const [raw, review] = await Promise.all([pay(payer, RECIPIENT, '0', '0.25'), approvePayment()]);
  expect(review).toMatch(new RegExp(`to +${RECIPIENT}\\n +value +0.25 ether\\n[^]*path +m/0/7`));
  const tx = createTxFromRLP(viem.toBytes(raw));
  const vm = await createVM();
  await vm.stateManager.putAccount(from, createAccount({ balance: viem.parseEther('1') }));
  await runTx(vm, { tx, skipHardForkValidation: true });
  const paid = await vm.stateManager.getAccount(createAddressFromString(RECIPIENT));
  expect(paid?.balance).toBe(viem.parseEther('0.25'));
});

it('the wallet example finds the nonce of a stolen login, cancels it and moves the funds', async () => {
  const from = createAddressFromString(await exported('treasury', 'format=ethereum&path=m/0/7'));
  const unsigned = payment({ nonce: 1 });
  const sign = `sign treasury -q --hash keccak256 --path m/0/7 --hex ${unsigned}`;
  const stealing = type(a, users.get('payments').shell(`bzzz --endpoint ${a.name} ${sign}`));
  await approvePayment();
  const signature = viem.parseSignature(`0x${/^\w{130}$/m.exec(await stealing)?.[0]}`);
  const stolen = viem.serializeTransaction(viem.parseTransaction(unsigned), signature);

  await type(a, users.admin.shell('bzzz user remove payments'));
  const key = { 'wallet-ethereum': 'treasury' };
  const logs = await Promise.all([a, b, c].map((node) => type(node, steps('shop:nonces', key))));
  const listed = logs.join('\n');
  const entry = listed.split('\n').find((line) => line.includes('nonce=1'));
  for (const detail of [
    'chain=1',
    'path=m/0/7',
    `account=${viem.getAddress(`${from}`)}`,
    `to=${RECIPIENT}`,
  ])
    expect(entry).toContain(detail);

  const NEW_ADDRESS = await exported('wallet', 'format=ethereum&path=m/0/7');
  const [changed] = await Promise.all([
    type(a, steps('shop:redirect', { ...key, 11155111: '1', NEW_ADDRESS, CONTRACT })),
    agree(b),
  ]);
  expect(changed).not.toContain('warning: rule');
  const payer = await users.add('ada', '--may', 'sign:treasury');
  const moving = pay(payer, NEW_ADDRESS, '1', '0.9979');
  await approvePayment();

  const vm = await createVM();
  const balance = viem.parseEther('1');
  await vm.stateManager.putAccount(from, createAccount({ balance, nonce: 1n }));
  const execute = (raw: string) =>
    runTx(vm, { tx: createTxFromRLP(viem.toBytes(raw)), skipHardForkValidation: true });
  await execute(await moving);
  const moved = await vm.stateManager.getAccount(createAddressFromString(NEW_ADDRESS));
  expect(moved?.balance).toBe(viem.parseEther('0.9979'));
  await vm.stateManager.putAccount(from, createAccount({ balance, nonce: 2n }));
  await expect(execute(stolen)).rejects.toThrow('nonce');
  expect(await type(a, 'bzzz key retire treasury --dry-run')).toContain('nothing was changed');
});

it('pasted hex is signed as a transaction, and a near miss names its option', async () => {
  const rule = steps('ethereum:tokens', { CONTRACT, RECIPIENT });
  const created = await type(
    a,
    `bzzz key create payroll --no-guard --suite ${suite} --threshold 2 --parties 3 --allow ${rule}`,
  );
  expect(created).not.toContain('warning: rule');
  await hasStatus([a, b, c], 'payroll', 0);
  const tx = tokenPayment(tokenCall(RECIPIENT, 250_000_000n));
  const file = join(a.home, 'tx.hex');
  writeFileSync(file, `\ufeff${tx}\r\n`, 'utf16le');
  const signHex = 'bzzz sign payroll --hash keccak256 --path m/0/7 --hex - < tx.hex';
  expect(await type(a, signHex)).toContain(viem.keccak256(tx).slice(2));

  const asText = ['--hash', 'keccak256', '--file', file];
  for (const [args, code, advice] of [
    [['payroll', '--path', 'm/0/7', ...asText], 2, 'with --hex'],
    [['payroll', '--hex', `${tx} \r`], 2, 'use --hash keccak256'],
    [['payroll', '--hex', tx, '--verbatim'], 7, 'use --hash keccak256'],
    [['wallet', ...asText], 2, 'with --hex'],
    [['wallet', '--hex', tx, '--verbatim'], 0, ''],
  ] as const) {
    expect(await a.cli(['sign', ...args])).toMatchObject({
      code,
      stderr: expect.stringContaining(advice),
    });
  }
});

const ANY_TYPED = 'eth-typed:chain=any,token-to=any,token-amount=any';

it('the viem account signs legacy transactions, messages and typed data under rules', async () => {
  await create('dapp', {
    allow: ['eth-tx:chain=1,fee=any,path=m/1', 'eth-message:path=m/1', `${ANY_TYPED},path=m/1`],
  });
  const printed = await runProgram(`
    import { connect } from 'bzzz/client';
    import * as viem from 'viem';
    import { viemAccount } from 'bzzz/client/viem';
    const bzzz = connect();
    const account = await viemAccount(bzzz, 'dapp', { path: 'm/1' });
    const member = (type, name) => ({ type, name });
    const types = {
      'Dex:Order': [member('uint256', 'amount'), member('Item[][1]', 'items')],
      Item: [member('uint64', 'time'), member('bytes', 'note')],
    };
    const items = [[{ time: 2 ** 60, note: Uint8Array.of(1), unsigned: 0.5 }]];
    const message = { amount: 2n ** 70n, items, itemCount: 1 };
    const typed = { domain: { name: 'Dex', chainId: 1 }, types, primaryType: 'Dex:Order', message };
    const noChain = { ...typed, types: { ...types, EIP712Domain: [member('string', 'name')] } };
    const text = { message: 'hello' };
    const legacy = { chainId: 1, to: account.address, gas: 21000n, gasPrice: 1n };
    console.log(await viem.recoverTransactionAddress({ serializedTransaction: await account.signTransaction(legacy) }));
    console.log(await viem.recoverMessageAddress({ ...text, signature: await account.signMessage(text) }));
    for (const data of [typed, noChain, { ...typed, primaryType: 'EIP712Domain' }])
      console.log(await viem.recoverTypedDataAddress({ ...data, signature: await account.signTypedData(data) }));
    await bzzz.close();`);
  const address = await exported('dapp', 'format=ethereum&path=m/1');
  expect(printed.split('\n')).toEqual(Array(5).fill(address));
});

it('a Bitcoin script interpreter accepts a P2WPKH spend from a key derived from the xpub', async () => {
  // The library has no type declarations.
  const bitcore = createRequire(import.meta.url)('bitcore-lib');
  const xpub = HDKey.fromExtendedKey(await exported('wallet', 'format=xpub'));
  const publicKey = xpub.derive('m/1/3').publicKey ?? new Uint8Array();
  const { script } = btc.p2wpkh(publicKey);
  const spend = new btc.Transaction();
  spend.addInput({ txid: randomBytes(32), index: 0, witnessUtxo: { script, amount: 10_000n } });
  spend.addOutput({ script, amount: 9_000n });
  // The signature preimage of BIP 143, for one input and one output.
  const unsigned = Buffer.from(spend.unsignedTx);
  const [outpoint, sequence] = [unsigned.subarray(5, 41), unsigned.subarray(42, 46)];
  const twice = (bytes: Uint8Array) => sha256(sha256(bytes));
  const amount = Buffer.alloc(8);
  amount.writeBigUInt64LE(10_000n);
  const preimage = Buffer.concat([
    ...[unsigned.subarray(0, 4), twice(outpoint), twice(sequence), outpoint],
    ...[Buffer.of(25), btc.p2pkh(publicKey).script, amount, sequence],
    ...[twice(unsigned.subarray(47, -4)), unsigned.subarray(-4), Buffer.of(1, 0, 0, 0)],
  ]);
  writeFileSync(join(a.home, 'preimage'), preimage);
  const first = toHex(sha256(preimage));
  const { signature } = await a.json<SignResponse>([
    ...['sign', 'wallet', '--hex', first, '--shown', join(a.home, 'preimage')],
    ...['--path', 'm/1/3', '--format', 'der'],
  ]);
  spend.updateInput(0, { partialSig: [[publicKey, Buffer.from(`${signature}01`, 'hex')]] });
  spend.finalize();
  const { Interpreter } = bitcore.Script;
  const flags = ['P2SH', 'WITNESS', 'DERSIG', 'LOW_S', 'STRICTENC'].reduce(
    (all, name) => all | Interpreter[`SCRIPT_VERIFY_${name}`],
    0,
  );
  const tx = new bitcore.Transaction(spend.hex);
  const output = new bitcore.Script(Buffer.from(script));
  const witness = tx.inputs[0].getWitnesses();
  const spends = (satoshis: number): boolean =>
    new Interpreter().verify(new bitcore.Script(), output, tx, 0, flags, witness, satoshis);
  expect([spends(10_000), spends(10_001)]).toEqual([true, false]);
});

it('S6: an equal request gets the same result on another host and at its address', async () => {
  const options = { hash: 'keccak256', path: 'm/5' };
  const first = await sign(a, 'wallet', '0x0102', options);
  const { signature, publicKey, address } = first;
  expect(first).toMatchObject({ ...options, digest: viem.keccak256('0x0102').slice(2) });
  expect(await sign(c, 'wallet', '0x0102', options)).toMatchObject({
    signature,
    publicKey,
    address,
  });
  const { clusterId } = await b.get<{ clusterId: ClusterId }>('/v1/status');
  const query = new URLSearchParams({ address: address ?? '' });
  const { bytes } = await until('the result is published', () =>
    b.get<{ bytes: string }>(`/v1/records/get?${query}`),
  );
  const { record } = openResult(Buffer.from(bytes, 'hex'), clusterId);
  expect([toHex(record.signature), record.ecdsa]).toEqual([
    signature,
    { hash: 'keccak256', path: [5] },
  ]);
  for (const change of [{ hash: 'sha256' }, { path: 'm/6' }]) {
    const other = await sign(c, 'wallet', '0x0102', { ...options, ...change });
    expect([other.cached, other.address === address]).toEqual([false, false]);
  }
});

describe('with a fourth host that ignores signing rules', () => {
  beforeAll(async () => {
    modified = await addPatchedDaemon(cluster, 'faulty/unchecked-requester.ts');
    const allow = [
      `eth-tx:chain=1,to=${RECIPIENT},value=0.5ether,fee=0.01ether`,
      'eth-typed:chain=1,token-to=any,token-amount=any',
    ];
    const tokens = `eth-tx:chain=1,fee=any,to=${CONTRACT},call=0xa9059cbb,token-to=${RECIPIENT},token-amount=100`;
    // That host has a share, so a single honest holder that agreed would complete the signature.
    await create('limited', { allow }, [a, b, c, modified]);
    await create('tokens', { allow: [tokens] }, [a, b, c, modified]);
  });

  const hash = 'keccak256';

  /** @param code the error of an honest host, which checks a request before it asks the holders. */
  async function expectRefusal(
    key: string,
    message: viem.Hex,
    options: object,
    why: string,
    code = 'REFUSED_BY_POLICY',
  ): Promise<void> {
    const reason = expect.stringContaining(why);
    await expect(sign(a, key, message, options)).rejects.toMatchObject({ code, message: reason });
    const error = await sign(modified, key, message, options).catch((one: BzzzError) => one);
    const refusals = ids([a, b, c]).map((peerId) => expect.objectContaining({ peerId, reason }));
    expect(error).toMatchObject({
      code: 'REFUSED_BY_POLICY',
      details: { refused: expect.arrayContaining(refusals) },
    });
  }

  it('the allowed payment is signed', async () => {
    expect((await sign(modified, 'limited', payment(), { hash })).signers).toHaveLength(2);
  });

  it.each([
    ['another recipient', payment({ to: STRANGER }), hash, 'allow recipient'],
    ['a larger amount', payment({ value: viem.parseEther('0.5') + 1n }), hash, 'the value is'],
    ['call data', payment({ data: '0xa9059cbb' }), hash, 'allow call data'],
    ['another chain', payment({ chainId: 10 }), hash, 'allow chain 10'],
    ['a high fee', payment({ maxFeePerGas: 10n ** 15n }), hash, 'the maximum fee is'],
    ['a bare digest', viem.keccak256(payment({ nonce: 1 })), 'none', 'never signs a bare digest'],
  ])('every honest holder refuses %s', (_, message, hash, why) =>
    expectRefusal('limited', message, { hash }, why),
  );

  it.each([
    ['another recipient', tokenCall(STRANGER, 1n), 'token recipient'],
    ['a larger amount and an extra byte', `${tokenCall(RECIPIENT, 101n)}00`, 'amount is 101'],
    ['short call data', tokenCall(RECIPIENT, 0n).slice(0, -2), 'call is malformed'],
  ])('every honest holder refuses a token transfer with %s', (_, data, why) =>
    expectRefusal('tokens', tokenPayment(data), { hash }, why),
  );

  const note = {
    domain: { chainId: 1 },
    types: { Note: members('uint8 n') },
    primaryType: 'Note',
    message: { n: 1 },
  };
  const json = JSON.stringify(note);

  it.each([
    [
      'a malformed transaction',
      viem.concat([payment(), '0x00']),
      '',
      'BAD_REQUEST',
      'unexpected bytes',
    ],
    [
      'typed data that is not JSON',
      typedMessage(note),
      json.slice(1),
      'BAD_REQUEST',
      'line 1, column 9',
    ],
    [
      'other typed data',
      typedMessage(note),
      json.replace('"n":1', '"n":2'),
      'REFUSED_BY_POLICY',
      'does not match',
    ],
    [
      'an unsigned member',
      typedMessage(note),
      json.replace('"n":1', '"n":1,"m":1'),
      'REFUSED_BY_POLICY',
      'not in its type',
    ],
  ])('every honest holder refuses to decode %s', async (_, message, shown, code, why) => {
    const options = { hash, ...(shown && { shown: toHex(Buffer.from(shown)) }) };
    await expectRefusal('limited', message, options, why, code);
  });

  it('a derived address signs after a refresh, a reshare, a repair and a restore', async () => {
    const address = await exported('wallet', 'format=ethereum&path=m/0/7');
    async function signs(): Promise<readonly string[]> {
      const message = viem.toHex(randomBytes(8));
      const { signature, signers } = await sign(a, 'wallet', message, { hash, path: 'm/0/7' });
      const signed = { hash: viem.keccak256(message), signature: `0x${signature}` } as const;
      expect(await viem.recoverAddress(signed)).toBe(address);
      return signers;
    }
    await a.post('/v1/keys/wallet/refresh');
    await hasStatus([a, b, c], 'wallet', 1);
    await signs();

    const holders = [a, b, c, modified];
    const reshare = a.post<KeyView>('/v1/keys/wallet/reshare', {
      threshold: 3,
      participants: ids(holders),
    });
    const { keyId } = await withApprovals([b], 'wallet', reshare);
    await hasStatus(holders, 'wallet', 2);
    expect(await signs()).toHaveLength(3);

    await loseShare(c, keyId);
    await hasStatus([c], 'wallet', 2, 'lost');
    await until('the share is repaired', () =>
      a.post('/v1/keys/wallet/repair', { peer: c.peerId }),
    );
    await hasStatus([c], 'wallet', 2);

    const backup = [join(b.home, 'backup'), '--passphrase-file', join(b.home, 'passphrase')];
    writeFileSync(join(b.home, 'passphrase'), 'five random words are better\n', { mode: 0o600 });
    await backUp(b, join(b.home, 'backup'), join(b.home, 'passphrase'));
    await b.kill();
    expect(await signs()).toContain(c.peerId);
    rmSync(b.dataDir, { recursive: true });
    await b.json(['restore', ...backup]);
    await b.start();
    await hasStatus([b], 'wallet', 2);
    await modified.kill();
    expect(await signs()).toContain(b.peerId);
  });
});
