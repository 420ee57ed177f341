/**
 * Measures time and memory for signing large files with two of three hosts: 100 MiB raw, compared
 * with openssl, and 1 GiB in minisign format, compared with minisign. `--mib N` and `--minisign-mib
 * N` change the sizes.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster, type TestNode } from '../test/support/cluster.ts';
import { MIB, memoryOf, watchMemory, writeNoise } from '../test/support/large-file.ts';
import { createKey } from './signing.ts';

const { values } = parseArgs({
  options: {
    mib: { type: 'string', default: '100' },
    'minisign-mib': { type: 'string', default: '1024' },
  },
});
const mib = Number(values.mib);
const minisignMib = Number(values['minisign-mib']);
const ROUNDS = 3;

/** Signs a file as `curl --data-binary @FILE` would. */
async function sign(node: TestNode, key: string, file: string): Promise<void> {
  const call = request({
    socketPath: node.socketPath,
    path: `/v1/sign?key=${key}&timeoutMs=600000`,
    method: 'POST',
    headers: { 'content-type': 'application/octet-stream', 'content-length': mib * MIB },
  });
  createReadStream(file).pipe(call);
  const [response] = await once(call, 'response');
  let text = '';
  for await (const part of response) text += part;
  if (response.statusCode !== 200) throw new Error(text);
}

interface Cost {
  readonly ms: number;
  readonly mib: number;
}

async function costOf(program: string, args: readonly string[], env = {}): Promise<Cost> {
  const begun = performance.now();
  const child = spawn(program, args, { stdio: 'ignore', env: { ...process.env, ...env } });
  const watched = watchMemory(child.pid === undefined ? [] : [child.pid]);
  const [code] = await once(child, 'exit');
  const ms = performance.now() - begun;
  const [most = 0] = watched();
  if (code !== 0) throw new Error(`${program} ${args.join(' ')}: ${code}`);
  return { ms: round(ms), mib: round(most) };
}

const round = (n: number): number => Math.round(n);
const dir = mkdtempSync(join(tmpdir(), 'bzzz-large-'));
const cluster = await Cluster.start(3);
try {
  const key = await createKey(cluster.founder, 'ed25519', 2, 3);
  const pem = join(dir, 'key.pem');
  await costOf('openssl', ['genpkey', '-algorithm', 'ed25519', '-out', pem]);
  const pids = cluster.nodes.map(({ pid }) => pid);
  for (let i = 0; i < ROUNDS; i++) {
    const file = join(dir, 'file');
    writeNoise(file, mib * MIB, `${process.pid} ${i}`);
    const before = pids.map(memoryOf);
    const watched = watchMemory(pids);
    const begun = performance.now();
    await sign(cluster.founder, key, file);
    const ms = performance.now() - begun;
    const grownMib = watched().map((most, at) => round(most - (before[at] ?? 0)));
    const input = ['-rawin', '-inkey', pem, '-in', file, '-out', join(dir, 'sig')];
    const openssl = await costOf('openssl', ['pkeyutl', '-sign', ...input]);
    const label = `${mib} MiB signed, 2-of-3`;
    const [requesterMib, ...holdersMib] = grownMib;
    console.log(
      JSON.stringify({ figure: label, ms: round(ms), requesterMib, holdersMib, openssl }),
    );
  }
  const [large, secret] = [join(dir, 'large'), join(dir, 'secret')];
  await costOf('minisign', ['-G', '-W', '-p', join(dir, 'public'), '-s', secret]);
  writeNoise(large, minisignMib * MIB, `${process.pid}`);
  for (let i = 0; i < ROUNDS; i++) {
    const before = pids.map(memoryOf);
    const watched = watchMemory(pids);
    const args = ['sign', key, '--format', 'minisign', '--file', large];
    const { env, program } = cluster.founder;
    const command = await costOf(program, args, env);
    const daemonsMib = watched().map((most, at) => round(most - (before[at] ?? 0)));
    const minisign = await costOf('minisign', ['-S', '-s', secret, '-m', large]);
    const label = `${minisignMib} MiB signed for minisign, 2-of-3`;
    console.log(JSON.stringify({ figure: label, command, daemonsMib, minisign }));
  }
} finally {
  await cluster.stop();
  rmSync(dir, { recursive: true, force: true });
}
