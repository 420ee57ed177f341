/** Unmodified ACME clients and a browser against three daemons, after one `bzzz cert init`. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { AcmeLan, CA_URL, DIRECTORY } from '../support/acme-lan.ts';
import { bzzzPath, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: ACME clients: ${missing}`);
const lacksCaddy = lacks('caddy');

/** Publishes a TXT record. Its lookup of `hook.lab` happens between two requests of the order. */
const DNS_HOOK = `#!/bin/sh
[ "$1" = cleanup ] && exec rm "$2txt"
printf %s "\${3-$CERTBOT_VALIDATION}" > "\${2-_acme-challenge.$CERTBOT_DOMAIN.}txt"
getent hosts hook.lab
`;
const CERTBOT = `REQUESTS_CA_BUNDLE=tls.crt certbot -n --server ${DIRECTORY} --agree-tos \
  --register-unsafely-without-email --config-dir certbot --work-dir certbot --logs-dir certbot`;
const LEGO = `LEGO_CA_CERTIFICATES=tls.crt EXEC_PATH=./dns-hook EXEC_POLLING_INTERVAL=1 \
  lego --server ${DIRECTORY} --accept-tos --email root@ca.lab`;

/** The commands that obtain and renew a certificate, and its file. */
const CLIENTS = {
  certbot(name: string, challenge: 'http' | 'dns') {
    const how = challenge === 'http' ? '--standalone' : '--manual --manual-auth-hook ./dns-hook';
    return {
      obtain: `${CERTBOT} certonly -d ${name} ${how} --preferred-challenges ${challenge}`,
      renew: `${CERTBOT} renew --cert-name ${name} --force-renewal --no-random-sleep-on-renew`,
      file: `certbot/live/${name}/cert.pem`,
    };
  },
  lego(name: string, challenge: 'http' | 'dns') {
    const command = `${LEGO} -d ${name} ${challenge === 'http' ? '--http' : '--dns exec'}`;
    return {
      obtain: `${command} run`,
      renew: `${command} renew --days 30 --no-random-sleep`,
      file: `.lego/certificates/${name}.crt`,
    };
  },
};

