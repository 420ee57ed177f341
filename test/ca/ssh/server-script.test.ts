/** `bzzz-ssh-revoked` with real curl and ssh-keygen, against HTTP servers that may be hostile. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { encodeSshSig } from '../../../src/base/ssh-signature.ts';
import { SshWriter } from '../../../src/base/ssh-wire.ts';
import { listText } from '../../../src/ca/ssh/list.ts';
import { CA_LIMITS, DAY_MS } from '../../../src/ca/types.ts';
import { sshSignatureText } from '../../../src/formats/files/ssh.ts';
import { run } from '../../support/cluster.ts';
import { lacksSsh } from '../../support/sshd.ts';
import { lineOf, listOf, localCa, scratch } from './support.ts';

type Response = Uint8Array | string | ((response: ServerResponse) => unknown);

const SCRIPT = 'packaging/bzzz-ssh-revoked';
const ca = localCa();
const list = (serials: readonly (number | bigint)[], days = 0): Uint8Array =>
  ca.list(listOf(serials, days * DAY_MS));

/** Signs any text, as a key could before it was managed. */
function signed(text: string, namespace = 'revoked@bzzz'): string {
  const digest = createHash('sha512').update(text).digest();
  const signature = ca.sign(encodeSshSig({ namespace, hash: 'sha512', digest }));
  return text + sshSignatureText(ca.groupKey, namespace, signature);
}

