/** CLI commands against a control server with a fake node: JSON, exit codes, tables and streams. */

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, stat, truncate, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import {
  ENROLLMENT,
  type FakeNode,
  JOINED,
  KEY,
  PEER_A,
  PEER_B,
  SESSION,
  SIGNED,
  signed,
} from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { bzzz, inProcess, type Ran, start } from './harness.ts';
import { invitationTo } from './invitation.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
});

const run = (args: readonly string[], input?: string | Uint8Array): Promise<Ran> =>
  inProcess(args, {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
    ...(input === undefined ? {} : { input }),
  });

async function json(args: readonly string[], input?: string | Uint8Array): Promise<unknown> {
  const ran = await run([...args, '--json'], input);
  expect(ran.code, ran.stderr).toBe(0);
  expect(ran.stderr).toBe('');
  expect(ran.stdout.trimEnd().split('\n')).toHaveLength(1);
  return JSON.parse(ran.stdout);
}

/** Replaces one service while `work` runs. */
async function withService<K extends keyof FakeNode>(
  name: K,
  fn: FakeNode[K],
  work: () => Promise<void>,
): Promise<void> {
  const original = h.node[name];
  h.node.set(name, fn);
  try {
    await work();
  } finally {
    h.node.set(name, original);
  }
}

it('the real executable prints JSON and raw bytes, and reads stdin', async () => {
  const options = { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } };
  const status = await bzzz(['status', '--json'], options);
  expect(status).toMatchObject({ code: 0, stderr: '' });
  expect(JSON.parse(status.stdout)).toEqual(await h.node.status());
  const got = await bzzz(['get', 'ucxl://a:b@c:d/x'], options);
  expect(got.bytes).toEqual(Buffer.from([0, 255, 10]));
  const signed = await bzzz(['sign', 'release', '-'], { ...options, input: 'from stdin' });
  expect(signed.code).toBe(0);
  expect(h.node.calls.at(-1)?.[1]).toMatchObject({
    message: new TextEncoder().encode('from stdin'),
  });
});

it('status loads no library except commander, so that it starts quickly', async () => {
  const hook = `import { registerHooks } from 'node:module';
    registerHooks({ load(url, context, next) { process.stderr.write(url + '\\n'); return next(url, context); } });`;
  const main = resolve(import.meta.dirname, '../../src/cli/main.ts');
  const { stderr, status } = await new Promise<{ stderr: string; status: number | null }>(
    (done) => {
      const child = spawn(
        process.execPath,
        ['--import', `data:text/javascript,${encodeURIComponent(hook)}`, main, 'status', '--json'],
        { env: { HOME: h.dir, BZZZ_CONTROL_SOCKET: h.path }, stdio: ['ignore', 'pipe', 'pipe'] },
      );
      let text = '';
      child.stdout.resume();
      child.stderr.on('data', (chunk) => (text += chunk));
      child.once('close', (code) => done({ stderr: text, status: code }));
    },
  );
  expect(status, stderr).toBe(0);
  const loaded = stderr.split('\n').filter((url) => url.startsWith('file:'));
  expect(loaded.length).toBeGreaterThan(10);
  const libraries = loaded.filter((url) => url.includes('/node_modules/'));
  expect(libraries.filter((url) => !url.includes('/node_modules/commander/'))).toEqual([]);
});

