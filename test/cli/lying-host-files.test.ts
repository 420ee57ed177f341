/** A user's preferred host, `a`, lies about a file that only `b` can decrypt. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { userLacks } from '../../src/auth/scope.ts';
import { toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { contentPin } from '../../src/base/codec.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { pinnedAddress } from '../../src/base/pinned-address.ts';
import { ExecQueue } from '../../src/cli/commands/content/watch-program.ts';
import { TYPE_HEADER } from '../../src/frontends/http/body.ts';
import { series } from '../../src/ucxl/address.ts';
import type { KeyUnwrapper } from '../../src/ucxl/encrypted/keys.ts';
import { readPreamble } from '../../src/ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../src/ucxl/encrypted/type.ts';
import { addressOfPath, FILE_ROOT, patternOfPrefix } from '../../src/ucxl/file-paths.ts';
import { parseConcrete } from '../../src/ucxl/parse.ts';
import { user } from '../access/support.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
import { CLUSTER, encryptedFor, member } from '../ucxl/encrypted/support.ts';
import { inProcess } from './harness.ts';

const SECRET = addressOfPath('secrets/db');
const [liar, reader] = await Promise.all([member(1), member(2)]);
const sealed = (text: string, ...readers: KeyUnwrapper[]) =>
  encryptedFor(
    readers.map(({ self }) => self),
    utf8Bytes(text),
    SECRET,
  );
const real = await sealed('hunter2\n', reader);
const forged = await sealed('', liar);
const pin = contentPin(real);
const HEAD = {
  address: SECRET,
  version: 1,
  pin,
  type: ENCRYPTED_TYPE,
  writer: null,
  author: null,
  siblings: [],
};

/** @param records the responses of the record routes, in order. The last one is repeated. */
async function setUp(records: Record<string, unknown[]>) {
  const { a, b, c, home, link } = await fakeCluster();
  const routes: typeof records = {
    roster: [{ members: [liar, reader].map(({ self }) => ({ peerId: self })) }],
    status: [{ peerId: liar.self, clusterId: CLUSTER }],
    content: [real],
    put: [{ ...HEAD, ack: 'quorum', holders: [], pending: 0 }],
    ...records,
  };
  c.mode = 'down';
  for (const host of [a, b]) {
    host.serve = ({ path, fields }, response) => {
      if (path.endsWith('/unseal')) {
        const preamble = readPreamble(Buffer.from(fields.preamble!, 'hex'));
        if (records.unseal) throw records.unseal[0];
        const key = (host === a ? liar : reader).unwrap(CLUSTER, preamble);
        if (key && series(parseConcrete(fields.address!)) === preamble.at)
          return { key: toHex(key) };
        throw new BzzzError('NOT_A_READER', 'not a reader');
      }
      const queue = routes[path.split('/').at(-1)!] ?? [new BzzzError('NOT_FOUND', 'not found')];
      const next = queue.length > 1 ? queue.shift() : queue[0];
      if (next instanceof Error) throw next;
      if (!(next instanceof Uint8Array)) return next;
      const headers = { 'content-type': 'application/octet-stream', [TYPE_HEADER]: ENCRYPTED_TYPE };
      return void response.writeHead(200, headers).end(next);
    };
  }
  // A failed edit keeps its temporary file.
  vi.stubEnv('TMPDIR', home);
  onTestFinished(() => void vi.unstubAllEnvs());
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), EDITOR: 'echo more >' };
  const bzzz = (line: string) => inProcess(line.split(' '), { home, env, input: 'text' });
  const requests = (name: string) => [a, b].flatMap((host) => host.requests(`/v1/records/${name}`));
  return { a, b, home, bzzz, requests };
}

it('edit keeps the readers of the content that it decrypted', async () => {
  const { bzzz } = await setUp({ resolve: [HEAD], content: [real, forged] });
  const { stdout } = await bzzz('edit secrets/db --json');
  expect(JSON.parse(stdout).readers).toEqual([reader.self]);
});

it.each([
  [reader, `--add unseal:${SECRET}`],
  [liar, 'no host of the cluster can decrypt'],
])('get advises a permission only if a member is a reader (%#)', async ({ self }, text) => {
  const refusal = userLacks({ user: user('ada'), may: [] }, 'this', 'unseal:PATH');
  const { a, b, bzzz } = await setUp({ resolve: [HEAD], unseal: [refusal] });
  for (const host of [a, b]) host.members = [{ ...a.address, peerId: self }];
  const { code, stderr } = await bzzz('get secrets/db');
  expect(stderr).toContain(text);
  expect([code, stderr]).toEqual([7, expect.stringContaining('(UNAUTHORISED)')]);
});

