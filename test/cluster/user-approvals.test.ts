/** Guarded keys and approvals by users on real daemons, following docs/how-to/team-approvals.md. */
import { spawn } from 'node:child_process';
import { verify } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ed25519PublicKey } from '../../src/access/ed25519.ts';
import { parseLink } from '../../src/access/link.ts';
import type { AuditRow } from '../../src/audit/row.ts';
import { sha256, toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { toBzzzError } from '../../src/base/errors.ts';
import { memoize } from '../../src/base/memoize.ts';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { approveRequest, listRequests, type Pending } from '../../src/client/approver/requests.ts';
import { reviewRequest } from '../../src/client/approver/review.ts';
import { formatLoginFile } from '../../src/client/node/login-file.ts';
import { connect } from '../../src/daemon/connector.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { user } from '../access/support.ts';
import { addressOf, compile, filled, pay } from '../formats/solana-requests.ts';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { bzzzPath, Cluster, run, until } from '../support/cluster.ts';
import { steps } from '../support/pages.ts';
import { Users } from '../support/users.ts';

const APPROVERS = Array.from({ length: 8 }, (_, i) => `p${i}`);
const KEYS = [
  { name: 'team', suite: 'ed25519', guard: { approvals: 2 } },
  { name: 'one', suite: 'ed25519', guard: { approvals: 1 }, purpose: 'ssh' },
  { name: 'wallet', suite: 'ecdsa-secp256k1', guard: { approvals: 1 } },
  { name: 'secrets', suite: 'tdh2', guard: { approvals: 1 } },
  { name: 'backups', suite: 'x25519', guard: { approvals: 1 } },
  { name: 'till', suite: 'ed25519', guard: { approvals: 0 } },
  { name: 'guarded', suite: 'ed25519', guard: { approvals: 0 } },
];

let cluster: Cluster;
let users: Users;
let library: ReturnType<typeof connect>;
const keys = new Map<string, KeyView>();

const envOf = (name: string): NodeJS.ProcessEnv => ({
  ...users.get(name).env,
  PATH: `${dirname(bzzzPath)}:${process.env.PATH}`,
});

/** All users share one working directory. */
async function sh(name: string, script: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await run('sh', ['-ec', script], {
    cwd: cluster.home,
    env: { ...envOf(name), ...env },
  });
  if (code !== 0) throw new Error(`exit ${code}: ${stderr}`);
  return stdout;
}

/** Starts a command whose output can be read while it runs. */
function start(name: string, command: string) {
  const env = { ...process.env, ...envOf(name) };
  const child = spawn('sh', ['-c', `exec ${command}`], { cwd: cluster.home, env });
  onTestFinished(() => void child.kill());
  let text = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (part) => {
      text += part;
    });
  }
  return {
    child,
    ended: once(child, 'close').then(([code]) => ({ code, text })),
    async prints(pattern: RegExp): Promise<string> {
      await expect.poll(() => text, { timeout: 60_000 }).toMatch(pattern);
      return pattern.exec(text)?.[1] ?? '';
    },
  };
}
const ID = /session approve ([\da-f]{40})\b/;

/** An approver's client in this process. */
const clientOf = memoize(async (name: string) => {
  const { stdin, stdout: out, stderr: err } = process;
  const io = { stdin, out, err, env: users.get(name).env, startupMs: 0 };
  const context = new Context({}, new Map(), new AbortController().signal, io);
  const login = await context.login();
  if (login === undefined) throw new Error(`${name} has no login`);
  return { login, hosts: await context.clients({ waitForStart: false }) };
});

async function requestsOf(name: string): Promise<readonly Pending[]> {
  const { login, hosts } = await clientOf(name);
  return (await listRequests(login.link.clusterId, hosts)).requests;
}

const waitingFor = async (name: string): Promise<readonly Pending[]> =>
  (await requestsOf(name)).filter(({ view }) => view.state === 'waiting');

