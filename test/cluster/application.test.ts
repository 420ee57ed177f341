/**
 * Follows "Build an application" and the wallet example outside the checkout, with the packed client.
 * The administrator is logged out, except to manage users. The chains are those of local-chains.ts.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { inspect } from 'node:util';
import * as viem from 'viem';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, projectRoot, run, until } from '../support/cluster.ts';
import { Anvil, BitcoinLedger, Solana } from '../support/local-chains.ts';
import { guide, readPage, steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { lacksRuntimes, TOOLS } from '../support/runtimes.ts';

const HOSTS = ['node1', 'node2', 'node3'];
const CALLS = ['createKey', 'exportKey', 'sign', 'result', 'verify'];
const CHAINS = ['ethereum', 'solana', 'bitcoin'] as const;
type Chain = (typeof CHAINS)[number];
/** The example's payments, in the smallest unit. The large ones are 100 times as much. */
const SMALL = { ethereum: 6n * 10n ** 16n, solana: 600_000_000n, bitcoin: 600_000n };
/** The example's placeholders for the state of the chains. */
const NO_HASH = '1'.repeat(32);
const NO_ACCOUNT = 'Nonce'.padEnd(43, '1');
const txid = (n: number): string => String(n).padStart(64, '0');

let home: string;
let app: string;
let env: Record<'PATH' | 'HOME' | 'TMPDIR' | 'XDG_STATE_HOME' | 'TEMPORARY_BZZZ_CLUSTER', string>;
let dev: ChildProcess | undefined;
let chains: { ethereum: Anvil; solana: Solana; bitcoin: BitcoinLedger };

const attempt = (script: string, ...args: string[]) =>
  run('bash', ['-eo', 'pipefail', '-c', script, 'bash', ...args], { env, cwd: app });

async function shell(script: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await attempt(script, ...args);
  expect(code, stdout + stderr).toBe(0);
  return stdout.trim();
}

const evaluate = (program: string) => shell('node --input-type=module -e "$1"', program);
const asAdmin = (script: string) =>
  shell(script.replaceAll(/^ *bzzz /gm, 'bzzz --token-file $TEMPORARY_BZZZ_CLUSTER/admin.login '));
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

/** Returns one chain's command from a block of the example, with the function that it calls. */
function commandFor(chain: Chain, block: string): string {
  const [to] = steps('shop:pay').split('\n');
  const line = block.split('\n').find((one) => one.startsWith(`node pay.js ${chain} `));
  return `${to}\n${line?.replace(/ &$/, '')}`;
}

/** Funds a customer, and returns the example's small payment for the chain's present state. */
async function smallPayment(chain: Chain, customer: number): Promise<string> {
  const from = await addressesOf(customer);
  if (chain === 'ethereum') await chains.ethereum.fund(from.ethereum, viem.parseEther('20'));
  if (chain === 'solana') chains.solana.fund(from.solana, 200n * 10n ** 9n);
  if (chain === 'bitcoin') chains.bitcoin.fund(from.bitcoin, txid(1), 2_000_000);
  const state = { 42: String(customer), [NO_HASH]: chains.solana.blockhash() };
  return commandFor(chain, steps('shop:pay', state));
}

/** Executes a signed transaction, and returns what the recipient gained. */
async function execute(chain: Chain, signed: string): Promise<bigint> {
  const { [chain]: to } = await addressesOf(43);
  const before = await chains[chain].balance(to);
  await chains[chain].execute(signed);
  return (await chains[chain].balance(to)) - before;
}

/**
 * Runs a guide's two commands for an approver, once a payment waits. Returns what the approver saw.
 * @param payment fails the wait if it ends first.
 */
