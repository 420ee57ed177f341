/**
 * Daemons that are not as they should be. `node changed.ts daemon` runs one from the sources, after
 * the module that the variable CHANGE names has altered them.
 */
import { resolve } from 'node:path';
import { type Cluster, type TestNode, type TestPlace, until } from './cluster.ts';
import { freePort } from './free-port.ts';

/** Where one runs: with this runtime. */
export const changedPlace = async (): Promise<TestPlace> => ({
  prefix: [process.execPath, '--disable-proto=delete'],
  listen: `/ip4/127.0.0.1/tcp/${await freePort()}`,
});

/**
 * One more host of a cluster, whose place is a {@link changedPlace}; it runs and is connected to all.
 * @param change a module in this folder.
 * @param invite options of `bzzz invite`.
 */
export async function addChanged(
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

/** Removes it from the roster. A busy machine may be without a leader now and then. */
export const takeOff = (by: TestNode, { peerId }: TestNode, timeoutMs?: number): Promise<true> =>
  until(
    'it is off the roster',
    async () => {
      const { members } = await by.get<{ members: { peerId: string }[] }>('/v1/roster');
      if (!members.some((member) => member.peerId === peerId)) return true;
      await by.post('/v1/roster/remove', { peer: peerId });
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
