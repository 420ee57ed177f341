/**
 * Checks who can read text derived from encrypted content, with a fake daemon and a real editor.
 */
import { chmod, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { contentPin } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { type Source, streamOf } from '../../src/ucxl/content.ts';
import type { KeyUnwrapper } from '../../src/ucxl/encrypted/keys.ts';
import { readPreamble } from '../../src/ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../src/ucxl/encrypted/type.ts';
import { Harness } from '../api/harness.ts';
import {
  CLUSTER,
  concatenated,
  decrypted,
  encryptedFor,
  member,
  PAGE,
} from '../ucxl/encrypted/support.ts';
import { inProcess, type Ran } from './harness.ts';

interface Stored {
  readonly type: string;
  readonly bytes: Uint8Array;
}

let h: Harness;
let [ann, ben, eve]: readonly KeyUnwrapper[] = [];
/** The heads of the page, newest first. */
let heads: Stored[] = [];
const all = new Map<string, Stored>();
/** The recorded puts, with their readers. */
let puts: { readonly readers: unknown; readonly type: unknown; readonly bytes: Uint8Array }[] = [];
let beforePut = (): void => {};
/** The addresses for which the daemon was asked to unwrap a key. */
let unwrapped: string[] = [];

const on = (opener: KeyUnwrapper | undefined): KeyUnwrapper => {
  if (opener === undefined) throw new Error('no such member');
  return opener;
};
const keep = (type: string, bytes: Uint8Array): Stored => {
  const stored = { type, bytes };
  all.set(contentPin(bytes), stored);
  return stored;
};
const encryptedVersion = async (
  text: string,
  ...readers: (KeyUnwrapper | undefined)[]
): Promise<Stored> =>
  keep(
    ENCRYPTED_TYPE,
    await encryptedFor(
      [ann, ...readers].map((one) => on(one).self),
      utf8Bytes(text),
    ),
  );
const plainVersion = (text: string): Stored => keep('text/plain', utf8Bytes(text));

const versionOf = ({ type, bytes }: Stored) => ({
  version: 1,
  pin: contentPin(bytes),
  type,
  size: bytes.length,
  author: on(ann).self,
  time: '2026-01-01T00:00:00.000Z',
  deleted: false,
});

const run = (...args: string[]): Promise<Ran> =>
  inProcess(args, {
    home: h.dir,
    terminal: true,
    env: { BZZZ_CONTROL_SOCKET: h.path, EDITOR: join(h.dir, 'editor') },
  });
const editor = async (script: string): Promise<void> => {
  const path = join(h.dir, 'editor');
  await writeFile(path, `#!/bin/sh -e\n${script}\n`);
  await chmod(path, 0o755);
};

beforeAll(async () => {
  [ann, ben, eve] = await Promise.all([member(1), member(2), member(3)]);
  h = await Harness.start();
  const { status, roster } = h.node;
  const self = on(ann).self;
  h.node.set('status', async () => ({ ...(await status()), peerId: self, clusterId: CLUSTER }));
  h.node.set('roster', () => ({
    ...roster(),
    members: [ann, ben, eve].map((one) => {
      return { peerId: on(one).self, role: 'persistent', voter: true, since: 0 } as const;
    }),
  }));
  const newest = (): Stored => {
    const [first] = heads;
    if (first === undefined) throw new BzzzError('NOT_FOUND', 'record not found');
    return first;
  };
  h.node.set('resolve', async (address) => {
    const { author, deleted: _, ...found } = versionOf(newest());
    return {
      ...found,
      address,
      writer: author,
      source: 'local',
      stale: false,
      holders: [self],
      siblings: heads.slice(1).map(versionOf),
    };
  });
  h.node.set('read', async (address) => {
    const [pin = ''] = /bafkrei\w+/.exec(address) ?? [];
    const { type, bytes } = all.get(pin) ?? newest();
    return Object.assign(streamOf(bytes), { type });
  });
  h.node.set('unseal', async (address, preamble) => {
    unwrapped.push(address);
    const key = on(ann).unwrap(CLUSTER, readPreamble(preamble));
    if (key === undefined) throw new BzzzError('NOT_A_READER', 'not for this host');
    return key;
  });
  h.node.set('put', async (address, source: Source, options) => {
    beforePut();
    const parts = source instanceof Uint8Array ? streamOf(source) : source;
    const bytes = await concatenated(parts);
    puts.push({ readers: options.readers, type: options.type, bytes });
    const outcome = { ack: 'quorum', holders: [self, on(ben).self], pending: 0 } as const;
    return { address, version: 2, pin: contentPin(bytes), ...outcome };
  });
});
afterAll(() => h.stop());
beforeEach(() => {
  puts = [];
  unwrapped = [];
  beforePut = () => {};
});

/** Returns which of the three members can read the last put. */
const canRead = async (): Promise<string[]> => {
  const { readers, bytes } = puts.at(-1) ?? { readers: 'nothing', bytes: new Uint8Array() };
  if (readers !== 'some') return [`${readers}: ${toHex(bytes)}`];
  const names: string[] = [];
  for (const [name, one] of Object.entries({ ann, ben, eve })) {
    if ((await decrypted(on(one), bytes)) !== undefined) names.push(name);
  }
  return names;
};

describe('an edited text', () => {
  it('that merges two encrypted versions is readable only by the readers of both', async () => {
    heads = [await encryptedVersion('for ben\n', ben), await encryptedVersion('for eve\n', eve)];
    await editor(`sed -i '/^[<=>]\\{7\\}/d' "$1"`);
    const ran = await run('edit', PAGE);
    expect(ran.code, ran.stderr).toBe(0);
    expect(await canRead()).toEqual(['ann']);
  });

  it('keeps its readers if the page was made public meanwhile', async () => {
    heads = [await encryptedVersion('one\n\n\n\ntwo\n', ben)];
    await editor(`sed -i s/two/secret/ "$1"`);
    beforePut = () => {
      beforePut = () => {};
      heads = [plainVersion('ONE\n\n\n\ntwo\n')];
      throw new BzzzError('CONFLICT', 'version 1 is not the latest version');
    };
    const ran = await run('edit', PAGE);
    expect(ran.code, ran.stderr).toBe(0);
    expect(await canRead()).toEqual(['ann', 'ben']);
    expect(ran.stdout).toMatch(/^readers /m);
  });
});

describe('A4: edit', () => {
  const APPEND = 'echo more >> "$1"';

  it('does not decrypt encrypted bytes that were put on the page as a plain file', async () => {
    const { bytes } = await encryptedVersion('a secret\n');
    // Read by its pin, this content still has the encrypted type.
    heads = [{ type: 'text/plain', bytes }];
    await editor(APPEND);
    const ran = await run('edit', PAGE);
    expect([ran.code, unwrapped], ran.stderr).toEqual([0, []]);
    expect(puts.map((put) => toHex(put.bytes))).toEqual([
      toHex(bytes) + toHex(utf8Bytes('more\n')),
    ]);
  });

  it('asks for keys under the edited address, so that the daemon checks that address', async () => {
    const page = await encryptedVersion('a secret\n');
    heads = [page];
    await editor(APPEND);
    expect((await run('edit', PAGE)).code).toBe(0);
    expect(unwrapped).toEqual([
      PAGE.replace(/(?<=^ucxl:\/\/[^/]*)\//, `/*=${contentPin(page.bytes)}/`),
    ]);
  });

  it('keeps the readers of an encrypted merge base, as the merge reveals which lines it has', async () => {
    const base = await encryptedVersion('pin 1234\n');
    heads = [plainVersion('pin 1234\n'), plainVersion('another text\n')];
    const { resolve, history } = h.node;
    onTestFinished(() => {
      h.node.set('resolve', resolve);
      h.node.set('history', history);
    });
    h.node.set('resolve', async (address) => {
      const found = await resolve(address);
      const siblings = (found.siblings ?? []).map((one) => ({ ...one, version: 2 }));
      return { ...found, version: 2, siblings };
    });
    h.node.set('history', async () => [
      { ...versionOf(base), id: 'aa', parents: [], siblings: [] },
    ]);
    await editor(APPEND);
    const ran = await run('edit', PAGE);
    expect(ran.code, ran.stderr).toBe(0);
    expect(await canRead()).toEqual(['ann']);
  });
});

it('text that cannot be merged stays in its file, however many versions arrive meanwhile', async () => {
  heads = [plainVersion('one\n')];
  await editor(`printf 'mine\\0\\n' > "$1"`);
  beforePut = () => {
    heads = [plainVersion('two\n'), plainVersion('three\n')];
    throw new BzzzError('CONFLICT', 'version 1 is not the latest version');
  };
  const ran = await run('edit', PAGE);
  expect([ran.code, puts]).toEqual([8, []]);
  const [, file = ''] = /your changes are saved in (\S+)/.exec(ran.stderr) ?? [];
  expect(await readFile(file, 'latin1')).toBe('mine\0\n');
});

it.each([
  ['NO_QUORUM', true],
  ['DISK_FAILED', true],
  ['TOO_LARGE', false],
] as const)('edit says whether the outcome is unknown after %s', async (code, isUnknown) => {
  heads = [plainVersion('one\n')];
  await editor(`echo mine > "$1"`);
  beforePut = () => {
    throw new BzzzError(code, 'failed');
  };
  const { stderr } = await run('edit', PAGE);
  expect(stderr.includes('the write may have been applied')).toBe(isUnknown);
  expect(stderr).toContain('your changes are saved in');
});

it('a copy uses the content as it was read, even if the source is encrypted meanwhile', async () => {
  heads = [plainVersion('for all\n')];
  const { read } = h.node;
  h.node.set('read', async (...args) => {
    const found = await read(...args);
    heads = [await encryptedVersion('a secret\n')];
    return found;
  });
  const ran = await run('put', PAGE.replace('page', 'copy'), '--copy', PAGE);
  h.node.set('read', read);
  expect(puts.map(({ type, bytes }) => [type, Buffer.from(bytes).toString()])).toEqual([
    ['text/plain', 'for all\n'],
  ]);
  expect(ran.code, ran.stderr).toBe(0);
});

describe('a request that is retried with --for', () => {
  const request = (text: string, ...args: string[]): Promise<Ran> => {
    const words = ['put', PAGE, '-', '--request', 'monday', '--for', ...args];
    return inProcess(words, { home: h.dir, input: text, env: { BZZZ_CONTROL_SOCKET: h.path } });
  };
  const refuse = (before: Stored): void => {
    heads = [before];
    const details = { at: PAGE, version: 1, pin: contentPin(before.bytes) };
    beforePut = () => {
      beforePut = () => {};
      throw new BzzzError(
        'CONFLICT',
        'this idempotency key was already used for a different write',
        { details },
      );
    };
  };

  it('resends the stored ciphertext, because encryption is randomized', async () => {
    const readers = [ann, ben].sort((a, b) => (on(a).self < on(b).self ? -1 : 1));
    const bytes = await encryptedFor(
      readers.map((one) => on(one).self),
      utf8Bytes('text'),
    );
    refuse(keep(ENCRYPTED_TYPE, bytes));
    const ran = await request('text', on(ben).self);
    expect(ran.code, ran.stderr).toBe(0);
    expect(puts.map((put) => contentPin(put.bytes))).toEqual([contentPin(bytes)]);
  });

  it.each([
    ['another text', () => on(ben).self],
    ['text', () => on(eve).self],
  ])('is still a conflict if the content or the readers differ (%s)', async (text, reader) => {
    refuse(await encryptedVersion('text', ben));
    expect((await request(text, reader())).code).toBe(8);
    expect(puts).toEqual([]);
  });
});