describe('--json prints the responses of the control API', () => {
  it('status, peers, roster, health', async () => {
    expect(await json(['status'])).toEqual(await h.node.status());
    expect(await json(['peers'])).toEqual(h.node.peers());
    expect(await json(['roster'])).toEqual(h.node.roster());
    expect(await json(['health'])).toEqual(await h.node.health());
  });

  it('key ls, show, create, export', async () => {
    expect(await json(['key', 'ls'])).toEqual([KEY]);
    expect(await json(['key', 'show', 'release'])).toEqual(KEY);
    const args = ['key', 'create', 'release', '--suite', 'ed25519', '--threshold', '2'];
    const more = [
      '--parties',
      '3',
      '--role',
      'persistent=3',
      '--participants',
      `${PEER_A},${PEER_B}`,
    ];
    const rest = [
      '--purpose',
      'tests',
      '--requester',
      PEER_A,
      '--policy',
      'auto',
      '--timeout',
      '9s',
    ];
    expect(await json([...args, ...more, ...rest])).toEqual(KEY);
    expect(h.node.calls).toEqual([
      [
        'createKey',
        {
          name: 'release',
          suite: 'ed25519',
          threshold: 2,
          parties: 3,
          composition: { persistent: 3 },
          participants: [PEER_A, PEER_B],
          purpose: 'tests',
          requesters: [PEER_A],
          policy: 'auto',
          timeoutMs: 9_000,
        },
      ],
    ]);
    expect((await run(['key', 'export', 'release', '--format', 'pem'])).stdout).toBe(
      '-----BEGIN\n',
    );
  });

  it('key refresh, reshare', async () => {
    expect(await json(['key', 'refresh', 'release'])).toEqual(KEY);
    const args = ['--threshold', '2', '--participants', `${PEER_A},${PEER_B}`, '--timeout', '9s'];
    expect(await json(['key', 'reshare', 'release', ...args])).toEqual(KEY);
    const requestArgs = { threshold: 2, participants: [PEER_A, PEER_B], timeoutMs: 9_000 };
    expect(h.node.calls).toEqual([
      ['changeKey', { key: 'release' }],
      ['changeKey', { key: 'release', ...requestArgs }],
    ]);
  });

  it('key refresh names a holder that has not confirmed', async () => {
    const { changeKey } = h.node;
    h.node.set('changeKey', async () => ({ ...KEY, unconfirmedBy: [PEER_B] }));
    const { code, stderr } = await run(['key', 'refresh', 'release']);
    h.node.set('changeKey', changeKey);
    expect([code, stderr]).toEqual([0, expect.stringContaining('not confirmed by shelf')]);
  });

  it.each([
    ['changeRules', ['rules', 'release', '--policy', 'approve']],
    ['retireKey', ['retire', 'release', '--json']],
  ] as const)('an unconfirmed %s fails only for a protected key', async (method, args) => {
    const original = h.node[method];
    const lastChange = { confirmed: false, waitingFor: [PEER_B] };
    h.node.set(method, async () => ({ ...KEY, lastChange }));
    const plain = await run(['key', ...args]);
    h.node.set(method, async () => ({
      ...KEY,
      lastChange: { ...lastChange, needsProofs: true as const },
    }));
    const { code, stdout, stderr } = await run(['key', ...args]);
    h.node.set(method, original);
    expect([plain.code, code === 0]).toEqual([0, false]);
    expect(stdout + stderr).toContain('is not confirmed');
  });

  it('key repair, retire', async () => {
    expect(await json(['key', 'repair', 'release', PEER_B])).toEqual(KEY);
    expect(await json(['key', 'retire', 'release', '--wipe'])).toMatchObject({ status: 'retired' });
    expect(await json(['key', 'retire', 'release'])).toMatchObject({ status: 'retired' });
    expect(h.node.calls).toEqual([
      ['repairKey', { key: 'release', peer: PEER_B }],
      ['retireKey', { key: 'release', wipe: true }],
      ['retireKey', { key: 'release', wipe: false }],
    ]);
  });

  it('key rules, stop, start', async () => {
    const rules = ['--requester', PEER_A, '--max-message', 'none', '--max-rate', '5'];
    expect(await json(['key', 'rules', 'release', ...rules])).toEqual(KEY);
    expect(await json(['key', 'rules', 'release', '--requester', 'holders'])).toEqual(KEY);
    expect((await run(['key', 'rules', 'release'])).stderr).toMatch(/no change specified/);
    expect(await json(['key', 'stop', 'release'])).toMatchObject({ status: 'stopped' });
    expect(await json(['key', 'start', 'release'])).toEqual(KEY);
    const limits = { messageBytes: null, perMinute: 5 };
    expect(h.node.calls).toEqual([
      ['changeRules', { key: 'release', requesters: [PEER_A], limits }],
      ['changeRules', { key: 'release', requesters: null }],
      ['stopKey', 'release'],
      ['startKey', 'release'],
    ]);
  });

  it('session ls, show, cancel', async () => {
    expect(await json(['session', 'ls'])).toEqual([SESSION]);
    expect(await json(['session', 'show', 'efef'])).toEqual(SESSION);
    expect(await json(['session', 'cancel', 'efef'])).toMatchObject({ state: 'cancelled' });
  });

  it('session ls labels a refresh as a refresh', async () => {
    const list = () => [{ ...SESSION, kind: 'reshare' as const, refresh: true as const }];
    await withService('sessions', { ...h.node.sessions, list }, async () => {
      expect((await run(['session', 'ls'])).stdout).toMatch(/^efef\S+ +refresh .* running /m);
      expect(await json(['session', 'ls'])).toMatchObject([{ kind: 'reshare', refresh: true }]);
    });
  });

  it('peers --can lists the peers that have all given capabilities', async () => {
    const count = async (can: string) =>
      ((await json(['peers', '--can', can])) as unknown[]).length;
    const all = h.node.peers().length;
    expect([await count('ed25519'), await count('persistent,mpc/1')]).toEqual([all, all]);
    expect([await count('ed25519,observer'), await count('ed')]).toEqual([0, 0]);
  });

  it('events filters by kind, session, state or role', async () => {
    h.node.events.emit('session.completed', { sessionId: 'aa11', author: PEER_B });
    h.node.events.emit('session.progress', { sessionId: 'bb22', state: 'waiting' });
    const kinds = async (...args: readonly string[]) => {
      const { stdout } = await run(['events', '--json', '--kind', 'session.', ...args]);
      const lines = stdout.split('\n').filter((line) => line !== '');
      return lines.map((line) => JSON.parse(line).data.sessionId);
    };
    expect(await kinds('--session', 'aa')).toEqual(['aa11']);
    expect(await kinds('--state', 'waiting')).toEqual(['bb22']);
    expect(await kinds('--state', 'completed')).toContain('aa11');
    expect(await kinds('--role', 'observer')).toEqual([]);
    expect(await run(['events', '--role', 'king'])).toMatchObject({ code: 2 });
  });

  it('session join', async () => {
    const token = ENROLLMENT.token;
    expect(await json(['session', 'join', token])).toEqual(JOINED);
    expect(h.node.calls).toEqual([['enroll', token]]);
    expect((await run(['session', 'join', token])).stdout).toContain('2 of 3');
    expect(await run(['session', 'join'])).toMatchObject({ code: 2 });
  });

  it('invite, invite ls, invite revoke, roster remove, leave', async () => {
    const args = ['invite', '--role', 'observer', '--no-voter', '--ttl', '2h'];
    const invited = await run([...args, '--json']);
    expect(JSON.parse(invited.stdout)).toMatchObject({ invitation: 'bzzz1abc' });
    expect(await json(['invite', 'ls'])).toMatchObject([{ id: 'aa', state: 'open' }]);
    expect(await json(['invite', 'revoke', 'aa'])).toEqual({ revoked: 'aa' });
    expect(await json(['roster', 'remove', PEER_B])).toEqual({
      epoch: 3,
      keysStillHeld: ['release'],
    });
    expect(await json(['leave'])).toEqual({ epoch: 3 });
    expect(h.node.calls).toEqual([
      ['invite', { role: 'observer', noVoter: true, ttlMs: 7_200_000, hosts: 1 }],
      ['revokeInvitation', 'aa'],
      ['removeMember', PEER_B],
      ['leave'],
    ]);
  });
});

