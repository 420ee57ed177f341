/**
 * Times `git commit -S` and an ssh login with a key held by three hosts, against a key in OpenSSH's
 * own agent. The two alternate, so that machine load affects both. `npm run bench -- agent [ROUNDS]`
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { Cluster, run, until } from '../test/support/cluster.ts';
import { Sshd } from '../test/support/sshd.ts';
import { quantiles, report, round } from './stats.ts';

const rounds = Number(process.argv[2] ?? 50);

interface Signer {
  readonly name: 'bzzz' | 'openssh';
  readonly socket: string;
  /** The path of the public key file. */
  readonly key: string;
}

const cluster = await Cluster.start(3);
const dir = mkdtempSync(join(cluster.home, 'agent-'));
const done = async (program: string, args: readonly string[], socket = ''): Promise<number> => {
  const ran = await run(program, args, { cwd: dir, env: { HOME: dir, SSH_AUTH_SOCK: socket } });
  if (ran.code !== 0) throw new Error(`${program} ${args.join(' ')}: ${ran.stderr}`);
  return ran.elapsedMs;
};

async function ours(): Promise<Signer> {
  const requestBody = ['--threshold', '2', '--parties', '3', '--purpose', 'ssh'];
  await cluster.founder.json(['key', 'create', 'ada', ...requestBody]);
  const { stdout } = await cluster.founder.cli(['key', 'export', 'ada', '--format', 'ssh']);
  writeFileSync(join(dir, 'ada.pub'), stdout);
  const { socket } = await cluster.founder.json<{ socket: string }>(['agent']);
  return { name: 'bzzz', socket, key: join(dir, 'ada.pub') };
}

const own = join(dir, 'own.sock');
const agent = spawn('ssh-agent', ['-D', '-a', own], { stdio: 'ignore' });

async function theirs(): Promise<Signer> {
  await done('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', 'own']);
  await until('the agent has the key', () => done('ssh-add', ['-q', 'own'], own));
  // Delete the private key, or ssh-keygen would use it instead of the agent.
  rmSync(join(dir, 'own'));
  return { name: 'openssh', socket: own, key: join(dir, 'own.pub') };
}

const signers = [await ours(), await theirs()];
const sshd = await Sshd.start(signers.map(({ key }) => readFileSync(key, 'utf8')).join(''));
try {
  await done('git', ['init', '-q']);
  const who = ['-c', 'user.name=Ada', '-c', 'user.email=ada@lab', '-c', 'gpg.format=ssh'];
  const works = {
    login: async ({ socket }: Signer): Promise<number> => {
      const { code, stderr, elapsedMs } = await sshd.login(socket, 'true');
      if (code !== 0) throw new Error(stderr);
      return elapsedMs;
    },
    commit: ({ socket, key }: Signer): Promise<number> => {
      const args = ['commit', '-q', '-S', '--allow-empty', '-m', `${Math.random()}`];
      return done('git', [...who, '-c', `user.signingKey=${key}`, ...args], socket);
    },
  };
  for (const [what, work] of Object.entries(works)) {
    const times = { bzzz: [] as number[], openssh: [] as number[] };
    for (let n = 0; n < rounds; n++) {
      for (const signer of n % 2 === 0 ? signers : signers.toReversed()) {
        times[signer.name].push(await work(signer));
      }
    }
    const [bzzz, openssh] = [quantiles(times.bzzz), quantiles(times.openssh)];
    const more = round(bzzz.p50 - openssh.p50);
    report(`agent: ${what}`, { moreMs: more, bzzz, openssh, load: round(loadavg()[0] ?? 0) });
  }
} finally {
  sshd.stop();
  agent.kill();
  await cluster.stop();
}
