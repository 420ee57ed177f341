/** The identity, TLS key, recovery list and tokens survive a host seal and a backup. */

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decode } from '@ipld/dag-cbor';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { encodeSignedList } from '../../src/access/list.ts';
import { loadTlsIdentity } from '../../src/auth/listener/tls-identity.ts';
import type { Permission } from '../../src/auth/scope.ts';
import { SUSPENDED_TOKENS, TokenStore } from '../../src/auth/token-store.ts';
import {
  decodeHostState,
  type HostState,
  HostStateReader,
  restoreHostState,
  restoreWarnings,
} from '../../src/backup/host-state.ts';
import { backupWarnings, hostStateOfBackup } from '../../src/backup/legacy/restore.ts';
import { encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { bearerOf } from '../../src/base/token-text.ts';
import { RECOVERY_TABLE } from '../../src/mpc/protection/protection.ts';
import { prepareDataDir } from '../../src/storage/datadir.ts';
import { readHostKey } from '../../src/storage/host-keys.ts';
import { loadPeerId } from '../../src/storage/identity.ts';
import { isListMarked, MARKED_LISTS } from '../../src/storage/list-markers.ts';
import { DATA_FORMAT } from '../../src/storage/migrations/table.ts';
import { keySource } from '../../src/storage/shares.ts';
import { systemRandom as random } from '../../src/system/system.ts';
import { admin, CLUSTER, firstList } from '../access/support.ts';
import { clientItems } from '../support/backups.ts';
import { quietLogger as log, memoryKeyValue, testClock } from '../support/world.ts';
import { head, identity, items, keyId, stream } from './contents.ts';
import { openLists } from './lists.ts';

const config = { httpListen: ':8750', httpNames: [], httpCertificate: undefined };
const READ: readonly Permission[] = [{ scope: 'read' }];
const DECRYPT: Permission = { scope: 'decrypt', key: keyId, name: 'vault-unseal' };

let home: string;
let host: Awaited<ReturnType<typeof openHost>>;
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-host-state-'));
  host = await openHost();
});
afterEach(() => rm(home, { recursive: true }));

const openTokens = (store: KeyValue, suspendedKv = store.sub(SUSPENDED_TOKENS)) =>
  TokenStore.open({
    kv: store.sub('tokens'),
    suspendedKv,
    rotatedKv: store.sub('rotated-tokens'),
    clock: testClock(Date.now()),
    random,
    log,
  });

async function openHost(restored?: HostState) {
  const paths = await prepareDataDir(await mkdtemp(join(home, 'data-')));
  const [store, source] = [memoryKeyValue(), keySource(paths, undefined, random)];
  await mkdir(paths.db);
  if (restored) await restoreHostState(paths, store, restored, { source, random });
  const { pin } = await loadTlsIdentity({ dataDir: paths.dir });
  const tokens = await openTokens(store);
  const files = { paths, key: identity, source };
  const accessLists = await openLists(store);
  const reader = new HostStateReader({
    store,
    files,
    tokens,
    accessLists,
    rosterAnchor: () => undefined,
    config,
    log,
  });
  const create = async (name: string, may = READ) =>
    bearerOf(await tokens.create({ name, may, ttlMs: 86_400_000 }));
  return { paths, store, pin, tokens, accessLists, reader, create };
}

const sealed = async () => decodeHostState(await host.reader.encoded());
async function backedUp(): Promise<HostState> {
  const tlsKey = (await readHostKey(host.paths, 'httpKey')) ?? null;
  const settings = { BZZZ_HTTP_LISTEN: config.httpListen };
  const rows = await clientItems(
    host.store,
    { ...head(), clusterId: CLUSTER },
    { tlsKey, settings },
  );
  return hostStateOfBackup({ head: head(), items: () => stream(rows) });
}

it.each([
  ['a host seal', sealed],
  ['a backup', backedUp],
])('%s restores the keys, and suspends the tokens', async (_, save) => {
  const [ci, vault] = [await host.create('ci'), await host.create('vault', [DECRYPT])];
  const state = await save();
  expect(restoreWarnings(state, { ...config, httpListen: 'off' })).toEqual([
    expect.stringContaining('2 API tokens are suspended'),
    expect.stringContaining('BZZZ_HTTP_LISTEN=:8750'),
  ]);
  const { paths, pin, tokens, store, reader } = await openHost(state);
  expect([await loadPeerId(paths), pin]).toEqual([head().self, host.pin]);
  expect(await reader.encoded()).toEqual(await host.reader.encoded());
  expect(() => tokens.check(vault)).toThrow('vault is suspended');
  expect(tokens.check(`${vault.split('.')[0]}.${ci.split('.')[1]}`)).toBeUndefined();
  await tokens.resume('vault');
  await tokens.stop();
  const restarted = await openTokens(store);
  expect(restarted.check(vault)?.may).toEqual([DECRYPT]);
  expect(() => restarted.check(ci)).toThrow('ci is suspended');
});

