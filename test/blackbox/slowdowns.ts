/** Ways to make a host slow while its daemon keeps running. The benchmarks use them too. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from './harness/host.ts';
import type { Network } from './harness/network.ts';

type Repair = () => unknown;

interface Slowdown {
  /** Programs, and devices by their absolute path. */
  readonly needs: readonly string[];
  cause(host: Host, network: Network): Repair | Promise<Repair>;
}

/** The signals are ignored, so that an interrupted run cannot leave the disk frozen. */
const FREEZE = `trap '' HUP INT TERM; fsfreeze -f "$0" && echo && cat && fsfreeze -u "$0"`;
const FSYNC_DELAY_MS = 1_000;
const CPU_CYCLE = { stoppedMs: 475, runningMs: 25 };
const ONE_WAY_DELAY_MS = 400;
const TOKEN_BUCKET = 'tbf rate 64kbit burst 4kb latency 2s';
const DROP = 'priority 0; numgen random mod 100 < 30 drop';

const run = ([program, ...args]: readonly string[]): void => void execFileSync(program!, args);

/** Runs a program that prints a line once its fault is in effect, and repairs it when its input closes. */
async function hold([program, ...args]: readonly string[]): Promise<Repair> {
  const child = spawn(program!, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  await once(child.stdout, 'readable');
  if (child.stdout.read() === null) throw new Error(`cannot run ${args.join(' ')}`);
  return async () => {
    child.stdin.end();
    const [status] = await exited;
    if (status !== 0) throw new Error(`${args.join(' ')} exited with ${status}`);
  };
}

function limitRate({ place }: Host, network: Network, bucket: string): Repair {
  const ends = [{ ...place, device: 'eth0' }, network.portOf(place)];
  const qdisc = (verb: string, ...args: string[]): void => {
    for (const { prefix, device } of ends)
      run([...prefix, 'tc', 'qdisc', verb, 'dev', device, 'root', ...args]);
  };
  qdisc('add', ...bucket.split(' '));
  return () => qdisc('del');
}

export const SLOWDOWNS: Readonly<Record<string, Slowdown>> = {
  'stalled-disk': {
    needs: ['fsfreeze', 'mkfs.ext4', '/dev/loop-control'],
    cause: ({ disk }) => hold([...disk!.prefix, 'sh', '-c', FREEZE, disk!.dir]),
  },
  'slow-fsync': {
    needs: ['strace'],
    async cause({ pid }) {
      const calls = 'fsync,fdatasync';
      const inject = `--inject=${calls}:delay_enter=${FSYNC_DELAY_MS}ms`;
      const args = ['-f', `--attach=${pid}`, '--output=/dev/null', `--trace=${calls}`, inject];
      const tracer = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
      const exited = once(tracer, 'exit');
      const [said] = await once(tracer.stderr, 'data');
      if (!`${said}`.includes('attached')) throw new Error(`cannot trace the daemon: ${said}`);
      return () => {
        tracer.kill();
        return exited;
      };
    },
  },
  'starved-cpu': {
    needs: [],
    cause(host) {
      let isStarved = true;
      const cycles = (async () => {
        while (isStarved) {
          host.signal('SIGSTOP');
          await sleep(CPU_CYCLE.stoppedMs);
          host.signal('SIGCONT');
          await sleep(CPU_CYCLE.runningMs);
        }
      })();
      return () => {
        isStarved = false;
        return cycles;
      };
    },
  },
  latency: {
    needs: ['python3', '/dev/net/tun'],
    cause({ place }, network) {
      const { prefix, bridge, device } = network.portOf(place);
      const script = join(import.meta.dirname, 'harness/delay.py');
      return hold([...prefix, 'python3', script, bridge, device, String(ONE_WAY_DELAY_MS)]);
    },
  },
  'low-bandwidth': {
    needs: ['tc'],
    cause: (host, network) => limitRate(host, network, TOKEN_BUCKET),
  },
  'packet-loss': {
    needs: ['nft'],
    cause({ place }, network) {
      // On the switch, because a sender's kernel would notice the loss and send again at once.
      const { prefix, device } = network.portOf(place);
      const nft = (command: string): void => run([...prefix, 'nft', command]);
      const chain = `chain ingress { type filter hook ingress device ${device} ${DROP}; }`;
      const inbound = `chain input { type filter hook input ${DROP}; }`;
      nft(`table netdev ${device} { ${chain}; }`);
      run([...place.prefix, 'nft', `table ip loss { ${inbound}; }`]);
      return () => {
        nft(`delete table netdev ${device}`);
        run([...place.prefix, 'nft', 'delete table ip loss']);
      };
    },
  },
};

export const NEED_ROOT = Object.keys(SLOWDOWNS).filter((name) => name !== 'starved-cpu');

/** Returns the programs and devices that a slowdown needs, and that this machine lacks. */
export const lacking = (name: string): string[] =>
  (SLOWDOWNS[name]?.needs ?? []).filter((need) =>
    need.startsWith('/')
      ? !existsSync(need)
      : spawnSync('sh', ['-c', 'command -v "$0"', need]).status !== 0,
  );

/** Makes a host take long to catch up, but lets it finish. */
export const slowLink = (host: Host, network: Network): Repair | Promise<Repair> =>
  network.limitation === undefined && lacking('low-bandwidth').length === 0
    ? limitRate(host, network, 'tbf rate 4mbit burst 32kb latency 400ms')
    : SLOWDOWNS['starved-cpu']!.cause(host, network);
