/**
 * Certificates, tokens and SSH signatures from three daemons, checked by Chromium, OpenSSL, jose and
 * OpenSSH. The commands come from the pages on TLS and JSON Web Tokens.
 */
import { createPublicKey, verify } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { calculateJwkThumbprint, decodeJwt, decodeProtectedHeader } from 'jose';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { Cluster, projectRoot, type TestNode, until } from '../support/cluster.ts';
import { agree, type as typeOn } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { retire } from '../support/retire.ts';
import { lacksParamiko, lacksSsh, Sshd } from '../support/sshd.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(3, { BZZZ_HTTP_LISTEN: '127.0.0.1:0' });
});
afterAll(() => cluster?.stop());

const file = (name: string): string => join(cluster.founder.home, name);
const read = (name: string): string => readFileSync(file(name), 'utf8');
const type = (lines: string): Promise<string> => typeOn(cluster.founder, lines);
const refusal = (reason: string): RegExp => new RegExp(`-> 7\n.*${reason}`, 's');

const CSR =
  'openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout wiki.key -subj /CN=wiki.lab -out wiki.csr\n';
const INIT = `
  bzzz cert init tls --suite ecdsa-p256 --names '*.lab' --max 90d --subject 'O=Lab,CN=Lab CA'
  bzzz cert revoke --ca tls --crl tls.crl --create
`;
const ISSUE = `
  bzzz cert issue --ca tls --csr wiki.csr --out wiki.crt
  openssl verify -CAfile tls.crt -purpose sslserver -verify_hostname wiki.lab wiki.crt
`;
const REVOKE = 'bzzz cert revoke --ca tls --crl tls.crl';
const crlCheck = (name: string): string =>
  `openssl verify -CAfile tls.crt -CRLfile tls.crl -crl_check ${name}\n`;

const hasOpenssl = !lacks('openssl');
const hasBrowser = !lacksBrowser('certificate validation') && !lacks('certutil');

