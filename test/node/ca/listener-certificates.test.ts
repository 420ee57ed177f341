/** The certificates that a real listener presents for CAs whose private keys are local. */
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { connect } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { hostCertificate, pinOf } from '../../../src/auth/listener/certificate.ts';
import { ConnectionRateLimiter } from '../../../src/auth/listener/connection-rate.ts';
import { HostNames } from '../../../src/auth/listener/host-names.ts';
import { HttpListener } from '../../../src/auth/listener/listener.ts';
import type { TlsIdentity } from '../../../src/auth/listener/tls-identity.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { formatOf } from '../../../src/ca/key/format.ts';
import { Authorities } from '../../../src/ca/service/authorities.ts';
import { nextList } from '../../../src/ca/state/revocations.ts';
import { DAY_MS, type ManagedKey } from '../../../src/ca/types.ts';
import { commonName } from '../../../src/ca/x509/names.ts';
import { ListenerCertificates } from '../../../src/node/ca/listener-certificates.ts';
import { testCa } from '../../ca/support.ts';
import { memoryKeyValue, quietLogger, testClock, testRandom } from '../../support/world.ts';

const SELF_SIGNED = /^CN=bzzz /;

function newIdentity(): TlsIdentity {
  const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
  return {
    ...{ pin: pinOf(key), names: undefined, valid: undefined, authority: '' },
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
    certificate: (names, nowMs) => hostCertificate({ key, names, nowMs, serial: Buffer.of(1) }),
  };
}

async function fixture() {
  const clock = testClock();
  const self = testCa().key.creator as PeerId;
  const env = { self, clock, random: testRandom('listener'), log: quietLogger };
  const cas = new Map<string, ReturnType<typeof testCa>>();
  const host = { identity: newIdentity(), attempts: 0, beforeSigning: async () => {} };
  const authorities: Authorities = await Authorities.open({
    ...env,
    kv: memoryKeyValue(),
    formatOf,
    keys: () => [...cas.values()].map(({ key }) => key),
    peers: () => [],
    direct: { handle: () => {}, request: () => expect.fail('there are no peers') },
    reviewOrder: () => expect.fail('there are no orders'),
    async sign({ key: keyId, message, claim }) {
      host.attempts++;
      const { key, sign } = cas.get(keyId)!;
      const clearance = await authorities.review({ key, message, claim, via: self, by: undefined });
      await clearance.record();
      await host.beforeSigning();
      const signature = sign(message);
      await clearance.signed(signature);
      return signature;
    },
  });
  const access = {
    names: new HostNames(() => ['attic.lab'], clock.now),
    identity: () => host.identity,
  };
  const deps = { ...env, kv: memoryKeyValue(), authorities, access: () => access };
  let sites = new ListenerCertificates(deps);
  await sites.start();
  const listener = new HttpListener(
    { listen: { host: '127.0.0.1', port: 0, isPlain: false }, isShared: false },
    { ...env, ...access, rateLimiter: new ConnectionRateLimiter(), caSites: () => sites },
  );
  await listener.start((socket) => socket.on('error', () => socket.destroy()).resume());
  onTestFinished(() => listener.stop(0));
  return Object.assign(host, {
    clock,
    async add(name: string, url = 'https://ca.lab:4750', overrides = {}) {
      const ca = testCa({ url, subject: commonName(name) }, { name, ...overrides });
      cas.set(ca.key.keyId, ca);
      await authorities.keysChanged();
      const { state } = await authorities.get(ca.key.keyId);
      await state.addChain([ca.root(clock.wallMs())]);
      await setImmediate();
      const change = (fields: Partial<ManagedKey>) => {
        Object.assign(ca, { key: { ...ca.key, ...fields } });
        return authorities.keysChanged();
      };
      const move = (to: string) => change({ ca: { ...ca.key.ca, url: to } });
      return { ...ca, state, change, move, problem: () => sites.problemOf(ca.key.keyId) };
    },
    async restart() {
      await sites.stop();
      sites = new ListenerCertificates(deps);
      await sites.start();
    },
    async presented(servername = 'ca.lab') {
      const port = Number(listener.endpoints[0]?.split(':')[1]);
      const socket = connect({ host: '127.0.0.1', port, servername, rejectUnauthorized: false });
      await once(socket, 'secureConnect');
      const { raw } = socket.getPeerCertificate();
      socket.destroy();
      return new X509Certificate(raw);
    },
  });
}

