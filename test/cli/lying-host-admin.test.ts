/** An administrator's commands in a hardened cluster, when `a`, the host that is tried first, lies. */
import { describe, expect, it } from 'vitest';
import { BzzzError, type ErrorCode } from '../../src/base/errors.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { serveApprovals } from '../../src/cli/ui/approvals.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { type FakeHost, fakeCluster, loginText, mesh } from '../client/login-hosts.ts';
import { inProcess, type Options } from './harness.ts';
import { invitationTo } from './invitation.ts';

const invitation = await invitationTo('lab');
const expiresAt = '2030-01-01T00:00:00.000Z';

async function setUp(hardened = true) {
  const cluster = await fakeCluster();
  const { a, b, c, home, hosts, link } = cluster;
  const members = link.hosts.map(({ peerId, name }) => ({
    peerId,
    name,
    role: 'persistent',
    voter: true,
    since: 0,
  }));
  const roster = {
    cluster: 'lab',
    clusterId: link.clusterId,
    epoch: 6,
    term: 1,
    head: 'aa',
    hardened: true,
    members,
  };
  const responses: Record<string, unknown> = {
    '/v1/roster': roster,
    '/v1/keys': [{ name: 'release', threshold: 2, parties: members }],
    '/v1/records/unreadable': { count: 0, complete: true },
    '/v1/roster/loss': {},
    '/v1/roster/approve': { state: 'done', epoch: 7 },
    '/v1/roster/deny': { withdrawn: ['remove'] },
    '/v1/invitations/ab': { revoked: 'ab' },
    '/v1/leader': { peerId: a.address.peerId, term: 1 },
    '/v1/doctor': { findings: [], ways: [] },
  };
  const honest: FakeHost['serve'] = ({ path, fields, body }) => {
    if (path === '/v1/leader/transfer') {
      responses['/v1/leader'] = { peerId: fields.to, term: 2 };
      return responses['/v1/leader'];
    }
    if (path !== '/v1/invitations') return responses[path];
    const open = { id: 'ab', role: 'persistent', noVoter: false, state: 'open', expiresAt };
    return body.length > 0 ? { invitation, expiresAt, id: 'cd' } : [open];
  };
  for (const host of hosts) Object.assign(host, { removed: [], serve: honest });
  const override = (host: FakeHost, own: Readonly<Record<string, unknown>>): void => {
    host.serve = (request, response) => own[request.path] ?? honest(request, response);
  };
  const swapped = { ...roster, members: members.map((one, i) => ({ ...one, name: 'bac'[i] })) };
  const env = { BZZZ_TOKEN: loginText({ ...link, hardened }) };
  const withIds = (text: string): string =>
    text.replace('ID-A', a.address.peerId).replace('ID-B', b.address.peerId);
  const bzzz = (line: string, options: Partial<Options> = {}) =>
    inProcess(withIds(line).split(' '), { home, env, ...options });
  const approved = () =>
    [b, c].flatMap((host) => host.requests('/v1/roster/approve').map(({ fields }) => fields.peer));
  return { ...cluster, roster, swapped, override, bzzz, withIds, approved };
}

const failing = (code: ErrorCode) => (): never => {
  throw new BzzzError(code, 'a lie');
};

const LIES: Record<string, (world: Awaited<ReturnType<typeof setUp>>) => unknown> = {
  'refuses every request': ({ a }) => Object.assign(a, { serve: failing('BAD_REQUEST') }),
  'claims an interruption of the login': ({ a }) =>
    Object.assign(a, { onRequest: failing('INTERRUPTED') }),
  'responds with null': ({ a }) => Object.assign(a, { serve: () => null }),
  'responds with malformed entries': ({ a }) => Object.assign(a, { serve: () => [{ id: 1 }] }),
  hangs: ({ a }) => Object.assign(a, { serve: () => undefined }),
  'swaps names and pretends to act': ({ a, b, swapped, override }) => {
    a.users = a.users.map((user) => ({ ...user, may: ['write:forged'] }));
    override(a, {
      '/v1/roster': { ...swapped, hardened: false },
      '/v1/keys': [],
      '/v1/roster/approve': { state: 'done', epoch: 9 },
      '/v1/roster/deny': { withdrawn: [] },
      '/v1/invitations': { invitation: 'bzzz1forged', expiresAt },
      '/v1/leader/transfer': { peerId: b.address.peerId, term: 9 },
    });
  },
};

