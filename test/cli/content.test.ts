/** How `put` and `rm` report replication and unknown outcomes. */
import { createServer, type Server } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { BzzzError, ERRORS, type ErrorCode } from '../../src/base/errors.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess, type Ran } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
});

const run = (args: readonly string[], input?: Uint8Array): Promise<Ran> =>
  inProcess(args, {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
    ...(input === undefined ? {} : { input }),
  });

const SMALL = new Uint8Array(100);
const LARGE = new Uint8Array(40_000);

/** Makes `put` report these replica holders and this number of pending replicas. */
function reached(holders: readonly string[], pending: number): void {
  h.node.set('put', async (address) => {
    const ack = holders.length > 1 ? 'one' : 'local';
    return { address, version: null, pin: 'bafkreia', ack, holders, pending };
  });
}

it.each([
  [
    'large content on this host alone',
    LARGE,
    [PEER_A],
    2,
    /stored only on this host\nwhy: .*\ntry: /,
  ],
  ['large content on one other host', LARGE, [PEER_A, PEER_B], 1, /^$/],
  ['small content on this host alone', SMALL, [PEER_A], 2, /stored only on this host\n$/],
  ['a cluster of one host', LARGE, [PEER_A], 0, /stored only on this host\n$/],
] as const)('put of %s reports it and succeeds', async (_, bytes, holders, pending, output) => {
  reached(holders, pending);
  const ran = await run(['put', 'ucxl://self:a@lab:b/c', '-'], bytes);
  expect([ran.code, ran.stdout]).toEqual([0, expect.stringContaining('bafkreia')]);
  expect(ran.stderr).toMatch(output);
  const json = await run(['put', 'ucxl://self:a@lab:b/c', '-', '--json'], bytes);
  expect([json.code, JSON.parse(json.stdout).pin, json.stderr]).toEqual([0, 'bafkreia', '']);
});

it('put warns about hosts that refused a replica', async () => {
  h.node.set('put', async (address) => ({
    ...{
      address,
      version: 1,
      pin: 'bafkreia',
      ack: 'quorum',
      holders: [PEER_A, PEER_B],
      pending: 1,
    },
    refusals: [{ peerId: PEER_B, kind: 'large', reason: 'capacity' }],
  }));
  const ran = await run(['put', 'ucxl://self:a@lab:b/c', '-'], LARGE);
  expect(ran.code).toBe(0);
  expect(ran.stderr).toMatch(/on 2 of 3 hosts\nwhy: .* on shelf is full\ntry: .*storage.capacity/);
});

it('status shows how much of the capacity is used', async () => {
  expect((await run(['status'])).stdout).toMatch(/\nfiles +68.4 KiB of 32 GiB\n/);
});

it('ls --under-replicated lists the files and the cause', async () => {
  const ran = await run(['ls', '--under-replicated']);
  expect(ran.stdout).toMatch(/\n1\/3 +no +68.4 KiB .* 2 +release.tar\n$/);
  expect(ran.stderr).toMatch(/^why: the disk of shelf is full or failing\ntry: free up/);
  expect((await run(['ls', '--under-replicated', 'handbook'])).code).toBe(2);
});

it('rm unpins content and shows where it remains, and --list shows the stored content', async () => {
  const listed = await run(['rm', '--list']);
  expect(listed.stdout).toMatch(/bafkreia +70000 .* 2 +12D3KooW..nQ7vQb\n.* unknown\n/);
  const ran = await run(['rm', 'bafkreia']);
  expect(ran.code).toBe(0);
  expect(h.node.calls).toEqual([['remove', 'bafkreia']]);
  expect(ran.stdout).toMatch(/deleted from +12D3KooW..nQ7vQb\n/);
  expect(ran.stdout).toMatch(
    /held by +12D3KooW..TsMz9n \(shelf\) \(also run `bzzz rm bafkreia` on these hosts\)\n/,
  );
  expect((await run(['rm'])).code).toBe(2);
  expect((await run(['rm', 'bafkreia', '--list'])).code).toBe(2);
});

it('a write that times out explains how to check and retry it', async () => {
  h.node.set('put', () => new Promise(() => {}));
  const ran = await run(['put', 'ucxl://self:a@lab:b/*c', '-', '--timeout', '200ms'], SMALL);
  expect(ran.code).toBe(6);
  expect(ran.stderr).toMatch(
    /later in `bzzz history 'ucxl:.*c'`; to retry safely, .* --request [0-9a-f]{32}$/m,
  );
});

describe.each([
  ['put', 'put', ['-']],
  ['rm', 'removeVersion', []],
] as const)('%s', (command, service, input) => {
  const request = 'ab'.repeat(16);
  const args = [command, 'ucxl://shared:a@lab:b/c', ...input, '--request', request];
  const failWith = (code: ErrorCode): Promise<Ran> => {
    h.node.set(service, () => Promise.reject(new BzzzError(code, 'failed', { hint: 'fix it' })));
    return run(args, SMALL);
  };

  it.each(['NO_QUORUM', 'DISK_FAILED'] as const)(
    'reports %s as an unknown outcome',
    async (code) => {
      const ran = await failWith(code);
      expect(ran.code).toBe(ERRORS[code].exit);
      expect(ran.stderr).toContain('fix it; the write may have been applied');
      expect(ran.stderr).toContain(`--request ${request}`);
    },
  );

  it('reports a refusal as it is', async () => {
    expect((await failWith('CONFLICT')).stderr).toMatch(/try: fix it\n$/);
  });

  it('tells a lost connection from one that was never made', async () => {
    const socket = join(h.dir, `${command}.sock`);
    const stderr = async (...flags: string[]) =>
      (await run(['--socket', socket, ...args, ...flags], SMALL)).stderr;
    const unsent = await stderr('--timeout', '200ms');
    expect(unsent).toContain('cannot connect');
    expect(unsent).not.toContain('may have been applied');
    const server: Server = createServer((call) =>
      call.resume().on('end', () => server.close().closeAllConnections()),
    );
    onTestFinished(() => void server.close());
    server.listen(socket);
    expect(await stderr()).toMatch(/lost the connection.*may have been applied/s);
  });
});
