/**
 * Content encrypted for selected members: the commands of docs/how-to/encrypt-files.md, and what non-readers
 * get.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { contentPin } from '../../src/base/codec.ts';
import { type Cluster, type RunResult, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

interface Put {
  readonly address: string;
  readonly pin: string;
  readonly readers: readonly string[];
}

let cluster: Cluster;
let [writer, reader, outsider, observer]: readonly TestNode[] = [];
beforeAll(async () => {
  cluster = await sharedCluster();
  [writer, reader, outsider, observer] = [0, 1, 2, 5].map((i) => cluster.node(i));
});

const at = (path: string): string => `ucxl://shared:secrets@lab:readers/${path}`;
const on = (node: TestNode | undefined): TestNode => {
  if (node === undefined) throw new Error('the cluster has not started');
  return node;
};
const put = (path: string, content: string | Uint8Array, ...args: string[]): Promise<Put> =>
  on(writer).json<Put>(['put', at(path), '-', ...args], content);
/** Runs `get` with retries, because a version reaches some hosts only after the majority has it. */
const get = async (node: TestNode | undefined, ...args: string[]): Promise<RunResult> =>
  until('the version is there', async () => {
    const ran = await on(node).cli(['get', ...args]);
    return ran.code === 4 ? undefined : ran;
  });

describe('docs/how-to/encrypt-files.md', () => {
  const filled = { cellar: 'n2', attic: 'n3' };

  it('shares a file with selected members, then removes one reader', async () => {
    writeFileSync(join(on(writer).home, 'password'), 'first\n');
    const written = await type(on(writer), steps('readers:write', filled));
    expect(written).toMatch(/^readers +(?:n[123](?:, )?){3}$/m);
    expect(written).toMatch(/^first$/m);
    const address = 'db/password';
    expect((await get(cluster.node(2), address)).stdout).toBe('first\n');

    writeFileSync(join(on(writer).home, 'password'), 'second\n');
    const { cellar } = filled;
    await type(on(writer), steps('readers:change', { cellar }));
    await until('n2 has it', async () => (await get(reader, address)).stdout === 'second\n');
    await until('n3 is refused', async () => (await get(outsider, address)).code === 7);
    const before = await get(outsider, address, '--at', '1');
    expect(before.stdout).toBe('first\n');
  });
});

describe('encrypted content', () => {
  it('is readable by its readers, and other members see only who the readers are', async () => {
    const { pin, address, readers } = await put('page', 'for two\n', '--for', 'n2');
    expect([...readers].sort()).toEqual([on(writer).peerId, on(reader).peerId].sort());
    for (const node of [writer, reader]) {
      for (const what of [at('page'), address, pin]) {
        expect((await get(node, what)).stdout).toBe('for two\n');
      }
      const shown = JSON.parse((await get(node, at('page'), '--json')).stdout);
      expect(shown).toMatchObject({ bytes: Buffer.from('for two\n').toString('hex'), size: 8 });
    }
    for (const what of [at('page'), address, pin]) {
      const refused = await get(outsider, what);
      expect([refused.code, refused.stdout]).toEqual([7, '']);
      expect(refused.stderr).toMatch(
        /^why: +the content is encrypted only for n[12].*, n[12].* \(written by n1.*\) \(NOT_A_READER\)$/m,
      );
      expect((await get(outsider, what, '--json')).stdout).toContain('"NOT_A_READER"');
    }
    const stored = await get(outsider, at('page'), '--sealed');
    expect(stored.stdout).toMatch(/^bzzz\/sealed\/1\n/);
    expect(stored.stdout).not.toContain('for two');
  });

  it('is marked as encrypted in history and resolve', async () => {
    await put('shown', 'x', '--for', 'self');
    const history = await on(writer).cli(['history', at('shown')]);
    expect(history.stdout).toMatch(/ encrypted +bafkrei/);
    const resolved = await on(writer).cli(['resolve', at('shown')]);
    expect(resolved.stdout).toMatch(/^type +application\/vnd\.bzzz\.sealed\nreaders +n1/m);
    const [entry] = await on(writer).json<{ type: string }[]>(['history', at('shown')]);
    expect(entry?.type).toBe('application/vnd.bzzz.sealed');
  });

  it('can be addressed to all members with a role', async () => {
    await put('role', 'watch this\n', '--for', 'observer');
    expect((await get(observer, at('role'))).stdout).toBe('watch this\n');
    expect((await get(outsider, at('role'))).code).toBe(7);
  });

  it('can be large, and is never stored in plaintext', async () => {
    const large = Buffer.alloc(3_000_000, 'a secret line\n');
    const { pin } = await put('large', large, '--for', 'n2');
    const file = join(on(reader).home, 'large');
    await type(on(reader), `until bzzz get '${at('large')}' > large; do sleep 0.2; done\n`);
    expect(readFileSync(file).equals(large)).toBe(true);
    await type(on(reader), `bzzz get ${pin} > large\n`);
    expect(readFileSync(file).equals(large)).toBe(true);
    await type(on(outsider), `bzzz get '${at('large')}' --sealed > large\n`);
    const stored = readFileSync(join(on(outsider).home, 'large'));
    expect(stored.includes('a secret line')).toBe(false);
    expect(stored.length).toBeGreaterThan(large.length);
  });

  it('triggers `watch --exec` for readers, and warns non-readers once', async () => {
    const seen = join(on(reader).home, 'followed');
    const follow = `bzzz watch '${at('followed')}' --exec sh -- -c 'cat > got; mv got followed'`;
    const wait = 'until [ -e followed ]; do sleep 0.1; done; kill $!\n';
    const following = type(on(reader), `rm -f followed; ${follow} &\n${wait}`);
    const shut = type(
      on(outsider),
      `${follow} 2> said &\nuntil grep -q 'not allowed to read' said; do sleep 0.1; done; kill $!\n`,
    );
    await put('followed', 'take this\n', '--for', 'n2');
    await Promise.all([following, shut]);
    expect(readFileSync(seen, 'utf8')).toBe('take this\n');
    expect(existsSync(join(on(outsider).home, 'followed'))).toBe(false);
  });
});

