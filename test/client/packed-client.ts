/** Tests of the packed client package in a user's project, through a login on a hardened cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bzzzPath, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { TOOLS } from '../support/runtimes.ts';

const PACKAGE = 'node_modules/bzzz-client';
const MODULES = resolve(import.meta.dirname, '../../node_modules');
const VITEST = join(MODULES, 'vitest/vitest.mjs');
const IMPORTS = "import * as library from 'bzzz-client'; import backend from './backend.cjs';";
const CALL = "require('./backend.cjs')(require('bzzz-client'))";

const FILES = {
  'package.json': '{}',
  'config.yaml': 'connector:\n  backend: real\n  retry_attempts: 7\n',
  'app.mjs': `${IMPORTS} backend(library);`,
  'app.cjs': CALL,
  'jest.test.js': `test('backend', () => ${CALL}, 60000);`,
  'vitest.test.mjs': `${IMPORTS} test('backend', () => backend(library), 60000);`,
};

/** Bundles are written outside the project, because they are deployed without node_modules. */
const esbuild = (entry: string, file: string, options = ''): string =>
  `"$TOOLS/@esbuild/linux-${process.arch}/bin/esbuild" ${entry} --bundle --platform=node ${options} \
    --log-level=warning --outfile="$OUT/${file}"
  node "$OUT/${file}"`;

const webpack = (entry: string): string =>
  `node -e 'require(process.env.TOOLS + "/webpack")(
    { entry: "./${entry}", target: "node", mode: "production", output: { path: process.env.OUT } },
    (error, stats) => { if (error || stats.hasErrors() || stats.hasWarnings()) console.error(error ?? String(stats)); })'
  node "$OUT/main.js"`;

/** The shell script for each way to run the backend. */
const CONSUMERS = {
  import: 'node app.mjs',
  require: 'node app.cjs',
  esbuild: esbuild('app.mjs', 'app.cjs'),
  'esbuild from CommonJS': esbuild('app.cjs', 'app.cjs', '--minify'),
  'esbuild to an ES module': esbuild('app.mjs', 'app.mjs', '--format=esm'),
  webpack: webpack('app.mjs'),
  'webpack from CommonJS': webpack('app.cjs'),
  Jest: 'node "$TOOLS/jest/bin/jest.js" jest.test --runInBand --no-watchman 2>&1',
  Vitest: `node "${VITEST}" run vitest.test --globals 2>&1`,
};
type Consumer = keyof typeof CONSUMERS;

let home: string;
let project: string;
let variables = '';
let env: NodeJS.ProcessEnv;

const write = (name: string, text: string): void =>
  writeFileSync(join(project, name), text, { mode: 0o600 });

/** Runs a script in the project. `client` runs the packed command. */
async function shell(script: string, more = {}) {
  const client = `client() { node ${PACKAGE}/bin/bzzz "$@"; }\n`;
  const options = { env: { ...env, ...more }, cwd: project };
  const ran = await run('sh', ['-ec', variables + client + script], options);
  expect(ran.code, ran.stdout + ran.stderr).toBe(0);
  return { stdout: ran.stdout.trim(), stderr: ran.stderr.trim() };
}

