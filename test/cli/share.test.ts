/**
 * `key share`: the daemon keeps the only copy of a share until the exported file is safely on disk.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  watch,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { Harness } from '../api/harness.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';
import { inProcess, type Ran } from './harness.ts';

const TEXT = `{"signing_share":"${'5a'.repeat(32)}"}\n`;

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
  h.node.set('lendShare', () => ({ text: TEXT, receipt: 'ab' }));
});

const options = () => ({ home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });
const take = (out: string): Promise<Ran> =>
  inProcess(['key', 'share', 'release', '--out', out], options());
const settled = () => h.node.calls.filter(([name]) => name === 'settleShare');

describe('key share', () => {
  it('confirms the export only after the file is complete', async () => {
    const out = join(h.dir, 'good');
    const original = h.node.settleShare;
    h.node.set('settleShare', (...of) => {
      expect(readFileSync(out, 'utf8')).toBe(TEXT);
      return original(...of);
    });
    expect(await take(out)).toMatchObject({ code: 0, stderr: '' });
    h.node.set('settleShare', original);
    expect(settled()).toEqual([['settleShare', 'release', 'ab', true]]);
  });

  it('never stores the share under a temporary name, which a crash would leave behind', async () => {
    const dir = join(h.dir, 'watched');
    mkdirSync(dir);
    const names = new Set<string | null>();
    const watcher = watch(dir, (event, name) => event === 'rename' && names.add(name));
    expect((await take(join(dir, 'share'))).code).toBe(0);
    await vi.waitFor(() => expect(names).toContain('share')).finally(() => watcher.close());
    expect([...names].filter((name) => name?.startsWith('share'))).toEqual(['share']);
  });

  it('returns the share to the daemon if the output is a device', async () => {
    expect((await take('/dev/null')).code).toBe(8);
    expect(settled()).toEqual([['settleShare', 'release', 'ab', false]]);
  });

  it('returns the share to the daemon if the file exists, and does not touch the file', async () => {
    const out = join(h.dir, 'taken');
    writeFileSync(out, 'mine');
    expect((await take(out)).code).not.toBe(0);
    expect(settled()).toEqual([['settleShare', 'release', 'ab', false]]);
    expect(readFileSync(out, 'utf8')).toBe('mine');
  });

  it('returns the share to the daemon after Ctrl-C, and leaves no file', async () => {
    const out = join(h.dir, 'interrupted');
    // The command would end the process 500 ms after the signal, which a busy machine may exceed.
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    h.node.set('lendShare', () => {
      process.emit('SIGINT');
      return { text: TEXT, receipt: 'ab' };
    });
    const { code } = await take(out).finally(() => vi.useRealTimers());
    expect(code).toBe(130);
    expect(settled()).toEqual([['settleShare', 'release', 'ab', false]]);
    expect(existsSync(out)).toBe(false);
  });

  it('removes its file when another command took the share meanwhile', async () => {
    const out = join(h.dir, 'second');
    const original = h.node.settleShare;
    h.node.set('settleShare', () => {
      throw new BzzzError('CONFLICT', 'the share was exported again by another request');
    });
    expect((await take(out)).code).not.toBe(0);
    expect(existsSync(out)).toBe(false);
    // If the daemon is gone, the file may be the only copy.
    h.node.set('settleShare', () => {
      throw new BzzzError('INTERNAL', 'gone');
    });
    expect(await take(out)).toMatchObject({ code: 0, stderr: expect.stringContaining(out) });
    expect(readFileSync(out, 'utf8')).toBe(TEXT);
    h.node.set('settleShare', original);
  });
});

describe('a share file', () => {
  const run = (line: string): Promise<Ran> => {
    const file = join(h.dir, 'supplied');
    writeFileSync(file, TEXT, { mode: 0o600 });
    return inProcess(line.replaceAll('FILE', file).split(' '), options());
  };

  it('is not sent to a host that is no delegate', async () => {
    const { code, stderr } = await run('sign release --message m --share FILE');
    expect([code, stderr]).toEqual([2, expect.stringContaining('only on a delegate')]);
    expect(h.node.calls.map(([name]) => name)).not.toContain('sign');
  });

  it('does not count as imported while other holders are missing', async () => {
    const line = 'key import FILE --public FILE --name old --participants shelf';
    const { code, stderr } = await run(line);
    expect([code, stderr]).toEqual([6, expect.stringContaining('keep the file')]);
  });
});

describe.skipIf(whyNoDisk() !== undefined)('key share to a full disk', () => {
  it('returns the share to the daemon, and leaves nothing on the disk', async () => {
    const stick = join(h.dir, 'stick');
    mkdirSync(stick);
    mountDisk(stick, 'size=4k');
    try {
      writeFileSync(join(stick, 'ballast'), Buffer.alloc(4_096));
      writeFileSync(join(stick, 'an empty file fits'), '');
      const { code, stderr } = await take(join(stick, 'share'));
      expect(code).not.toBe(0);
      expect(stderr).toContain('why: no space left on device');
      expect(settled()).toEqual([['settleShare', 'release', 'ab', false]]);
      expect(readdirSync(stick).sort()).toEqual(['an empty file fits', 'ballast']);
    } finally {
      unmountDisk(stick);
      rmdirSync(stick);
    }
  });
});
