/**
 * Follows "Build an application" and the wallet example outside the checkout, with the packed client.
 * The administrator is logged out from `user add` until the handover. The chains are local: anvil,
 * LiteSVM, and the script interpreter of bitcore-lib.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { getTransactionDecoder } from '@solana/kit';
import * as viem from 'viem';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, projectRoot, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { readPage, steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { lacksRuntimes, TOOLS } from '../support/runtimes.ts';
import { checkSpend } from '../support/taproot-spend.ts';

const HOSTS = ['node1', 'node2', 'node3'];
const CALLS = ['createKey', 'exportKey', 'sign', 'result', 'verify'];
const ANVIL = `@foundry-rs/anvil-linux-${process.arch === 'x64' ? 'amd64' : process.arch}/bin/anvil`;
/** The amount of every payment in the example's README. */
const AMOUNT = 1_000_000;

let home: string;
let app: string;
let env: Record<'PATH' | 'HOME' | 'TMPDIR' | 'XDG_STATE_HOME' | 'TEMPORARY_BZZZ_CLUSTER', string>;
let dev: ChildProcess | undefined;
let anvil: ChildProcess | undefined;
let rpcUrl: string;

const attempt = (script: string, ...args: string[]) =>
  run('bash', ['-eo', 'pipefail', '-c', script, 'bash', ...args], { env, cwd: app });

async function shell(script: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await attempt(script, ...args);
  expect(code, stdout + stderr).toBe(0);
  return stdout.trim();
}

const evaluate = (program: string) => shell('node --input-type=module -e "$1"', program);
const dirOf = (host: string): string => join(env.TEMPORARY_BZZZ_CLUSTER, host);

type Addresses = { ethereum: viem.Address; solana: string; bitcoin: string };

async function addressesOf(customer: number): Promise<Addresses> {
  const lines = await shell(steps('shop:deposit', { 42: String(customer) }));
  return Object.fromEntries(lines.split('\n').map((line) => line.split(' ')));
}

/** Links the example's dependencies to the installed copies, so that npm needs no network. */
async function install(): Promise<void> {
  const type = async (script: string): Promise<void> => {
    const env = {
      npm_config_offline: 'true',
      npm_config_audit: 'false',
      npm_config_ignore_scripts: 'true',
    };
    const { code, stderr } = await run('sh', ['-ec', script.replaceAll('~', home)], { env });
    expect(code, stderr).toBe(0);
  };
  await type(steps('shop:copy'));
  const manifest = JSON.parse(readPage('examples/wallet/package.json'));
  const { dependencies } = manifest;
  const viemSpec = `viem@${dependencies.viem}`;
  for (const name of Object.keys(dependencies)) {
    const copies = [join(projectRoot, 'node_modules', name), join(TOOLS, name)];
    dependencies[name] = `file:${copies.find(existsSync)}`;
  }
  writeFileSync(join(app, 'package.json'), JSON.stringify(manifest));
  await type(steps('app:install', { [viemSpec]: dependencies.viem }));
}

async function startCluster(): Promise<void> {
  dev = spawn('sh', ['-c', `exec ${steps('app:dev')}`], {
    env,
    cwd: projectRoot,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  let printed = '';
  dev.stdout?.on('data', (chunk) => (printed += chunk));
  dev.stdin?.write(`set -e\n${steps('app:users')}bzzz user add other --may keys:device- --out other.login
    bzzz user add reader --may read --out reader.login
    bzzz logout
    echo "folder=$TEMPORARY_BZZZ_CLUSTER"\n`);
  await until(
    'the users are added',
    () => /folder=.*\n/.test(printed) || dev?.exitCode !== null,
    400_000,
  );
  expect(dev.exitCode, printed).toBeNull();
  env.TEMPORARY_BZZZ_CLUSTER = /folder=(.*)/.exec(printed)![1]!;
}

async function startAnvil(): Promise<void> {
  const port = await freePort();
  rpcUrl = `http://127.0.0.1:${port}`;
  const args = ['--host', '127.0.0.1', '--port', String(port), '--chain-id', '11155111'];
  anvil = spawn(join(TOOLS, ANVIL), args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let printed = '';
  anvil.stdout?.on('data', (chunk) => (printed += chunk));
  await until('anvil listens', () => printed.includes('Listening on'));
}

const ethereum = () =>
  viem.createTestClient({ mode: 'anvil', transport: viem.http(rpcUrl) }).extend(viem.publicActions);

interface Step {
  readonly method: string;
  readonly port: number;
}

/** Runs a program, which pauses after each call until `afterCall` returns. */
async function runStepped(
  args: readonly string[],
  afterCall: (step: Step) => void,
): Promise<string> {
  const child = spawn('node', args, {
    cwd: app,
    env: { ...env, REAL_CLIENT: join(app, 'node_modules/bzzz-client/dist/client/node.js') },
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    timeout: 120_000,
  });
  child.on('message', (step) => {
    afterCall(step as Step);
    child.send('continue');
  });
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout!),
    text(child.stderr!),
    once(child, 'exit'),
  ]);
  expect(code, stderr).toBe(0);
  return stdout;
}

