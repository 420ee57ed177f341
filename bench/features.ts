/**
 * Times each feature through the HTTP API, the library and the command, with a small and a large
 * input. A user with a login does the work on three hosts, with default options, and reaches the HTTP
 * API through `bzzz agent --api`. The sizes are random, so that no code is tuned to them.
 *
 * Each row has the median latency in ms, and its ratio to a reference that takes turns with it: a
 * write of 100 bytes through the library. It also has the daemons' mean CPU time per call.
 *
 *   --only A,B   Groups to measure: files, directories, signing, payments, audit (all)
 *   --turns N    Measurements of each way (default: 9)
 *   --scale N    Multiplies the numbers of files, versions and signatures (default: 1)
 */
import { spawn } from 'node:child_process';
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { parseArgs } from 'node:util';
import { getAddressEncoder } from '@solana/kit';
import { serializeTransaction } from 'viem';
import { BATCH_REQUESTS } from '../src/base/batches.ts';
import { assert } from '../src/base/errors.ts';
import { taprootSigner } from '../src/client/wallets/bitcoin.ts';
import { solanaSigner } from '../src/client/wallets/solana.ts';
import { viemAccount } from '../src/client/wallets/viem.ts';
import { connect, readTokens } from '../src/daemon/connector.ts';
import bundle from '../test/support/bundle.ts';
import { Cluster } from '../test/support/cluster.ts';
import { FEE, solanaTransfer } from '../test/support/solana-transfer.ts';
import { Users } from '../test/support/users.ts';
import { cpuOf } from './cpu.ts';
import { interleave } from './interleave.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { unsignedPsbt } from './psbt.ts';
import { mean, quantiles, report, round, timed } from './stats.ts';

type Work = (turn: number) => Promise<unknown>;
type Ways = { readonly [way in 'http' | 'library' | 'command']?: Work };

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    turns: { type: 'string', default: '9' },
    scale: { type: 'string', default: '1' },
  },
});
const wholeNumber = wholeNumberReader(values);
const [turns, scale] = [wholeNumber('turns', 1), wholeNumber('scale', 1)];
const GROUPS = { files, directories, signing, payments, audit };
const groups = someOf('only', values.only, Object.keys(GROUPS) as (keyof typeof GROUPS)[]);

const PATH = 'm/0/7';
const KEYS = [
  { name: 'plain', suite: 'ed25519' },
  { name: 'sol', suite: 'ed25519', allow: ['sol-tx:fee=0.001sol,total=1000sol/24h,path=m/0/*'] },
  { name: 'btc', suite: 'secp256k1-tr', allow: ['btc-tx:fee=1000sat,total=9btc/24h,path=m/0/*'] },
  {
    name: 'eth',
    suite: 'ecdsa-secp256k1',
    allow: ['eth-tx:chain=1,fee=0.01ether,total=10ether/24h,path=m/0/*'],
  },
];
/** The concurrent writes that fill a directory. */
const FILL = 500;

/** Returns a random number between `size` and one and a half times as much. */
const about = (size: number): number => randomInt(size, Math.ceil(1.5 * size) + 1);
const times = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

// Exiting kills the daemons.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
bundle();
await using cleanup = new AsyncDisposableStack();
const cluster = cleanup.adopt(await Cluster.start(3), (started) => started.stop());
const users = await Users.init(cluster);
for (const key of KEYS) {
  const holders = { threshold: 2, parties: 3, guard: { approvals: 0 } };
  await cluster.founder.post('/v1/keys', { ...key, ...holders });
}
const may = `read,write,operate,audit,${KEYS.map(({ name }) => `sign:${name}`)}`;
const user = await users.add('backend', '--may', may);
// The library caches logins there.
process.env.XDG_STATE_HOME = join(user.home, 'state');
const library = connect({ tokens: await readTokens(user.file) });
cleanup.defer(() => library.close());

const script = 'echo $BZZZ_API_URL $BZZZ_API_TOKEN; read -r line';
const agent = spawn(user.program, ['agent', '--api', '--', 'sh', '-c', script], {
  env: { ...process.env, ...user.env },
  stdio: ['pipe', 'pipe', 'inherit'],
});
cleanup.defer(() => void agent.stdin.end('\n'));
const [line] = await once(createInterface(agent.stdout), 'line');
const [url, token] = String(line).split(' ');

/** Sends a GET, or a POST with bytes or JSON. @throws for an error status. */
async function request(path: string, body?: object): Promise<Response> {
  const isRaw = body instanceof Uint8Array;
  const response = await fetch(`${url}/v1/${path}`, {
    headers: {
      authorization: `Bearer ${token}`,
      ...(body && { 'content-type': `application/${isRaw ? 'octet-stream' : 'json'}` }),
    },
    ...(body && { method: 'POST', body: isRaw ? new Uint8Array(body) : JSON.stringify(body) }),
  });
  if (!response.ok) throw new Error(`${path}: ${response.status}: ${await response.text()}`);
  return response;
}

