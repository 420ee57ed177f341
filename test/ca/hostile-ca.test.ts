/** Every host stores every CA, including one whose configuration and signatures a faulty member chose. */
import { createPublicKey } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { sha256 } from '../../src/base/bytes.ts';
import { overdueCertificates } from '../../src/ca/health.ts';
import { formatOf } from '../../src/ca/key/format.ts';
import { managedKeyOf } from '../../src/ca/managed-key.ts';
import { DAY_MS, type Entry } from '../../src/ca/types.ts';
import { checkPath } from '../../src/ca/x509/chain.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { commonName, hostAltName, isSameName } from '../../src/ca/x509/names.ts';
import { readSignedCertificate } from '../../src/ca/x509/pem.ts';
import { certificateMessage, rootFields } from '../../src/ca/x509/templates.ts';
import { contextConstructed, der, TAG } from '../../src/formats/der.ts';
import { readCertificate } from '../../src/formats/x509-cert.ts';
import { EXTENSION } from '../../src/formats/x509-ids.ts';
import { certificateProblem } from '../../src/formats/x509-profile.ts';
import type { KeyEntry } from '../../src/mpc/keys/key-entry.ts';
import { parseRule } from '../../src/mpc/policy/formats/rule-text.ts';
import { Lab } from './lab.ts';
import { testCa } from './support.ts';

const root = testCa({ url: 'https://ca.lab' }, { allow: [parseRule('x509:dns=*.lab,max=7d')] });

it.each([{ suite: 'ecdsa-secp256k1' }, { ca: { ...root.key.ca, url: 'no URL' } }])(
  'ignores a CA with an invalid configuration (%#)',
  (change) => {
    expect(
      managedKeyOf({ key: { ...root.key, ...change } } as unknown as KeyEntry),
    ).toBeUndefined();
  },
);

it('starts again after it failed to open a CA', async () => {
  const lab = await Lab.open({ key: { ...root.key, suite: 'ecdsa-secp256k1' }, formatOf });
  await lab.start(lab.hosts[0]);
  expect(lab.hosts[0].authorities.list()).toEqual([]);
});

it('rejects an expensive chain', () => {
  const ca = testCa({ subject: commonName('Issuing CA'), root: sha256(root.publicKey) });
  const certify = ({ key }: typeof ca, id: string, values: readonly Uint8Array[]) => {
    const asRoot = { ...key, ca: { kind: 'x509', subject: key.ca.subject } } as const;
    const fields = rootFields(asRoot, validityFrom(Date.now(), DAY_MS));
    const extensions = [
      {
        id: EXTENSION.basicConstraints,
        critical: true,
        value: der(TAG.sequence, der(TAG.boolean, Uint8Array.of(0xff))),
      },
      { id, critical: false, value: der(TAG.sequence, ...values) },
    ];
    return root.signed(certificateMessage(root.key, { ...fields, extensions }));
  };
  const verify = (names: number, subtrees: number, name = hostAltName('a.lab')) => {
    const excluded = Array(subtrees).fill(der(TAG.sequence, hostAltName('b.lab')));
    const chain = [
      certify(ca, EXTENSION.subjectAltName, Array(names).fill(name)),
      certify(root, EXTENSION.nameConstraints, [der(contextConstructed(1), ...excluded)]),
    ];
    return ca.format.x509.verifyChain(chain, Date.now());
  };
  expect(verify(31, 1_800).certificates).toHaveLength(2);
  expect(() => verify(32, 1)).toThrow('more than 32 names');
  expect(() => verify(1, 2_000)).toThrow('bytes of name constraints');
  expect(() => verify(1, 1, der(0x82, Buffer.alloc(1_025, 'a')))).toThrow('more than 1024 bytes');
  expect(() => verify(1, 1, hostAltName('b.lab'))).toThrow('do not allow b.lab');
});

it("does not read the details of a chain's EC keys, which can abort Node 24.14", () => {
  const prototype = Object.getPrototypeOf(createPublicKey(root.privateKey));
  const details = vi.spyOn(Object.getPrototypeOf(prototype), 'asymmetricKeyDetails', 'get');
  onTestFinished(() => details.mockRestore());
  const certificate = readSignedCertificate(root.root())!;
  checkPath([certificate, certificate], certificate, Date.now());
  expect(details).not.toHaveBeenCalled();
});

it('normalizes only short attributes', () => {
  const isSame = (count: number) =>
    isSameName(commonName('e\u0301'.repeat(count)), commonName('\u00e9'.repeat(count)));
  expect([isSame(128), isSame(129)]).toEqual([true, false]);
});

it('compares a subject of 1 MB with its issuer before the test times out', () => {
  const subject = commonName(`Lab CA${'\u0301'.repeat(250_000)}${'\u0316'.repeat(250_000)}`);
  const certificate = { ...readCertificate(root.leaf())!, subject, extensions: [] };
  expect(certificateProblem(certificate, root.publicKey)).toContain('could sign CRLs');
});

it('checks a bounded number of names for overdue certificates', () => {
  const entries = Array.from(
    { length: 300 },
    (_, i): Entry => ({
      id: '',
      serial: String(i),
      subject: '',
      role: 'server',
      from: 0,
      until: 7 * DAY_MS,
      names: Array.from({ length: 100 }, (_, j) => `${i}.${j}.lab`),
      isSigned: true,
      source: 'manual',
      via: root.key.creator,
      by: '',
    }),
  );
  expect(overdueCertificates(entries, new Map(), 7 * DAY_MS)).toHaveLength(200);
  for (const change of [{ names: ['wiki.lab'] }, { until: 8 * DAY_MS }]) {
    const last = { ...entries.at(-1)!, ...change };
    expect(overdueCertificates(entries.with(-1, last), new Map(), 7 * DAY_MS)).toContain(last);
  }
});