describe('unencrypted content', () => {
  it('does not replace an encrypted version unless that is explicit', async () => {
    await put('mixed', 'one', '--for', 'n2');
    // Other files share the cluster, and must not have stored the same content.
    const plaintext = 'refused at readers/mixed';
    const refused = await on(writer).cli(['put', at('mixed'), '-'], plaintext);
    expect(refused.code).toBe(7);
    expect(refused.stderr).toMatch(
      /^try: +use --for n[12],n[12] to keep the same readers, or --for all to disable encryption$/m,
    );
    const { code } = await on(writer).cli(['get', contentPin(Buffer.from(plaintext))]);
    expect(code, 'nothing was stored on the way').toBe(4);
    const other = await until('n3 knows it', async () => {
      const ran = await on(outsider).cli(['put', at('mixed'), '-', '--if-version', '1'], 'two');
      return ran.code === 8 ? undefined : ran;
    });
    expect(other.stderr).toContain('cannot replace the encrypted content');
    await put('mixed', 'two', '--for', 'all');
    expect((await put('mixed', 'three')).address).toContain('mixed');
    await until('all read it', async () => (await get(outsider, at('mixed'))).stdout === 'three');
  });

  it('is returned unchanged, even if it looks encrypted', async () => {
    const { pin } = await put('copied', 'inside', '--for', 'n2');
    const stored = join(on(writer).home, 'stored');
    await type(on(writer), `bzzz get '${at('copied')}' --sealed > stored\n`);
    const encrypted = readFileSync(stored);
    for (const [path, bytes] of [
      ['like', Buffer.from('bzzz/sealed/1\nand something else')],
      ['copy', encrypted],
    ] as const) {
      const plain = await put(path, bytes);
      for (const node of [reader, outsider]) {
        await get(node, at(path));
        for (const what of [at(path), plain.address]) {
          await type(on(node), `bzzz get '${what}' > same\n`);
          expect(readFileSync(join(on(node).home, 'same')).equals(bytes), what).toBe(true);
        }
      }
      if (path === 'copy') expect(plain.pin).toBe(pin);
    }
  });
});

describe('put refuses', () => {
  it.each([
    [['--for', 'nobody'], 4, /host "nobody" not found/],
    [['--for', ''], 2, /--for is empty/],
    [['--for', 'all,n2'], 2, /--for all cannot be combined with other readers/],
    [['--for', 'delegate'], 4, /no host has the role delegate/],
  ])('%j', async (args, code, says) => {
    const ran = await on(writer).cli(['put', at('refused'), '-', ...args], 'x');
    expect(ran.code).toBe(code);
    expect(ran.stderr).toMatch(says);
  });

  it('content that is falsely labelled as encrypted, or encrypted for another address', async () => {
    const ask = (query: string, bytes: Uint8Array) =>
      on(writer)
        .control(30_000)
        .call('POST', `/v1/records/put?address=${encodeURIComponent(at('api'))}${query}`, {
          octets: bytes,
        });
    await expect(ask('&readers=some', Buffer.from('plain'))).rejects.toThrow(/is not encrypted/);
    await put('elsewhere', 'x', '--for', 'n2');
    await type(on(writer), `bzzz get '${at('elsewhere')}' --sealed > stored\n`);
    const encrypted = readFileSync(join(on(writer).home, 'stored'));
    await expect(ask('&readers=some', encrypted)).rejects.toThrow(/readers\/elsewhere/);
  });
});