const http = async (path: string, body?: object): Promise<ArrayBuffer> =>
  (await request(path, body)).arrayBuffer();

const json = async <T>(path: string, body?: object): Promise<T> =>
  (await request(path, body)).json() as Promise<T>;

/** Runs `bzzz` with arguments that contain no spaces. */
async function command(words: string, input?: Uint8Array): Promise<void> {
  const { code, stderr } = await user.cli(words.split(' '), input);
  assert(code === 0, `bzzz ${words.slice(0, 80)} succeeds: ${stderr}`);
}

/** The first turn is a warm-up. `prepare` runs before each call, and is not timed. */
async function measure(operation: string, ways: Ways, prepare?: Work): Promise<void> {
  const all = { ...ways, reference: () => library.put('reference', randomBytes(100)) };
  const names = Object.keys(all) as (keyof typeof all)[];
  const cpu = new Map(names.map((name): [string, number[]] => [name, []]));
  const samples = await interleave(names, turns + 1, async (name, turn) => {
    if (name !== 'reference') await prepare?.(turn);
    const before = cpuOf(cluster.nodes);
    const ms = await timed(async () => void (await all[name]?.(turn)));
    if (turn === 0) return [];
    cpu.get(name)?.push(cpuOf(cluster.nodes) - before);
    return [ms];
  });
  const median = (name: keyof typeof all): number => quantiles(samples.get(name) ?? []).p50;
  const row = names.map((name) => {
    const ratio = round(median(name) / median('reference'), 1);
    return [name, { ms: median(name), ratio, cpu_ms: round(mean(cpu.get(name) ?? []), 0) }];
  });
  report('features', { operation, ...Object.fromEntries(row) });
}

async function files(): Promise<void> {
  for (const size of [50, 40_000, 5_000_000].map(about)) {
    const path = `files/${size}`;
    await measure(`put, ${size} bytes`, {
      http: () => http(`records/put?address=${path}`, randomBytes(size)),
      library: () => library.put(path, randomBytes(size)),
      command: () => command(`put ${path} -`, randomBytes(size)),
    });
    await measure(`get, ${size} bytes`, {
      http: () => http(`records/content?address=${path}`),
      library: () => library.get(path),
      command: () => command(`get ${path} --out copy`),
    });
  }
  for (const size of [50, 20_000].map(about)) {
    await measure(`put with a TTL, ${size} bytes`, {
      http: () => http('records/put?address=beat&ttlMs=60000', randomBytes(size)),
      library: () => library.put('beat', randomBytes(size), { ttl: '60s' }),
      command: () => command('put beat - --ttl 60s', randomBytes(size)),
    });
  }
  await measure('lock and release', {
    async http() {
      const lock = { address: 'lock', owner: randomUUID() };
      const held = await json<{ token: number }>('locks/acquire', { ...lock, ttlMs: 10_000 });
      await http('locks/release', { ...lock, token: held.token });
    },
    library: async () => (await library.lock('lock')).release(),
    command: () => command('lock lock -- true'),
  });
  for (const count of [3, 100 * scale].map(about)) {
    let path = '';
    const ways = {
      http: () => http('records/compact', { address: path, keep: 1 }),
      library: () => library.compact(path, { keep: 1 }),
      command: () => command(`compact ${path} --keep 1 --yes ${path}`),
    };
    await measure(`compact, ${count} versions`, ways, () => {
      path = randomUUID();
      return Promise.all(times(count, () => library.put(path, randomBytes(20))));
    });
  }
}

/** Reads a stream of lines until `count` of them have matched. */
async function readLines(lines: AsyncIterable<string>, count: number): Promise<void> {
  let left = count;
  for await (const one of lines) if (/"kind":\s*"put"/.test(one) && --left === 0) return;
  throw new Error(`the watch ended with ${left} events missing`);
}