it("certifies exactly the URL's name and the pinned key, and selects it by server name", async () => {
  const host = await fixture();
  await host.add('tls');
  const leaf = await host.presented('CA.lab');
  expect([leaf.issuer, leaf.subjectAltName]).toEqual(['CN=tls', 'DNS:ca.lab']);
  expect(pinOf(leaf.publicKey)).toBe(host.identity.pin);
  expect((Date.parse(leaf.validTo) - host.clock.wallMs()) / DAY_MS).toBeCloseTo(7, 1);
  for (const name of ['', 'other.lab'])
    expect((await host.presented(name)).issuer).toMatch(SELF_SIGNED);
});

it('delays a handshake until the first certificate is signed', async () => {
  const host = await fixture();
  host.beforeSigning = () => new Promise((done) => setTimeout(done, 200));
  await host.add('tls');
  expect((await host.presented()).issuer).toBe('CN=tls');
});

it('reuses the certificate after a restart, and renews it after half its lifetime', async () => {
  const host = await fixture();
  await host.add('tls');
  const { serialNumber } = await host.presented();
  host.clock.advance(3 * DAY_MS);
  await host.restart();
  expect((await host.presented()).serialNumber).toBe(serialNumber);
  host.clock.advance(DAY_MS);
  expect((await host.presented()).serialNumber).not.toBe(serialNumber);
  expect(host.attempts).toBe(2);
});

it('backs off while signing fails, keeps serving, and adds one inventory row', async () => {
  const host = await fixture();
  const ca = await host.add('tls');
  host.beforeSigning = () => Promise.reject(new Error('too few holders'));
  host.clock.advance(4 * DAY_MS);
  for (let second = 0; second < 600; second++) await setImmediate(host.clock.advance(1_000));
  expect(host.attempts).toBeLessThan(15);
  expect([ca.problem(), ca.state.inventory.usage.rows]).toEqual(['too few holders', 2]);
  expect((await host.presented()).issuer).toBe('CN=tls');
  host.beforeSigning = async () => {};
  await setImmediate(host.clock.advance(300_000));
  expect(ca.problem()).toBeUndefined();
});

it('replaces a revoked certificate', async () => {
  const host = await fixture();
  const { state, key, format, sign } = await host.add('tls');
  const { serialNumber } = await host.presented();
  const list = nextList(state.lists.state, key, host.clock.wallMs(), [serialNumber.toLowerCase()]);
  await state.lists.add(format.encodeList(list, sign(format.listMessage(list))));
  const leaf = await host.presented();
  expect(leaf.issuer).toBe('CN=tls');
  expect(leaf.serialNumber).not.toBe(serialNumber);
});

it('follows a change of the TLS key or the URL', async () => {
  const host = await fixture();
  const ca = await host.add('tls');
  host.identity = newIdentity();
  expect(pinOf((await host.presented()).publicKey)).toBe(host.identity.pin);
  expect((await host.presented()).issuer).toBe('CN=tls');
  await ca.move('https://ca.lab:8750');
  expect((await host.presented()).raw.includes('http://ca.lab:8750/')).toBe(true);
  await ca.move('https://pki.lab');
  expect((await host.presented('pki.lab')).subjectAltName).toBe('DNS:pki.lab');
  expect((await host.presented()).issuer).toMatch(SELF_SIGNED);
});

it("refuses one of the host's own names", async () => {
  const host = await fixture();
  const ca = await host.add('tls', 'https://attic.lab');
  expect((await host.presented('attic.lab')).issuer).toMatch(SELF_SIGNED);
  expect(ca.problem()).toMatch("attic.lab is one of this host's own names");
  expect(host.attempts).toBe(0);
});

it('leaves a name with its first CA, also after a restart, until that CA is retired', async () => {
  const host = await fixture();
  const rival = await host.add('rival', 'https://rival.lab');
  const first = await host.add('tls');
  await rival.move('https://ca.lab');
  expect((await host.presented()).issuer).toBe('CN=tls');
  await host.restart();
  expect((await host.presented()).issuer).toBe('CN=tls');
  expect(rival.problem()).toBe('CA tls already uses the name ca.lab');
  await first.change({ isRetired: true });
  expect((await host.presented()).issuer).toBe('CN=rival');
});

it('requests nothing on a host that is neither holder nor requester', async () => {
  const host = await fixture();
  const ca = await host.add('tls', undefined, { parties: [], requesters: [] });
  expect([host.attempts, ca.problem()]).toEqual([0, undefined]);
});
