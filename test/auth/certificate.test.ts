/** The self-generated TLS certificate, as Node's X.509 parser sees it. */
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  authorityCertificate,
  hostCertificate,
  pinOf,
} from '../../src/auth/listener/certificate.ts';

const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const NOW = Date.UTC(2026, 11, 24);

const made = (names: readonly string[], serial = new Uint8Array(16)): X509Certificate =>
  new X509Certificate(hostCertificate({ key: privateKey, names, serial, nowMs: NOW }));

describe("a host's certificate", () => {
  it("is issued by the host's own CA, for server authentication only", () => {
    const certificate = made(['attic']);
    const authority = new X509Certificate(authorityCertificate(privateKey));
    expect([certificate.checkIssued(authority), certificate.verify(publicKey)]).toEqual([
      true,
      true,
    ]);
    expect([authority.ca, authority.checkIssued(authority)]).toEqual([true, true]);
    expect([certificate.subject, certificate.ca]).toEqual(['CN=attic', false]);
    expect(certificate.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1']);
    expect(Date.parse(certificate.validFrom)).toBeLessThan(NOW);
    expect(Date.parse(certificate.validTo)).toBeGreaterThan(NOW + 365 * 86_400_000);
    expect(pinOf(privateKey)).toBe(pinOf(publicKey));
  });

  it("lists all of the host's names and addresses", () => {
    const names = ['attic', 'attic.home.arpa', '10.0.0.5', '::1', 'fd00::a:0:0:1', '2001:db8::'];
    const certificate = made(names);
    for (const name of names.slice(0, 2)) expect(certificate.checkHost(name)).toBe(name);
    for (const ip of names.slice(2)) expect(certificate.checkIP(ip)).toBe(ip);
  });

  it('has only valid names, and a common name of at most 64 characters', () => {
    const long = `${'a'.repeat(63)}.lab`;
    const { subject, subjectAltName } = made([long, 'nas.lab.', 'nas-', '1234', 'büro', '(none)']);
    expect(subject).toBe('CN=nas.lab.');
    expect(subjectAltName).toBe(`DNS:${long}, DNS:nas.lab, DNS:xn--bro-hoa`);
  });

  it('has a CA that never expires', () => {
    expect(new X509Certificate(authorityCertificate(privateKey)).validTo).toContain('9999');
  });

  it('has a positive serial number, and can hold many names', () => {
    const serial = new Uint8Array(16).fill(0xff);
    const many = Array.from({ length: 200 }, (_, i) => `host-${i}.home.arpa`);
    const certificate = made(many, serial);
    expect(certificate.serialNumber).toMatch(/^7F(FF){15}$/);
    expect(certificate.checkHost('host-199.home.arpa')).toBe('host-199.home.arpa');
  });
});
