/** The web UI's views of keys, approvals and certificates, in a real browser with real daemons. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import type { Browser, Locator, Page } from 'playwright-core';
import { parseEther, serializeTransaction } from 'viem';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { toBzzzError } from '../../src/base/errors.ts';
import type { CertificateEntry, CertificatePage } from '../../src/ca/api-schemas.ts';
import { Liveness } from '../../src/client/liveness.ts';
import { deriveAddress, derivePublicKey } from '../../src/client/wallets/addresses.ts';
import { connect } from '../../src/daemon/connector.ts';
import { taprootScript } from '../../src/formats/bitcoin-address.ts';
import { solanaAddress, taprootAddress } from '../../src/formats/wallet-addresses.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { href } from '../../src/page/route.ts';
import { AcmeClient, csrPayload, digest, succeeded, type Transport } from '../ca/acme/client.ts';
import { testCsr } from '../ca/support.ts';
import { psbtOf } from '../formats/bitcoin-requests.ts';
import { awaitPendingChange } from '../support/approvals.ts';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { Cluster, until } from '../support/cluster.ts';
import { startDnsServer } from '../support/dns-server.ts';
import { inspectView } from '../support/inspect-view.ts';
import { FEE, solanaTransfer } from '../support/solana-transfer.ts';
import { Users } from '../support/users.ts';
import { card, expectText, go, openUi, WAIT } from '../support/web-ui.ts';

const GUARDED = {
  'wallet-ethereum': {
    suite: 'ecdsa-secp256k1',
    allow: ['eth-tx:chain=1,fee=0.01ether,total=10ether/24h,path=m/0/*'],
  },
  'wallet-solana': { suite: 'ed25519', allow: ['sol-tx:total=6sol/24h,path=m/0/*'] },
  'wallet-bitcoin': {
    suite: 'secp256k1-tr',
    allow: ['btc-tx:fee=1000sat,total=1btc/24h,path=m/0/*'],
  },
  release: { suite: 'ed25519' },
};
const PATH = 'm/0/7';
const CA_URL = 'https://ca.lab:4750';
const CERTIFICATES = 30;
/** The real certificates on each page of the inventory, which has 2,000 rows. */
const PER_PAGE = 10;
const FILLERS = 2_000 - PER_PAGE;

let cluster: Cluster;
let users: Users;
let browser: Browser;
let dns: Awaited<ReturnType<typeof startDnsServer>>;
/** The library of the user who requests signatures. It uses only the second host. */
let shop: ReturnType<typeof connect>;
/** The tabs of the first host's owner, and of an approver who has no other permission. */
let owner: Page;
let approver: Page;
const records = new Map<string, { TXT: string[] }>();
const tabs = new AsyncDisposableStack();

const keyOf = (name: string) => cluster.founder.get<KeyView>(`/v1/keys/${name}`);

/** Returns the row of a pending request, once it shows the message. */
async function pendingRow(content: string): Promise<Locator> {
  await go(approver, href(''));
  const row = card(approver, 'Waiting for your approval')
    .getByRole('listitem')
    .filter({ hasText: content });
  await row.getByText('ID', { exact: true }).waitFor();
  return row;
}

/** Starts a request that ends with the test. Resolves with its result or its error. */
function start<T>(call: (signal: AbortSignal) => Promise<T>) {
  const abort = new AbortController();
  const result = call(abort.signal).catch(toBzzzError);
  onTestFinished(async () => {
    abort.abort();
    await result;
  });
  return result;
}

const signText = (message: string, timeoutMs = 300_000) =>
  start((signal) => shop.sign('release', utf8Bytes(message), { meta: message, timeoutMs, signal }));