it('deletes a suspended token that is revoked, even during its resumption, or replaced', async () => {
  const bearers = [await host.create('a'), await host.create('b'), await host.create('c')];
  const { tokens, store, create } = await openHost(await sealed());
  await Promise.all([tokens.revoke('a'), tokens.resume('b'), tokens.revoke('b'), create('c')]);
  for (const one of [tokens, await openTokens(store)]) {
    expect(bearers.flatMap((bearer) => one.check(bearer) ?? [])).toEqual([]);
    expect(one.list()).toMatchObject([{ name: 'c', isSuspended: false }]);
  }
});

it('can use and revoke a token after an interrupted resumption', async () => {
  const bearer = await host.create('ci');
  const { store } = await openHost(await sealed());
  const failing = { ...store.sub(SUSPENDED_TOKENS), del: () => Promise.reject(new Error('disk')) };
  await expect((await openTokens(store, failing)).resume('ci')).rejects.toThrow('disk');
  const tokens = await openTokens(store);
  expect(tokens.check(bearer)?.token).toBe('ci');
  await tokens.revoke('ci');
  expect((await openTokens(store)).list()).toEqual([]);
});

it('changes when a token is created or revoked, but not when it is used', async () => {
  let changes = 0;
  host.tokens.onChange(() => changes++);
  const bearer = await host.create('ci');
  const before = await host.reader.encoded();
  expect(host.tokens.check(bearer)).toBeDefined();
  expect([await host.reader.encoded(), changes]).toEqual([before, 1]);
  await host.tokens.revoke('ci');
  expect([(await sealed()).tokens, changes]).toEqual([[], 2]);
});

it('fits a full table of tokens with three key scopes', async () => {
  for (let n = 0; n < LIMITS.tokens; n++)
    await host.create(`${n}`.padEnd(64, 'x'), Array(3).fill(DECRYPT));
  expect((await sealed()).tokens).toHaveLength(LIMITS.tokens);
});

it('leaves the largest tokens out of a full host seal', async () => {
  const may = Array(32).fill({ scope: 'write', address: 'x'.repeat(LIMITS.addressBytes) });
  for (let n = 1; n < LIMITS.tokens; n++) await host.create(`large-${n}`, may);
  const [id] = (await host.create('small')).split('.');
  const state = await sealed();
  expect(state.tokens.map(([key]) => key)).toContain(id);
  expect(host.reader.omittedTokens).toBe(LIMITS.tokens - state.tokens.length);
  expect(restoreWarnings(state, config).join()).toContain('did not fit');
});

it('restores the recovery list', async () => {
  const list = encode([{ peerId: head().self, recipient: 'age1', passKey: 'bzzzpass1' }]);
  await host.store.sub(RECOVERY_TABLE).put('list', list);
  const { store } = await openHost(await sealed());
  expect(await store.sub(RECOVERY_TABLE).get('list')).toEqual(list);
});

it('marks the lists that it restores, so that a salvage before the first start notices their loss', async () => {
  const markersAfter = async (state: HostState) => {
    const { db } = (await openHost(state)).paths;
    return Promise.all(MARKED_LISTS.map((list) => isListMarked(db, list)));
  };
  expect(await markersAfter(await sealed())).toEqual([false, false]);
  const list = encode([{ peerId: head().self, recipient: 'age1', passKey: 'bzzzpass1' }]);
  await host.store.sub(RECOVERY_TABLE).put('list', list);
  expect(await markersAfter(await sealed())).toEqual([true, false]);
  expect(await markersAfter({ ...(await sealed()), hasListRows: true })).toEqual([true, true]);
});

it('rejects a host seal with a malformed identity or token', async () => {
  const state = { v: 1, ...(await sealed()) };
  const junk = Uint8Array.of(1);
  await expect(decodeHostState(encode({ ...state, identity: junk }))).rejects.toThrow('Ed25519');
  await expect(decodeHostState(encode({ ...state, tokens: [['a', junk]] }))).rejects.toThrow(
    'token',
  );
});

it('migrates the rows of a host seal without a data format, and refuses a newer format', async () => {
  await host.create('vault', [DECRYPT]);
  const { dataFormat, ...state } = decode<HostState & { dataFormat: number }>(
    await host.reader.encoded(),
  );
  expect(dataFormat).toBe(DATA_FORMAT);
  const may = [{ ...DECRYPT, key: '0'.repeat(64), name: '*' }];
  const tokens = state.tokens.map(([id, row]) => [id, encode({ ...decode<object>(row), may })]);
  const old = await decodeHostState(encode({ ...state, tokens }));
  expect(decode(old.tokens[0]![1])).toMatchObject({ may: [{ scope: 'decrypt', key: null }] });
  await expect(decodeHostState(encode({ ...state, dataFormat: 99 }))).rejects.toThrow('format 99');
});

it('says what an old backup lacks', async () => {
  const warnings = await backupWarnings({ head: head(), items: () => stream(items()) }, config);
  expect(warnings.join()).toMatch(/tokens are lost.*TLS key/);
});

it('saves the access list', async () => {
  const list = firstList([admin('lead')]);
  await host.accessLists.install(list);
  expect((await sealed()).accessList).toEqual(encodeSignedList(list));
  for (const state of [await sealed(), await backedUp()]) {
    expect(restoreWarnings(state, config)).toEqual([
      expect.stringContaining('users cannot log in'),
    ]);
  }
});