describe('a command that does less than the user may expect says so', () => {
  it.each([
    ['token revoke ci', 'if other hosts have a token named'],
    ['invite revoke bb', 'does not remove the hosts that already joined with it: '],
    [`roster remove ${PEER_B}`, 'shares of the removed host stay valid'],
  ])('%s', async (line, warning) => {
    expect(await run(line.split(' '))).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(warning),
    });
  });

  it('key stop, if the other holders can still sign', async () => {
    expect((await run(['key', 'stop', 'release'])).stderr).toBe('');
    const parties = [...KEY.parties, { peerId: PEER_B, index: 3, role: 'persistent' } as const];
    await withService(
      'stopKey',
      async () => ({ ...KEY, parties }),
      async () => {
        expect((await run(['key', 'stop', 'release'])).stderr).toContain('on 2 of its 3 holders');
      },
    );
  });
});

describe('an option that would not take effect', () => {
  it.each([
    ['key rules release --policy approve --policy auto', '--policy is specified more than once'],
    ['--timeout 20s key ls --timeout 30s', '--timeout is specified more than once'],
    ['key rules release --guard --no-guard', '--guard is specified in two ways'],
    [`key rules release --requester= --requester ${PEER_A}`, '--requester is empty'],
    ['key create narrow --requester ,', '--requester is empty'],
    ['sign release --message a --path=', '--path is empty'],
    ['sign release --message a --token-file=', '--token-file is empty'],
    ['leader transfer ', 'the argument HOST is empty'],
    ['key ls --timeout 30', '--timeout 30 has no unit'],
    ['audit --since 2026', '--since 2026 has no unit'],
    [
      `verify release --message a --signature ${'00'.repeat(64)} --namespace git`,
      '--namespace cannot',
    ],
    ['rm --list --if-version 3', '--if-version cannot'],
    ['audit verify /dev/null --since 2h', '--since cannot'],
    ['demo --end nowhere --keep', "cannot be used with option '--keep'"],
    ['leader --history step-down', '--history cannot'],
    ['invite --hosts 3 ls', '--hosts cannot be used with a subcommand'],
    ['login --ssh-key none --redirect-uri http://127.0.0.1/', "'--redirect-uri <url>' cannot"],
    ['access init ada --ssh-key none --restore bob', '--restore cannot'],
    ['roster recover --cancel --from-epoch 3', '--from-epoch cannot'],
    ['top --once --every 5s', '--every cannot'],
    ['key passphrase --none --token-file none', '--token-file cannot'],
    ['key ls --socket none --token-file none', '--token-file cannot be used with --socket'],
    ['backup verify --passphrase-file pass', "missing required argument 'files'"],
  ])('is refused before any request: %s', async (line, message) => {
    const before = h.node.calls.length;
    expect(await run(line.split(' '))).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(message),
    });
    expect(h.node.calls.slice(before)).toEqual([]);
  });

  it('does not include a list, or a value that is repeated without loss', async () => {
    const rules = ['--requester', PEER_A, '--requester', PEER_B, '--max-rate=5', '--max-rate=5'];
    expect(await json(['key', 'rules', 'release', ...rules])).toEqual(KEY);
  });
});