const pendingFor = (name: string, key?: string): Promise<Pending> =>
  until(`a request for ${name}`, async () =>
    (await waitingFor(name)).find(({ view }) => view.key.name === (key ?? view.key.name)),
  );

async function approve(name: string, key?: string) {
  const { login } = await clientOf(name);
  const review = await reviewRequest(await pendingFor(name, key));
  return { ...review, ...(await approveRequest(review, (ms) => login.signer(ms), '')) };
}

/** Runs a script that makes one request, and approves that. */
async function approved(script: string) {
  const [output, review] = await Promise.all([sh('dev', script), approve('p0')]);
  return { output, ...review };
}

const sign = (key: string, text: string) => library.sign(key, utf8Bytes(text));
const publicKeyOf = (name: string) => Buffer.from(keys.get(name)?.publicKey ?? '', 'hex');

async function exportKey(name: string, format: string, file: string): Promise<void> {
  const { text } = await cluster.founder.get<{ text: string }>(
    `/v1/keys/${name}/export?format=${format}`,
  );
  writeFileSync(join(cluster.home, file), text, { mode: 0o600 });
}

beforeAll(async () => {
  cluster = await Cluster.start(3);
  for (const { guard: _, ...key } of KEYS)
    keys.set(
      key.name,
      await cluster.founder.post('/v1/keys', { ...key, threshold: 2, parties: 3 }),
    );
  const may = KEYS.map(({ name }) => `approve:${name}`);
  const uses = KEYS.map(
    ({ name, suite }) => `${suite.startsWith('e') ? 'sign' : 'decrypt'}:${name}`,
  );
  users = await Users.init(cluster, {
    ...Object.fromEntries(APPROVERS.map((name) => [name, { may }])),
    p0: { may, credentials: [...user('p0').credentials, ...user('p0-spare').credentials] },
    dev: {
      may: [...uses.filter((one) => one !== 'sign:till'), 'approve:team'],
      allow: [
        ['till', 'sol-tx:value=1sol,fee=0.001sol'],
        ['till', 'sol-tx:value=10sol,fee=0.001sol,approvals=1'],
      ],
    },
  });
  const spare = formatLoginFile(sha256('user p0-spare'), parseLink(users.link));
  writeFileSync(users.get('p0-spare').file, spare, { mode: 0o600 });
  for (const { name, guard } of KEYS) {
    const consent = async (): Promise<unknown> => {
      const node = cluster.node(1);
      const change = await until(
        'the change',
        async () => (await node.get<KeyView>(`/v1/keys/${name}`)).changes?.[0],
      );
      return node.post(`/v1/sessions/${change.sessionId}/approve`);
    };
    await Promise.all([cluster.founder.post(`/v1/keys/${name}/rules`, { guard }), consent()]);
  }
  library = connect({ tokens: [readFileSync(users.get('dev').file, 'utf8')], backend: 'real' });
  writeFileSync(join(cluster.home, 'SHA256SUMS'), `${'ab'.repeat(32)}  tool-1.2.tar.gz\n`);
});
afterAll(async () => {
  await library?.close();
  await cluster?.stop();
});

it('any two of eight approvers release a signature of a 2-of-3 key', async () => {
  const pairs = APPROVERS.flatMap((a, i) => APPROVERS.slice(i + 1).map((b) => [a, b] as const));
  expect(pairs).toHaveLength(28);
  const publicKey = ed25519PublicKey(publicKeyOf('team'));
  for (const [a, b] of pairs) {
    const signing = sign('team', a + b);
    expect((await approve(a)).view.state).toBe('waiting');
    await approve(b);
    const { signature, decisions } = await signing;
    expect(verify(null, utf8Bytes(a + b), publicKey, Buffer.from(signature, 'hex'))).toBe(true);
    expect(decisions).toMatchObject([{ by: `login ${a}` }, { by: `login ${b}` }]);
  }
});