async function issueWithAcme(name: string): Promise<void> {
  const acme = { url: CA_URL, acme: '7d', challenges: ['dns-01'] };
  const ca = { name: 'tls', suite: 'ed25519', names: ['*.lab'], ...acme };
  const { chain } = await cluster.founder.post<{ chain: { pem: string } }>('/v1/ca', ca);
  const transport: Transport = async ({ url, method, contentType, body }) => {
    const { host, pathname: path } = new URL(url);
    const headers = { host, 'content-type': contentType, 'content-length': body.length };
    const address = { host: '127.0.0.1', port: cluster.founder.port };
    const sent = request({ ...address, agent: false, ca: chain.pem, method, path, headers });
    const [response] = await once(sent.end(body), 'response');
    return { status: response.statusCode, headers: response.headers, body: await text(response) };
  };
  const client = await until('the listener has its certificate', () =>
    new AcmeClient(transport).register(`${CA_URL}/acme/tls/directory`).catch(() => undefined),
  );
  const order = await client.order(name);
  const { url, keyAuthorization } = await client.challenge(order.authorizations[0], 'dns-01');
  records.set(`_acme-challenge.${name}`, { TXT: [digest(keyAuthorization)] });
  succeeded(await client.post(url, {}));
  await until(
    'the order is ready',
    async () => (await client.post(order.url)).json.status === 'ready',
  );
  succeeded(await client.post(order.finalize, csrPayload([name])));
  await until('it is issued', async () => (await client.post(order.url)).json.status === 'valid');
}