it('token revoke sends only the id of a full token, not its secret', async () => {
  const token = `bzzz-token1.${'ab'.repeat(8)}.${'s'.repeat(43)}.${'A'.repeat(43)}=.10.0.0.5:8750`;
  expect(await run(['token', 'revoke', token])).toMatchObject({ code: 0 });
  expect(h.node.calls).toContainEqual(['revokeToken', 'ab'.repeat(8)]);

  const before = h.node.calls.length;
  for (const pasted of [`"${token}"`, `> ${token}`, `\u200b${token}`]) {
    for (const verb of ['revoke', 'rotate']) {
      const { stderr } = await run(['token', verb, pasted]);
      expect(stderr).toContain('invalid or incomplete API token');
      expect(stderr).not.toContain('sss');
    }
  }
  expect(h.node.calls.slice(before)).toEqual([]);
});

it('token create leaves no token behind if the file cannot be written', async () => {
  const out = join(h.dir, 'taken.token');
  await writeFile(out, '');
  const made = await run(['token', 'create', '--may', 'read', '--out', out]);
  expect([made.code === 0, made.stderr]).toEqual([false, expect.stringContaining('exists')]);
  expect(h.node.calls.map(([name]) => name)).toEqual(['createToken', 'revokeToken']);
});

describe('status --ready', () => {
  it('exits with 1 while the node is not ready', async () => {
    expect(await run(['status', '--ready'])).toMatchObject({ code: 0 });
    const status = { ...(await h.node.status()), ready: false };
    await withService(
      'status',
      async () => status,
      async () => {
        expect(await run(['status', '--ready'])).toMatchObject({ code: 1 });
        expect(await run(['status'])).toMatchObject({ code: 0 });
      },
    );
  });
});

describe('join', () => {
  it('on a running member reports the membership and saves no invitation', async () => {
    const invitation = await invitationTo('lab');
    const env = { BZZZ_CONTROL_SOCKET: h.path, BZZZ_DATA_DIR: join(h.dir, 'member') };
    const again = (...more: string[]) =>
      inProcess(['join', invitation, ...more], { home: h.dir, env });
    const first = await again('--json');
    const { peerId } = JSON.parse(first.stdout);
    expect((await again()).stdout).toMatch(/^expires /m);
    const status = await h.node.status();
    await withService(
      'status',
      async () => ({ ...status, peerId }),
      async () => {
        const ran = await again();
        expect(ran.code).toBe(0);
        expect(ran.stdout).toContain('already a member of lab');
        expect(ran.stdout).not.toMatch(/^expires /m);
        expect(existsSync(join(h.dir, 'member/invitation'))).toBe(false);
        expect(await again('--json')).toMatchObject({ code: 0, stdout: first.stdout });
      },
    );
  });

  it('with a running non-member daemon reports that the daemon will use the invitation', async () => {
    const invitation = await invitationTo('lab');
    const env = { BZZZ_CONTROL_SOCKET: h.path, BZZZ_DATA_DIR: join(h.dir, 'guest') };
    const joining = (terminal: boolean) =>
      inProcess(['join', invitation], { home: h.dir, env, terminal });
    const peerId = /^peer id +(\S+)$/m.exec((await joining(false)).stdout)?.[1] ?? '';
    const status = { ...(await h.node.status()), peerId, role: null };
    await withService(
      'status',
      async () => status,
      async () =>
        expect((await joining(true)).stderr).toContain('the daemon is requesting admission'),
    );
  });
});

describe('invite', () => {
  it('prints only the invitation, and warns of an open one', async () => {
    const ran = await run(['invite']);
    expect(ran).toMatchObject({ code: 0, stdout: 'bzzz1abc\n' });
    expect(ran.stderr).toMatch(/^warning: invitation aa is still open.*\n$/);
    expect(h.node.calls).toEqual([
      ['invite', { role: 'persistent', noVoter: false, ttlMs: 3_600_000, hosts: 1 }],
    ]);
  });

  it('writes a multi-host invitation to a private file', async () => {
    const file = join(h.dir, 'string');
    for (const hosts of [2, 32]) {
      const ran = await run(['invite', '--hosts', `${hosts}`, '--out', file]);
      expect(ran).toMatchObject({ code: 0, stdout: `${file}\n` });
      expect(h.node.calls.at(-1)).toEqual(['invite', expect.objectContaining({ hosts })]);
    }
    expect(await readFile(file, 'utf8')).toBe('bzzz1abc\n');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    for (const hosts of ['0', '33', 'two']) {
      expect(await run(['invite', '--hosts', hosts]), hosts).toMatchObject({ code: 2 });
    }
  });
});

