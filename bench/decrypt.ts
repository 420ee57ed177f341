/**
 * Measures decryption with 2-of-3 keys on three daemons. Each comparison has a baseline, and the
 * two take turns in every round:
 *
 * - `sops`: `sops decrypt` through the transit API over TLS, against a local age key.
 * - `age`: `age --decrypt` of a large file to /dev/null with the plugin, against a local key.
 * - `daemon`: one `tdh2` decryption on the control socket, against one Ed25519 signature.
 *
 * Each result is the median over the rounds of the latency ratio, with its 95 % confidence interval.
 * A comparison is skipped if its program is missing. Options: `--rounds N`, `--mib N`, `--calls N`
 * (requests to the daemon in each turn).
 *
 * `--files MIB` runs another scenario instead. It encrypts and decrypts a file of that size once in
 * each way, with `bzzz` and with age, and reports the time and the peak memory from /usr/bin/time.
 * The files are in `$TMPDIR`, which should be on a disk.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster, run, type TestNode } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { lacks } from '../test/support/programs.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '30' },
    mib: { type: 'string', default: '100' },
    calls: { type: 'string', default: '25' },
    files: { type: 'string' },
  },
});
const rounds = Number(values.rounds);
/** These rounds fill the compile cache and warm up the daemons, and are not counted. */
const WARM_UP_ROUNDS = Math.ceil(rounds / 6);

interface Comparison {
  readonly name: string;
  readonly target: number;
  /** Each returns a latency in ms. */
  baseline(): Promise<number>;
  threshold(): Promise<number>;
}

/** Each case has a shell line, in which `%` is the command, and the arguments for bzzz and for age. */
const FILE_CASES = [
  ['encrypt file', '% --out cipher', 'encrypt x25519 --file plain', '-e -R to plain'],
  ['decrypt file', '% --out copy', 'decrypt x25519 --file cipher', '-d -i local.key cipher'],
  [
    'decrypt file to pipe',
    '% | cmp - plain',
    'decrypt x25519 --file cipher',
    '-d -i local.key cipher',
  ],
  ['encrypt pipe', 'cat plain | % | cat > cipher', 'encrypt x25519', '-e -R to'],
  ['decrypt pipe', 'cat cipher | % | cmp - plain', 'decrypt x25519', '-d -i local.key'],
  ['encrypt slow reader', 'cat plain | % | (sleep 5; cat > cipher)', 'encrypt x25519', '-e -R to'],
  [
    'decrypt slow reader',
    'cat cipher | % | (sleep 5; cmp - plain)',
    'decrypt x25519',
    '-d -i local.key',
  ],
  ['encrypt armor', '% --out cipher', 'encrypt x25519 --armor --file plain', '-e -a -R to plain'],
  ['decrypt armor', '% --out copy', 'decrypt x25519 --file cipher', '-d -i local.key cipher'],
] as const;

async function measureFiles(node: TestNode, mib: number): Promise<void> {
  const sh = async (line: string): Promise<void> => {
    const options = { env: node.env, cwd: node.home };
    const { code, stderr } = await run('bash', ['-eo', 'pipefail', '-c', line], options);
    if (code !== 0) throw new Error(`${line} exited with ${code}\n${stderr}`);
  };
  await sh(`head -c ${mib}M /dev/urandom > plain`);
  const programs = lacks('age') ? (['bzzz'] as const) : (['bzzz', 'age'] as const);
  for (const program of programs) {
    if (program === 'age') await sh('age-keygen -o local.key; age-keygen -y local.key > to');
    for (const [name, line, ours, theirs] of FILE_CASES) {
      // age takes its options before the input, and does not sync its output.
      const [, out] = /^% --out (\w+)$/.exec(line) ?? [];
      const ageLine = out ? `% -o ${out} ${theirs}` : line.replace('%', `% ${theirs}`);
      const command = program === 'age' ? ageLine : line.replace('%', `% ${ours}`);
      const path = program === 'age' ? program : `'${bzzzPath}'`;
      await sh(command.replace('%', `/usr/bin/time -o usage -f '%e %U %S %M' ${path}`));
      if (out === 'copy') await sh('cmp plain copy; rm copy');
      const usage = readFileSync(join(node.home, 'usage'), 'utf8').split(' ').map(Number);
      const [seconds, user = 0, system = 0, peakKib = 0] = usage;
      const cost = {
        seconds,
        cpuSeconds: round(user + system),
        peakMib: round(peakKib / 1_024, 0),
      };
      report('decrypt', { scenario: name, program, mib, ...cost });
    }
  }
}