describe.skipIf(lacksBrowser('the views of keys'))('the web UI', () => {
  beforeAll(async () => {
    dns = await startDnsServer((name) => records.get(name));
    cluster = await Cluster.start(3, { BZZZ_ACME_DNS_SERVERS: dns.address });
    // The library caches logins there.
    vi.stubEnv('XDG_STATE_HOME', cluster.home);
    const { founder } = cluster;
    // A CA that is created later is guarded, and issues only to users.
    await founder.post('/v1/ca', { name: 'fleet', suite: 'ed25519', names: ['*.lab'] });
    users = await Users.init(cluster);
    const create = (key: object) => founder.post('/v1/keys', { threshold: 2, parties: 3, ...key });
    for (const [name, key] of Object.entries(GUARDED))
      await create({ name, ...key, guard: { approvals: 1 } });
    await create({ name: 'all-three', suite: 'ed25519', threshold: 3 });
    await create({ name: 'taproot', suite: 'secp256k1-tr' });
    await create({ name: 'logins', suite: 'ed25519', allow: ['ssh-login'] });
    await create({ name: 'spare', suite: 'ed25519' });
    const names = Object.keys(GUARDED);
    await users.add('ada', '--may', names.map((name) => `approve:${name}`).join());
    const { file } = await users.add(
      'shop',
      ...['--may', 'sign:release,sign:wallet-ethereum,sign:wallet-bitcoin'],
      ...['--allow', 'wallet-solana=sol-tx:total=4sol/24h,path=m/0/*'],
    );
    const tokens = [readFileSync(file, 'utf8')];
    shop = connect({ tokens, endpoints: [cluster.node(1).name], backend: 'real' });
    browser = await startBrowser();
    const open = (env: NodeJS.ProcessEnv) => openUi(browser, env, (close) => tabs.defer(close));
    [owner, approver] = await Promise.all([open(founder.env), open(users.get('ada').env)]);
  }, 600_000);
  afterAll(async () => {
    await browser?.close();
    await shop?.close();
    await cluster?.stop();
    await dns?.stop();
    await tabs.disposeAsync();
  });

  it('keeps every character that is typed into the key search', async () => {
    await go(owner, href('keys'));
    const field = owner.getByRole('searchbox');
    for (const delay of [120, 200, 220, 300]) {
      await field.fill('');
      await field.pressSequentially('wallet-ethereum', { delay });
      expect(await field.inputValue(), `${delay} ms a key`).toBe('wallet-ethereum');
    }
    const names = () => owner.locator('li .name').allTextContents();
    await expect.poll(names, WAIT).toEqual(['wallet-ethereum']);
    await owner.getByRole('link', { name: 'wallet-ethereum' }).click();
    await card(owner, 'Holders').waitFor();
    await owner.goBack();
    expect(await field.inputValue()).toBe('wallet-ethereum');
    await owner.getByRole('link', { name: 'Keys', exact: true }).click();
    await expect.poll(() => field.inputValue(), WAIT).toBe('');
  });

  it('shows the address of a Taproot and of an Ed25519 key', async () => {
    for (const [name, format] of [
      ['taproot', 'taproot'],
      ['spare', 'solana'],
    ] as const) {
      const { stdout } = await cluster.founder.cli(['key', 'export', name, '--format', format]);
      expect(stdout).toMatch(/^\w{32,}\n$/);
      await go(owner, href('keys', name));
      await expectText(owner.getByRole('main')).toContain(stdout.trim());
    }
  });

  it("shows a key's address for a path, unless its rules forbid that path", async () => {
    for (const [name, chain] of [
      ['wallet-ethereum', 'ethereum'],
      ['wallet-solana', 'solana'],
      ['wallet-bitcoin', 'taproot'],
    ] as const) {
      await go(approver, href('keys', name));
      await approver.getByRole('heading', { name }).waitFor();
      await expectText(approver.getByRole('main')).toContain('This address cannot pay');
      await approver.getByLabel('Derivation path').pressSequentially(PATH, { delay: 200 });
      await expectText(approver.getByRole('main')).toContain(
        deriveAddress(chain, await keyOf(name), PATH),
      );
    }
    const address = card(approver, 'Taproot address');
    await address.getByLabel('Network').selectOption('testnet');
    const key = await keyOf('wallet-bitcoin');
    await expectText(address).toContain(
      deriveAddress('taproot', key, PATH, { network: 'testnet' }),
    );
    expect(await address.innerText()).not.toContain('cannot pay');
    await inspectView('key-address', approver);
    await address.getByLabel('Derivation path').fill('m/1/7');
    expect(await address.innerText()).not.toContain('tb1p');
    await expectText(address).toContain('is not allowed to sign at m/1/7');
  });

  it("offers only the formats that a key's rules allow", async () => {
    await go(owner, href('keys', 'logins'));
    await owner.getByRole('heading', { name: 'logins' }).waitFor();
    await owner.getByText('BEGIN PUBLIC KEY').waitFor();
    const formats = await card(owner, 'Public key').getByRole('link').allTextContents();
    expect(formats).toEqual(['PEM', 'OpenSSH', 'JWK', 'FROST package', 'Hex']);
    expect(await card(owner, 'Solana address').count()).toBe(0);
  });

  it('tells a limited user that other keys and certificate authorities are hidden', async () => {
    await go(approver, href('certificates'));
    await expectText(approver.getByRole('main')).toContain('Your permissions hide any certificate');
    expect(await approver.getByRole('main').innerText()).not.toMatch(/No certificate|cert init/);
    await go(approver, href('keys'));
    await expectText(card(approver, '4 keys')).toContain('Your permissions hide any other keys');
  });

  /** Checks a payment's row against `session show`, and approves it. */
  async function approvePayment(recipient: string, amount: string, remaining: string) {
    const row = await pendingRow(recipient);
    const id = await row.getByRole('definition').last().innerText();
    const { stdout } = await users.get('ada').cli(['session', 'show', id]);
    for (const shown of [stdout, await row.innerText()]) {
      expect(shown).toContain(recipient);
      expect(shown).toContain(amount);
    }
    await expectText(row).toContain(remaining);
    const shown = await row.innerText();
    await inspectView(`payment-${amount.split(' ')[1]}`, approver);
    await row.getByRole('button', { name: /^Approve/ }).click();
    return shown;
  }

  it('shows the recipient, amount and remaining total of an Ethereum payment', async () => {
    const to = `0x${'12'.repeat(20)}` as const;
    const fees = { gas: 20_000n, maxFeePerGas: 50_000_000_000n, maxPriorityFeePerGas: 1n };
    const tx = serializeTransaction({ chainId: 1, to, value: parseEther('1.5'), ...fees });
    const message = Uint8Array.fromHex(tx.slice(2));
    const signing = start((signal) =>
      shop.sign('wallet-ethereum', message, {
        hash: 'keccak256',
        path: PATH,
        timeoutMs: 300_000,
        signal,
      }),
    );
    await approvePayment(to, '1.5 ether', '10 ether of total=10ether/24h');
    expect(await signing).toHaveProperty('signature');
  });

  it('shows the recipient, amount and remaining total of a Solana payment', async () => {
    const from = derivePublicKey('solana', await keyOf('wallet-solana'), PATH).publicKey;
    const message = solanaTransfer(from, 1, 2_500_000_000 + FEE);
    const signing = start((signal) =>
      shop.sign('wallet-solana', message, { path: PATH, timeoutMs: 300_000, signal }),
    );
    const to = solanaAddress(Buffer.alloc(32, 7));
    const shown = await approvePayment(to, '2.5 SOL', '6 SOL of total=6sol/24h');
    expect(shown).toContain('Any totals in the rules of shop are hidden from you');
    expect(await signing).toHaveProperty('signature');
  });

  it('shows the recipient, amount and remaining total of a Bitcoin payment', async () => {
    const key = await keyOf('wallet-bitcoin');
    const { publicKey, internalKey: pubkey } = derivePublicKey('taproot', key, PATH);
    const derivation = { pubkey, masterFingerprint: new Uint8Array(4), path: PATH, leafHashes: [] };
    const fields = { tapInternalKey: pubkey, tapBip32Derivation: [derivation] };
    const to = derivePublicKey('taproot', await keyOf('taproot'), PATH).publicKey;
    const psbt = psbtOf(
      [{ script: taprootScript(publicKey), value: 25_000_500n, fields }],
      [{ script: taprootScript(to), value: 25_000_000n }],
    ).toBase64();
    const body = { key: 'wallet-bitcoin', psbt, timeoutMs: 300_000 };
    const signing = start((signal) =>
      shop.call('POST /v1/sign/psbt', { body, timeoutMs: 300_000, signal }),
    );
    await approvePayment(taprootAddress(to), '0.25 BTC', '1 BTC of total=1btc/24h');
    expect(await signing).toHaveProperty('signatures');
  });

  it("shows a key's remaining totals as `key show` does", async () => {
    const { stdout } = await cluster.founder.cli(['key', 'show', 'wallet-solana']);
    const remaining = Array.from(stdout.matchAll(/^ +remaining +(.+)$/gm), ([, text]) => text);
    expect(remaining).toHaveLength(2);
    await go(owner, href('keys', 'wallet-solana'));
    await expectText(owner.getByRole('main')).toContain(remaining[0]);
    await expectText(card(owner, 'Remaining totals')).toContain(`${remaining[1]}, for user shop`);
    await inspectView('key-totals', owner);
  });

  it('shows the outcome of a decided or expired request', async () => {
    // Decided rows stay in place while another request is pending.
    signText('still pending');
    await pendingRow('still pending');
    signText('to approve');
    signText('to deny');
    const [approved, denied] = [await pendingRow('to approve'), await pendingRow('to deny')];
    const idOf = (row: Locator) => row.getByRole('definition').last().innerText();
    const ada = users.get('ada');
    await ada.json(['session', 'approve', await idOf(approved)]);
    await ada.json(['session', 'deny', await idOf(denied), '--reason', 'not on a Friday']);
    const expiring = signText('to expire', 20_000);
    const expired = await pendingRow('to expire');
    expect(await expiring).toMatchObject({ message: expect.stringContaining('timed out') });
    const outcomes = [
      [approved, 'Approved by ada.'],
      [denied, 'Denied by ada (“not on a Friday”).'],
      [expired, 'Expired without enough approvals.'],
    ] as const;
    for (const [row, outcome] of outcomes) {
      await expectText(row).not.toMatch(/needs \d|expires in/);
      expect(await row.innerText()).toContain(outcome);
    }
    await approver.reload();
    for (const [, outcome] of outcomes)
      await expectText(card(approver, 'Recent requests')).toContain(outcome);
    await inspectView('request-outcomes', approver);
  });

  it('shows the outcome of a key change', async () => {
    await go(owner, href(''));
    const change = cluster.node(1).post('/v1/keys/spare/rules', { limits: { perMinute: 9 } });
    const refusal = expect(change).rejects.toThrow();
    const row = card(owner, 'Pending approvals').getByRole('listitem');
    await row.getByText('requests new holders or rules').waitFor();
    const { sessionId } = await awaitPendingChange(cluster.founder, 'spare');
    await cluster.node(2).post(`/v1/sessions/${sessionId}/deny`, { reason: 'too slow' });
    const shown = row.getByText(/^Not applied: denied by .*too slow/).waitFor();
    await cluster.founder.post(`/v1/sessions/${sessionId}/deny`, { reason: 'too slow' });
    await shown;
    expect(await row.innerText()).not.toMatch(/session approve|expires in/);
    await refusal;
  });

  it('keeps a request pending, with the typed reason, while its host is paused', async () => {
    // The requester would notice the pause as soon as the page does, and send a new request.
    const liveness = vi.spyOn(Liveness.prototype, 'watch').mockReturnValue(() => {});
    onTestFinished(() => liveness.mockRestore());
    const signing = signText('paused host');
    const row = await pendingRow('paused host');
    await row.getByRole('textbox').fill('checked the build log');
    const host = cluster.node(1);
    await host.kill('SIGSTOP');
    onTestFinished(async () => void (await host.kill('SIGCONT')));
    await approver.getByText(`Cannot list the pending approvals of ${host.name}`).waitFor();
    const shown = await row.innerText();
    const isDisabled = await row.getByRole('button', { name: /^Deny/ }).isDisabled();
    await host.kill('SIGCONT');
    expect(shown).toContain(`Pending when ${host.name} last responded`);
    expect(isDisabled).toBe(true);
    await expectText(row).toContain('needs 1 more approval');
    await row.getByRole('button', { name: /^Approve/ }).click();
    expect(await signing).toMatchObject({
      decisions: [{ by: 'login ada', reason: 'checked the build log' }],
    });
  });

  it('keeps the typed reason when the requester repeats its request after a pause', async () => {
    const noticed = Promise.withResolvers<void>();
    const { watch } = Liveness.prototype;
    const spy = vi.spyOn(Liveness.prototype, 'watch');
    onTestFinished(() => spy.mockRestore());
    spy.mockImplementation(function (this: Liveness, listener, firstMs) {
      const observe = (isAlive: boolean, tookMs: number): void => {
        listener(isAlive, tookMs);
        if (!isAlive) noticed.resolve();
      };
      return watch.call(this, observe, firstMs);
    });
    const signing = signText('repeated request');
    const rows = await pendingRow('repeated request');
    await rows.getByRole('textbox').fill('checked the changelog');
    const host = cluster.node(1);
    await host.kill('SIGSTOP');
    onTestFinished(async () => void (await host.kill('SIGCONT')));
    await noticed.promise;
    await host.kill('SIGCONT');
    const repeated = rows.nth(1);
    await repeated.getByText('ID', { exact: true }).waitFor();
    expect(await repeated.getByRole('textbox').inputValue()).toBe('checked the changelog');
    await repeated.getByRole('button', { name: /^Approve/ }).click();
    expect(await signing).toMatchObject({
      decisions: [{ by: 'login ada', reason: 'checked the changelog' }],
    });
  });

  describe('with thousands of certificates', () => {
    const namesIn = (part: Locator) => part.locator('li .name').allTextContents();
    async function expiring(...options: string[]): Promise<string[]> {
      const args = ['cert', 'ls', '--expiring', '14d', ...options];
      const { certificates } = await cluster.founder.json<{ certificates: CertificateEntry[] }>(
        args,
      );
      return certificates
        .sort((a, b) => a.until.localeCompare(b.until))
        .map(({ names }) => names.join(', '));
    }
    /** Signing thousands would take minutes, so long-lived copies fill the daemon's short pages. */
    const padPages = (page: Page) =>
      page.route(/\/v1\/ca\/\w+\/certificates/, async (route) => {
        const url = `${route.request().url()}&limit=${PER_PAGE}`;
        const real: CertificatePage = await (await route.fetch({ url })).json();
        const model = real.entries.find(({ names }) => names[0]?.startsWith('web-'));
        const until = new Date(Date.now() + 50 * 86_400_000).toISOString();
        const fillers = Array.from({ length: model ? FILLERS : 0 }, (_, i) => ({
          ...model,
          serial: (0x1000 + i).toString(16),
          names: ['filler.lab'],
          until,
        }));
        await route.fulfill({ json: { ...real, entries: [...fillers, ...real.entries] } });
      });
    async function showAll(part: Locator): Promise<void> {
      const more = part.getByRole('button', { name: 'Show more' });
      while (await more.isVisible()) await more.click();
    }

    beforeAll(async () => {
      const { founder } = cluster;
      await cluster.meshed();
      await issueWithAcme('wiki.lab');
      const issue = (name: string, days: number) =>
        founder.post<{ serial: string }>('/v1/ca/fleet/certificates', {
          csr: Buffer.from(testCsr([name])).toString('base64'),
          days,
          timeoutMs: 120_000,
        });
      const { serial } = await issue('revoked.lab', 2);
      await founder.json(['cert', 'revoke', '--ca', 'fleet', '--serial', serial]);
      await issue('first.lab', 1);
      for (let i = 0; i < CERTIFICATES - 2; i++) await issue(`web-${i}.lab`, i % 4 === 0 ? 10 : 60);
      await padPages(owner);
    }, 900_000);

    it('lists those that expire soon as `cert ls --expiring` does', async () => {
      await go(owner, href('certificates', 'fleet'));
      const inventory = card(owner, 'Inventory');
      await expectText(inventory).toMatch(/of 6,?000 certificates/);
      expect((await namesIn(inventory)).slice(0, 2)).toEqual(['first.lab', 'revoked.lab']);
      await inventory.getByRole('combobox').selectOption('Expiring within 14 days');
      const expected = await expiring('--ca', 'fleet');
      expect(expected).toHaveLength(8);
      await expectText(inventory).toContain('8 certificates found');
      await showAll(inventory);
      expect((await namesIn(inventory)).sort()).toEqual(expected.sort());
    });

    it('finds a serial number in each spelling, beyond the first page', async () => {
      const route = '/v1/ca/fleet/certificates';
      const { next } = await cluster.founder.get<CertificatePage>(`${route}?limit=${PER_PAGE}`);
      const { entries } = await cluster.founder.get<CertificatePage>(`${route}?after=${next}`);
      const { serial, names } = entries[0]!;
      await go(owner, href('certificates', 'fleet'));
      const inventory = card(owner, 'Inventory');
      await inventory.getByRole('combobox').selectOption('');
      const bytes = serial.match(/../g)!;
      for (const typed of [
        serial,
        bytes.join(':').toUpperCase(),
        `\u200e${bytes.join(' ')}`,
        `serial=${serial.toUpperCase()}`,
        String(BigInt(`0x${serial}`)),
      ]) {
        await inventory.getByRole('searchbox').fill('nothing');
        await expectText(inventory).toMatch(/^0 of /m);
        await inventory.getByRole('searchbox').fill(typed);
        await expect.poll(() => namesIn(inventory), { ...WAIT, message: typed }).toEqual(names);
      }
    });

    it('lists the certificates of all CAs by expiry, including one from ACME', async () => {
      await go(owner, href('certificates'));
      await expectText(owner.getByRole('main')).toContain('wiki.lab');
      const list = card(owner, 'Expiring certificates');
      const acme = await list.getByRole('listitem').filter({ hasText: 'wiki.lab' }).innerText();
      expect(acme).toMatch(/Requested by ACME account .* CA tls/);
      await inspectView('expiring-certificates', owner);
      await showAll(list);
      const [shown, expected] = [await namesIn(list), await expiring()];
      expect(shown[0]).toBe('first.lab');
      expect(shown.toSorted()).toEqual(expected.toSorted());
      const times = await owner.evaluate<string[]>(
        '[...document.querySelectorAll("li small time")].map((one) => one.title)',
      );
      expect(times).toHaveLength(shown.length);
      expect(times).toEqual(times.toSorted());
    });

    it('marks a certificate in the last third of its lifetime', async () => {
      await go(owner, href('certificates', 'tls'));
      const row = card(owner, 'Inventory').getByRole('listitem').filter({ hasText: 'wiki.lab' });
      expect(await row.innerText()).not.toContain('Expires in');
      // The page takes the time from the overview.
      await owner.route('**/v1/overview*', async (route) => {
        const overview = await (await route.fetch()).json();
        const at = new Date(Date.parse(overview.at) + 5 * 86_400_000).toISOString();
        await route.fulfill({ json: { ...overview, at } });
      });
      onTestFinished(() => owner.unrouteAll({ behavior: 'wait' }));
      await owner.reload();
      await expectText(row).toContain('Expires in 1d 23h');
    });
  });

  it('says how to repair a key whose holder was removed, as `key show` does', async () => {
    const { founder } = cluster;
    const removed = cluster.node(2);
    await cluster.second(founder, 'remove', removed);
    await founder.post('/v1/roster/remove', { peer: removed.peerId, force: true });
    await removed.kill();
    await go(owner, href('keys'));
    const row = owner.getByRole('listitem').filter({ hasText: /^all-three/ });
    await expectText(row).toContain('n3 (removed)');
    await expect
      .poll(async () => {
        const { redundancy } = await keyOf('all-three');
        const remedy = String(redundancy?.remedy?.text).replaceAll('`', '');
        return (await row.innerText()).replace(remedy, 'THE REMEDY');
      }, WAIT)
      .toMatch(/Remedy: THE REMEDY$/);
    expect(await row.innerText()).not.toContain('back online');
    await inspectView('removed-holder', owner);
    await row.getByRole('link').click();
    await expectText(card(owner, 'Holders').getByRole('listitem').last()).toMatch(/Removed$/);
  });
});