describe('sign and verify', () => {
  it('take the message from text, hex, a file and stdin', async () => {
    const bytes = Uint8Array.of(0, 255, 10, 13);
    const file = join(h.dir, 'm');
    await writeFile(file, bytes);
    await json(['sign', 'release', '--message', 'hé']);
    await json(['sign', 'release', '--hex', '00FF0a0d']);
    await json(['sign', 'release', '--file', file, '--fresh']);
    await json(['sign', 'release', '-'], bytes);
    await writeFile(file, '');
    await json(['sign', 'release', '--file', file, '--timeout', '1s']);
    const requestedBy = expect.stringMatching(/^(user \S+|owner)$/);
    const caller = { requestedBy, operationId: expect.stringMatching(/^[0-9a-f]{32}$/) };
    expect(h.node.calls.map(([, request]) => request)).toEqual([
      { key: 'release', message: new TextEncoder().encode('hé'), fresh: false, ...caller },
      { key: 'release', message: bytes, fresh: false, ...caller },
      { key: 'release', message: bytes, fresh: true, ...caller },
      { key: 'release', message: bytes, fresh: false, ...caller },
      {
        key: 'release',
        message: new Uint8Array(),
        fresh: false,
        ...caller,
        timeoutMs: 1_000,
      },
    ]);
  });

  it('--out writes the raw bytes, regardless of the output format', async () => {
    const out = join(h.dir, 'sig');
    expect(await json(['sign', 'release', '--message', 'x', '--out', out])).toEqual(signed('x'));
    expect((await readFile(out)).toString('hex')).toBe(signed('x').signature);
    const human = await run(['sign', 'release', '--message', 'x', '--out', out]);
    expect(human.stdout).toMatch(new RegExp(`^signature +${signed('x').signature}$`, 'm'));
    const nowhere = await run(['sign', 'release', '--message', 'x', '--out', '/nowhere/x']);
    expect(nowhere.code).toBe(1);
  });

  it('sign 128 MiB, and refuse one byte more with the advice to sign a digest', async () => {
    const file = join(h.dir, 'big');
    await writeFile(file, new Uint8Array(LIMITS.signMessageBytes));
    expect(await json(['sign', 'release', '--file', file])).toEqual(signed(await readFile(file)));
    await writeFile(file, new Uint8Array(LIMITS.signMessageBytes + 1));
    expect(await json(['sign', 'release', '--file', file])).toEqual(signed(await readFile(file)));
    await truncate(file, LIMITS.largeMessageBytes + 1);
    const ran = await run(['sign', 'release', '--file', file]);
    expect(ran.code).toBe(2);
    expect(ran.stderr).toMatch(/TOO_LARGE[\s\S]*digest/);
    expect(h.node.calls).toHaveLength(2);
  });

  it('reject a file that is missing or a directory', async () => {
    expect((await run(['sign', 'release', '--file', '/nowhere'])).code).toBe(4);
    expect((await run(['sign', 'release', '--file', h.dir])).code).toBe(2);
  });

  it('verify prints the result and exits with 0 or 1', async () => {
    const good = ['verify', 'release', '--message', 'x', '--signature', SIGNED.signature];
    expect(await run(good)).toMatchObject({ code: 0, stdout: expect.stringMatching(/^valid/) });
    const bad = ['verify', 'release', '--message', 'x', '--signature', '00'];
    expect(await run(bad)).toMatchObject({ code: 1, stdout: expect.stringMatching(/^NOT valid/) });
    expect((await run(bad)).stdout).toMatch(/expected a signature of 64 bytes, got 1$/m);
    const other = [...bad.slice(0, -1), '00'.repeat(64)];
    expect((await run(other)).stdout).toBe('NOT valid for key release and this message\n');
    const asJson = await run([...bad, '--json']);
    expect(asJson).toMatchObject({ code: 1, stdout: '{"valid":false}\n' });
    const file = join(h.dir, 'raw');
    await writeFile(file, Buffer.from(SIGNED.signature, 'hex'));
    const fromFile = ['verify', 'release', '-', '--signature-file', file];
    expect((await run(fromFile, 'x')).code).toBe(0);
    expect(h.node.calls.at(-1)).toEqual([
      'verify',
      'release',
      new TextEncoder().encode('x'),
      new Uint8Array(Buffer.from(SIGNED.signature, 'hex')),
    ]);
  });
});