it("one approver twice, the requester and the host's owner release nothing, and a denial is final", async () => {
  // This message has been signed before, so a cached result must not be returned either.
  const signing = sign('team', 'p0p1').catch(toBzzzError);
  const { view, request } = await approve('p0');
  await expect(approve('p0')).rejects.toThrow('already approved');
  await expect(approve('p0-spare')).rejects.toThrow('already approved');
  await expect(approve('dev')).rejects.toThrow('their own request');
  const host = cluster.nodes.find(({ peerId }) => peerId === request.via);
  await expect(host?.post(`/v1/sessions/${view.id}/approve`)).rejects.toThrow('decided by users');
  await expect(host?.post(`/v1/approvals/${view.id}/deny`)).rejects.toThrow('decided by users');
  await expect(sh('p1', `bzzz approve ${view.id.slice(0, 16)}`)).rejects.toThrow('all 40 digits');
  expect(await sh('p1', steps('approvals:deny', { ID: view.id }))).toMatch(/^state +denied$/m);
  expect(await signing).toMatchObject({ message: 'user p1 denied the request: not on a Friday' });
  expect(await host?.get<{ rows: AuditRow[] }>('/v1/audit?action=session.denied')).toMatchObject({
    rows: [{ key: 'team', details: { by: 'login p1', reason: 'not on a Friday' } }],
  });
});

/** Starts 300 signatures that need approval, and returns when the hosts have refused the excess. */
async function flood(key: string, messageOf: (n: number) => Uint8Array): Promise<void> {
  const abort = new AbortController();
  const codes: string[] = [];
  const calls = Array.from({ length: 300 }, (_, n) =>
    library
      .sign(key, messageOf(n), { signal: abort.signal })
      .catch((thrown) => codes.push(toBzzzError(thrown).code)),
  );
  onTestFinished(async () => {
    abort.abort();
    await Promise.all(calls);
    await until('the requests are canceled', async () => (await waitingFor('p0')).length === 0);
  });
  await until('the excess is refused', async () => codes.length >= 300 - 3 * 16);
  expect(new Set(codes)).toEqual(new Set(['BUSY']));
  await until('the others wait', async () => (await waitingFor('p0')).length === 3 * 16);
}

it("one key's waiting requests block no other key, and no approver", async () => {
  await flood('team', (n) => utf8Bytes(`flood ${n}`));
  await Promise.all(Array.from({ length: 100 }, (_, n) => sign('guarded', `other ${n}`)));
  const signing = sign('one', 'other');
  await approve('p0', 'one');
  expect(await signing).toMatchObject({ decisions: [{ by: 'login p0' }] });
  const decrypting = library.decrypt('secrets', await library.encrypt('secrets', 'plain'));
  await approve('p0', 'secrets');
  await decrypting;
});

