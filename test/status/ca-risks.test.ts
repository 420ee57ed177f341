/** The warnings and notifications about managed CAs. */
import { expect, it } from 'vitest';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import { type CaFacts, caProblems, overdueCertificates } from '../../src/ca/health.ts';
import { DAY_MS, type Entry } from '../../src/ca/types.ts';
import { OutageTracker } from '../../src/status/notify/notifier.ts';
import type { RiskFacts } from '../../src/status/risk-facts.ts';
import { risksOf } from '../../src/status/risks.ts';
import { QUIET_FACTS } from '../support/key-facts.ts';

const NOW = Date.UTC(2027, 0, 1);
const day = (days: number): number => NOW + days * DAY_MS;
const listOf = (from: number, length = 0) => ({
  number: 1n,
  from: day(from),
  until: day(from + 7),
  entries: new Map(Array.from({ length }, (_, i) => [`${i}`, 0])),
});
const key = {
  keyId: 'c' as KeyId,
  name: 'tls',
  isRetired: false,
  isAdopted: false,
  ca: { kind: 'x509', subject: new Uint8Array() },
} as const;
const HEALTHY: CaFacts = {
  key,
  chainUntil: day(91),
  hasInvalidConstraints: false,
  list: listOf(-2),
  revocationQuotaFraction: 0,
  inventoryFraction: 0.79,
  overdue: [],
  pacedAt: day(-1),
  isWaitingHolder: false,
  renewalError: undefined,
  listenerProblem: undefined,
};
const late: Entry = {
  id: 'a',
  serial: 'aa',
  subject: '',
  names: ['db.lab', 'sql.lab'],
  role: 'server',
  from: day(-26),
  until: day(4),
  isSigned: true,
  source: 'manual',
  via: 'attic' as PeerId,
  by: '',
};
const renewed = { ...late, serial: 'bb', from: NOW, until: day(30) };
const ordered: Entry = { ...late, source: 'acme', by: 'account' };
const reordered = { ...ordered, serial: 'bb', from: NOW, until: day(30) };

const factsOf = (changes: Partial<CaFacts>): RiskFacts => ({
  ...QUIET_FACTS,
  hosts: [],
  keys: [],
  caProblems: caProblems({ ...HEALTHY, ...changes }, NOW),
});

it.each<[string, Partial<CaFacts>]>([
  ['healthy', {}],
  ['new', { list: undefined }],
  ['retired', { key: { ...key, isRetired: true }, list: listOf(-9) }],
  ['for SSH', { key: { ...key, ca: { kind: 'ssh' } }, chainUntil: undefined }],
])('reports nothing about a CA that is %s', (_, changes) => {
  expect(risksOf(factsOf(changes))).toEqual([]);
});

it.each<[string, string, Partial<CaFacts>]>([
  ['certificate', 'has no certificate', { chainUntil: undefined }],
  ['certificate', 'expires at 2027-04-01', { chainUntil: day(90) }],
  ['constraints', 'Firefox and rustls', { hasInvalidConstraints: true }],
  ['certificate', 'expired at', { chainUntil: NOW }],
  ['restored', 'signs no revocation list', { isWaitingHolder: true }],
  ['list', '(too\\nfew)', { list: listOf(-2.5), renewalError: 'too\nfew' }],
  ['list', 'has no revocation list', { list: undefined, renewalError: 'offline' }],
  ['full', 'inventory', { inventoryFraction: 0.8 }],
  ['full', 'revocation list', { list: listOf(0, 16_000) }],
  ['full', 'revocation quota', { revocationQuotaFraction: 0.8 }],
  ['full', '50%', { key: { ...key, isAdopted: true }, list: listOf(0, 10_000) }],
  ['full', 'renews too often', { pacedAt: NOW }],
  ['listener', 'is off', { listenerProblem: 'it is off' }],
  ['overdue', '1 certificate overdue', { overdue: [late] }],
])('warns and notifies of ca-%s: %s', (kind, text, changes) => {
  const facts = factsOf(changes);
  expect(risksOf(facts)).toMatchObject([{ id: `ca-${kind}`, text: expect.stringContaining(text) }]);
  const sent = (isSender: boolean) => {
    const tracker = new OutageTracker();
    return [0, 1, 2].flatMap((n) => tracker.observe(facts, day(n), 1_000, () => isSender));
  };
  expect(sent(true)).toMatchObject([{ event: `ca.${kind}` }]);
  expect(sent(false)).toHaveLength(Number(['restored', 'listener'].includes(kind)));
});

it('notifies again when another certificate becomes overdue, unless that is ignored', () => {
  const tracker = new OutageTracker();
  const [one, two] = [factsOf({ overdue: [late] }), factsOf({ overdue: [late, renewed] })];
  const sent = [one, one, two, two].flatMap((facts, n) =>
    tracker.observe(facts, day(n), 0, () => true),
  );
  expect(sent).toHaveLength(2);
  expect(risksOf({ ...two, ignored: ['ca-overdue'] })).toEqual([]);
});

it.each<[string, number, Entry[]]>([
  ['in the last sixth of its lifetime', 1, [late]],
  ['expired', 1, [{ ...late, until: day(-1) }]],
  ['only due', 0, [{ ...late, until: day(6) }]],
  ['short-lived', 0, [{ ...late, from: day(-1), until: NOW }]],
  ['from ACME', 1, [ordered]],
  ['from ACME, for a day', 1, [{ ...ordered, from: day(-1), until: NOW }]],
  ['from ACME, and replaced', 0, [ordered, { ...reordered, by: 'another account' }]],
  ['from ACME, and replaced manually', 0, [ordered, renewed]],
  ['from ACME, and replaced by a shorter one', 0, [ordered, { ...reordered, until: day(1) }]],
  ['from ACME, and replaced without a name', 0, [ordered, { ...reordered, names: ['db.lab'] }]],
  ['from ACME, and shares one name', 1, [ordered, { ...reordered, names: ['db.lab'], by: 'x' }]],
  ['from ACME, and replaced by a revoked one', 0, [ordered, { ...reordered, serial: 'dead' }]],
  [
    'from ACME, and outlived by an older one',
    1,
    [ordered, { ...renewed, from: day(-99), until: day(99) }],
  ],
  ['replaced by a shorter one from ACME', 0, [late, { ...reordered, until: day(1) }]],
  ['of the listener', 0, [{ ...late, source: 'listener' }]],
  ['revoked', 0, [{ ...late, serial: 'dead' }]],
  ['replaced', 0, [late, renewed]],
  ['replaced for one name', 1, [late, { ...renewed, names: ['db.lab'] }]],
  ['replaced for another purpose', 1, [late, { ...renewed, role: 'client' }]],
  ['replaced by a revoked one', 1, [late, { ...renewed, serial: 'dead' }]],
  ['possibly replaced', 1, [late, { ...renewed, isSigned: false }]],
])('counts a certificate that is %s as %i overdue', (_, count, entries) => {
  expect(overdueCertificates(entries, new Map([['dead', 0]]), NOW)).toHaveLength(count);
});
