/**
 * Runs daemons with modified behaviour. `node patched-daemon.ts daemon` first imports the module
 * named by the variable CHANGE, which patches the sources, and then starts the daemon.
 */
import { resolve } from 'node:path';
import { type Cluster, type LaunchOptions, type TestNode, until } from './cluster.ts';
import { freePort } from './free-port.ts';

/** Launch options for a modified daemon: this Node runtime and a free loopback port. */
export const patchedLaunchOptions = async (): Promise<LaunchOptions> => ({
  prefix: [process.execPath, '--disable-proto=delete'],
  listen: `/ip4/127.0.0.1/tcp/${await freePort()}`,
});

/**
 * Adds a modified daemon to a cluster that uses {@link patchedLaunchOptions} for it, and waits
 * until it is connected to all members.
 * @param change the patching module, relative to this folder.
 * @param invite options for `bzzz invite`.
 */
export async function addPatchedDaemon(
  cluster: Cluster,
  change: string,
  invite: readonly string[] = [],
): Promise<TestNode> {
  const { invitation } = await cluster.founder.json<{ invitation: string }>(['invite', ...invite]);
  const node = await cluster.enlist(invitation);
  node.program = import.meta.filename;
  await node.start({ CHANGE: resolve(import.meta.dirname, change) });
  node.peerId = (await node.get<{ peerId: string }>('/v1/status')).peerId;
  await cluster.meshed();
  return node;
}

/** Has the first two of some hosts remove a member. Retries, because there may briefly be no leader. */
export const removeMember = (
  [by, second]: readonly TestNode[],
  { peerId }: TestNode,
  timeoutMs?: number,
): Promise<true> =>
  until(
    'it is off the roster',
    async () => {
      const { members } = await by!.get<{ members: { peerId: string }[] }>('/v1/roster');
      if (!members.some((member) => member.peerId === peerId)) return true;
      await Promise.all(
        [by, second].map((node) => node?.post('/v1/roster/remove', { peer: peerId, force: true })),
      );
      return false;
    },
    timeoutMs,
  );

if (import.meta.main) {
  await import(process.env.CHANGE ?? '');
  const { run } = await import('../../src/cli/run.ts');
  const { code } = await run(process.argv.slice(2), {
    out: process.stdout,
    err: process.stderr,
    stdin: process.stdin,
    env: process.env,
  });
  process.exit(code);
}