describe('a rule with approvals', () => {
  const SOL = 10n ** 9n;
  const SHOP = filled(2);
  /** Each payment has another amount. */
  let count = 0n;
  const payment = (sol: bigint): Uint8Array => {
    const payer = addressOf(publicKeyOf('till'));
    return compile([pay(SHOP, sol * SOL + ++count, payer)], { payer });
  };
  const small = () => library.sign('till', payment(0n));

  it('lets small payments pass in batches while large ones wait', async () => {
    await flood('till', () => payment(5n));
    const signed = await Promise.all(Array.from({ length: 100 }, small));
    expect(signed.filter(({ decisions }) => decisions !== undefined)).toEqual([]);
    expect(new Set(signed.map(({ sessionId }) => sessionId)).size).toBeLessThan(50);
  });

  it('holds only the large payment of a batch', async () => {
    const large = library.sign('till', payment(5n));
    await Promise.all([small(), small()]);
    expect((await approve('p0')).details).toContainEqual(
      expect.objectContaining({ values: [expect.stringMatching(`^5\\.\\d+ SOL to ${SHOP}`)] }),
    );
    expect(await large).toMatchObject({ decisions: [{ by: 'login p0' }] });
  });

  it('makes the command wait as long as for a key with approvals', async () => {
    const command = (sol: bigint) => `bzzz sign till --hex ${payment(sol).toHex()}`;
    await sh('dev', command(0n));
    const signing = start('dev', `script -qec '${command(5n)}' /dev/null`);
    const id = await signing.prints(ID);
    // Only on a terminal does the command wait for longer than the daemon's default.
    await signing.prints(/expires at \S+ \(in (?:59 ?m|1 ?h)/);
    expect((await approve('p0')).view.id).toBe(id);
    expect(await signing.ended).toMatchObject({ code: 0 });
  });

  it('holds a large payment that is sent through the agent', async () => {
    const requests = [0n, 5n].map((sol) => ({
      method: 'POST',
      path: '/v1/sign',
      body: { key: 'till', message: payment(sol).toHex() },
    }));
    writeFileSync(join(cluster.home, 'batch.json'), JSON.stringify({ requests }));
    const curl = `curl -sN -H "Authorization: Bearer $BZZZ_API_TOKEN" --json @batch.json $BZZZ_API_URL/v1/batch`;
    const batch = start('dev', `bzzz agent --api -- sh -c '${curl}'`);
    await batch.prints(/"index":0,"status":200/);
    await approve('p0');
    await batch.prints(/"index":1,"status":200.*login p0/);
    expect(await batch.ended).toMatchObject({ code: 0 });
  });

  it("is counted in the key's warnings", async () => {
    const { guardWarnings } = await cluster.founder.get<KeyView>('/v1/keys/till');
    expect(guardWarnings).toEqual([expect.stringContaining('one administrator alone')]);
  });
});

it('follows the guide, with SSH keys and a prompt', async () => {
  const saved = { BZZZ_TOKEN_FILE: undefined };
  const people = ['alice', 'bob'];
  for (const name of people) await sh(name, `ssh-keygen -q -t ed25519 -N '' -f ${name}`);
  await sh('admin', steps('approvals:setup'));
  await Promise.all(
    people.map((name) => sh(name, `bzzz login ${users.link} --ssh-key ${name}`, saved)),
  );
  const signing = start('ci', steps('approvals:request'));
  const id = await signing.prints(ID);
  const listed = await sh('alice', steps('approvals:approve', { ID: id }), saved);
  expect(listed).toContain(
    `pending approval: bzzz session approve ${id}\n  key release, requested by ci (reported) on n`,
  );
  expect(await sh('bob', 'bzzz top --once', saved)).toMatch(
    new RegExp(
      `requested by ci \\(reported\\) on n.*: bzzz session approve ${id}\n.*build 42`,
      's',
    ),
  );
  expect(await sh('admin', 'bzzz top --once')).not.toContain(id);
  const metrics = cluster.nodes.map((node) => node.control(30_000).text('GET', '/metrics'));
  expect((await Promise.all(metrics)).join('')).toContain('approvals_pending{kind="users"} 1');
  expect(listed).toMatch(/"build 42".*tool-1\.2\.tar\.gz/s);
  await signing.prints(/checked the build log\nwaiting for approval from bob;/);
  await sh('bob', `bzzz session show ${id} --out copy; cmp copy SHA256SUMS`, saved);
  const prompt = await sh(
    'bob',
    `echo y | script -qec 'bzzz approve ${id.slice(0, 8)}' /dev/null`,
    saved,
  );
  expect(prompt).toMatch(/tool-1\.2\.tar\.gz.*Sign this with key release\?/s);
  expect(await signing.ended).toEqual({
    code: 0,
    text: expect.stringContaining('approved by bob on n'),
  });
  expect(await sh('admin', steps('approvals:audit'))).toMatch(/alice.*bob/);
});

describe('the front ends of a guarded key', () => {
  it('sign in every format, and request a CA certificate', async () => {
    const scripts = [
      ...['ssh', 'minisign', 'signify', 'openpgp'].map(
        (format) =>
          `bzzz sign guarded --file SHA256SUMS --format ${format} --out sig.${format}; test -s sig.${format}`,
      ),
      `bzzz sign guarded --message '{"sub":"a"}' --format jws --ttl 5m`,
      'bzzz key export guarded --format openpgp',
      'bzzz cert request guarded --subject CN=Lab --out ca.csr; openssl req -verify -in ca.csr',
    ];
    for (const script of scripts)
      await expect.soft(sh('dev', script), script).resolves.toBeTypeOf('string');
  });

  it("report the daemon's usual errors for malformed input", async () => {
    const call = (body: object) =>
      library.call('POST /v1/sign', { body: { key: 'one', message: '00', ...body } });
    await expect(call({ message: 'xyz' })).rejects.toThrow('not valid hex');
    await expect(call({ meta: 'x'.repeat(300) })).rejects.toThrow('meta is 300 bytes');
    await expect(call({ hash: 'sha256' })).rejects.toThrow('cannot choose a hash');
    await expect(call({ timeoutMs: 300 })).rejects.toThrow('needed 1 more approval');
    const substituted = library.sign('one', utf8Bytes('x'), {
      publicKey: toHex(publicKeyOf('team')),
    });
    await expect(substituted).rejects.toThrow('another public key');
  });

  it('show the derived Ethereum account', async () => {
    const options = { hash: 'keccak256', path: 'm/0/7' } as const;
    const signing = library.sign('wallet', utf8Bytes('\x19Ethereum Signed Message:\n2hi'), options);
    const [{ details }] = await Promise.all([approve('p0'), signing]);
    const { text } = await cluster.founder.get<{ text: string }>(
      '/v1/keys/wallet/export?format=ethereum&path=m/0/7',
    );
    expect(details).toContainEqual({ name: 'account', values: [text.trim()] });
  });

  it("sign a large file, with the approver's own copy", async () => {
    writeFileSync(join(cluster.home, 'large'), Buffer.alloc(1_500_000, 'x'));
    const signing = start('dev', 'bzzz sign one --file large');
    const id = await signing.prints(ID);
    await expect(approve('p0')).rejects.toThrow('has not sent');
    await sh('p0', `bzzz approve ${id} --file large`);
    expect(await signing.ended).toMatchObject({ code: 0 });
  });

  it('pin the public key for git, ssh and certificates', async () => {
    await exportKey('one', 'ssh', 'one.pub');
    const config =
      'user.name=Dev user.email=dev@lab gpg.format=ssh gpg.ssh.program=bzzz-git user.signingkey=../one.pub';
    const git = await approved(
      `git init -q repo; git -C repo -c ${config.replaceAll(' ', ' -c ')} commit -S --allow-empty -m 'Fix the roof'`,
    );
    expect(git.what.text).toContain('Fix the roof');
    await start('dev', 'bzzz agent --listen agent.sock').prints(/agent\.sock/);
    const ca = await approved('bzzz cert request one --subject CN=One');
    const agent = await approved(
      'SSH_AUTH_SOCK=agent.sock ssh-keygen -Y sign -n file -f one.pub SHA256SUMS',
    );
    await sh('dev', 'ssh-keygen -Y check-novalidate -n file -s SHA256SUMS.sig < SHA256SUMS');
    for (const { request } of [git, ca, agent])
      expect(request.subject).toMatchObject({ publicKey: new Uint8Array(publicKeyOf('one')) });
  });

  it('decrypt with the command and with age', async () => {
    for (const key of ['secrets', 'backups']) {
      await sh('dev', `echo hunter2 | bzzz encrypt ${key} --out ${key}.enc`);
      const decrypting = start('dev', `bzzz decrypt ${key} --file ${key}.enc`);
      const id = await decrypting.prints(ID);
      const { view, request } = await approve('p0');
      expect(view).toMatchObject({ id, key: { name: key } });
      expect(request.subject.key).toBe(view.key.keyId);
      expect(await decrypting.ended).toEqual({ code: 0, text: expect.stringContaining('hunter2') });
    }
    await exportKey('backups', 'age-identity', 'identity.txt');
    const { output, details } = await approved('age -d -i identity.txt backups.enc');
    expect(output).toBe('hunter2\n');
    expect(readFileSync(join(cluster.home, 'backups.enc'), 'latin1')).toContain(
      details[0]?.values[0],
    );
  });

  it('let an approver save the message to a new file', async () => {
    const signing = sign('one', 'Release 7\nand more\n');
    const save = `bzzz session show ${(await pendingFor('p0')).view.id} --out seen`;
    await sh('p0', save);
    expect(readFileSync(join(cluster.home, 'seen'), 'utf8')).toBe('Release 7\nand more\n');
    await expect(sh('p0', save)).rejects.toThrow('specify a different file name');
    await approve('p0');
    await signing;
  });

  it("tell an MCP client the request's ID", async () => {
    const { child, prints } = start('dev', 'bzzz mcp --may sign --timeout 3s');
    const params = { name: 'sign', arguments: { key: 'one', message: 'from an assistant' } };
    const call = (id: number) =>
      child.stdin.write(
        `${JSON.stringify({ jsonrpc: '2.0', id, method: 'tools/call', params })}\n`,
      );
    call(1);
    const { view } = await pendingFor('p0');
    call(2);
    expect(await prints(ID)).toBe(view.id);
    await approve('p0');
    call(3);
    await prints(/"signature\\?": ?\\?"[\da-f]{128}/);
  });
});

it.skipIf(lacksBrowser('approvals by users'))('approves and denies in `bzzz ui`', async () => {
  const url = await start('p2', 'bzzz ui --no-open').prints(/(http:\S+)\n/);
  const browser = await startBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(url);
  const decide = async (text: string, name: RegExp) => {
    const signing = sign('one', text).catch(toBzzzError);
    await page
      .getByRole('listitem')
      .filter({ hasText: `| ${text}` })
      .getByRole('button', { name })
      .click();
    return signing;
  };
  expect(await decide('<b>good</b>', /^Approve/)).toMatchObject({
    decisions: [{ by: 'login p2' }],
  });
  expect(await decide('bad', /^Deny/)).toMatchObject({ message: 'user p2 denied the request' });
});

it("drops a removed user's approval, and asks again after a failover, as `bzzz ui` does", async () => {
  const { origin, hash } = new URL(await start('dev', 'bzzz ui --no-open').prints(/(http:\S+)\n/));
  const token = await (
    await fetch(`${origin}/session`, { method: 'POST', body: hash.slice(1) })
  ).text();
  const headers = { authorization: `Bearer ${bearerOf(parseToken(token))}` };
  const uiHost = async () =>
    ((await (await fetch(`${origin}/v1/whoami`, { headers })).json()) as { host: string }).host;
  const refused = await fetch(`${origin}/v1/sign?key=guarded`, {
    method: 'POST',
    headers,
    body: 'x',
  });
  expect(refused.status).toBe(403);

  const signing = start('dev', 'bzzz sign team --message failover');
  await approve('p7');
  await sh('admin', 'bzzz user remove p7');
  const first = await approve('p0');
  expect(first.view).toMatchObject({ state: 'waiting', needs: 1 });
  await cluster.nodes.find(({ peerId }) => peerId === first.request.via)?.kill();
  const second = await pendingFor('p0');
  expect(second.view.needs).toBe(2);
  await signing.prints(new RegExp(second.view.id));
  await expect(sh('p1', `bzzz deny ${first.view.id}`)).rejects.toThrow('may still be pending on');
  await approve('p0');
  await approve('p1');
  expect(await signing.ended).toMatchObject({ code: 0 });

  const before = await uiHost();
  await cluster.nodes.find(({ peerId }) => peerId === before)?.kill();
  expect(await uiHost()).toBe(cluster.nodes.find(({ running }) => running)?.peerId);
});
