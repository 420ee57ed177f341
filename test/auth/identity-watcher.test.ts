/** Reloading of an operator-supplied TLS certificate. */
import { execFileSync } from 'node:child_process';
import { chmod, copyFile, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { TlsIdentityWatcher } from '../../src/auth/listener/identity-watcher.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { lacks } from '../support/programs.ts';
import { quietLogger, testClock } from '../support/world.ts';

let dir = '';
const path = (name: string) => join(dir, name);

/** Creates a certificate with openssl that is valid for `days` from now. */
function certificate(name: string, days: number, key = `${name}.key`, made = true) {
  const keyArgs = made ? ['-newkey', 'ed25519', '-nodes', '-keyout'] : ['-key'];
  const subject = ['-subj', `/CN=${name}`, '-addext', `subjectAltName=DNS:${name}`];
  const args = ['req', '-x509', ...keyArgs, path(key), ...subject, '-days', `${days}`];
  execFileSync('openssl', [...args, '-out', path(`${name}.pem`)], { stdio: 'ignore' });
}

describe.skipIf(lacks('openssl'))("an operator's certificate", () => {
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'bzzz-tls-'));
    certificate('first', 90);
    certificate('second', 180, 'first.key', false);
    certificate('third', 90);
    for (const name of ['first', 'third']) await chmod(path(`${name}.key`), 0o600);
  });
  afterAll(() => rm(dir, { recursive: true, force: true }));

  it('is reloaded after renewal, and kept while the new files do not match', async () => {
    await symlink(path('first.key'), path('link.key'));
    await copyFile(path('first.pem'), path('live.pem'));
    const clock = testClock(Date.now());
    const files = { dataDir: path('own'), certificate: path('live.pem'), key: path('link.key') };
    const watch = await TlsIdentityWatcher.open(files, { clock, log: quietLogger });
    expect([watch.current.names, watch.warnings]).toEqual([['first'], []]);
    clock.skew(80 * 86_400_000);
    expect(watch.warnings.map(sentenceOf)).toEqual([
      expect.stringMatching(/BZZZ_HTTP_CERT expires on .*: renew/),
    ]);

    await copyFile(path('third.pem'), path('live.pem'));
    clock.advance(60_000);
    await vi.waitFor(() =>
      expect(watch.warnings.map(sentenceOf)[0]).toMatch(
        /kept the previous one: private key .* does not match certificate .*; check the files/,
      ),
    );
    expect(watch.current.names).toEqual(['first']);

    await copyFile(path('second.pem'), path('live.pem'));
    clock.advance(60_000);
    await vi.waitFor(() => expect(watch.current.names).toEqual(['second']));
    expect(watch.warnings).toEqual([]);
  });
});