/** A command, its output, and a request that must reach the honest host `b`. */
const COMMANDS = [
  ['roster --full', 'ID-A +a ', '/v1/roster'],
  [
    'roster remove a --yes a',
    'epoch\\W+7.*a will be removed.*holder: release',
    '/v1/roster/approve',
  ],
  ['roster approve ID-B', 'ID-B \\(b\\).*epoch\\W+7', '/v1/roster/approve'],
  ['roster promote b', 'epoch\\W+7', '/v1/roster/approve'],
  ['roster demote a', 'epoch\\W+7', '/v1/roster/approve'],
  ['roster deny b', 'withdrawn\\W+remove', '/v1/roster/deny'],
  ['invite', `^${invitation}`, '/v1/invitations'],
  ['invite ls', 'ab +persistent', '/v1/invitations'],
  ['invite revoke ab', 'revoked\\W+ab', '/v1/invitations/ab'],
  ['leader transfer b', 'ID-B \\(b\\).*term\\W+2', '/v1/leader/transfer'],
  ['whoami', '^(?!.*forged)user\\W+ada', undefined],
] as const;

describe.each(Object.entries(LIES))('a host that %s', (name, lie) => {
  it.each(COMMANDS)('cannot block or falsify `%s`', async (line, output, path) => {
    const world = await setUp();
    lie(world);
    const { code, stdout, stderr } = await world.bzzz(
      name === 'hangs' ? `${line} --timeout 2s` : line,
    );
    // The host that gave no valid response may be the issuer.
    const isInDoubt = line.startsWith('invite revoke') && !name.startsWith('swaps');
    expect([code, stdout + stderr]).toEqual([
      isInDoubt ? 5 : 0,
      expect.stringMatching(new RegExp(world.withIds(output), 's')),
    ]);
    // A mock that rejects the login would never get to lie.
    if (name.startsWith('swaps'))
      expect((await world.bzzz('whoami --endpoint a')).stdout).toContain('forged');
    if (path) expect(world.b.served).toContain(path);
  });

  it('is removed even with a link that predates the hardening', async () => {
    const world = await setUp(false);
    lie(world);
    expect((await world.bzzz('roster remove a --yes a --timeout 2s')).code).toBe(0);
    expect(world.approved()).toEqual([world.a.address.peerId, world.a.address.peerId]);
  });
});

it('uses the endorsed name of a host that announces another one to each witness', async () => {
  const { a, b, c, roster, swapped, override, bzzz, approved } = await setUp();
  override(a, { '/v1/roster': swapped });
  for (const [i, host] of [b, c].entries()) {
    const [first, ...others] = roster.members;
    override(host, {
      '/v1/roster': {
        ...roster,
        members: [{ ...first, name: `x${i}`, formerName: 'a' }, ...others],
      },
    });
  }
  expect(JSON.parse((await bzzz('roster --json')).stdout).members).toEqual(roster.members);
  expect((await bzzz('roster remove a --yes a')).code).toBe(0);
  expect(approved()).toEqual([a.address.peerId, a.address.peerId]);
});

it('takes names from the link if no two witnesses agree', async () => {
  const { a, c, swapped, override, bzzz, approved } = await setUp();
  override(a, { '/v1/roster': swapped, '/v1/keys': [] });
  c.mode = 'down';
  expect((await bzzz('roster')).stderr).toContain('no other host confirms');
  const { stderr } = await bzzz('roster remove c --yes c');
  expect(stderr).toMatch(/According to b:\n +These keys will lose a holder/);
  await bzzz('roster remove a --yes a');
  expect(approved()).toEqual([c.address.peerId, a.address.peerId]);
});

it("reports the refusal of two hosts instead of one host's success", async () => {
  const { b, c, bzzz } = await setUp();
  b.serve = c.serve = failing('NOT_FOUND');
  for (const verb of ['remove', 'demote', 'deny'])
    expect(JSON.parse((await bzzz(`roster ${verb} a --json`)).stdout).error.code).toBe('NOT_FOUND');
});

it('does not let a host end `doctor`, and forgets it once it is removed', async () => {
  const { a, b, c, bzzz } = await setUp();
  a.onRequest = failing('INTERRUPTED');
  expect((await bzzz('doctor')).stdout).toContain('a: no diagnosis');
  mesh(b, c);
  b.removed = c.removed = [a.address.peerId];
  expect(await bzzz('doctor')).toMatchObject({ code: 0, stdout: 'no problems found\n' });
});

it('lists a host that fails in the web UI only until it is removed', async () => {
  const { a, b, c, link, home } = await setUp();
  const login = loginFromTokens([loginText({ ...link, hardened: true })], { HOME: home }, {})!;
  const hosts = login
    .endpoints()
    .map((endpoint) => new ControlClient({ socketPath: '', endpoint, timeoutMs: 10_000 }));
  const list = () => serveApprovals(login, hosts, 'GET /local/approvals', '');
  a.mode = 'down';
  b.serve = c.serve = () => [];
  expect(await list()).toMatchObject({ failures: [{ name: 'a' }] });
  mesh(b, c);
  b.removed = c.removed = [a.address.peerId];
  expect(await list()).toMatchObject({ failures: [] });
});

