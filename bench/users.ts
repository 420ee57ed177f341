/**
 * Compares a user's signature with a guarded key to a token's signature with an unguarded key. Both
 * go over TLS to the same host, interleaved, through the library and through the command line. The
 * target is a ratio of at most 1.25. It also checks that invalid changes leave the access list as it
 * was, and exits with 1 if one does not.
 *
 * Options: --users 20,200  --runs 1000 (library)  --commands 41  --results 10000 (stored before)
 */
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { parse, stringify } from 'yaml';
import { fingerprintOfKey } from '../src/access/ssh-signature.ts';
import { connect } from '../src/client/node/connect.ts';
import type { AccessResponse } from '../src/schemas/access-schemas.ts';
import { keyOf } from '../test/access/support.ts';
import bundle from '../test/support/bundle.ts';
import { Cluster } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { type TestUser, Users } from '../test/support/users.ts';
import { interleave } from './interleave.ts';
import { fillCluster } from './seed-results.ts';
import { medianOf, quantiles, report, timed } from './stats.ts';

const TARGET = 1.25;

const { values } = parseArgs({
  options: {
    users: { type: 'string', default: '20,200' },
    runs: { type: 'string', default: '1000' },
    commands: { type: 'string', default: '41' },
    results: { type: 'string', default: '10000' },
  },
});

type Side = 'token' | 'user';
const KEYS = { token: 'plain', user: 'guarded' } as const;

/** The first call of each side connects and logs in, so it is reported separately. */
async function compare(runs: number, sign: (side: Side) => Promise<unknown>) {
  const times = await interleave<Side>(['token', 'user'], 1 + runs, async (side) => [
    await timed(async () => void (await sign(side))),
  ]);
  const [firstToken = 0, ...token] = times.get('token') ?? [];
  const [firstUser = 0, ...user] = times.get('user') ?? [];
  const median = medianOf(user.map((ms, i) => ms / (token[i] ?? Number.NaN)));
  return {
    first_ms: { token: Math.round(firstToken), user: Math.round(firstUser) },
    token_ms: quantiles(token),
    user_ms: quantiles(user),
    ...median,
    meets_target: median.ratio <= TARGET,
  };
}

async function checkInvalidChanges({ nodes }: Cluster, admin: TestUser): Promise<void> {
  const hashes = async (): Promise<string> =>
    (await Promise.all(nodes.map((node) => node.get<AccessResponse>('/v1/access'))))
      .map(({ hash }) => hash)
      .join();
  const apply = (name: string, text: string): readonly string[] => {
    writeFileSync(join(admin.home, name), text);
    return ['access', 'apply', name, '--yes'];
  };
  const exported = (await admin.cli(['access', 'export'])).stdout;
  const large = parse(exported);
  for (let i = 0; i < 1_000; i++)
    large.users.push({ name: `extra${i}`, credentials: [fingerprintOfKey(keyOf(`extra${i}`))] });
  const issuer = `https://127.0.0.1:${await freePort()}`;
  for (const [change, args, expected] of [
    ['list over the limit', apply('large.yaml', stringify(large)), /exceeds the limit/],
    ['malformed YAML', apply('malformed.yaml', `${exported}\nusers: [\n`), /line \d+/],
    [
      'unreachable provider',
      ['user', 'add', 'job', '--issuer', issuer, '--claim', 'sub=1', '--may', 'read'],
      /provider/,
    ],
  ] as const) {
    const before = await hashes();
    const { code, stderr, elapsedMs } = await admin.cli(args);
    const unchanged = before === (await hashes());
    const passed = code !== 0 && unchanged && expected.test(stderr);
    report('users', {
      change,
      passed,
      unchanged,
      code,
      ms: Math.round(elapsedMs),
      error: stderr.trim(),
    });
    if (!passed) process.exitCode = 1;
  }
}

async function measure(cluster: Cluster, count: number): Promise<void> {
  const { founder } = cluster;
  const key = { suite: 'ed25519', threshold: 2, parties: 3 };
  await founder.post('/v1/keys', { ...key, name: KEYS.token });
  const others = Array.from({ length: count - 2 }, (_, i) => [
    `dev${i}`,
    { may: ['read', 'sign:plain', 'write:handbook/'] },
  ]);
  const users = await Users.init(cluster, Object.fromEntries(others));
  await founder.post('/v1/keys', { ...key, name: KEYS.user, guard: { approvals: 0 } });
  // The list is sorted, so this user comes last.
  const machines = {
    user: await users.add('zoe', '--may', 'read,sign:guarded'),
    token: users.get('ci'),
  };
  const { token } = await founder.post<{ token: string }>('/v1/tokens', {
    name: 'ci',
    may: ['read', 'sign:plain'],
  });
  writeFileSync(machines.token.file, token, { mode: 0o600 });
  await fillCluster(cluster, Number(values.results));

  const endpoint = `https://127.0.0.1:${founder.port}`;
  const open = ({ file }: TestUser) =>
    connect({ tokens: [readFileSync(file, 'utf8')], endpoints: [endpoint], backend: 'real' });
  const clients = { token: open(machines.token), user: open(machines.user) };
  try {
    const library = await compare(Number(values.runs), (side) =>
      clients[side].sign(KEYS[side], randomUUID()),
    );
    report('users', { users: count, through: 'library', ...library });
  } finally {
    await Promise.all([clients.token.close(), clients.user.close()]);
  }
  const command = await compare(Number(values.commands), (side) =>
    machines[side].json(['sign', KEYS[side], '--message', randomUUID(), '--endpoint', endpoint]),
  );
  report('users', { users: count, through: 'command line', ...command });
  await checkInvalidChanges(cluster, users.admin);
}

bundle();
for (const count of values.users.split(',').map(Number)) {
  const cluster = await Cluster.start(3);
  // The library caches logins there.
  process.env.XDG_STATE_HOME = cluster.home;
  try {
    await measure(cluster, count);
  } finally {
    await cluster.stop();
  }
}