describe.skipIf(missing !== undefined || lacks('openssl') || lacks('curl'))('a managed CA', () => {
  let lan: AcmeLan;
  const onHost = (lines: string) => type(lan.cluster.founder, `cd '${lan.path('')}'\n${lines}`);
  beforeAll(async () => {
    lan = new AcmeLan();
    await lan.start();
    writeFileSync(lan.path('dns-hook'), DNS_HOOK, { mode: 0o700 });
    await onHost(steps('acme:init'));
  });
  afterAll(() => lan?.stop());

  const VERIFY = 'openssl verify -x509_strict -CAfile tls.crt -purpose sslserver';

  /** Verifies a certificate, and returns its serial number. */
  async function verified(name: string, file: string): Promise<string> {
    await lan.must(`${VERIFY} -verify_hostname ${name} ${file}`);
    return new X509Certificate(readFileSync(lan.path(file))).serialNumber;
  }

  /** Kills the client's daemon when a name is looked up, and restarts it after the order. */
  async function withKill<T>(name: string, order: () => Promise<T>): Promise<T> {
    const killed = () => lan.cluster.nodes.filter(({ running }) => !running);
    lan.killOnLookup(name);
    try {
      const result = await order();
      expect(killed()).toHaveLength(1);
      return result;
    } finally {
      for (const node of killed()) await node.start();
      for (const node of lan.cluster.nodes) node.mayBeKilled = false;
      await lan.cluster.meshed();
    }
  }

  /** Runs Caddy until it serves a certificate. @param old the serial number of one to renew. */
  async function withCaddy(name: string, old?: string, visit = async () => {}): Promise<string> {
    const issuer = {
      ...{ module: 'acme', ca: DIRECTORY, trusted_roots_pem_files: ['tls.crt'] },
      challenges: { http: { disabled: true } },
    };
    const policy = { issuers: [issuer], ...(old && { renewal_window_ratio: 1 }) };
    const handle = [{ handler: 'static_response', body: 'welcome to the lab' }];
    const site = { listen: [':443'], routes: [{ match: [{ host: [name] }], handle }] };
    const apps = { http: { servers: { site } }, tls: { automation: { policies: [policy] } } };
    writeFileSync(lan.path('caddy.json'), JSON.stringify({ admin: { disabled: true }, apps }));
    writeFileSync(lan.path('Caddyfile'), steps('acme:caddy'));
    // The guide's configuration serves wiki.lab.
    await using caddy = lan.spawn(
      `caddy run --config ${name === 'wiki.lab' ? 'Caddyfile' : 'caddy.json'}`,
    );
    const served = async () => {
      await lan.must(`openssl s_client -connect 127.0.0.1:443 -servername ${name} > served.crt`);
      const serial = await verified(name, 'served.crt');
      return serial !== old && serial;
    };
    const serial = await until(() => caddy.log, served, 50_000, 500);
    await visit();
    return serial;
  }

  it('serves its URL on every host at once, but not the API', async () => {
    for (const address of ['10.77.0.3', '10.77.0.2', '10.77.0.1']) {
      const curl = `curl -sS --cacert tls.crt --resolve ca.lab:4750:${address}`;
      expect(await lan.must(`${curl} ${DIRECTORY}`)).toMatch('newOrder');
      expect(await lan.must(`${curl} ${CA_URL}/livez`)).toMatch('unrecognized host name');
      expect(await lan.must(`curl -sS http://${address}:4750/livez`)).toMatch('must use HTTPS');
    }
  });

  it('still serves clients that pin the host key', async () => {
    const request = { name: 'ci', may: ['read'] };
    const { token } = await lan.cluster.founder.post<{ token: string }>('/v1/tokens', request);
    expect(await lan.must(`BZZZ_TOKEN='${token}' '${bzzzPath}' key ls`)).toMatch('tls');
  });

  for (const [client, commands] of Object.entries(CLIENTS)) {
    describe.skipIf(lacks(client))(client, () => {
      it('uses dns-01, and renews in one run if its host dies between two requests', async () => {
        const name = `${client}-dns.lab`;
        const { obtain, renew, file } = commands(name, 'dns');
        await lan.must(obtain);
        const first = await verified(name, file);
        await withKill('hook.lab', () => lan.must(renew));
        expect(await verified(name, file)).not.toBe(first);
      });

      it('uses http-01, needs at most two runs if its host dies during a request, and renews', async () => {
        const name = `${client}-http.lab`;
        const { obtain, renew, file } = commands(name, 'http');
        // These clients do not repeat a POST request whose connection was lost.
        await withKill(name, () => lan.must(`${obtain} || ${obtain}`));
        const first = await verified(name, file);
        await lan.must(renew);
        expect(await verified(name, file)).not.toBe(first);
      });
    });
  }

  it.skipIf(lacks('certbot'))('certifies 20 names, and revokes them at the CRL URL', async () => {
    const names = Array.from({ length: 20 }, (_, i) => `n${i}.lab`);
    const { obtain, file } = CLIENTS.certbot('n0.lab', 'http');
    await lan.must(`${obtain} -d ${names}`);
    await verified('n19.lab', file);
    const check = `${VERIFY} -crl_check -crl_download ${file}`;
    await lan.must(check);
    await lan.cluster.founder.json(['cert', 'revoke', '--ca', 'tls', lan.path(file)]);
    await expect(lan.must(check)).rejects.toThrow('certificate revoked');
  });

  it.skipIf(lacks('certbot') || lacks('lego'))(
    'issues, renews its root and revokes as in the guide',
    async () => {
      const folder = { '/etc/letsencrypt': 'certbot' };
      const certonly = 'certonly --config-dir certbot --work-dir certbot --logs-dir certbot';
      await lan.must(steps('acme:certbot', { ...folder, certonly }) + steps('acme:lego'));
      await onHost(steps('acme:root'));
      const check = steps('acme:check', folder);
      await lan.must(check);
      expect(await onHost(steps('acme:revoke'))).toContain('wiki.lab');
      await expect(lan.must(check)).rejects.toThrow('certificate revoked');
    },
  );

  it.skipIf(lacksCaddy)('Caddy uses tls-alpn-01 and renews, although its host dies', async () => {
    const first = await withKill('caddy.lab', () => withCaddy('caddy.lab'));
    await withKill('caddy.lab', () => withCaddy('caddy.lab', first));
  });

  it.skipIf(lacksCaddy || lacks('chromium') || lacks('certutil'))(
    'Chromium accepts a site only once it trusts the root',
    async () => {
      const visit = `timeout 120 chromium --headless --no-sandbox --disable-gpu --disable-quic \
        --disable-background-networking --dump-dom https://wiki.lab/ 2>&1`;
      const certutil = 'certutil -d sql:.pki/nssdb';
      await lan.must(`mkdir -p .pki/nssdb; ${certutil} -N --empty-password`);
      await withCaddy('wiki.lab', undefined, async () => {
        expect((await lan.run(visit)).stdout).toMatch('ERR_CERT_AUTHORITY_INVALID');
        await lan.must(`${certutil} -A -t C,, -n tls -i tls.crt`);
        expect(await lan.must(visit)).toMatch('welcome to the lab');
      });
    },
  );
});