async function compareLatencies(node: TestNode, port: number): Promise<void> {
  const { token } = await node.post<{ token: string }>('/v1/tokens', { may: ['decrypt:tdh2'] });

  /** Runs a program, whose arguments contain no spaces, and returns its duration in ms. */
  const exec = async (line: string, extra: NodeJS.ProcessEnv = {}): Promise<number> => {
    const [program = '', ...args] = line.split(' ');
    const env = { ...node.env, PATH: `${dirname(bzzzPath)}:${process.env.PATH}`, ...extra };
    const { code, stderr, elapsedMs } = await run(program, args, { env, cwd: node.home });
    if (code !== 0) throw new Error(`${line} exited with ${code}\n${stderr}`);
    return elapsedMs;
  };

  /** Returns the median latency of a series of requests. */
  const callDaemon = async (path: string, body: () => object): Promise<number> => {
    const latencies: number[] = [];
    for (let i = 0; i < Number(values.calls); i++) {
      latencies.push(await timed(() => node.post(path, body())));
    }
    return quantiles(latencies).p50;
  };

  const { ciphertext } = await node.post<{ ciphertext: string }>('/v1/keys/tdh2/encrypt', {
    plaintext: randomBytes(32).toString('base64'),
  });
  const comparisons: Comparison[] = [
    {
      name: 'daemon',
      target: 1.5,
      baseline: () =>
        callDaemon('/v1/sign', () => ({
          key: 'ed25519',
          message: randomBytes(32).toString('hex'),
        })),
      threshold: () => callDaemon('/v1/decrypt', () => ({ key: 'tdh2', ciphertext })),
    },
  ];

  if (!lacks('age')) {
    await exec('age-keygen -o local.key');
    await exec('bzzz key export x25519 --format age-identity --out threshold.key');
    writeFileSync(join(node.home, 'large'), randomBytes(Number(values.mib) * 1_048_576));
    await exec('age -e -i local.key -o local.age large');
    await exec('age -e -i threshold.key -o threshold.age large');
    comparisons.push({
      name: 'age',
      target: 2,
      baseline: () => exec('age -d -i local.key -o /dev/null local.age'),
      threshold: () => exec('age -d -i threshold.key -o /dev/null threshold.age'),
    });

    if (!lacks('sops')) {
      await exec('bzzz token certificate --out host.pem');
      writeFileSync(join(node.home, 'plain.yaml'), 'password: hunter2\n');
      const { stdout } = await run('age-keygen', ['-y', 'local.key'], { cwd: node.home });
      const uri = `https://127.0.0.1:${port}/v1/transit/keys/tdh2`;
      const vault = { VAULT_TOKEN: token, VAULT_CACERT: 'host.pem' };
      await exec(`sops encrypt --age ${stdout.trim()} --output local.yaml plain.yaml`);
      await exec(`sops encrypt --hc-vault-transit ${uri} --output transit.yaml plain.yaml`, vault);
      comparisons.push({
        name: 'sops',
        target: 1.5,
        baseline: () => exec('sops decrypt local.yaml', { SOPS_AGE_KEY_FILE: 'local.key' }),
        threshold: () => exec('sops decrypt transit.yaml', vault),
      });
    }
  }

  const cases = comparisons.flatMap(({ baseline, threshold }) => [baseline, threshold]);
  const latencies = await interleave(cases, WARM_UP_ROUNDS + rounds, async (measure, index) => {
    const ms = await measure();
    return index < WARM_UP_ROUNDS ? [] : [ms];
  });
  for (const { name, target, baseline, threshold } of comparisons) {
    const [base, ours] = [latencies.get(baseline)!, latencies.get(threshold)!];
    report('decrypt', {
      comparison: name,
      baselineMs: quantiles(base).p50,
      thresholdMs: quantiles(ours).p50,
      ...medianOf(ours.map((ms, i) => ms / base[i]!)),
      target,
    });
  }
}

const cluster = await Cluster.start(2);
try {
  const port = await freePort();
  const node = await cluster.add('persistent', { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  await cluster.meshed();
  for (const suite of ['tdh2', 'x25519', 'ed25519']) {
    const limits = { perMinute: 60_000 };
    await node.post('/v1/keys', { name: suite, suite, threshold: 2, parties: 3, limits });
  }
  if (values.files === undefined) await compareLatencies(node, port);
  else await measureFiles(node, Number(values.files));
} finally {
  await cluster.stop();
}
