/**
 * Follows "Build an application" outside the checkout, with the packed client, and on Node 20 if this
 * machine has it. The administrator is logged out from `user add` until the handover.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { parseEther, parseTransaction, recoverTransactionAddress } from 'viem';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bzzzPath, projectRoot, run, until } from '../support/cluster.ts';
import { node20 } from '../support/oldest-node.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';

const HOSTS = ['node1', 'node2', 'node3'];
const CALLS = ['createKey', 'exportKey', 'sign', 'result', 'verify'];
const RECIPIENT = '0x000000000000000000000000000000000000dead';

const home = mkdtempSync(join(tmpdir(), 'bzzz-'));
const app = join(home, 'wallet');
/** A copy of the example whose `bzzz-client` is stepped-client.mjs. */
const stepped = join(app, 'stepped');
const env = {
  PATH: [dirname(bzzzPath), dirname(node20 ?? process.execPath), process.env.PATH].join(delimiter),
  HOME: home,
  TMPDIR: home,
  XDG_STATE_HOME: join(home, 'state'),
  TEMPORARY_BZZZ_CLUSTER: '',
};
let dev: ChildProcess | undefined;

const attempt = (script: string, ...args: string[]) =>
  run('bash', ['-eo', 'pipefail', '-c', script, 'bash', ...args], { env, cwd: app });

async function shell(script: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await attempt(script, ...args);
  expect(code, stdout + stderr).toBe(0);
  return stdout.trim();
}

const evaluate = (program: string) => shell('node --input-type=module -e "$1"', program);
const dirOf = (host: string): string => join(env.TEMPORARY_BZZZ_CLUSTER, host);

async function expectPayment(signed: string, customer: string): Promise<void> {
  const serializedTransaction = signed.trim() as `0x02${string}`;
  expect(parseTransaction(serializedTransaction)).toMatchObject({
    to: RECIPIENT,
    value: parseEther('0.25'),
  });
  expect(await recoverTransactionAddress({ serializedTransaction })).toBe(
    await shell(`bzzz --token-file relay.login key export customer-${customer} --format ethereum`),
  );
}

beforeAll(async () => {
  const installed = await run('sh', ['-ec', steps('app:install').replaceAll('~', home)], {
    env: { npm_config_prefer_offline: 'true', npm_config_audit: 'false' },
  });
  expect(installed.code, installed.stderr).toBe(0);
  dev = spawn('sh', ['-c', `exec ${steps('app:dev')}`], {
    env,
    cwd: projectRoot,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  let printed = '';
  dev.stdout?.on('data', (chunk) => (printed += chunk));
  dev.stdin?.write(`set -e\n${steps('app:users')}bzzz user add other --may keys:device- --out other.login
    bzzz logout
    echo "folder=$TEMPORARY_BZZZ_CLUSTER"\n`);
  await until(
    'the users are added',
    () => /folder=.*\n/.test(printed) || dev?.exitCode !== null,
    400_000,
  );
  expect(dev.exitCode, printed).toBeNull();
  env.TEMPORARY_BZZZ_CLUSTER = /folder=(.*)/.exec(printed)![1]!;

  cpSync(join(projectRoot, 'examples/wallet'), stepped, {
    recursive: true,
    filter: (file) => !file.endsWith('.test.js'),
  });
  const wrapper = join(stepped, 'node_modules/bzzz-client');
  cpSync(join(projectRoot, 'test/support/stepped-client.mjs'), join(wrapper, 'index.mjs'));
  writeFileSync(join(wrapper, 'package.json'), '{"exports": "./index.mjs"}');
});
afterAll(async () => {
  if (dev?.kill('SIGTERM')) await once(dev, 'close');
  rmSync(home, { recursive: true, force: true });
});

it('signs a transaction, which a second process fetches and verifies', async () => {
  await shell(steps('app:pay'));
  await expectPayment(await shell(steps('app:relay')), '42');
  const altered = await attempt('sed s/00dead/00beef/i payment.json | node relay.js');
  expect(altered).toMatchObject({ code: 1, stderr: expect.stringContaining('did not sign') });
});

it("runs the README's program", async () => {
  expect(await evaluate(steps('readme:library'))).toBe('true');
});

it("passes the example's own test with the mock", async () => {
  expect(await shell(steps('app:test'))).toMatch(/ pass 1$/m);
});

it.skipIf(lacks('python3'))("runs the Python version with the client package's agent", async () => {
  await expectPayment(
    await shell(`PATH=$PWD/node_modules/.bin:$PATH\n${steps('app:python')}`),
    '44',
  );
  const refused = await attempt(
    'bzzz --token-file other.login agent --api -- python3 pay.py 44 0x00',
  );
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/^UNAUTHORISED: /m) });
});