async function directories(): Promise<void> {
  for (const count of [5, 1_500 * scale].map(about)) {
    const path = `directory/${count}`;
    for (let first = 0; first < count; first += FILL) {
      const put = (i: number) => library.put(`${path}/${first + i}`, randomUUID());
      await Promise.all(times(Math.min(FILL, count - first), put));
    }
    await measure(`list, ${count} values`, {
      async http() {
        type Page = { response: { data: { next: string | null } } };
        const query = new URLSearchParams({ address: path, values: 'true' });
        for (;;) {
          const { next } = (await json<Page>(`records/discover?${query}`)).response.data;
          if (next === null) return;
          query.set('after', next);
        }
      },
      library: () => library.list(path),
      command: () => command(`ls ${path} --values`),
    });
    await measure(`watch, ${count} current values`, {
      async http() {
        const { body } = await request(`records/watch?address=${path}&values=true&from=0.0`);
        assert(body !== null, 'a stream has a body');
        const input = Readable.from(body);
        await readLines(createInterface(input), count);
        input.destroy();
      },
      async library() {
        let left = count;
        for await (const _ of library.watch(path, { after: '0.0', values: true }))
          if (--left === 0) return;
      },
      async command() {
        const args = ['watch', path, '--values', '--from', '0.0', '--json'];
        using child = spawn(user.program, args, { env: { ...process.env, ...user.env } });
        await readLines(createInterface(child.stdout), count);
      },
    });
  }
}

async function signing(): Promise<void> {
  for (const size of [30, 3_000_000].map(about)) {
    await measure(`sign, ${size} bytes`, {
      http: () => http('sign?key=plain', randomBytes(size)),
      library: () => library.sign('plain', randomBytes(size)),
      command: () => command('sign plain -', randomBytes(size)),
    });
  }
  for (const count of [5, 300 * scale].map(about)) {
    const one = () => {
      const body = { key: 'plain', message: randomBytes(40).toHex() };
      return { method: 'POST', path: '/v1/sign', body };
    };
    async function batch(size: number): Promise<void> {
      const lines = await (await request('batch', { requests: times(size, one) })).text();
      assert(lines.match(/"status":200/g)?.length === size, `the batch is signed: ${lines}`);
    }
    await measure(`sign, ${count} messages`, {
      async http() {
        for (let left = count; left > 0; left -= BATCH_REQUESTS)
          await batch(Math.min(left, BATCH_REQUESTS));
      },
      library: () => Promise.all(times(count, () => library.sign('plain', randomBytes(40)))),
    });
  }
  const { address } = await library.sign('plain', 'resolved');
  assert(address !== null, 'the signature has an address');
  await measure('resolve a signature', {
    http: () => http(`records/resolve?address=${encodeURIComponent(address)}`),
    library: () => library.result(address),
    command: () => command(`resolve ${address}`),
  });
}

async function payments(): Promise<void> {
  let serial = 0;
  const solana = await solanaSigner(library, 'sol', { path: PATH });
  const from = Uint8Array.from(getAddressEncoder().encode(solana.address));
  const transfer = () => solanaTransfer(from, serial++, 2 * FEE);
  await measure('pay on Solana', {
    http: () => http(`sign?key=sol&path=${PATH}`, transfer()),
    library: () => solana.signMessages([{ content: transfer(), signatures: {} }]),
    command: () => command(`sign sol - --path ${PATH}`, transfer()),
  });

  const account = await viemAccount(library, 'eth', { path: PATH });
  const fees = { gas: 21_000n, maxFeePerGas: 10n, maxPriorityFeePerGas: 1n };
  const payment = () => ({ chainId: 1, to: account.address, value: 1n, nonce: serial++, ...fees });
  const unsigned = () => Uint8Array.fromHex(serializeTransaction(payment()).slice(2));
  await measure('pay on Ethereum', {
    http: () => http(`sign?key=eth&path=${PATH}&hash=keccak256`, unsigned()),
    library: () => account.signTransaction(payment()),
    command: () => command(`sign eth - --path ${PATH} --hash keccak256`, unsigned()),
  });

  for (const inputs of [2, 40].map(about)) {
    const paths = times(inputs, (i) => `m/0/${i}`);
    const signers = await Promise.all(paths.map((path) => taprootSigner(library, 'btc', { path })));
    await measure(`pay on Bitcoin, ${inputs} inputs`, {
      library: async () => signers[0]?.signPsbt(unsignedPsbt(signers), { paths }),
    });
  }

  await measure('show what remains of a total', {
    http: () => http('keys/sol'),
    library: () => library.key('sol'),
    command: () => command('key show sol'),
  });
  await measure('export a descriptor', {
    library: () => library.exportKey('btc', 'descriptor'),
    command: () => command('key export btc --format descriptor'),
  });
}

async function audit(): Promise<void> {
  for (const limit of [10, 600].map(about)) {
    await Promise.all(times(limit, () => library.sign('plain', randomBytes(40))));
    const query = { key: 'plain', limit: String(limit) };
    await measure(`audit log of a key, ${limit} entries`, {
      http: () => http(`audit?${new URLSearchParams(query)}`),
      library: () => library.call('GET /v1/audit', { query }),
      command: () => command(`audit --since 1h --key plain --limit ${limit}`),
    });
  }
}

for (const group of groups) await GROUPS[group]();