describe('records', () => {
  it('get writes the bytes unchanged', async () => {
    const ran = await run(['get', 'ucxl://a:b@c:d/x', '--fast']);
    expect(ran.bytes).toEqual(Buffer.from([0, 255, 10]));
    expect(await json(['get', 'ucxl://a:b@c:d/x'])).toMatchObject({ bytes: '00ff0a' });
  });

  it('get escapes control characters on a terminal', async () => {
    const options = { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path }, screen: true };
    expect(await inProcess(['get', 'ucxl://a:b@c:d/x'], options)).toMatchObject({
      code: 0,
      stdout: '\\u0000\ufffd\n',
      stderr: expect.stringContaining('not plain text'),
    });
  });

  it.each(['get', 'history'])('%s --consistent requests a consistent read', async (command) => {
    const address = 'ucxl://a:b@c:d/x';
    await json([command, address, '--consistent']);
    expect(h.node.calls).toMatchObject([[command, address, { consistent: true }]]);
  });

  it('get --fast requests the first valid replica', async () => {
    const address = 'ucxl://a:b@c:d/x';
    await run(['get', address]);
    await run(['get', address, '--fast']);
    await json(['get', address]);
    await json(['get', address, '--fast']);
    expect(h.node.calls).toMatchObject([
      ['read', address, { fast: false }],
      ['read', address, { fast: true }],
      ['get', address, { fast: false }],
      ['get', address, { fast: true }],
    ]);
  });

  it('put and resolve', async () => {
    const file = join(h.dir, 'content');
    await writeFile(file, 'abc');
    const address = 'ucxl://a:b@c:d/*=bafk/x?base=1#f';
    expect(await json(['put', address, '--file', file, '--ack', 'one'])).toMatchObject({
      ack: 'quorum',
    });
    await json(['put', address, '-'], 'abc');
    const abc = new TextEncoder().encode('abc');
    expect(h.node.calls).toEqual([
      ['put', address, abc, 'one'],
      ['put', address, abc, undefined],
    ]);
    expect(await json(['resolve', 'ucxl://a:b@c:d/x'])).toMatchObject({ pin: 'bafkreia' });
  });

  it('errors have the documented codes', async () => {
    const ran = await run(['resolve', 'ucxl:nonsense', '--json']);
    expect(ran.code).toBe(2);
    expect(JSON.parse(ran.stdout).error.code).toBe('INVALID_ADDRESS');
    expect((await run(['resolve', 'ucxl://a:b@c:d/none'])).code).toBe(4);
  });
});

describe('exit codes', () => {
  it.each([
    ['INTERNAL', 1],
    ['BAD_REQUEST', 2],
    ['NOT_INITIALISED', 3],
    ['NOT_FOUND', 4],
    ['INSUFFICIENT_PERSISTENT_PARTIES', 5],
    ['TIMEOUT', 6],
    ['REFUSED_BY_POLICY', 7],
    ['CONFLICT', 8],
  ] as [ErrorCode, number][])(
    '%s exits with %i and has details in the JSON output',
    async (code, exit) => {
      const fail = (): never => {
        throw new BzzzError(code, 'm', { why: 'w', hint: 'h', details: { need: 3, have: 2 } });
      };
      await withService('keys', fail, async () => {
        const ran = await run(['key', 'ls', '--json']);
        expect(ran.code).toBe(exit);
        expect(JSON.parse(ran.stdout)).toEqual({
          error: { code, message: 'm', why: 'w', try: 'h', details: { need: 3, have: 2 } },
        });
        expect(ran.stderr).toBe(`error: m\nwhy: w (${code})\ntry: h\n`);
      });
    },
  );

  it('health exits with 1 if a component has failed', async () => {
    const failed = { ...(await h.node.health())[0], status: 'failed' } as const;
    const list = [failed as Awaited<ReturnType<FakeNode['health']>>[number]];
    await withService(
      'health',
      async () => list,
      async () => {
        expect((await run(['health'])).code).toBe(1);
      },
    );
  });

  it('a timeout exits with 6', async () => {
    await withService(
      'status',
      () => new Promise(() => {}),
      async () => {
        const ran = await run(['status', '--timeout', '300ms']);
        expect(ran.code).toBe(6);
        expect(ran.stderr).toContain('within 300ms');
      },
    );
  });

  it('SIGINT exits with 130 and cancels the request', async () => {
    const seen = Promise.withResolvers<AbortSignal>();
    const hang = (_request: unknown, signal: AbortSignal): Promise<never> => {
      seen.resolve(signal);
      return new Promise(() => {});
    };
    await withService('sign', hang, async () => {
      const child = start(['sign', 'release', '--message', 'x'], {
        home: h.dir,
        env: { BZZZ_CONTROL_SOCKET: h.path },
      });
      const signal = await seen.promise;
      const ended = new Promise((done) => child.once('exit', done));
      child.kill('SIGINT');
      expect(await ended).toBe(130);
      await expect.poll(() => signal.aborted).toBe(true);
    });
  });
});