/** Packs and installs the client, and starts the cluster, for the tests of the current suite. */
export function usePackedClient(): void {
  let dev: ReturnType<typeof spawn>;
  beforeAll(async () => {
    home = mkdtempSync(join(tmpdir(), 'bzzz-'));
    project = join(home, 'project');
    mkdirSync(join(project, PACKAGE), { recursive: true });
    for (const [name, text] of Object.entries(FILES)) write(name, text);
    copyFileSync(new URL('backend-program.cjs', import.meta.url), join(project, 'backend.cjs'));
    const PATH = [dirname(bzzzPath), dirname(process.execPath), process.env.PATH].join(':');
    env = { PATH, HOME: home, TMPDIR: home, TOOLS };

    const packed = await run('npm', ['run', 'pack:client', '--', '--out', home]);
    expect(packed.code, packed.stderr).toBe(0);
    dev = spawn(bzzzPath, ['dev', '--hardened'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
    dev.stdout?.on('data', (chunk) => (variables += chunk));
    await until('the variables are printed', () => /CLUSTER=.*\n/.test(variables));
    await shell(`tar xzf ../bzzz-client-*.tgz -C ${PACKAGE} --strip-components=1
      client key create release
      client user edit admin --add write:docs/ --add read --add sign:release
      client user add shop --may keys:shop-,read,write --out shop.login
      client --token-file shop.login key create shop-wallet --suite ecdsa-secp256k1
      client --token-file shop.login key create shop-secrets --suite tdh2`);
  }, 240_000);
  afterAll(async () => {
    if (dev?.kill('SIGTERM')) await once(dev, 'close');
    rmSync(home, { recursive: true, force: true });
  });
}

export function testBackend(consumers: readonly Consumer[]): void {
  it.each(consumers)('runs a backend with %s', async (consumer) => {
    const OUT = mkdtempSync(join(home, 'out-'));
    const settings = 'export BZZZ_TOKEN_FILE=shop.login BZZZ_CONFIG=config.yaml\n';
    const { stdout, stderr } = await shell(settings + CONSUMERS[consumer], {
      OUT,
      NOBODY_URL: `http://127.0.0.1:${await freePort()}`,
    });
    expect(stderr).toBe('');
    expect(JSON.parse(/result: (.*)/.exec(stdout)?.[1] ?? 'null'), stdout).toEqual({
      ed25519: [true, false],
      ecdsa: [true, false],
      account: 42,
      decrypted: 'secret',
      content: 'content',
      retryAttempts: 7,
      mock: [true, false],
      offline: [true, 'DAEMON_UNREACHABLE'],
      missing: 'BAD_CONFIG',
    });
  });
}

export function testCommands(): void {
  const output = async (script: string): Promise<string> => (await shell(script)).stdout;

  it('loads each part of the library before libsodium is ready', async () => {
    const parts = globSync(join(project, PACKAGE, 'dist/client/node-*.cjs'));
    expect(parts.length).toBeGreaterThan(20);
    write('parts.cjs', `for (const part of ${JSON.stringify(parts)}) require(part);`);
    expect(await output('node parts.cjs')).toBe('');
  });

  it('transfers directories, and merges an edit', async () => {
    // Another write arrives while the editor is open.
    write('editor', `sed 's/^5$/five/' "$1" | bzzz put docs/small - >&2; sed -i 's/^1$/one/' "$1"`);
    const script = `mkdir -p tree/sub; seq 40000 > tree/sub/large; seq 5 > tree/small
    client put docs/ --file tree >&2
    client get docs/sub/large --out copy >&2
    cmp copy tree/sub/large
    EDITOR='sh editor' client edit docs/small >&2
    client get docs/small`;
    expect(await output(script)).toBe('one\n2\n3\n4\nfive');
  });

  it('saves a snapshot, and unlocks a host', async () => {
    const script = `HOST="--data-dir $TEMPORARY_BZZZ_CLUSTER/node1"
    client $HOST snapshot save saved.snapshot >&2
    test -s saved.snapshot
    client $HOST recovery unlock -i - < "$TEMPORARY_BZZZ_CLUSTER/keys/node1.key"`;
    expect(await output(script)).toContain('unlocked until');
  });

  it('signs, and serves the web UI', async () => {
    const script = `client sign release --message hello --out hello.sig >&2
    wc -c < hello.sig
    mkfifo link
    node ${PACKAGE}/bin/bzzz ui --no-open -q > link &
    trap "kill $!" EXIT
    read -r LINK < link
    node -e 'fetch(new URL("/", process.argv[1])).then(({ status }) => console.log(status))' "$LINK"`;
    expect(await output(script)).toBe('64\n200');
  });
}

/** Runs a script in a copy of the project that also has the wallets' libraries. */
function withPeers(script: string) {
  const prepare = `cp -rl . "$OUT"; cd "$OUT"; mkdir node_modules/@solana
    for name in viem bitcoinjs-lib @solana/kit; do ln -s "$MODULES/$name" node_modules/$name; done\n`;
  const OUT = mkdtempSync(join(home, 'peers-'));
  return shell(prepare + script, { OUT, MODULES });
}

export function testAdapters(): void {
  it.each(['import', 'require'])(
    `has wallet adapters with the library's error class, for %s`,
    async (load) => {
      write(
        'adapters.cjs',
        `(async () => {
        const [{ BzzzError, connect, readTokens }, { viemAccount }, { solanaSigner }, { taprootSigner }, { deriveAddress }] =
          await Promise.all(['', '/viem', '/solana', '/bitcoin', '/addresses'].map((path) => ${load}('bzzz-client' + path)));
        const bzzz = connect({ tokens: await readTokens('shop.login') });
        const key = await bzzz.key('shop-wallet');
        const path = 'm/0/7';
        const signature = await (await viemAccount(bzzz, key, { path })).signMessage({ message: 'hello' });
        const signer = await require('viem').recoverMessageAddress({ message: 'hello', signature });
        console.log(signer === deriveAddress('ethereum', key, path));
        for (const create of [viemAccount, solanaSigner, taprootSigner, async () => deriveAddress('solana', key, path)])
          await create(bzzz, key, { path: 'wrong' }).catch((error) => console.log(error instanceof BzzzError));
        await bzzz.close();
      })();`,
      );
      const { stdout } = await withPeers('node adapters.cjs');
      expect(stdout.split('\n')).toEqual(Array(5).fill('true'));
    },
  );
}

export function testBrowserAdapters(): void {
  it("has wallet adapters that a bundler resolves without Node's modules", async () => {
    write(
      'page.mjs',
      `import { deriveAddress } from 'bzzz-client/addresses';
      import { taprootSigner } from 'bzzz-client/bitcoin';
      import { solanaSigner } from 'bzzz-client/solana';
      import { viemAccount } from 'bzzz-client/viem';
      import key from './key.json';
      const path = 'm/0/7';
      console.log(deriveAddress('ethereum', key, path), (await viemAccount({}, key, { path })).address);
      for (const create of [solanaSigner, taprootSigner]) await create({}, key, { path }).catch(({ code }) => console.log(code));`,
    );
    const { stdout } =
      await withPeers(`client --token-file shop.login key export shop-wallet --format ethereum --path m/0/7
      client --token-file shop.login key show shop-wallet --json > key.json
      ${esbuild('page.mjs', 'bundled.mjs', '--platform=browser --format=esm')}`);
    expect(stdout).toMatch(/^(0x\w{40})\n\1 \1\nBAD_REQUEST\nBAD_REQUEST$/);
  });
}

export function testTypes(): void {
  const program = `import { BzzzError, connect, type Signature } from 'bzzz-client';
    export const signed: Promise<Signature> = connect().sign('release', 'hello');
    export const wrong: number = new BzzzError('BUSY', 'busy').code;`;
  const wallet = `import type { TransactionSigner } from '@solana/kit';
    import type { SignerAsync } from 'bitcoinjs-lib' with { 'resolution-mode': 'import' };
    import type { LocalAccount } from 'viem' with { 'resolution-mode': 'import' };
    import { connect } from 'bzzz-client';
    import { deriveAddress } from 'bzzz-client/addresses';
    import { taprootSigner } from 'bzzz-client/bitcoin';
    import { solanaSigner } from 'bzzz-client/solana';
    import { viemAccount } from 'bzzz-client/viem';
    const args = [connect(), 'key', { path: 'm/0/7' }] as const;
    const signers = [viemAccount(...args), solanaSigner(...args), taprootSigner(...args)] as const;
    export const right: Promise<[LocalAccount, TransactionSigner, SignerAsync]> = Promise.all(signers);
    export const wrong0: number = deriveAddress('solana', 'key', 'm');
    signers[0].then(({ address }): number => address);
    signers[1].then(({ address }): number => address);
    signers[2].then(({ address }): number => address);`;
  const compile = (file: string, module: string, resolution: string, more = ''): string =>
    `node "$TOOLS/typescript/bin/tsc" ${file} --noEmit --strict --target es2022 --module ${module} \
      --moduleResolution ${resolution} --typeRoots "$TOOLS/@types" --types node ${more} || true`;
  const SETUPS = [
    ['typed.mts', 'node16', 'node16'],
    ['typed.cts', 'node16', 'node16'],
    ['typed.ts', 'preserve', 'bundler'],
  ] as const;

  it.each(SETUPS)(
    'has types for %s with module %s and resolution %s',
    async (file, module, resolution) => {
      write(file, program);
      const { stdout } = await shell(compile(file, module, resolution));
      // Only the deliberate error, which also shows that the types are not `any`.
      expect(stdout.match(/^\S+ error TS\d+/gm)).toEqual([`${file}(3,18): error TS2322`]);
    },
  );

  it.each(SETUPS)(
    "has the adapters' types for %s with module %s and resolution %s",
    async (file, module, resolution) => {
      write(file, wallet);
      const { stdout } = await withPeers(compile(file, module, resolution, '--skipLibCheck'));
      expect(stdout.match(/\d+(?=,\d+\): error)/g), stdout).toEqual(['12', '13', '14', '15']);
    },
  );
}
