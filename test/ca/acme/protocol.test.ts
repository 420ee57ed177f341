/** What ACME clients see: the resources of RFC 8555, and the problem documents. */
import { createPublicKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { calculateJwkThumbprint } from 'jose/jwk/thumbprint';
import { beforeAll, describe, expect, it } from 'vitest';
import { MAX_NONCES, Nonces } from '../../../src/ca/acme/nonces.ts';
import { DAY_MS, HOUR_MS } from '../../../src/ca/types.ts';
import { extensionOf } from '../../../src/ca/x509/fields.ts';
import { commonName, hostAltName } from '../../../src/ca/x509/names.ts';
import { readSignedCertificate } from '../../../src/ca/x509/pem.ts';
import { certificateMessage } from '../../../src/ca/x509/templates.ts';
import { contextConstructed, der, TAG } from '../../../src/formats/der.ts';
import { EXTENSION } from '../../../src/formats/x509-ids.ts';
import { createRng } from '../../sim/random.ts';
import { lacks } from '../../support/programs.ts';
import { rustlsVerdict } from '../../support/rustls.ts';
import { NEVER } from '../lab.ts';
import { testCa, testKey } from '../support.ts';
import { base64url, csrPayload, foreignNonce, orderPayload, succeeded } from './client.ts';
import { mutator } from './mutator.ts';
import { acmeWorld, DIRECTORY } from './world.ts';

type World = Awaited<ReturnType<typeof acmeWorld>>;

async function issue({ client, validated }: World, ...names: string[]) {
  const { json } = succeeded(await (await validated(...names)).finish());
  return new X509Certificate((await client.post(json.certificate)).body!);
}

const rsaJwk = (bits: number, exponentBytes = 3) => ({
  kty: 'RSA',
  n: base64url(Buffer.alloc(bits / 8, 0xff)),
  e: base64url(Buffer.alloc(exponentBytes, 1)),
});

describe('an order', () => {
  it('completes with each request on another host, including one without a share', async () => {
    const { lab, client, via, respond, probes } = await acmeWorld({ hosts: 4, holders: 3 });
    let turn = 0;
    client.transport = (request) => via(lab.hosts[turn++ % 4]!)(request);
    const order = await client.order('Wiki.lab', 'db.lab', 'wiki.lab');
    const key = testKey();
    const csr = csrPayload(['db.lab'], key, commonName('wiki.lab'));
    for (const url of order.authorizations) {
      expect((await client.post(order.finalize, csr)).outcome).toBe('403 orderNotReady');
      expect((await client.post(order.url)).outcome).toBe('200 pending');
      const headers = { link: `<${url}>;rel="up"` };
      expect(await respond(url)).toMatchObject({ outcome: '200 valid', headers });
      expect((await client.post(url)).outcome).toBe('200 valid');
    }
    expect(probes).toHaveLength(6);
    expect((await client.post(order.url)).outcome).toBe('200 ready');
    const { json } = succeeded(await client.post(order.finalize, csr));
    expect((await client.post(order.url)).json).toEqual({ ...json, status: 'valid' });
    const pems = (await client.post(json.certificate)).body!.split(/(?=-----BEGIN)/);
    const [leaf, root] = pems.map((pem) => new X509Certificate(pem));
    expect(leaf!.verify(root!.publicKey) && leaf!.checkPrivateKey(key.privateKey)).toBe(true);
    expect(leaf!.subjectAltName).toBe('DNS:wiki.lab, DNS:db.lab');
    const by = await calculateJwkThumbprint(client.jwk);
    expect(lab.hosts[0].ca.state.inventory.entries()).toMatchObject([{ source: 'acme', by }]);
  });

  it.skipIf(lacks('xh')).each(['wiki.lab', `${'x'.repeat(63)}.lab`])(
    'for %s yields a chain that rustls accepts',
    async (host) => {
      const { client, respond } = await acmeWorld({ startMs: Date.now() });
      const [order, pair] = [await client.order(host), testKey()];
      await respond(order.authorizations[0]);
      const { json } = succeeded(await client.post(order.finalize, csrPayload([host], pair)));
      const cert = (await client.post(json.certificate)).body!;
      const root = cert.slice(cert.lastIndexOf('-----BEGIN'));
      const key = pair.privateKey.export({ type: 'pkcs8', format: 'pem' });
      expect(await rustlsVerdict({ host, cert, root, key })).toBe('OK');
    },
  );

  it('causes no status requests if one holder serves all of it', async () => {
    const world = await acmeWorld();
    await issue(world, 'wiki.lab');
    expect(world.peerRequests).toEqual(['validate', 'validate']);
  });

  it('can have 20 names of the greatest length', async () => {
    const domain = `${`${'x'.repeat(61)}.`.repeat(3)}lab`;
    const world = await acmeWorld({ rules: [`dns=*.${domain},max=7d,acme=any`] });
    const names = Array.from({ length: 20 }, (_, i) => `${`${i}`.padEnd(63, 'x')}.${domain}`);
    expect((await issue(world, ...names)).checkHost(names[19]!)).toHaveLength(253);
  });

  it('follows the first acme rule that allows all its names', async () => {
    const rules = ['dns=*.lab,dns=a.test,max=90d', 'dns=db.lab,max=1d,purpose=client,acme=any'];
    const world = await acmeWorld({ rules: [...rules, 'dns=*.lab,max=7d,acme=any'] });
    const terms = async (...names: string[]) => {
      const { validToDate, keyUsage } = await issue(world, ...names);
      return [Math.round((+validToDate - world.lab.now) / DAY_MS), ...keyUsage!];
    };
    expect(await terms('db.lab')).toEqual([1, '1.3.6.1.5.5.7.3.2']);
    expect(await terms('db.lab', 'wiki.lab')).toEqual([7, '1.3.6.1.5.5.7.3.1']);
    await expect(world.client.order('a.test')).rejects.toThrow('no acme rule of CA tls allows');
    await world.setRules('dns=*.lab,max=7d,purpose=code,acme=any');
    await expect(world.client.order('db.lab')).rejects.toThrow('does not allow the purpose');
    await world.setRules('dns=*.lab,max=7d');
    await expect(world.client.order('db.lab')).rejects.toThrow('404 malformed: no such CA');
  });

  it('needs dns-01 and wildcard=yes for a wildcard', async () => {
    const { client, respond, setRules } = await acmeWorld();
    const { authorizations, finalize } = await client.order('*.apps.lab');
    expect((await client.post(authorizations[0])).json).toMatchObject({
      wildcard: true,
      identifier: { value: 'apps.lab' },
      challenges: [{ type: 'dns-01' }],
    });
    await respond(authorizations[0], 'dns-01');
    expect((await client.post(finalize, csrPayload(['*.apps.lab']))).outcome).toBe('200 valid');
    await setRules('dns=*.apps.lab,max=7d,acme=any');
    await expect(client.order('*.apps.lab')).rejects.toThrow('wildcard=yes');
  });

  it('respects the name constraints and the expiry of the chain', async () => {
    const subtree = der(contextConstructed(0), der(TAG.sequence, hostAltName('apps.lab')));
    const value = der(TAG.sequence, subtree);
    const world = await acmeWorld({
      root(ca, now) {
        const root = readSignedCertificate(ca.root(now, 1))!;
        const constraint = { id: EXTENSION.nameConstraints, critical: true, value };
        const extensions = [...root.extensions, constraint];
        return ca.signed(certificateMessage(ca.key, { ...root, extensions }));
      },
    });
    const { client, a, warnings } = world;
    await expect(client.order('wiki.lab')).rejects.toThrow('name constraints');
    expect(+(await issue(world, 'a.apps.lab')).validToDate).toBe(a.ca.state.chain!.until);
    a.skewMs = 2 * DAY_MS;
    await client.register(DIRECTORY);
    for (let i = 0; i < 3; i++)
      await expect(client.order('a.apps.lab')).rejects.toThrow(/503 serverInternal.*expired/);
    expect(warnings).toHaveLength(1);
  });

  it('needs the key id if two CAs have the same name, unless the access list has it', async () => {
    const { a, lab, client, listedKeys } = await acmeWorld();
    const rival = { ...lab.key, keyId: testCa().key.keyId };
    Object.assign(a.deps, { keys: () => [rival, lab.key] });
    await a.authorities.keysChanged();
    await expect(client.register(DIRECTORY)).rejects.toThrow('409 malformed: several CAs');
    await client.register(`${client.base}/directory`);
    expect((await client.order('wiki.lab')).status).toBe('pending');
    listedKeys.set('tls', lab.key.keyId);
    await client.register(DIRECTORY);
    expect(client.base).toContain(lab.key.keyId);
  });
});

describe('renewal information', () => {
  async function issued() {
    const world = await acmeWorld();
    const leaf = await issue(world, 'wiki.lab');
    const serial = leaf.serialNumber.toLowerCase();
    const issuer = extensionOf(readSignedCertificate(leaf.raw)!, EXTENSION.authorityKeyId)!;
    const id = `${base64url(issuer.subarray(4))}.${base64url(Buffer.from(serial, 'hex'))}`;
    const { renewalInfo } = (await world.client.send({ url: DIRECTORY, method: 'GET' })).json;
    const get = (name = id) => world.client.send({ url: `${renewalInfo}/${name}`, method: 'GET' });
    return { ...world, leaf, serial, id, get };
  }

  it('ends after two thirds of the lifetime, or in the past after a revocation', async () => {
    const { a, b, lab, client, via, leaf, serial, id, get } = await issued();
    client.transport = via(b);
    const { json, headers } = await get();
    const fraction = (time: string) =>
      (Date.parse(time) - +leaf.validFromDate) / (+leaf.validToDate - +leaf.validFromDate);
    expect(fraction(json.suggestedWindow.start)).toBeCloseTo(7 / 12);
    expect(fraction(json.suggestedWindow.end)).toBeCloseTo(2 / 3);
    expect(headers['retry-after']).toBe('21600');
    await lab.run(lab.revoke(a, [serial]));
    const { start, end } = (await get()).json.suggestedWindow;
    expect(Date.parse(start)).toBeLessThan(Date.parse(end));
    expect(Date.parse(end)).toBeLessThan(lab.now);
    expect((await get(`AAAA${id}`)).outcome).toBe('404 malformed');
    expect((await get(id.replace(/\..*/, '.AIdlQyE'))).outcome).toBe('404 malformed');
    expect((await get('no-dot')).outcome).toBe('400 malformed');
  });

  it('reflects `replaces` on every host, and fails no order because of it', async () => {
    const { b, client, via, id } = await issued();
    const order = (replaces: unknown) =>
      client.post(`${client.base}/new-order`, { ...orderPayload(['wiki.lab']), replaces });
    const { json, headers } = await order(id);
    client.transport = via(b);
    const later = await client.post(String(headers.location));
    expect([json.replaces, later.json.replaces]).toEqual([id, id]);
    for (const other of [id, 'AAAA.AAAA', '', 7, null])
      expect((await order(other)).outcome).toBe('201 pending');
    expect((await client.post((await client.order('wiki.lab')).url)).json.replaces).toBeUndefined();
  });
});

describe('the key of a revoked certificate', () => {
  async function certified() {
    const world = await acmeWorld();
    const { a, lab, client, validated } = world;
    const csr = csrPayload(['wiki.lab']);
    const renew = async () => client.post((await validated('wiki.lab')).finalize, csr);
    succeeded(await renew());
    const serials = a.ca.state.inventory.entries().map(({ serial }) => serial);
    const revoke = (isRoutine: boolean) =>
      lab.run(a.ca.revoke({ serials, isRoutine, caller: {}, timeoutMs: 30_000 }, NEVER));
    const restart = async () => {
      for (const host of lab.hosts) {
        await lab.start(host);
        world.serve(host);
      }
    };
    return { ...world, csr, serials, renew, revoke, restart };
  }

  it('is refused by every holder until the certificate expires', async () => {
    const world = await certified();
    const { lab, client, csr, renew, validated, propose, messageOf } = world;
    await world.revoke(false);
    await world.restart();
    const { outcome, json } = await renew();
    expect(`${outcome} ${json.detail}`).toMatch(/^400 badCSR.*create a new private key/);
    const order = await validated('wiki.lab');
    const jws = client.jws(order.finalize, csr);
    await expect(propose(messageOf(jws), jws)).rejects.toThrow('belongs to revoked certificate');
    succeeded(await order.finish());
    await lab.advance(7 * DAY_MS);
    await client.register(DIRECTORY);
    succeeded(await renew());
  });

  it('is accepted after a routine revocation, until it is revoked again without a reason', async () => {
    const { renew, revoke, restart } = await certified();
    await revoke(true);
    await restart();
    succeeded(await renew());
    await revoke(false);
    await revoke(true);
    await restart();
    expect((await renew()).outcome).toBe('400 badCSR');
  });

  it('stays refused if a holder was made to mark it in advance, and missed the revocation', async () => {
    const { b, lab, serials, revoke } = await certified();
    await b.ca.state.revokedKeys.markRoutine(serials, lab.now - HOUR_MS);
    lab.partition(b);
    await revoke(false);
    lab.partition();
    await lab.advance(5_000);
    expect([...(await b.ca.state.revokedKeys.all()).values()]).toEqual(serials);
  });
});

describe('a request', () => {
  let world: World;
  let client: World['client'];
  let order: Awaited<ReturnType<World['validated']>>;
  beforeAll(async () => {
    world = await acmeWorld();
    client = world.client;
    order = await world.validated('wiki.lab');
  });
  const post = (path: string, payload: object = {}, header?: object) =>
    client.post(`${client.base}/${path}`, payload, header);
  const orderFor = (...names: string[]) => post('new-order', orderPayload(names));
  const poll = (header: object) => client.post(order.url, undefined, header);
  const register = (jwk: object, alg = 'RS256') => post('new-account', {}, { jwk, alg });
  const finalize = (...csr: Parameters<typeof csrPayload>) =>
    client.post(order.finalize, csrPayload(...csr));
  const finalizeFor = (key: object) => {
    const publicKey = createPublicKey({ key: { ...key }, format: 'jwk' }).export({
      type: 'spki',
      format: 'der',
    });
    return finalize(['wiki.lab'], { ...testKey(), publicKey });
  };
  const deactivated = { status: 'deactivated' };
  const neutral = { kty: 'OKP', crv: 'Ed25519', x: base64url(new Uint8Array(32).with(0, 1)) };

  it.each([
    ['RS256', () => generateKeyPairSync('rsa', { modulusLength: 2_048 })],
    ['ES384', () => generateKeyPairSync('ec', { namedCurve: 'P-384' })],
    ['EdDSA', () => generateKeyPairSync('ed25519')],
  ])('can be signed with %s', async (alg, generate) => {
    const other = await world.newClient({ alg, key: generate().privateKey });
    const { authorizations } = await other.order('db.lab');
    const { url, keyAuthorization } = await other.challenge(authorizations[0], 'dns-01');
    world.published.add(`dns-01 db.lab ${keyAuthorization}`);
    expect((await other.post(url, {})).outcome).toBe('200 valid');
  });

  it.each([
    ['a registration', '201 valid', () => post('new-account')],
    ['an account lookup', '200 valid', () => post('new-account', { onlyReturnExisting: true })],
    ['an account update', '200 valid', () => client.post(client.kid, { contact: [] })],
    ['a nonce', '200', () => client.send({ url: `${client.base}/new-nonce`, method: 'HEAD' })],
    ['an unknown path', '404 malformed', () => post('new-authz')],
    ['an unknown order', '404 malformed', () => client.post(`${client.base}/order/AAAA`)],
    ['GET', '405 malformed', () => client.send({ url: order.url, method: 'GET' })],
    [
      'plain JSON',
      '415 malformed',
      () => client.send({ url: order.url, contentType: 'text/json' }),
    ],
    ['a revocation', '403 unauthorized.*bzzz cert revoke', () => post('revoke-cert')],
    ['a key change', '403 unauthorized.*new account', () => post('key-change')],
    ['account deactivation', '403 unauthorized', () => client.post(client.kid, deactivated)],
    ['a deactivation', '400 malformed', () => client.post(order.authorizations[0], deactivated)],
    ['a MAC', '400 badSignatureAlgorithm.*"algorithms":', () => poll({ alg: 'HS256' })],
    ['a mismatched algorithm', '400 malformed', () => poll({ alg: 'RS256' })],
    ['a critical header', '400 malformed', () => poll({ crit: ['b64'] })],
    ['both kid and jwk', '400 malformed', () => poll({ jwk: client.jwk })],
    ['a foreign kid', '400 accountDoesNotExist', () => poll({ kid: client.kid.slice(1) })],
    ['another signed URL', '403 unauthorized', () => poll({ url: order.finalize })],
    ['no nonce', '400 badNonce', () => poll({ nonce: undefined })],
    ['an old nonce', '400 badNonce', () => poll({ nonce: foreignNonce(world.lab.now - HOUR_MS) })],
    ['a short account key', '400 badPublicKey', () => register(rsaJwk(1_024))],
    ['a long account key', '400 badPublicKey', () => register(rsaJwk(8_200))],
    ['a large account exponent', '400 badPublicKey', () => register(rsaJwk(2_048, 5))],
    ['a key of small order', '400 badPublicKey', () => register(neutral, 'EdDSA')],
    [
      'an IP identifier',
      '400 unsupportedIdentifier',
      () => post('new-order', { identifiers: [{ type: 'ip', value: '::1' }] }),
    ],
    [
      'notAfter',
      '400 malformed',
      () => post('new-order', { ...orderPayload(['a.lab']), notAfter: '2030' }),
    ],
    ['an address as a name', '400 rejectedIdentifier.*invalid', () => orderFor('127.0.0.1')],
    ['a control character', '400 rejectedIdentifier[ -~]*$', () => orderFor('\u009b.lab')],
    ['the reserved name', '400 rejectedIdentifier.*reserved', () => orderFor('ca.lab')],
    ['21 names', '400 malformed.*20 names', () => orderFor(...Array(21).fill('a.lab'))],
    ['a CSR with more names', '400 badCSR', () => finalize(['wiki.lab', 'db.lab'])],
    ['a forged CSR', '400 badCSR.*verify', () => finalizeFor(client.jwk)],
    ['a short CSR key', '400 badCSR.*too short', () => finalizeFor(rsaJwk(1_024))],
    ['a long CSR key', '400 badCSR.*too long', () => finalizeFor(rsaJwk(16_384))],
    ['a large CSR exponent', '400 badCSR.*exponent', () => finalizeFor(rsaJwk(2_048, 200))],
  ])('for %s gets the correct response', async (_, expected, send) => {
    const { outcome, body, headers } = await send();
    expect(`${outcome} ${body}`).toMatch(new RegExp(`^${expected}`));
    expect(headers['replay-nonce']).toMatch(/^[\w-]+$/);
  });

  it('cannot have the account key certified', async () => {
    const key = testKey();
    const other = await world.newClient({ key: key.privateKey });
    const { json } = await other.post(
      (await other.order('a.lab')).finalize,
      csrPayload(['a.lab'], key),
    );
    expect(json.detail).toContain('same key as the account');
  });

  it('is accepted once by each host', async () => {
    const other = await world.newClient();
    const request = { url: other.kid, body: other.jws(other.kid) };
    for (const host of world.lab.hosts) {
      other.transport = world.via(host);
      expect((await other.send(request)).outcome).toBe('200 valid');
      expect((await other.send(request)).outcome).toBe('400 badNonce');
    }
  });

  it('never causes a server error when it is mutated', async () => {
    const next = mutator(createRng(61), client, order.url, 'wiki.lab');
    const outcomes = new Set<string>();
    for (let i = 0; i < 1_500; i++) {
      const request = next();
      const { status, outcome } = await client.send(request);
      expect(status, `${request.url} ${Buffer.from(request.body!)}`).toBeLessThan(500);
      outcomes.add(outcome);
    }
    const reached = ['400 badCSR', '400 badPublicKey', '400 rejectedIdentifier', '200 valid'];
    expect([...outcomes]).toEqual(expect.arrayContaining(reached));
  });
});

it('neither allows replays nor locks clients out when invented nonces fill the table', async () => {
  const { a, lab } = await acmeWorld();
  const nonces = new Nonces(a.deps);
  const prefix = foreignNonce(lab.now).slice(0, -6);
  const invented = Array.from({ length: MAX_NONCES + 1 }, (_, i) => `${prefix}${100_000 + i}`);
  expect(invented.filter((nonce) => nonces.redeem(nonce))).toHaveLength(MAX_NONCES);
  expect(nonces.redeem(invented[0]!)).toBe(false);
  expect(nonces.redeem(nonces.issue())).toBe(true);
  a.skewMs = HOUR_MS;
  expect(nonces.redeem(foreignNonce(lab.now + HOUR_MS))).toBe(true);
});
