/**
 * Compares a user's signature with a guarded key to the same in the previous release. Each version has
 * its own client and its own three daemons, and the two alternate. The client chooses the host, as it
 * does by default. The target is a ratio of at most 1.15.
 *
 * A client asks all hosts for changes once a minute. The row `after a pause` measures a command that
 * has to do so.
 *
 * Options: --runs 1000 (library)  --commands 41  --results 10000 (stored before)  --old PATH
 */
import { randomUUID } from 'node:crypto';
import { globSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { connect } from '../src/daemon/connector.ts';
import bundle from '../test/support/bundle.ts';
import { bzzzPath, Cluster } from '../test/support/cluster.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { Users } from '../test/support/users.ts';
import { interleave } from './interleave.ts';
import { fillCluster } from './seed-results.ts';
import { medianOf, quantiles, report, timed } from './stats.ts';

const TARGET = 1.15;

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '1000' },
    commands: { type: 'string', default: '41' },
    results: { type: 'string', default: '10000' },
    old: { type: 'string' },
  },
});

async function prepare(cluster: Cluster, program: string) {
  const users = await Users.init(cluster);
  const key = { name: 'guarded', suite: 'ed25519', threshold: 2, parties: 3 };
  await cluster.founder.post('/v1/keys', { ...key, guard: { approvals: 0 } });
  const user = await users.add('zoe', '--may', 'read,sign:guarded');
  user.program = program;
  await fillCluster(cluster, Number(values.results));
  const library: { connect: typeof connect } = await import(
    join(program, '../../dist/client/node.js')
  );
  // The library caches logins there.
  process.env.XDG_STATE_HOME = cluster.home;
  const client = library.connect({ tokens: [readFileSync(user.file, 'utf8')], backend: 'real' });
  return { user, client };
}

type Side = Awaited<ReturnType<typeof prepare>>;

/** The first call of each side connects and logs in, so it is not counted. */
async function compare(
  through: string,
  runs: number,
  sides: readonly Side[],
  sign: (side: Side) => Promise<unknown>,
) {
  const times = await interleave(sides, 1 + runs, async (side) => [
    await timed(async () => void (await sign(side))),
  ]);
  const [now = [], before = []] = sides.map((side) => times.get(side)?.slice(1) ?? []);
  const median = medianOf(now.map((ms, i) => ms / (before[i] ?? Number.NaN)));
  const meets_target = median.ratio <= TARGET;
  report('guarded', {
    through,
    now_ms: quantiles(now),
    release_ms: quantiles(before),
    ...median,
    meets_target,
  });
}

const command = ({ user }: Side) => user.json(['sign', 'guarded', '--message', randomUUID()]);

bundle();
const clusters: Cluster[] = [];
const sides: Side[] = [];
try {
  for (const program of [bzzzPath, values.old ?? openOldRelease().program]) {
    const cluster = await Cluster.start(3, {}, undefined, program);
    clusters.push(cluster);
    sides.push(await prepare(cluster, program));
  }
  await compare('library', Number(values.runs), sides, ({ client }) =>
    client.sign('guarded', randomUUID()),
  );
  await compare('command line', Number(values.commands), sides, command);
  await compare('command line, after a pause', Number(values.commands), sides, (side) => {
    for (const file of globSync(join(side.user.home, '.local/state/bzzz/login-files/*/asked')))
      rmSync(file);
    return command(side);
  });
} finally {
  await Promise.all(sides.map(({ client }) => client.close()));
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}