describe('human-readable output', () => {
  it('tables fit 100 columns, and ids are abbreviated unless --full is given', async () => {
    const wide = { ...KEY, name: 'n'.repeat(63), publicKey: 'ab'.repeat(64) };
    await withService(
      'keys',
      () => [wide],
      async () => {
        for (const args of [
          ['peers'],
          ['key', 'ls'],
          ['session', 'ls'],
          ['roster'],
          ['invite', 'ls'],
        ]) {
          const { stdout } = await run(args);
          const table = stdout.slice(stdout.lastIndexOf('\n\n') + 1);
          // The rules of keys are never shortened.
          for (const line of table.split('\n'))
            expect(
              line.replace(/ +(?:RULES|signs any message)$/, '').length,
              line,
            ).toBeLessThanOrEqual(100);
        }
      },
    );
    expect((await run(['peers'])).stdout).toContain(`${PEER_B.slice(0, 8)}..${PEER_B.slice(-6)}`);
    expect((await run(['peers', '--full'])).stdout).toContain(PEER_B);
  });

  it('a waiting key create explains once how other hosts can join, except with --json', async () => {
    const slow = async () => {
      await new Promise((resolve) => setTimeout(resolve, 3_500));
      return KEY;
    };
    await withService('createKey', slow, async () => {
      const args = ['key', 'create', ENROLLMENT.name, '--threshold', '2'];
      const [reported, silent, other] = await Promise.all([
        run(args),
        run([...args, '--json']),
        run(['key', 'create', 'another', '--threshold', '2']),
      ]);
      expect(reported.stderr.match(/bzzz session join \S+/g)).toEqual([
        `bzzz session join ${ENROLLMENT.token}`,
      ]);
      expect(reported.stderr).toContain(ENROLLMENT.reason);
      expect(reported.stderr).toContain('2 more hosts');
      expect([silent.stderr, other.stderr]).toEqual(['', '']);
      expect(JSON.parse(silent.stdout)).toEqual(KEY);
    });
  });

  it('an error shows host names as text and peer ids in JSON', async () => {
    const fail = async () => {
      throw new BzzzError('SESSION_EXPIRED', 'no signature', { why: `not connected: ${PEER_B}` });
    };
    await withService('sign', fail, async () => {
      const { code, stderr } = await run(['sign', 'release', '--message', 'x']);
      expect([code, stderr]).toEqual([6, expect.stringContaining('connected: shelf (')]);
      const { error } = JSON.parse(
        (await run(['sign', 'release', '--hex', '00', '--json'])).stdout,
      );
      expect(error.why).toBe(`not connected: ${PEER_B}`);
    });
  });

  it('sign waits for 24h at most', async () => {
    const late = await run(['sign', 'release', '--message', 'x', '--timeout', '48h']);
    expect(late).toMatchObject({ code: 2, stderr: expect.stringContaining('24h') });
    expect(await run(['sign', 'release', '--message', 'x', '--timeout', '24h'])).toMatchObject({
      code: 0,
    });
  });

  it.each(['show', 'refresh', 'stop'])('key %s shows names next to the ids', async (verb) => {
    const { stdout } = await run(['key', verb, 'release']);
    expect(stdout).toContain(`holder 2    ${PEER_B} persistent (shelf)\n`);
    expect(stdout).toMatch(/^requesters {2}12D3KooW\S+ 12D3KooW\S+ \(shelf\)$/m);
  });

  it("a BAD_REQUEST from the daemon points to the command's help", async () => {
    const bad = await run(['invite', '--role', 'king']);
    expect(bad).toMatchObject({ code: 2, stderr: expect.stringContaining('BAD_REQUEST') });
    expect(bad.stderr).toContain('try: see `bzzz invite --help`');
  });

  it('has no colour or progress messages without a terminal', async () => {
    const ran = await run(['key', 'create', 'release', '--threshold', '2']);
    expect(ran.stderr).toBe('');
    expect(ran.stdout).not.toContain('\u001b');
  });

  it('escapes control characters from other hosts', async () => {
    const [peer] = h.node.peers();
    const evil = { ...peer, name: 'a\u001b[2J\nb' } as ReturnType<FakeNode['peers']>[number];
    await withService(
      'peers',
      () => [evil],
      async () => {
        const { stdout } = await run(['peers']);
        expect(stdout).not.toContain('\u001b');
        expect(stdout.trimEnd().split('\n')).toHaveLength(2);
      },
    );
    const fail = (): never => {
      throw new BzzzError('INTERNAL', 'x\ny\u001b[31m');
    };
    await withService('keys', fail, async () => {
      const { stderr } = await run(['key', 'ls']);
      expect(stderr.trimEnd().split('\n')).toHaveLength(3);
      expect(stderr).not.toContain('\u001b');
    });
  });
});