/** Serves `wiki.crt`, and returns what a new Chromium shows or reports for each host name. */
async function visit(...hosts: readonly string[]): Promise<readonly string[]> {
  const credentials = { cert: read('wiki.crt'), key: read('wiki.key') };
  const server = createServer(credentials, (_, response) => response.end('welcome'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const browser = await startBrowser({ HOME: cluster.founder.home, PATH: process.env.PATH ?? '' });
  try {
    const results: string[] = [];
    for (const host of hosts) {
      const page = await browser.newPage();
      results.push(
        await page.goto(`https://${host}:${port}/`).then(
          () => page.innerText('body'),
          (error) => /ERR_\w+/.exec(String(error))?.[0] ?? String(error),
        ),
      );
    }
    return results;
  } finally {
    await browser.close();
  }
}

describe.skipIf(!hasOpenssl)('a TLS authority with a P-256 key', () => {
  it('issues a server certificate', async () => {
    expect(await type(INIT + CSR + ISSUE)).toContain('wiki.crt: OK');
  });

  it.skipIf(!hasBrowser)('Chromium accepts it for its name, once the root is trusted', async () => {
    expect(await visit('wiki.lab')).toEqual(['ERR_CERT_AUTHORITY_INVALID']);
    await type(steps('tls:trust'));
    expect(await visit('wiki.lab', 'bank.lab')).toEqual([
      'welcome',
      'ERR_CERT_COMMON_NAME_INVALID',
    ]);
  });

  it('refuses a name outside the rule', async () => {
    const issue = 'bzzz cert issue --ca tls --csr wiki.csr --days 90 --san a.bank.lab';
    await expect(type(issue)).rejects.toThrow(refusal('does not allow name a.bank.lab'));
  });

  it('openssl refuses a revoked certificate, also after the file is updated', async () => {
    expect(await type(crlCheck('wiki.crt'))).toContain('wiki.crt: OK');
    await type(`${REVOKE} wiki.crt; ${REVOKE}`);
    await expect(type(crlCheck('wiki.crt'))).rejects.toThrow('certificate revoked');
  });

  it('keeps parallel revocations of one file, and of copies on other hosts', async () => {
    const revoke = (node: TestNode, list: string, serial: string) =>
      node.json(['cert', 'revoke', '--ca', 'tls', '--crl', file(list), '--serial', serial]);
    await type('for n in 0 1 2 stale; do cp tls.crl $n.crl; done');
    await Promise.all([
      ...cluster.nodes.map((node, i) => revoke(node, `${i}.crl`, `aa0${i}`)),
      revoke(cluster.founder, '0.crl', 'aa03'),
    ]);
    const renew = 'bzzz cert revoke --ca tls --crl stale.crl\n';
    const listed = await type(`${renew}openssl crl -in stale.crl -noout -text`);
    expect(listed.match(/Serial Number: AA0\d$/gm)).toHaveLength(4);
  });

  it('issues as an intermediate under an RSA root', async () => {
    await type(
      'openssl req -x509 -newkey rsa:2048 -nodes -keyout root.key -subj /CN=Root -days 3650 -out root.crt',
    );
    await type(steps('tls:request') + steps('tls:root-signs'));
    await Promise.all([type(steps('tls:adopt-intermediate')), agree(cluster.node(1))]);
    const output = await type(`
      bzzz cert issue --ca issuing --csr wiki.csr --out wiki.crt
      openssl verify -CAfile root.crt -untrusted wiki.crt wiki.crt
    `);
    expect(output).toContain('wiki.crt: OK');
  });

  it.skipIf(!hasBrowser)('Chromium accepts the chain through the intermediate', async () => {
    await type(steps('tls:trust', { 'tls.crt': 'root.crt', 'Lab CA': 'Root' }));
    expect(await visit('wiki.lab')).toEqual(['welcome']);
  });
});

describe.skipIf(!hasOpenssl)('a TLS authority with an Ed25519 key', () => {
  const inFolder = (lines: string): Promise<string> => type(`mkdir -p ed; cd ed\n${lines}`);
  const forEd = (lines: string): string => lines.replaceAll(/\btls\b/g, 'ed');

  it('issues an ordinary certificate for a request that asks for CA:TRUE', async () => {
    const csr = `${CSR.trim()} -addext basicConstraints=CA:TRUE -outform der\n`;
    const lines = INIT.replace('ecdsa-p256', 'ed25519') + csr + ISSUE;
    const output = await inFolder(`${forEd(lines)}openssl x509 -in wiki.crt -noout -text`);
    expect(output).toMatch(/wiki.crt: OK.*Signature Algorithm: ED25519.*CA:FALSE/s);
  });

  it('refuses a request that was modified', async () => {
    const modified = readFileSync(file('ed/wiki.csr'), 'latin1').replace('wiki.lab', 'bank.lab');
    writeFileSync(file('ed/wiki.csr'), modified, 'latin1');
    await expect(inFolder(forEd(ISSUE))).rejects.toThrow('signature does not match');
  });

  it('revokes the certificate', async () => {
    const lines = forEd(`${REVOKE} wiki.crt\n${crlCheck('wiki.crt')}`);
    await expect(inFolder(lines)).rejects.toThrow('certificate revoked');
  });

  it('rotates the key, and old certificates work until their root is removed', async () => {
    await inFolder(`${CSR}bzzz cert issue --ca ed --csr wiki.csr --days 9 --out old.crt`);
    const rotate = `
      ${(INIT + ISSUE).replaceAll('tls', 'tls2').replace('Lab CA', 'Lab CA 2')}
      cat tls.crt tls2.crt > roots.crt
      cat tls.crl tls2.crl > lists.crl
      openssl verify -CAfile roots.crt -CRLfile lists.crl -crl_check wiki.crt
    `;
    const checkOld = 'openssl verify -CAfile roots.crt -CRLfile lists.crl -crl_check old.crt';
    expect(await inFolder(forEd(rotate) + checkOld)).toMatch(/wiki.crt: OK.*old.crt: OK/s);
    await retire('ed', cluster.founder, cluster.node(1));
    await until('the key is retired', async () => /^ed .*retired/m.test(await type('bzzz key ls')));
    expect(await inFolder('openssl verify -CAfile tls2.crt wiki.crt')).toContain('wiki.crt: OK');
    await expect(inFolder('openssl verify -CAfile tls2.crt old.crt')).rejects.toThrow(
      'local issuer',
    );
  });
});

describe('JSON Web Tokens', () => {
  beforeAll(() => {
    symlinkSync(join(projectRoot, 'node_modules'), file('node_modules'));
    writeFileSync(file('verify.mjs'), steps('jwt:verify'));
  });

  /** Creates a key that is named after its suite, and signs `token.jwt`. */
  const issue = (suite: string): Promise<string> => {
    const key = steps('jwt:key', { 'ecdsa-p256': suite, tokens: suite });
    return type(`rm -f jwks.json\n${key}${steps('jwt:sign', { tokens: suite })}`);
  };

  it.each([
    ['ecdsa-p256', 'ES256'],
    ['ed25519', 'Ed25519'],
  ])('jose verifies a token from an %s key against the JWKS', async (suite, alg) => {
    await issue(suite);
    expect(await type(`'${process.execPath}' verify.mjs`)).toBe('ci\n');
    const kid = await calculateJwkThumbprint(JSON.parse(read('jwks.json')).keys[0]);
    expect(decodeProtectedHeader(read('token.jwt'))).toEqual({ alg, kid, typ: 'JWT' });
  });

  it('jose verifies an Ed25519 token with the algorithm name EdDSA', async () => {
    await type(steps('jwt:eddsa', { tokens: 'ed25519' }));
    expect(decodeProtectedHeader(read('token.jwt')).alg).toBe('EdDSA');
    expect(await type(`'${process.execPath}' verify.mjs`)).toBe('ci\n');
  });

  it('node:crypto verifies an ES256K token, which jose does not support', async () => {
    await issue('ecdsa-secp256k1');
    const [header, claims, signature = ''] = read('token.jwt').trim().split('.');
    const key = createPublicKey({ key: JSON.parse(read('jwks.json')).keys[0], format: 'jwk' });
    const [signed, raw] = [Buffer.from(`${header}.${claims}`), Buffer.from(signature, 'base64url')];
    expect(verify('sha256', signed, { key, dsaEncoding: 'ieee-p1363' }, raw)).toBe(true);
    expect(decodeProtectedHeader(read('token.jwt')).alg).toBe('ES256K');
  });

  it('the holders refuse another audience', async () => {
    const other = steps('jwt:sign', { tokens: 'ecdsa-p256', wiki: 'bank' });
    await expect(type(other)).rejects.toThrow(refusal('does not allow audience bank'));
  });

  it("both signers' audit logs identify a token, without its signature", async () => {
    await type(steps('jwt:sign', { tokens: 'ecdsa-p256' }));
    const token = read('token.jwt').trim();
    const logs = await Promise.all(
      cluster.nodes.map((node) => {
        const attic = node === cluster.founder ? 'self' : cluster.founder.peerId;
        return typeOn(node, steps('audit:obtained', { tokens: 'ecdsa-p256', attic }));
      }),
    );
    const { jti, exp } = decodeJwt(token);
    const signers = logs.filter((log) => log.includes(`jti=${jti}`));
    expect(signers.length).toBeGreaterThanOrEqual(2);
    for (const log of signers) expect(log).toMatch(new RegExp(`exp=${exp} .*sub=ci`));
    expect(logs.join()).not.toContain(token.split('.')[2]);
    expect(await type(`bzzz audit --action key.sign --contains=${jti}`)).toContain('key.sign');
  });

  it.skipIf(lacks('jq'))('tokens of both keys are valid during a rotation', async () => {
    const names = { tokens: 'ecdsa-p256' };
    const check = () => type(`'${process.execPath}' verify.mjs`);
    await type(`rm jwks.json; bzzz key export ecdsa-p256 --format jwks --out jwks.json`);
    await type(`${steps('jwt:sign', names)}cp token.jwt old.jwt\n${steps('jwt:rotate')}`);
    expect(await check()).toBe('ci\n');
    await type(steps('jwt:sign', { tokens: 'tokens-2' }));
    expect(await check()).toBe('ci\n');
    await type(steps('jwt:rotated'));
    expect(await check()).toBe('ci\n');
    await type('cp old.jwt token.jwt');
    await expect(check()).rejects.toThrow('no applicable key');
  });
});

describe.skipIf(lacksSsh())('SSH with a P-256 key', () => {
  let sshd: Sshd;
  let socket: string;
  const CREATE = 'bzzz key create --suite ecdsa-p256 --threshold 2 --parties 3';

  beforeAll(async () => {
    // The agent offers the older key first, and the holders refuse to sign with it.
    await type(`
      ${CREATE} eve --allow ssh-login:user=nobody
      ${CREATE} desk --allow ssh-login:user=${userInfo().username} --allow ssh-cert --allow ssh-sig
      bzzz key export desk --format ssh --out desk.pub
      echo hello > note
    `);
    writeFileSync(file('signers'), `ada@lab ${read('desk.pub')}`);
    sshd = await Sshd.start(read('desk.pub'), read('desk.pub'));
    ({ socket } = await cluster.founder.json<{ socket: string }>(['agent']));
  });
  afterAll(() => sshd?.stop());

  it('sshd accepts a login through the agent', async () => {
    expect(await sshd.login(socket, 'echo in')).toMatchObject({ code: 0, stdout: 'in\n' });
    expect(readFileSync(join(sshd.dir, 'log'), 'utf8')).toMatch(/Accepted publickey .* ECDSA /);
  });

  it.skipIf(lacksParamiko())('Paramiko logs in after a refused key', async () => {
    const env = { HOME: cluster.founder.home, SSH_AUTH_SOCK: socket };
    expect(await sshd.paramikoLogin(env)).toMatchObject({ code: 0, stdout: 'in\n' });
  });

  it('sshd accepts a certificate that the key issued', async () => {
    await type(`
      ssh-keygen -q -t ed25519 -N '' -f guest
      SSH_AUTH_SOCK='${socket}' ssh-keygen -Us desk.pub -I guest -n ${sshd.user} -V +1h guest.pub
    `);
    const login = await sshd.login('none', 'echo in', '-i', file('guest'));
    expect(login).toMatchObject({ code: 0, stdout: 'in\n' });
  });

  it('ssh-keygen and `bzzz verify` accept a file signature, for that file only', async () => {
    const check = '--signature-file note.sig --file';
    await type(`
      bzzz sign desk --file note --format ssh
      ssh-keygen -Y verify -f signers -I ada@lab -n file -s note.sig < note
      bzzz verify desk ${check} note
      bzzz verify --key signers ${check} note
    `);
    await expect(type(`bzzz verify desk ${check} signers`)).rejects.toThrow('NOT valid');
  });

  it('git verifies a commit that `bzzz-git` signed', async () => {
    const output = await type(`
      git init -q repository; cd repository
      git config user.name Ada; git config user.email ada@lab
      git config gpg.format ssh; git config gpg.ssh.program bzzz-git
      git config user.signingKey ~/desk.pub; git config gpg.ssh.allowedSignersFile ~/signers
      git commit -q -S --allow-empty -m First
      git verify-commit HEAD
    `);
    expect(output).toContain('Good "git" signature for ada@lab with ECDSA key');
  });
});

describe.skipIf(!hasOpenssl)('a TLS authority that loses hosts', () => {
  it('issues without one holder, and leaves its files unchanged without two', async () => {
    await cluster.node(2).kill();
    expect(await type(CSR + ISSUE)).toContain('wiki.crt: OK');
    await cluster.node(1).kill();
    const before = read('tls.crl');
    await expect(type(`${REVOKE} wiki.crt --timeout 2s`)).rejects.toThrow(/-> [56]\n/);
    expect(read('tls.crl')).toBe(before);
  });
});
