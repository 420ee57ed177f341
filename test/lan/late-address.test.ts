/** `bzzz daemon --wait` on a host whose address comes up after the daemon. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { TestNode, until } from '../support/cluster.ts';
import { lanMissing } from '../support/netns.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: ${missing}`);

const NAMESPACE = `bzlate${process.pid}`;
const ADDRESS = '10.78.0.1';
const ip = (...args: string[]): Buffer => execFileSync('ip', args, { cwd: tmpdir() });

describe.skipIf(missing !== undefined)('a listen address that does not exist yet', () => {
  let home: string;
  let node: TestNode;

  beforeAll(async () => {
    ip('netns', 'add', NAMESPACE);
    ip('-n', NAMESPACE, 'link', 'set', 'lo', 'up');
    home = mkdtempSync(join(tmpdir(), 'bzzz-late-'));
    const launch = {
      prefix: ['ip', 'netns', 'exec', NAMESPACE],
      listen: `/ip4/${ADDRESS}/tcp/4750`,
    };
    node = new TestNode('late', home, 4750, {}, launch);
    await node.json(['init', '--cluster', 'lab']);
  });
  afterAll(async () => {
    if (node.running) await node.kill();
    ip('netns', 'del', NAMESPACE);
    rmSync(home, { recursive: true, force: true });
  });

  it('fails the start without --wait', async () => {
    node.spawn();
    await node.ended();
    expect(await node.log()).toContain('cannot listen on');
  });

  it('is awaited with --wait: the host reports why it is not ready, and can be stopped', async () => {
    node.options = ['--wait'];
    node.spawn();
    const status = (): Promise<StatusResponse> => node.get('/v1/status');
    const says = async (): Promise<boolean> => (await status()).warnings.join().includes(ADDRESS);
    await until('it says why', says);
    expect((await status()).ready).toBe(false);
    const invited = await node.cli(['invite']);
    expect([invited.code, invited.stderr]).toEqual([6, expect.stringContaining(ADDRESS)]);
    expect(await node.kill('SIGTERM')).toBe(0);
    node.spawn();
    await until('it says why', says);
    ip('-n', NAMESPACE, 'addr', 'add', `${ADDRESS}/32`, 'dev', 'lo');
    await node.ready();
    expect((await status()).warnings.join()).not.toContain(ADDRESS);
    expect(await node.kill('SIGTERM')).toBe(0);
  });
});