describe('streams', () => {
  it('events prints past events as one JSON document per line and exits', async () => {
    h.node.events.emit('peer.connected', { peer: PEER_B });
    h.node.events.emit('roster.changed', { epoch: 3 });
    const ran = await run(['events', '--json']);
    expect(ran.code).toBe(0);
    const lines = ran.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines.slice(-2)).toMatchObject([
      { kind: 'peer.connected', data: { peer: PEER_B } },
      { kind: 'roster.changed', data: { epoch: 3 } },
    ]);
    const human = await run(['events']);
    expect(human.stdout).toMatch(/^\S+Z roster\.changed epoch=3$/m);
  });

  it('events -f and session watch follow until SIGINT (130)', async () => {
    const env = { BZZZ_CONTROL_SOCKET: h.path };
    const children = [
      ['events', '-f'],
      ['session', 'watch'],
    ].map((args) => {
      const child = start([...args, '--json'], { home: h.dir, env });
      let text = '';
      child.stdout?.on('data', (chunk) => (text += chunk));
      return { child, text: () => text };
    });
    await expect
      .poll(
        () => {
          h.node.events.emit('session.completed', { sid: 'aa' });
          h.node.events.emit('peer.lost', {});
          // Only the second `session.completed` proves that a `peer.lost` came before it.
          return children.every(({ text }) => text().split('session.completed').length > 2);
        },
        { timeout: 15_000 },
      )
      .toBe(true);
    const [all, sessions] = children.map(({ text }) => text());
    expect(all).toContain('peer.lost');
    expect(sessions).not.toContain('peer.lost');
    for (const { child } of children) {
      const ended = new Promise((done) => child.once('exit', done));
      child.kill('SIGINT');
      expect(await ended).toBe(130);
    }
  });

  it('a closed output pipe is not an error', async () => {
    for (let i = 0; i < 2_000; i++) h.node.events.emit('filler', { text: 'x'.repeat(200) });
    const child = start(['events', '--json'], {
      home: h.dir,
      env: { BZZZ_CONTROL_SOCKET: h.path },
    });
    let stderr = '';
    child.stderr?.on('data', (chunk) => (stderr += chunk));
    child.stdout?.once('data', () => child.stdout?.destroy());
    expect(await new Promise((done) => child.once('exit', done))).toBe(0);
    expect(stderr).toBe('');
  });
});

describe('a daemon that is starting', () => {
  it('makes commands wait, except for status', async () => {
    const other = await Harness.start();
    await other.server.stop();
    const env = { BZZZ_CONTROL_SOCKET: other.path };
    const status = await inProcess(['status'], { home: other.dir, env });
    expect(status.code).toBe(3);
    const waiting = inProcess(['invite'], { home: other.dir, env });
    await new Promise((done) => setTimeout(done, 700));
    other.server = other.make();
    await other.server.start();
    expect(await waiting).toMatchObject({ code: 0, stdout: 'bzzz1abc\n' });
    await other.stop();
  });
});

describe('on a terminal', () => {
  /** Returns the output, after checking that `--full` and `--json` print as they do to a pipe. */
  async function shown(...args: string[]): Promise<string> {
    const options = { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path }, screen: true };
    for (const flag of ['--full', '--json'])
      expect((await inProcess([...args, flag], options)).stdout).toBe(
        (await run([...args, flag])).stdout,
      );
    return (await inProcess(args, options)).stdout;
  }

  it('`key create` prints a summary', async () => {
    const args = ['key', 'create', 'release', '--threshold', '2'];
    expect(await shown(...args)).toMatch(
      /^name .*\nkey id .*\nsuite .*\nthreshold .*\npublic key .*\nrules .*\nRun `bzzz key show release`/,
    );
    expect((await run(args)).stdout).toMatch(/^session /m);
  });

  it('`status` prints a summary', async () => {
    const text = await shown('status');
    expect(text).toMatch(/^Cluster /);
    expect(text).not.toContain('COMPONENT');
    expect((await run(['status'])).stdout).toMatch(/^peer id .*\nCOMPONENT /s);
  });

  it('`status --lost` starts with the steps', async () => {
    const steps = [{ hosts: ['attic'], text: 'invite a host', command: 'bzzz invite' }];
    const status = { ...(await h.node.status()), warningDetails: [], steps };
    await withService(
      'status',
      async () => status,
      async () => {
        const args = ['status', '--lost', PEER_B];
        expect(await shown(...args)).toMatch(/^Remaining steps:\n 1. on attic: invite a host/);
        expect((await run(args)).stdout).toMatch(/^peer id /);
      },
    );
  });
});