async function decide(commands: string, payment: Promise<unknown>): Promise<string> {
  const [list = '', approve = ''] = commands.split('\n');
  let hasEnded = false;
  const ended = Promise.allSettled([payment]).finally(() => (hasEnded = true));
  const review = await until('the payment waits', async () => {
    const listed = await shell(list);
    return (hasEnded || listed.includes('pending approval')) && { listed };
  });
  if (hasEnded) expect.unreachable(`no approval was needed: ${inspect(await ended)}`);
  const ids = [...review.listed.matchAll(/^pending approval: .* (\w{40})$/gm)];
  expect(ids).toHaveLength(1);
  await shell(approve.replace(/\bID$/, ids[0]![1]!));
  return review.listed;
}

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
    chains = {
      ethereum: await Anvil.start(env),
      solana: new Solana(),
      bitcoin: new BitcoinLedger(),
    };
    await startCluster();
    await asAdmin(steps('shop:setup'));
  }, 600_000);
  afterAll(async () => {
    if (dev?.kill('SIGTERM')) await once(dev, 'close');
    await chains?.ethereum.stop();
    rmSync(home, { recursive: true, force: true });
  });

  it("gets a note from `doctor` only while a key has neither its own rules nor the user's", async () => {
    const unlimited = async (): Promise<readonly string[]> => {
      const { stdout } = await attempt(
        'bzzz --token-file $TEMPORARY_BZZZ_CLUSTER/admin.login doctor --json',
      );
      const { notes } = JSON.parse(stdout) as { notes: { id: string; text: string }[] };
      return notes.filter(({ id }) => id === 'key-unlimited').map(({ text }) => text);
    };
    expect(await unlimited()).toEqual([]);
    await shell('bzzz --token-file shop.login key create wallet-open --suite ecdsa-secp256k1');
    expect(await unlimited()).toEqual([expect.stringMatching(/^key wallet-open is /)]);
    await asAdmin(steps('policy:payments', { 'wallet-ethereum': 'wallet-open' }));
    expect(await unlimited()).toEqual([]);
  });

  it("warns that a user's limits do not pass to another user with its prefix", async () => {
    const add = 'bzzz user add heir --may keys:wallet- --out heir.login --dry-run';
    const warning = 'the limits of user shop on key wallet-open do not apply to heir';
    expect(await asAdmin(`${add} 2>&1`)).toContain(warning);
    const rule = 'wallet-open=eth-tx:chain=1,total=1ether/24h,path=m';
    expect(await asAdmin(`${add} --allow ${rule} 2>&1`)).not.toContain(warning);
  });

  describe.each([
    { chain: 'ethereum', amount: '6 ether', total: 'total=10ether/24h' },
    { chain: 'solana', amount: '60 SOL', total: 'total=100sol/24h' },
    { chain: 'bitcoin', amount: '0.6 BTC', total: 'total=1btc/24h' },
  ] as const)('on $chain', ({ chain, amount, total }) => {
    /** The large payment for the chain's present state. Each call returns another transaction. */
    async function largePayment(round: 0 | 1): Promise<string> {
      const from = await addressesOf(42);
      const { account, nonce } = await chains.solana.createNonce(from.solana);
      const [first, second] = [2 + 2 * round, 3 + 2 * round];
      for (const n of [first, second]) chains.bitcoin.fund(from.bitcoin, txid(n), 40_000_000);
      const state = {
        ...{ '6 1': `6 ${1 + round}`, [NO_HASH]: nonce, [NO_ACCOUNT]: account },
        ...{ '%064d 2': `%064d ${first}`, '%064d 3': `%064d ${second}` },
      };
      return commandFor(chain, steps('shop:large', state));
    }

    it('executes a small payment without approval', async () => {
      const signed = await shell(await smallPayment(chain, 42));
      expect(await execute(chain, signed)).toBe(SMALL[chain]);
    });

    it('executes a large payment after one approval that shows its recipient and amount', async () => {
      const payment = shell(await largePayment(0));
      const review = await decide(steps('shop:review'), payment);
      expect(review).toContain((await addressesOf(43))[chain]);
      expect(review).toContain(` ${amount}`);
      expect(review).toContain('waits because no rule allows it with fewer approvals');
      const signed = await payment;
      // A person takes longer than a blockhash lasts.
      chains.solana.expireBlockhash();
      expect(await execute(chain, signed)).toBe(100n * SMALL[chain]);
    });

    it('reports an invalid recipient in one line', async () => {
      const command = (await smallPayment(chain, 42)).replace(`"$(to ${chain})"`, 'nobody');
      const { code, stderr } = await attempt(command);
      expect([code, stderr]).toEqual([1, expect.stringMatching(/^error: .+\n$/)]);
    });

    it('refuses the payment that would exceed the total', async () => {
      const { code, stdout, stderr } = await attempt(await largePayment(1));
      expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
      expect(stderr).toMatch(new RegExp(`^refused: .* ${total} has .* left`));
    });
  });

  it('prints the refusal that the example shows', async () => {
    const { stderr } = await attempt(commandFor('ethereum', steps('shop:refused')));
    expect(stderr.trim()).toBe(guide('shop:refused').split('\n')[1]);
  });

  it('shows what remains of a total', async () => {
    expect(await shell('bzzz --token-file shop.login key show wallet-ethereum')).toMatch(
      /^ +remaining +3\.99937 ether/m,
    );
  });

  describe("the guide's program", () => {
    const DEAD = '0x000000000000000000000000000000000000dEaD';
    const send = (value: string) => {
      writeFileSync(join(app, 'send.mjs'), steps('app:library', { '1n': value }));
      return attempt('RPC_URL=$1 node send.mjs', chains.ethereum.url);
    };
    const mined = (wei: bigint) =>
      until('the transfer is mined', async () => (await chains.ethereum.balance(DEAD)) === wei);

    beforeAll(async () => {
      await chains.ethereum.fund((await addressesOf(42)).ethereum, viem.parseEther('20'));
      await asAdmin(steps('app:approve'));
    });

    it('sends a small payment', async () => {
      expect(await send('1n')).toMatchObject({ code: 0 });
      await mined(1n);
    });

    it('sends a large payment once it is approved', async () => {
      const payment = send('10n ** 18n');
      expect(await decide(steps('app:review'), payment)).toMatch(/ 1 ether$/m);
      expect(await payment).toMatchObject({ code: 0 });
      await mined(10n ** 18n + 1n);
    });

    it("gets the errors of the guide's table", async () => {
      const failure = (ether: number, timeoutMs?: number) =>
        evaluate(`import { connect, readTokens } from 'bzzz-client';
        import { viemAccount } from 'bzzz-client/viem';
        const bzzz = connect({ tokens: await readTokens('shop.login') });
        const account = await viemAccount(bzzz, 'wallet-ethereum', { path: 'm/0/42', timeoutMs: ${timeoutMs} });
        const payment = { chainId: 11155111, to: '${DEAD}', gas: 21000n, maxFeePerGas: 1n };
        await account.signTransaction({ ...payment, value: ${ether}n * 10n ** 18n })
          .catch(({ cause }) => console.log(cause.code, cause.details.rule));
        await bzzz.close();`);
      expect(await failure(11)).toBe('REFUSED_BY_POLICY total');
      expect(await failure(1, 5_000)).toBe('REFUSED_BY_POLICY approvals');
      const denied = failure(1);
      await decide(steps('app:review', { approve: 'deny' }), denied);
      expect(await denied).toBe('REFUSED_BY_POLICY approvals');
    });
  });

  it("passes the example's own tests with the mock", async () => {
    expect(await shell(steps('shop:test'))).toMatch(/ pass 3$/m);
  });

  it.skipIf(lacks('python3'))("signs from Python with the client package's agent", async () => {
    const script = `PATH=$PWD/node_modules/.bin:$PATH\n${steps('shop:python')}`;
    const signature = `0x${await shell(script)}` as const;
    const unsigned = /unsigned=(\w+)/.exec(script)?.[1] as viem.Hex;
    expect(viem.parseTransaction(unsigned).value).toBe(1_000_000n);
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
    // The key's rules allow this payment.
    const unsigned = /unsigned=(\w+)/.exec(steps('shop:python'))?.[1];
    const sign = `sign wallet-ethereum --hash keccak256 --path m/0/7 --hex ${unsigned}`;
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
    beforeAll(() => shell(steps('shop:kill')));
    afterAll(() => shell(`host=$1\n${steps('dev:restart')}`, dirOf('node1')), 120_000);

    // No host has seen this customer's path before.
    it.each(CHAINS)("executes a new customer's payment on %s", async (chain) => {
      const signed = await shell(await smallPayment(chain, 1_000_042));
      expect(await execute(chain, signed)).toBe(SMALL[chain]);
    });

    it('LiteSVM rejects a payment with another amount', async () => {
      const bytes = Buffer.from(await shell(await smallPayment('solana', 44)), 'base64');
      // The amount has eight bytes, and only the number of lookup tables follows it.
      expect(bytes.readBigUInt64LE(bytes.length - 9)).toBe(SMALL.solana);
      const altered = bytes.fill(1, bytes.length - 9, bytes.length - 8).toString('base64');
      await expect(execute('solana', altered)).rejects.toThrow('SignatureFailure');
    });

    it('bitcore-lib rejects a payment from a coin with another amount', async () => {
      const signed = await shell(await smallPayment('bitcoin', 44));
      chains.bitcoin.fund((await addressesOf(44)).bitcoin, txid(1), 2_000_001);
      await expect(execute('bitcoin', signed)).rejects.toThrow('invalid witness');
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
    await asAdmin(steps('app:handover'));
    const { ethereum: address } = await addressesOf(42);
    const pay = `node pay.js ethereum 42 ${address} 0.01 2`;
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
    const overTotal = await attempt(commandFor('ethereum', steps('shop:refused')));
    expect(overTotal.stderr).toContain('total=10ether/24h');
    expect(await asAdmin(steps('shop:nonces'))).toMatch(
      new RegExp(`^(?=.* nonce=1 ).*account=${address}`, 'm'),
    );
  });
});