async function serve(response: Response): Promise<string> {
  const server = createServer((_, out) =>
    typeof response === 'function' ? response(out) : out.end(response),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/ca/id/revoked`;
}

function machine() {
  const file = scratch();
  const env: NodeJS.ProcessEnv = { no_proxy: '*' };
  const start = () => run('/bin/sh', [SCRIPT, file('config'), file('krl')], { env });
  writeFileSync(file('ca.pub'), ca.line);
  return {
    file,
    env,
    start,
    async update(...responses: readonly Response[]) {
      const urls = await Promise.all(responses.map(serve));
      writeFileSync(file('config'), `${file('ca.pub')} ${urls.join(' ')}`);
      return start();
    },
    /** Returns the serials whose certificates OpenSSH considers revoked. */
    revoked(serials: readonly (number | bigint)[] = [1, 2, 3], issuer = ca) {
      const paths = serials.map((serial) => {
        const random = new SshWriter().u64(BigInt(serial)).raw(randomBytes(32)).bytes();
        writeFileSync(file(`${serial}.pub`), lineOf(issuer.certify(issuer.message({ random }))));
        return file(`${serial}.pub`);
      });
      const { stdout, stderr } = spawnSync('ssh-keygen', ['-Q', '-f', file('krl'), ...paths]);
      expect(`${stderr}`).toBe('');
      return serials.filter((_, i) => `${stdout}`.split('\n')[i]?.endsWith('REVOKED'));
    },
  };
}

describe.skipIf(lacksSsh())('bzzz-ssh-revoked', () => {
  it('installs the newest revocations, and never goes back to an older list', async () => {
    const { update, revoked, file } = machine();
    await update(list([1], 1));
    const { ino } = statSync(file('krl'));
    const result = await update(list([1], 1), list([1, 2]), list([], 2));
    expect(result).toMatchObject({ code: 0, stdout: '', stderr: '' });
    expect(statSync(file('krl')).ino).not.toBe(ino);
    await update(list([], 2));
    expect(revoked()).toEqual([1, 2]);
  });

  it('fails on an expired list, and forgets a serial a week after the CA dropped it', async () => {
    const { update, revoked } = machine();
    const expired = await update(list([1, 2], 8));
    expect(expired).toMatchObject({ code: 1, stderr: expect.stringContaining('has expired') });
    await update(list([2], 2));
    expect(revoked()).toEqual([1, 2]);
    await update(list([]));
    expect(revoked()).toEqual([2]);
  });

  it('installs a list that was not renewed for two days, but fails', async () => {
    const { update, revoked } = machine();
    const stale = await update(list([1], 3));
    expect(stale).toMatchObject({ code: 1, stderr: expect.stringContaining('over two days old') });
    expect(revoked()).toEqual([1]);
  });

  it('warns if sshd trusts the CA but reads another file', async () => {
    const { update, file, env } = machine();
    mkdirSync(file('bin'));
    env.PATH = `${file('bin')}:${process.env.PATH}`;
    const withRevokedKeys = (path: string) => {
      const settings = `trustedusercakeys ${file('ca.pub')}\nrevokedkeys ${path}`;
      writeFileSync(file('bin/sshd'), `#!/bin/sh\necho '${settings}'`, { mode: 0o755 });
      return update(list([1]));
    };
    expect(await withRevokedKeys(file('krl'))).toMatchObject({ code: 0, stderr: '' });
    expect((await withRevokedKeys('none')).stderr).toContain('accepts revoked certificates');
  });

  it('ignores forged, endless and stalled responses', async () => {
    const { update, revoked, env } = machine();
    env.BZZZ_REVOKED_TIMEOUT = '3';
    let megabytes = 0;
    function* endless() {
      for (; ; megabytes++) yield Buffer.alloc(2 ** 20, 'x');
    }
    const location = await serve(list([2]));
    const { code, stderr } = await update(
      localCa().list(listOf([2])),
      listText(listOf([2])),
      signed(listText(listOf([2])), 'file'),
      `${Buffer.from(list([]))}serial: 2 # 1\n`,
      '\u001b[2J\0',
      (out) => Readable.from(endless()).pipe(out),
      (out) => out.write('#'),
      (out) => out.writeHead(302, { location }).end(),
      list([1], 1),
    );
    expect([code, revoked()]).toEqual([0, [1]]);
    expect(stderr).toMatch(/^[ -~\n]+$/);
    expect(megabytes).toBeLessThan(64);
  });

  it('is not misled by lists that were signed before the CA was managed', async () => {
    const { update, revoked } = machine();
    const { code } = await update(
      ca.list({ ...listOf([]), number: 10n ** 31n }),
      ca.list({ ...listOf([]), until: Date.now() + 99 * DAY_MS }),
      list([], -30),
      list([0]),
      list([2n ** 64n]),
      signed(`${listText(listOf([]))}serial: 1-99 # 1\n`),
      signed(`${listText(listOf([]))}key: ${ca.line}`),
      list([1], 1),
    );
    expect([code, revoked()]).toEqual([0, [1]]);
  });

  it('fails without a response, but always leaves a readable file', async () => {
    const { update, start, revoked, file } = machine();
    expect(await start()).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('cannot read'),
    });
    expect(revoked()).toEqual([]);
    await update(list([3]));
    rmSync(file('krl'));
    const { code, stderr } = await update((out) => out.writeHead(404).end());
    expect(stderr).toMatch(/404.*no host sent a valid list/s);
    expect([code, revoked()]).toEqual([1, [3]]);
  });

  it('refuses to replace a file that it did not write', async () => {
    const { update, file } = machine();
    writeFileSync(file('krl'), ca.line);
    expect((await update(list([]))).code).toBe(1);
    expect(readFileSync(file('krl'), 'utf8')).toBe(ca.line);
  });

  it('combines several CAs, from files saved on Windows, even if one fails', async () => {
    const { start, revoked, file } = machine();
    const other = localCa('ecdsa-p256');
    writeFileSync(file('other.pub'), `\ufeff${other.line.trim()}\r\n`, 'utf16le');
    const lines = [
      '\ufeff# staff',
      `${file('missing.pub')} ${await serve('')}`,
      `${file('ca.pub')}\t${await serve(list([1]))} # attic`,
      `${file('other.pub')} ${await serve(other.list(listOf([2])))}`,
    ];
    writeFileSync(file('config'), lines.join('\r\n'));
    const { code, stderr } = await start();
    expect(stderr).toMatch(/cannot read .*missing.pub\n$/);
    expect([code, revoked(), revoked([1, 2], other)]).toEqual([1, [1], [2]]);
  });

  it('compiles a full list of nearby serials, which overflows a bitmap of OpenSSH', async () => {
    const { update, revoked } = machine();
    const last = 2n ** 64n - 1n;
    const serials = Array.from(
      { length: 1.2 * CA_LIMITS.listEntries },
      (_, i) => last - BigInt(2 * i),
    );
    expect(await update(list(serials))).toMatchObject({ code: 0, stderr: '' });
    expect(revoked([last, last - 1n, last - 10_000n])).toEqual([last, last - 10_000n]);
  });

  it('lets concurrent runs take turns', async () => {
    const { update, start, revoked } = machine();
    let serial = 0;
    await update((out) => out.end(list([++serial])));
    expect(await Promise.all([start(), start()])).toMatchObject([{ code: 0 }, { code: 0 }]);
    expect(revoked()).toEqual([1, 2, 3]);
  });

  it('stops an overtaken run on a system without flock', async () => {
    const { update, revoked, file, env } = machine();
    env.PATH = file('bin');
    mkdirSync(env.PATH);
    const tools =
      'awk cat cmp curl date head mkdir mktemp mv rm sed sort ssh-keygen sync tail tr wc';
    for (const path of `${execFileSync('which', tools.split(' '))}`.trim().split('\n'))
      symlinkSync(path, file(`bin/${basename(path)}`));
    const request = Promise.withResolvers<ServerResponse>();
    const slow = update(request.resolve);
    const response = await request.promise;
    expect(await update(list([2]))).toMatchObject({ code: 0, stderr: '' });
    response.end(list([1], 1));
    expect((await slow).code).not.toBe(0);
    expect(revoked()).toEqual([2]);
    expect(readdirSync(file('krl.d')).join()).not.toContain('run.');
  });
});