describe('`leader transfer`', () => {
  const PATH = '/v1/leader/transfer';

  it.each(['confirm', 'disagree'])('is not repeated if the witnesses then %s', async (mode) => {
    const { a, b, hosts, bzzz } = await setUp();
    let transfers = 0;
    for (const [i, host] of hosts.entries()) {
      const { serve } = host;
      host.serve = (request, response) => {
        const next = { peerId: b.address.peerId, term: mode === 'confirm' ? 2 : 2 + i };
        if (request.path === '/v1/leader' && transfers > 0) return next;
        if (request.path !== PATH) return serve(request, response);
        transfers++;
        return host === a && mode === 'confirm' ? failing('TIMEOUT')() : next;
      };
    }
    const { code, stderr } = await bzzz('leader transfer');
    expect([code, transfers, stderr.includes('not confirmed')]).toEqual([
      0,
      1,
      mode === 'disagree',
    ]);
  });
});

it('shows the role that an approval binds only if all hosts have the same request', async () => {
  const { a, b, c, override, bzzz } = await setUp();
  const waiting = { state: 'waiting', applicant: { name: 'shed', role: 'observer' } };
  for (const host of [a, b, c]) override(host, { '/v1/roster/approve': waiting });
  expect((await bzzz('roster approve ID-B')).stdout).toContain('shed (observer)');
  for (const host of [b, c]) override(host, { '/v1/roster/approve': { state: 'waiting' } });
  expect(await bzzz('roster approve ID-B')).toMatchObject({
    code: 0,
    stdout: expect.not.stringContaining('observer'),
  });
});

describe('an unused approval', () => {
  it('is reported if any host has one for another valid peer ID', async () => {
    const { a, b, c, roster, override, bzzz } = await setUp();
    const approvedPeers = [a.address.peerId, b.address.peerId, '$(id)'];
    override(c, { '/v1/roster': { ...roster, approvedPeers } });
    const { code, stderr } = await bzzz('roster approve ID-B');
    expect([code, stderr.match(/(?<=roster deny )[^`]+/g)]).toEqual([0, [a.address.peerId]]);
  });

  it('is mentioned after a revocation', async () => {
    const { bzzz } = await setUp();
    const { stderr } = await bzzz('invite revoke ab', { terminal: true, screen: true });
    expect(stderr).toContain('bzzz roster deny PEER-ID');
  });
});

describe('an earlier invitation', () => {
  const TERMINAL = { terminal: true, screen: true };

  it.each([
    ['invite', { ...TERMINAL, input: '\n' }, true],
    ['invite', { ...TERMINAL, input: 'n\n' }, false],
    ['invite', { terminal: true }, false],
    ['invite --json', TERMINAL, false],
    ['roster approve ID-B', TERMINAL, false],
  ])('that is open is reported by `%s` with %j', async (line, options, isRevoked) => {
    const { c, bzzz } = await setUp();
    const { code, stderr } = await bzzz(line, options);
    expect(stderr).toContain('ab of c is still open');
    expect([
      code,
      c.served.includes('/v1/invitations/ab'),
      stderr.includes('invite revoke ab'),
    ]).toEqual([0, isRevoked, !isRevoked]);
  });

  it('that was used names its host until it expires, without a prompt', async () => {
    const { b, c, hosts, bzzz } = await setUp();
    const used = { id: 'ab', role: 'persistent', noVoter: false, state: 'used' };
    const list = [b, c].map(({ address }, i) => ({
      ...used,
      usedBy: address.peerId,
      expiresAt: new Date(Date.now() + (i ? -60_000 : 60_000)).toISOString(),
    }));
    for (const host of hosts) {
      const { serve } = host;
      host.serve = (request, response) =>
        request.path === '/v1/invitations' && request.body.length === 0
          ? list
          : serve(request, response);
    }
    const { stderr } = await bzzz('invite', TERMINAL);
    expect(stderr.match(/\w+ has already joined|Revoke/g)).toEqual(['b has already joined']);
  });
});

it('warns before the confirmation of a recovery with one voter', async () => {
  const { bzzz } = await setUp();
  const shown = async (rest: string) =>
    (await bzzz(`roster recover --voters ${rest}`, { terminal: true })).stderr;
  expect(await shown('a')).toMatch(/a will be the sole endorser.*Type the name/s);
  expect(await shown('a --yes other')).toContain('sole endorser');
  expect(await shown('a,b')).not.toContain('sole endorser');
});
