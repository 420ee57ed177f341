/** Reading a CA and its inventory from hosts of which one lies. */
import { expect, it } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import type { CertificateEntry } from '../../src/ca/api-schemas.ts';
import { pemText } from '../../src/ca/x509/pem.ts';
import { describeCa } from '../../src/cli/commands/certificates/show.ts';
import type { ControlClient } from '../../src/cli/terminal/client.ts';
import { findCertificates } from '../../src/client/certificates/inventory.ts';
import { caToJson } from '../../src/mpc/ca-json.ts';
import { testCa } from '../ca/support.ts';

const id = (n: number): string => n.toString(16).padStart(64, '0');
const row = (n: number, more: Partial<CertificateEntry> = {}): CertificateEntry => ({
  id: id(n),
  serial: `${n}`,
  subject: '',
  names: [`${n}.lab`],
  role: 'server',
  from: '2026-01-01T00:00:00.000Z',
  until: '2026-01-08T00:00:00.000Z',
  state: 'valid',
  isDisputed: false,
  source: 'manual',
  via: 'attic',
  by: '',
  ...more,
});

type Host = (after: string) => object;

const serving =
  (rows: readonly CertificateEntry[]): Host =>
  (after) => {
    const entries = rows.filter((one) => one.id > after).slice(0, 2_000);
    return { entries, next: entries[1_999]?.id ?? null };
  };

function find(...hosts: readonly Host[]) {
  const witnesses = hosts.map((host) => ({
    until: () => ({
      name: 'attic',
      unchecked: async (_: string, { query }: { query: { after: string } }) => ({
        silent: [],
        isComplete: true,
        ...host(query.after),
      }),
    }),
  }));
  return findCertificates({ witnesses: () => witnesses } as unknown as ControlClient, 'tls', {});
}

it('reads 10,000 rows in pages', async () => {
  const host = serving(Array.from({ length: 10_000 }, (_, n) => row(n + 1)));
  const { entries, isComplete } = await find(host, host);
  expect([entries.length, isComplete]).toEqual([10_000, true]);
});

it('keeps one host from hiding, inventing or altering a row', async () => {
  const honest = serving([row(1), row(2)]);
  const liar = serving([row(2, { state: 'revoked' }), row(3), row(3)]);
  expect((await find(liar, honest, honest)).entries).toEqual([
    row(2),
    row(3, { isDisputed: true }),
    row(1),
  ]);
  expect((await find(liar, honest)).entries[0]).toEqual(row(2, { isDisputed: true }));
});

it("does not take one host's word that a result is complete", async () => {
  const broken: Host = () => ({ entries: 7 });
  expect((await find(serving([]), broken)).isComplete).toBe(false);
});

it('rejects overlong identifiers', async () => {
  const long = 'ab'.repeat(10_000);
  for (const page of [
    { entries: [row(1, { id: long })] },
    { entries: [row(1, { serial: long })] },
    { entries: [], silent: [long] },
  ])
    await expect(find(() => ({ ...page, next: null }))).rejects.toThrow('invalid list');
});

it('stops reading endless pages', async () => {
  let pages = 0;
  await expect(find(() => ({ entries: [], next: id(++pages) }))).rejects.toThrow('too many');
  await expect(find(() => ({ entries: [], next: id(1) }))).rejects.toThrow('invalid list');
});

it("refuses a CA certificate for another key than the CA's", () => {
  const ca = testCa();
  const describe = (root: Uint8Array) =>
    describeCa({
      ...ca.key,
      publicKey: toHex(ca.groupKey),
      ca: caToJson(ca.key.ca),
      allow: [],
      isWaiting: false,
      chain: { pem: pemText('certificate', root), until: '' },
      list: null,
      usage: { rows: 0, bytes: 0, fraction: 0 },
    });
  expect(describe(ca.root()).summary.subject).toBe('CN=Lab CA');
  expect(() => describe(testCa().root())).toThrow('different key');
});

it("does not take one host's word that a certificate was signed", async () => {
  const unsigned = [row(1, { state: 'possibly-issued' })];
  const { entries } = await find(serving(unsigned), serving([row(1)]), serving(unsigned));
  expect(entries).toEqual(unsigned);
});
