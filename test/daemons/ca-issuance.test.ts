/** Issuance and renewal by real holders, through the routes and the commands. */

import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { commonName } from '../../src/ca/x509/names.ts';
import { pemText } from '../../src/ca/x509/pem.ts';
import { testCa, testCsr } from '../ca/support.ts';
import { inProcess } from '../cli/harness.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

it('issues and renews certificates until they are revoked', async () => {
  const { founder: host, home } = await sharedCluster();
  const cert = (line: string) =>
    inProcess(`cert ${line.replace('~', home)}`.split(' '), {
      home,
      env: { BZZZ_CONTROL_SOCKET: host.socketPath },
    });
  const succeeds = async (line: string) => {
    const { code, stderr } = await cert(line);
    expect(code, stderr).toBe(0);
  };
  const post = (route: string, body: object) =>
    host.post<{ text: string; serial: string }>(`/v1/ca/issuing/${route}`, body);
  await succeeds(
    'init issuing --names *.lab --max 30d --suite ed25519 --threshold 2 --parties 3 --out ~/issuing.crt',
  );
  await succeeds('ca issuing --days 4000 --out ~/issuing.crt');
  const root = readFileSync(join(home, 'issuing.crt'), 'utf8');
  expect(await host.get('/v1/ca/issuing')).toMatchObject({ chain: { pem: root } });

  const csr = pemText('certificate signing request', testCsr(['wiki.lab']));
  const { text: certificate, serial } = await post('certificates', { csr });
  await expect(post('certificates', { csr, days: 31 })).rejects.toThrow('30d');
  await expect(post('certificates', { csr: 'x' })).rejects.toThrow('not a valid');
  const file = join(home, 'issued.crt');
  writeFileSync(file, (await post('renew', { certificate })).text);
  await succeeds('renew ~/issued.crt --force');
  const leaf = new X509Certificate(readFileSync(file));
  expect([leaf.subjectAltName, leaf.verify(new X509Certificate(root).publicKey)]).toEqual([
    'DNS:wiki.lab',
    true,
  ]);
  expect(await host.get('/v1/ca/issuing/certificates')).toHaveProperty('entries.length', 3);

  const other = testCa({ subject: commonName('issuing CA') });
  await expect(
    post('renew', { certificate: pemText('certificate', other.signed(other.leaf())) }),
  ).rejects.toThrow('not issued by');
  await post('revoke', { serials: [serial, leaf.serialNumber.toLowerCase()] });
  await expect(post('renew', { certificate })).rejects.toThrow('is revoked');
  expect((await cert('renew ~/issued.crt --force')).stderr).toContain('is revoked');
});