it('edit refuses to merge versions without a common reader', async () => {
  const resolve = [{ ...HEAD, siblings: [{ ...HEAD, pin: contentPin(forged) }] }];
  const { bzzz, requests } = await setUp({ resolve, content: [real, forged] });
  const { stderr } = await bzzz('edit secrets/db');
  expect(requests('put')).toEqual([]);
  expect(stderr).toContain('no host can read all');
});

it('edit takes no readers from a refusal', async () => {
  const { bzzz, requests } = await setUp({
    resolve: [new BzzzError('NOT_FOUND', 'not found'), HEAD],
    put: [new BzzzError('REFUSED_BY_POLICY', 'encrypted', { details: { pin } }), HEAD],
  });
  const { stdout } = await bzzz('edit secrets/db --json');
  expect(requests('unseal')).not.toEqual([]);
  expect(JSON.parse(stdout).readers).toEqual([reader.self]);
});

it.each([
  ['edit public/page', { pin: `${pin}/secrets/db#` }, 'invalid content hash'],
  [
    `put copy --copy public/page --at ${pin} --for all`,
    { version: '1/secrets/db#' },
    'invalid version',
  ],
])('%s is not redirected to another file', async (line, lie, message) => {
  const head = { ...HEAD, ...lie };
  const { bzzz, requests } = await setUp({ resolve: [head], history: [[head]] });
  const { stderr } = await bzzz(line);
  expect(requests('unseal')).toEqual([]);
  expect(stderr).toContain(message);
});

it('a login asks for a quorum, which a host of 0.7 would not require', async () => {
  const { bzzz, requests } = await setUp({ history: [[]] });
  await bzzz('put page -');
  await bzzz('history page');
  await bzzz('history page --stale');
  expect(requests('put')).toMatchObject([{ fields: { ack: 'quorum' } }]);
  const sent = requests('history').map(({ fields }) => fields.consistent);
  expect(sent.sort()).toEqual(['false', 'true']);
});

it('a host of 0.7 lists files only with --stale', async () => {
  const { a, b, bzzz } = await setUp({});
  for (const host of [a, b]) {
    host.serve = ({ fields }) => {
      if (fields.consistent === undefined) return { found: [], partial: false, next: null };
      const details = { wants: 'no field named consistent' };
      throw new BzzzError('BAD_REQUEST', 'unknown field', { details });
    };
  }
  expect((await bzzz('ls')).stderr).toContain('cannot list files consistently');
  expect((await bzzz('ls --stale')).code).toBe(0);
});

it('the library requires a bare content hash', () => {
  expect(() => pinnedAddress(FILE_ROOT, `${pin}/secrets/db#`)).toThrow('invalid content hash');
});

it('get copies only the files of the requested directory', async () => {
  const { bzzz, home } = await setUp({ discover: [{ found: [HEAD] }] });
  const { stderr } = await bzzz(`get public/ --out ${home}/www`);
  expect(existsSync(join(home, 'www/db'))).toBe(false);
  expect(stderr).toContain('not requested');
  await bzzz(`get secrets/ --out ${home}/own`);
  expect(existsSync(join(home, 'own/db'))).toBe(true);
});

it('a retried put is not compared with another file', async () => {
  const put = [new BzzzError('CONFLICT', 'used', { details: { at: SECRET, pin } })];
  const { bzzz, requests } = await setUp({ put });
  const { stderr } = await bzzz(`put other - --for ${reader.self}`);
  expect(requests('unseal')).toEqual([]);
  expect(stderr).toContain('not requested');
});

it('no hint suggests the readers that one host names', async () => {
  const { bzzz } = await setUp({ content: [forged] });
  expect((await bzzz('put copy --copy secrets/db')).stderr).toContain('specify the readers');
});

it.each([
  [patternOfPrefix('public'), SECRET],
  ['ucxl://any:any@lab:any/**', 'ucxl://shared:content@lab:pinned'],
])('a watch program gets only the files in %s', async (pattern, address) => {
  const client = {
    login: {},
    invoke: async () => ({ found: [{ ...HEAD, address }] }),
    octets: vi.fn(),
  };
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const error = await new Promise((write) => {
    const context = { signal: {}, io: { err: { write } } };
    const program = { name: 'true', args: [] };
    new ExecQueue(context as never, client as never, program, pattern).add(address, 'put');
  });
  expect(client.octets).not.toHaveBeenCalled();
  expect(error).toContain('not requested');
});
