/** Message formats on real daemons: holders parse a message before they sign it. */
import { createPublicKey, type KeyObject, verify, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { AuditPage } from '../../src/audit/schemas.ts';
import type { KeyView, SignResponse } from '../../src/mpc/api/responses.ts';
import { type Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';
import { userCertificate } from '../support/ssh-bytes.ts';

let cluster: Cluster;
let folder: string;
beforeAll(async () => {
  cluster = await sharedCluster();
  folder = mkdtempSync(join(cluster.home, 'forms-'));
});

const nowS = (): number => Math.floor(Date.now() / 1_000);

describe("a key restricted to one user's certificates", () => {
  let ca: Uint8Array;
  beforeAll(async () => {
    await type(cluster.founder, steps('policy:allow', { ca: 'user-ca' }));
    const key = await cluster.founder.json<KeyView>(['key', 'show', 'user-ca']);
    expect(key.allow).toEqual(['ssh-cert:principal=deploy,max=8h']);
    ca = Buffer.from(key.publicKey, 'hex');
  });

  const certificate = (principal: string): string => {
    const file = join(folder, principal);
    const times = { from: nowS() - 60, until: nowS() + 3_600 };
    writeFileSync(file, userCertificate({ ca, principals: [principal], ...times }));
    return file;
  };

  it('signs only those, and every audit log describes the certificate', async () => {
    const signed = await cluster.founder.json<SignResponse>([
      ...['sign', 'user-ca', '--file', certificate('deploy')],
    ]);
    for (const peer of signed.signers) {
      const holder = cluster.nodes.find(({ peerId }) => peerId === peer) ?? cluster.founder;
      const row = await until(`a line at ${holder.name}`, async () => {
        const args = ['audit', '--limit', '1000', '--action', 'key.signed', '--key', 'user-ca'];
        const { rows } = await holder.json<AuditPage>(args);
        return rows.find(({ details }) => details?.messageHash === signed.messageHash);
      });
      expect(row.details?.what).toMatch(/certificate .*deploy/);
    }
    const { code, stderr } = await cluster.founder.cli([
      ...['sign', 'user-ca', '--file', certificate('root')],
    ]);
    expect([code, stderr]).toEqual([7, expect.stringMatching(/root.*deploy/s)]);
  });
});

describe('messages built without the `cert` commands or `--format jws`', () => {
  const read = (name: string): Buffer => readFileSync(join(cluster.founder.home, name));
  const publicKeyOf = async (name: string): Promise<KeyObject> =>
    createPublicKey(await type(cluster.founder, `bzzz key export ${name} --format pem`));
  const withoutFirstLine = (lines: string): string => lines.slice(lines.indexOf('\n') + 1);

  it('issue an X.509 certificate, but only for an allowed name', async () => {
    const draft = (name: string): string => `
      openssl req -x509 -newkey ed25519 -nodes -keyout draft.key -subj /CN=Lab-CA -out draft-ca.pem
      openssl req -new -newkey ed25519 -nodes -keyout server.key -subj /CN=${name} -out server.csr
      printf '%s\\n' subjectAltName=DNS:${name} extendedKeyUsage=serverAuth \\
        authorityKeyIdentifier=none > extensions
      openssl x509 -req -in server.csr -CA draft-ca.pem -CAkey draft.key -days 30 \\
        -extfile extensions -outform der -out draft.der
    `;
    // Replaces the draft's Ed25519 signature, which is its last 64 bytes.
    const example = `bzzz key create tls --threshold 2 --parties 3 --allow 'x509:dns=*.lab,wildcard=no,max=30d,purpose=server'
      openssl asn1parse -inform der -in draft.der -strparse 4 -noout -out tbs.der
      bzzz sign tls --file tbs.der --out tbs.sig
      head -c -64 draft.der | cat - tbs.sig > certificate.der`;
    await type(cluster.founder, draft('wiki.lab') + example);
    const certificate = new X509Certificate(read('certificate.der'));
    expect(certificate.subjectAltName).toBe('DNS:wiki.lab');
    expect(certificate.verify(await publicKeyOf('tls'))).toBe(true);
    const forbidden = draft('wiki.example') + withoutFirstLine(example);
    await expect(type(cluster.founder, forbidden)).rejects.toThrow('-> 7\n');
    // No `cert` command checks this request.
    const weak = draft('wiki.lab').replace(/ed25519(?= -nodes -keyout server)/, 'rsa:512');
    await expect(type(cluster.founder, weak + withoutFirstLine(example))).rejects.toThrow(
      /-> 7\n.*the subject key is too short: 512 bits/s,
    );
  });

  it('issue a JSON Web Token, but only for an allowed audience', async () => {
    const example = `bzzz key create tokens --threshold 2 --parties 3 --allow jws:iss=lab,aud=wiki,max=1h,claim=none
      encode() { basenc --base64url -w0 | tr -d =; }
      header=$(printf '{"alg":"EdDSA"}' | encode)
      claims=$(printf '{"iss":"lab","aud":"wiki","exp":%d}' $(($(date +%s) + 3600)) | encode)
      bzzz sign tokens --message "$header.$claims" --out token.sig
      echo "$header.$claims.$(encode < token.sig)" > token.jwt`;
    await type(cluster.founder, example);
    const [header, claims = '', signature = ''] = read('token.jwt').toString().trim().split('.');
    const payload: unknown = JSON.parse(Buffer.from(claims, 'base64url').toString());
    expect(payload).toMatchObject({ iss: 'lab', aud: 'wiki' });
    const signed = Buffer.from(`${header}.${claims}`);
    const key = await publicKeyOf('tokens');
    expect(verify(null, signed, key, Buffer.from(signature, 'base64url'))).toBe(true);
    const forbidden = withoutFirstLine(example).replace('"wiki"', '"bank"');
    await expect(type(cluster.founder, forbidden)).rejects.toThrow('-> 7\n');
  });
});