it('returns one key to six concurrent calls on three hosts', async () => {
  const printed = await evaluate(`import { connect, readTokens } from 'bzzz-client';
    const tokens = await readTokens('shop.login');
    const clients = ${JSON.stringify(HOSTS)}.flatMap((host) =>
      [connect({ tokens }), connect({ tokens, endpoints: [host] })]);
    const keys = await Promise.all(
      clients.map((bzzz) => bzzz.createKey('customer-race', { suite: 'ecdsa-secp256k1' })));
    for await (const key of clients[0].keys({ prefix: 'customer-race' })) keys.push(key);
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
  const sign = 'sign customer-42 --message other';
  for (const login of ['other.login', 'relay.login']) {
    expect(await refusal(`--token-file ${login} ${sign}`)).toContain('UNAUTHORISED');
    expect(await refusal(`--token-file ${login} key create customer-9`)).toContain('UNAUTHORISED');
  }
  for (const host of HOSTS)
    expect(await refusal(`--data-dir ${dirOf(host)} ${sign}`)).toMatch(/REFUSED_BY_POLICY.*guard/s);
});

it('serves an existing customer while a host is down, and a new one once it is back', async () => {
  await expectPayment(await shell(steps('app:kill')), '42');
  const restart = steps('app:restart', {
    'sleep 15': 'until grep -q Retrying retries.log; do sleep 1; done',
  });
  const { stdout } = await attempt(`host=$1; exec 2> retries.log\n${restart}`, dirOf('node1'));
  expect(readFileSync(join(app, 'retries.log'), 'utf8')).toMatch(
    /^Retrying after (?:INSUFFICIENT_PERSISTENT_PARTIES|SESSION_).*Paying from/ms,
  );
  await expectPayment(stdout, '43');
});

interface Step {
  readonly method: string;
  readonly port: number;
}

/** Runs a program of the example, which pauses after each call until `afterCall` returns. */
async function runStepped(
  args: readonly string[],
  input: string,
  afterCall: (step: Step) => void,
): Promise<string> {
  const child = spawn('node', args, {
    cwd: app,
    env: { ...env, REAL_CLIENT: join(app, 'node_modules/bzzz-client/dist/client/node.js') },
    stdio: ['pipe', 'pipe', 'pipe', 'ipc'],
    timeout: 120_000,
  });
  child.on('message', (step) => {
    afterCall(step as Step);
    child.send('continue');
  });
  child.stdin?.end(input);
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

it.each(GAPS)('completes a payment if $victim dies after $call', async ({ offset, call }) => {
  const customer = `${call.toLowerCase()}-${offset}`;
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
    const payment = await runStepped(
      ['stepped/pay.js', customer, RECIPIENT, '0.25', '0'],
      '',
      afterCall,
    );
    await expectPayment(await runStepped(['stepped/relay.js'], payment, afterCall), customer);
    expect(calls).toEqual(CALLS);
    expect(killed).toBeDefined();
  } finally {
    if (killed !== undefined) await shell(`host=$1\n${steps('dev:restart')}`, killed);
  }
});

it('fetches the first signature after the restarts', async () => {
  await expectPayment(await shell(steps('app:relay')), '42');
});

it('hands the keys to another user, and refuses the removed one', async () => {
  await shell(
    `export BZZZ_TOKEN_FILE=$TEMPORARY_BZZZ_CLUSTER/admin.login\n${steps('app:handover')}`,
  );
  const pay = `node pay.js 42 ${RECIPIENT} 0.25 2`;
  for (const command of [
    pay,
    'bzzz --token-file shop.login sign customer-42 --message late --json',
  ]) {
    const { code, stdout, stderr } = await attempt(command);
    expect(code).not.toBe(0);
    expect(stdout + stderr).toMatch(/NO_TOKEN|UNAUTHORISED/);
  }
  await expectPayment(await shell(`mv shop2.login shop.login; ${pay} | node relay.js`), '42');
});
