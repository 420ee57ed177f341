/** The `cert` commands of a login, when a host lies or a member has planted a key. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { planCa } from '../../src/ca/key/setup.ts';
import { caToJson } from '../../src/mpc/ca-json.ts';
import { sshPublicKey } from '../../src/mpc/keys/public-formats.ts';
import { testCa } from '../ca/support.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
import { inProcess } from './harness.ts';

const ca = testCa({}, { suite: 'ed25519' });
const STRANGER = `12D3KooW${'x'.repeat(44)}`;
const heldBy = (...ids: string[]) => ({
  parties: ids.map((peerId) => ({ peerId, role: 'persistent' })),
  requesters: ids.toSorted(),
});

async function setUp() {
  const { home, link, hosts } = await fakeCluster();
  const [a = '', b = '', c = ''] = link.hosts.map(({ peerId }) => peerId);
  const file = join(home, 'file');
  const view = {
    ...planCa({ name: 'staff', principals: ['deploy'] }),
    ...{ name: 'staff', keyId: ca.key.keyId, publicKey: toHex(ca.groupKey), list: null },
    guard: { approvals: 0 },
    ...{ threshold: 2, imported: false, configNumber: 0, ...heldBy(a, b, c) },
  };
  const env = { HOME: home, BZZZ_TOKEN: loginText(link) };
  const cert = (line: string) => inProcess(`cert ${line}`.trim().split(' '), { home, env });
  function init(options: string, actual: object, existing: object[] = []) {
    for (const host of hosts)
      host.serve = ({ path, body }) =>
        body.length === 0 && path === '/v1/ca'
          ? existing
          : { ...view, ...actual, members: view.parties };
    return cert(`init staff --principals deploy --out ${file} ${options}`);
  }
  return { a, b, c, names: link.hosts.map(({ name }) => name), hosts, file, view, cert, init };
}

describe('cert init', () => {
  it('refuses holders that the serving host may control', async () => {
    const { a, b, file, init } = await setUp();
    expect((await init('', heldBy(a, b, STRANGER))).stderr).toContain('not in your link');
    expect(existsSync(file)).toBe(false);
    const named = await init(`--participants ${a},${b},${STRANGER}`, heldBy(a, b, STRANGER));
    expect(named.code, named.stderr).toBe(0);
    expect(named.stdout).toMatch(/bzzz-ssh-revoked fetch \S+\/ca\/\w{64}\/revoked .*RevokedKeys/s);
  });

  it('refuses default holders of which the serving host is indispensable', async () => {
    const { a, b, init } = await setUp();
    expect((await init('', heldBy(a, b))).stderr).toContain('needs all of its holders');
    expect((await init('--parties 2', heldBy(a, b))).code).toBe(0);
  });

  it('refuses other holders, requesters or a lower threshold, and a changed key', async () => {
    const { a, b, c, names, file, init } = await setUp();
    const cases = [
      ['participants', `--participants ${names[1]},${names[2]}`, heldBy(a, b)],
      ['requesters', `--requester ${names[1]}`, {}],
      ['requesters', '', { ...heldBy(b, c), requesters: [a] }],
      ['parties', '--parties 3', heldBy(a, b)],
      ['threshold', '', heldBy(a, b, c, STRANGER)],
      ['configNumber', '', { configNumber: 1 }],
    ] as const;
    for (const [field, options, actual] of cases)
      expect((await init(options, actual)).stderr).toContain(`the request in: ${field}`);
    expect(existsSync(file)).toBe(false);
    expect((await init(`--requester ${names[1]}`, { requesters: [b] })).code).toBe(0);
  });

  it("keeps another CA's file", async () => {
    const { file, view, init } = await setUp();
    const { groupKey } = testCa({}, { suite: 'ed25519' });
    writeFileSync(file, sshPublicKey(groupKey, 'staff'));
    const { stderr } = await init('', {}, [{ ...view, publicKey: toHex(groupKey) }]);
    expect(stderr).toContain("other than this CA's public key");
    expect(readFileSync(file, 'utf8')).toBe(sshPublicKey(groupKey, 'staff'));
  });
});

it('continues a search if a host claims an interruption', async () => {
  const { hosts, view, cert } = await setUp();
  for (const host of hosts) {
    host.serve = ({ path }) => {
      if (!path.endsWith('/certificates')) return view;
      if (host === hosts[2]) throw new BzzzError('INTERRUPTED', 'interrupted');
      return { entries: [], next: null, silent: [], isComplete: true };
    };
  }
  expect((await cert('ls --ca staff')).code).toBe(0);
});

it.each(['renew', 'revoke'])(
  "cert %s ignores a fake key with the CA's public key",
  async (verb) => {
    const { hosts, file, view, cert } = await setUp();
    const real = { ...view, ca: caToJson(ca.key.ca), duplicate: { proven: true } };
    const keys = [{ ...real, keyId: '0'.repeat(64), duplicate: { proven: false } }, real];
    for (const host of hosts) {
      host.serve = ({ path }) => {
        if (path.startsWith('/v1/ca/')) throw new BzzzError('BAD_REQUEST', `reached ${path}`);
        return keys.find(({ keyId }) => path.endsWith(keyId)) ?? keys;
      };
    }
    writeFileSync(file, ca.signed(ca.leaf()));
    expect((await cert(`${verb} ${file}`)).stderr).toContain(`reached /v1/ca/${real.keyId}`);
  },
);