const listensOn = (host: string, port: number): boolean =>
  readFileSync(join(dirOf(host), 'config.yaml'), 'utf8').includes(`127.0.0.1:${port}\n`);

const GAPS = ['the serving host', 'the next host', 'the third host'].flatMap((victim, offset) =>
  CALLS.slice(0, -1).map((call) => ({ victim, offset, call })),
);

/** Makes every call of `CALLS`. A second client verifies the result. */
const STEPPED_PROGRAM = `import { connect, readTokens } from './stepped-client.mjs';
  const bzzz = connect({ tokens: await readTokens('shop.login') });
  const reader = connect({ tokens: await readTokens('reader.login') });
  const { keyId } = await bzzz.createKey(process.argv[2], { suite: 'ecdsa-secp256k1' });
  await bzzz.exportKey(keyId, 'ethereum');
  const { address } = await bzzz.sign(keyId, 'hello');
  const { signature } = await reader.result(address);
  console.log(await reader.verify(keyId, 'hello', signature));
  await Promise.all([bzzz.close(), reader.close()]);`;

describe.skipIf(lacksRuntimes())('an application', () => {
  beforeAll(async () => {
    home = mkdtempSync(join(tmpdir(), 'bzzz-'));
    app = join(home, 'wallet');
    env = {
      PATH: [dirname(bzzzPath), dirname(process.execPath), process.env.PATH].join(delimiter),
      HOME: home,
      TMPDIR: home,
      XDG_STATE_HOME: join(home, 'state'),
      TEMPORARY_BZZZ_CLUSTER: '',
    };
    await install();
    await Promise.all([startCluster(), startAnvil()]);
    await shell(steps('shop:setup'));
  }, 600_000);
  afterAll(async () => {
    for (const child of [dev, anvil]) if (child?.kill('SIGTERM')) await once(child, 'close');
    rmSync(home, { recursive: true, force: true });
  });

  it("runs the guide's program, and anvil mines its transfer", async () => {
    await ethereum().setBalance({ address: (await addressesOf(42)).ethereum, value: 10n ** 18n });
    writeFileSync(join(app, 'send.mjs'), steps('app:library'));
    await shell('RPC_URL=$1 node send.mjs', rpcUrl);
    const address = '0x000000000000000000000000000000000000dEaD';
    await until(
      'the transfer is mined',
      async () => (await ethereum().getBalance({ address })) === 1n,
    );
  });

  it("passes the example's own tests with the mock", async () => {
    expect(await shell(steps('shop:test'))).toMatch(/ pass 3$/m);
  });

  it.skipIf(lacks('python3'))("signs from Python with the client package's agent", async () => {
    const script = `PATH=$PWD/node_modules/.bin:$PATH\n${steps('shop:python')}`;
    const signature = `0x${await shell(script)}` as const;
    const unsigned = /unsigned=(\w+)/.exec(script)?.[1] as viem.Hex;
    expect(viem.parseTransaction(unsigned).value).toBe(BigInt(AMOUNT));
    expect(await viem.recoverAddress({ hash: viem.keccak256(unsigned), signature })).toBe(
      (await addressesOf(42)).ethereum,
    );
    const refused = await attempt(script.replace('shop.login', 'other.login'));
    expect(refused).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^(?:UNAUTHORISED|NOT_FOUND): /m),
    });
  });

  it('returns one key to six concurrent calls on three hosts', async () => {
    const printed = await evaluate(`import { connect, readTokens } from 'bzzz-client';
    const tokens = await readTokens('shop.login');
    const clients = ${JSON.stringify(HOSTS)}.flatMap((host) =>
      [connect({ tokens }), connect({ tokens, endpoints: [host] })]);
    const keys = await Promise.all(
      clients.map((bzzz) => bzzz.createKey('wallet-race', { suite: 'ecdsa-secp256k1' })));
    for await (const key of clients[0].keys({ prefix: 'wallet-race' })) keys.push(key);
    for (const { keyId } of keys) console.log(keyId);
    await Promise.all(clients.map((bzzz) => bzzz.close()));`);
    expect(printed).toMatch(/^(\w{64})(?:\n\1){6}$/);
  });

  it("refuses other programs and the hosts' owners", async () => {
    const refusal = async (command: string): Promise<string> => {
      const { code, stdout, stderr } = await attempt(`bzzz ${command} --json`);
      expect(code, command).not.toBe(0);
      return stdout + stderr;
    };
    const sign = 'sign wallet-ethereum --message other';
    for (const login of ['other.login', 'reader.login']) {
      expect(await refusal(`--token-file ${login} ${sign}`)).toContain('UNAUTHORISED');
      expect(await refusal(`--token-file ${login} key create wallet-9`)).toContain('UNAUTHORISED');
    }
    for (const host of HOSTS)
      expect(await refusal(`--data-dir ${dirOf(host)} ${sign}`)).toMatch(
        /REFUSED_BY_POLICY.*guard/s,
      );
  });

  describe('with one host killed', () => {
    let from: Addresses;
    let to: Addresses;
    let signed: { ethereum: string; solana: string; bitcoin: string };
    /** Its types are not installed with the project's own dependencies. */
    let litesvm: ReturnType<NodeJS.Require>;
    let svm: typeof litesvm;

    beforeAll(async () => {
      litesvm = createRequire(join(TOOLS, 'index.js'))('litesvm');
      svm = new litesvm.LiteSVM();
      await shell(steps('shop:kill'));
      // No host has seen this customer's path before.
      [from, to] = await Promise.all([addressesOf(1_000_042), addressesOf(43)]);
      const script = steps('shop:pay', {
        42: '1000042',
        ['1'.repeat(32)]: svm.latestBlockhash(),
      });
      const [ethereum = '', solana = '', bitcoin = ''] = (await shell(script)).split('\n');
      signed = { ethereum, solana, bitcoin };
    }, 240_000);
    afterAll(() => shell(`host=$1\n${steps('dev:restart')}`, dirOf('node1')), 120_000);

    it('anvil mines a transfer from a derived address', async () => {
      const chain = ethereum();
      await chain.setBalance({ address: from.ethereum, value: 10n ** 18n });
      const hash = await chain.sendRawTransaction({
        serializedTransaction: signed.ethereum as viem.Hex,
      });
      expect(await chain.waitForTransactionReceipt({ hash, pollingInterval: 100 })).toMatchObject({
        status: 'success',
        from: from.ethereum.toLowerCase(),
      });
      expect(await chain.getBalance({ address: to.ethereum })).toBe(BigInt(AMOUNT));
    });

    it('LiteSVM executes a transfer from a derived address, and rejects a wrong amount', () => {
      svm.airdrop(from.solana, 10n ** 9n);
      const send = (bytes: Uint8Array) =>
        svm.sendTransaction(getTransactionDecoder().decode(bytes));
      const bytes = Buffer.from(signed.solana, 'base64');
      // The amount has eight bytes, and only the number of lookup tables follows it.
      expect(bytes.readBigUInt64LE(bytes.length - 9)).toBe(BigInt(AMOUNT));
      const altered = Uint8Array.from(bytes).fill(1, -9, -8);
      expect(String(send(altered))).toContain('SignatureFailure');
      expect(send(bytes)).toBeInstanceOf(litesvm.TransactionMetadata);
      expect(svm.getBalance(to.solana)).toBe(BigInt(AMOUNT));
    });

    it('bitcore-lib accepts a Taproot spend from a derived address, and rejects a wrong amount', () => {
      const spending = (satoshis: number) =>
        checkSpend(signed.bitcoin, [{ address: from.bitcoin, satoshis }]);
      expect(spending(2_000_000)).toEqual({
        valid: [true],
        outputs: [
          { address: to.bitcoin, satoshis: AMOUNT },
          { address: from.bitcoin, satoshis: 999_000 },
        ],
      });
      expect(spending(2_000_001).valid).toEqual([false]);
    });
  });

  it.each(GAPS)('needs no retry code if $victim dies after $call', async ({ offset, call }) => {
    cpSync(join(projectRoot, 'test/support/stepped-client.mjs'), join(app, 'stepped-client.mjs'));
    writeFileSync(join(app, 'stepped.mjs'), STEPPED_PROGRAM);
    const calls: string[] = [];
    let killed: string | undefined;
    const afterCall = ({ method, port }: Step): void => {
      calls.push(method);
      const serving = HOSTS.findIndex((host) => listensOn(host, port));
      if (method !== call || serving < 0) return;
      killed = dirOf(HOSTS[(serving + offset) % HOSTS.length]!);
      process.kill(Number(readFileSync(`${killed}.pid`, 'utf8')), 'SIGKILL');
    };
    try {
      const name = `wallet-${call.toLowerCase()}-${offset}`;
      expect(await runStepped(['stepped.mjs', name], afterCall)).toBe('true\n');
      expect(calls).toEqual(CALLS);
      expect(killed).toBeDefined();
    } finally {
      if (killed !== undefined) await shell(`host=$1\n${steps('dev:restart')}`, killed);
    }
  });

  it('hands the keys to another user, and refuses the removed one', async () => {
    await shell(
      `export BZZZ_TOKEN_FILE=$TEMPORARY_BZZZ_CLUSTER/admin.login\n${steps('app:handover')}`,
    );
    const { ethereum: address } = await addressesOf(42);
    const pay = `node pay.js ethereum 42 ${address} 1 2`;
    for (const command of [
      pay,
      'bzzz --token-file shop.login sign wallet-ethereum --message late --json',
    ]) {
      const { code, stdout, stderr } = await attempt(command);
      expect(code).not.toBe(0);
      expect(stdout + stderr).toMatch(/NO_TOKEN|UNAUTHORISED/);
    }
    const serializedTransaction = (await shell(
      `mv shop2.login shop.login; ${pay}`,
    )) as `0x02${string}`;
    expect(await viem.recoverTransactionAddress({ serializedTransaction })).toBe(address);
  });
});
