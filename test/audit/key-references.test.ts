/**
 * Tests that `bzzz audit --key` finds a key's rows, however the request and the filter refer to it.
 */
import { beforeAll, describe, expect, it } from 'vitest';
import { withKeyIdentity } from '../../src/audit/key-references.ts';
import type { AuditReader } from '../../src/audit/reader.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { testSigner } from '../support/world.ts';
import { AuditHost, directoryOf, settle } from './world.ts';

// The name `ada` is also valid hex, and `beef` is both a name and a prefix of an id.
const ADA = { name: 'ada', keyId: `beef01${'a'.repeat(52)}123456` };
const BEEF = { name: 'beef', keyId: `c0ffee${'b'.repeat(58)}` };
const NEAR = { name: 'ada-2', keyId: `beef02${'c'.repeat(58)}` };
const GONE = { name: 'gone', keyId: 'd'.repeat(64) };
const SESSION = '5e55'.repeat(16);
const keys = directoryOf([ADA, BEEF, NEAR], { [SESSION]: ADA });

const row = (action: string, more: Partial<AuditEvent>): AuditEvent => ({
  actor: 'owner',
  action,
  outcome: 'ok',
  ...more,
});

/** Rows in the forms that earlier releases wrote. */
const OF_ADA: readonly AuditEvent[] = [
  row('key.created', { key: 'ada', details: { keyId: ADA.keyId } }),
  row('key.sign', { key: 'ada' }),
  row('key.sign', { key: ADA.keyId, outcome: 'refused' }),
  row('key.stop', { key: ADA.keyId.slice(0, 12), outcome: 'failed' }),
  row('key.stop', { key: 'beef01aa..123456', outcome: 'failed' }),
  row('key.change', { details: { keyId: ADA.keyId } }),
  row('session.approve', { details: { id: SESSION.slice(0, 16) } }),
  row('party.reported', { details: { sessionId: SESSION } }),
];
const OTHERS: readonly AuditEvent[] = [
  row('key.sign', { key: 'beef' }),
  row('key.sign', { key: BEEF.keyId }),
  row('key.sign', { key: 'ada-2' }),
  row('key.sign', { key: GONE.keyId }),
  row('key.sign', { key: 'gone' }),
  row('key.forgotten', { key: 'gone', details: { keyId: GONE.keyId } }),
  row('key.sign', { key: 'typo', outcome: 'failed' }),
  row('session.deny', { details: { id: 'ffff' } }),
  row('token.revoke', { details: { id: SESSION.slice(0, 16) } }),
];

async function readerOf(events: readonly AuditEvent[]): Promise<AuditReader> {
  const host = new AuditHost(await testSigner('auditor'));
  const log = await host.open();
  for (const event of events) log.append(event);
  await settle(host);
  return host.reader(log, keys);
}

describe.each([
  ['written by an earlier release', (event: AuditEvent) => event],
  ['written by this release', (event: AuditEvent) => withKeyIdentity(event, keys)],
])('rows %s', (_, written) => {
  let reader: AuditReader;
  beforeAll(async () => {
    reader = await readerOf([...OTHERS, ...OF_ADA].map(written));
  });
  const actions = async (key: string, more = {}) =>
    (await reader.page({ key, ...more })).rows.map(({ action }) => action);

  it.each(['ada', ADA.keyId, ADA.keyId.toUpperCase(), 'beef01', 'beef01aa..123456'])(
    'are all found by %s',
    async (key) => {
      const all = OF_ADA.map(({ action }) => action);
      expect(await actions(key)).toEqual(all);
      expect(await actions(key, { after: 0 })).toEqual(all);
      expect(await actions(key, { outcome: 'refused' })).toEqual(['key.sign']);
    },
  );

  it('are matched by name in preference to an id prefix', async () => {
    expect(await actions('beef')).toEqual(['key.sign', 'key.sign']);
  });

  it.each(['gone', GONE.keyId, 'dddddd'])('of a forgotten key are found by %s', async (key) => {
    expect(await actions(key)).toEqual(['key.sign', 'key.sign', 'key.forgotten']);
  });

  it('of an unknown key are found by the literal reference', async () => {
    expect(await actions('typo')).toEqual(['key.sign']);
    expect(await actions('abcd')).toEqual([]);
  });

  it('cannot be selected by an ambiguous id prefix', async () => {
    await expect(actions('beef0')).rejects.toMatchObject({ code: 'CONFLICT' });
  });
});

it('a new row has the name and the id of its key', () => {
  for (const event of OF_ADA) {
    expect(withKeyIdentity(event, keys)).toMatchObject({
      key: 'ada',
      details: { keyId: ADA.keyId },
    });
  }
});

it('a name selects both keys that had it, but an id selects only one', async () => {
  const earlier = 'e'.repeat(64);
  const reader = await readerOf([
    row('key.forgotten', { key: 'ada', details: { keyId: earlier } }),
    withKeyIdentity(row('key.sign', { key: 'ada' }), keys),
  ]);
  const found = async (key: string) =>
    (await reader.page({ key })).rows.map(({ action }) => action);
  expect(await found('ada')).toEqual(['key.forgotten', 'key.sign']);
  expect(await found(earlier)).toEqual(['key.forgotten']);
  expect(await found(ADA.keyId)).toEqual(['key.sign']);
});
