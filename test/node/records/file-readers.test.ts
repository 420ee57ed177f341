/** The index of encrypted files that lose their readers, on a real version store. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { FileReaders, type FileReadersDeps } from '../../../src/node/records/file-readers.ts';
import { systemClock } from '../../../src/system/system.ts';
import { ENCRYPTED_TYPE } from '../../../src/ucxl/encrypted/type.ts';
import { signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { quietLogger } from '../../support/world.ts';
import { encryptedFor, member } from '../../ucxl/encrypted/support.ts';
import { CLUSTER, TestLan } from '../../ucxl/versions/support.ts';

const [attic, cellar, office] = (await Promise.all([1, 2, 3].map(member))).map(
  ({ self }) => self,
) as [PeerId, PeerId, PeerId];
const at = (name: string): string => `ucxl://shared:notes@lab:handbook/${name}`;

async function setUp() {
  const { store, signer } = await new TestLan().add('a');
  const contents = new Map<string, Uint8Array>();
  const latest = new Map<string, Version>();
  const members = new Set([attic, cellar, office]);
  let onRosterChange = (): void => {};
  const record = vi.fn(async (pin: string) => contents.get(pin));
  const index = new FileReaders({
    store,
    record,
    blocks: { describe: () => ({}) } as unknown as FileReadersDeps['blocks'],
    isMember: (host) => members.has(host),
    hasLostMembers: () => members.size < 3,
    onRosterChange(listener) {
      onRosterChange = listener;
      return () => {};
    },
    clock: systemClock,
    log: quietLogger,
  });
  index.start();
  onTestFinished(() => index.stop());

  /** Writes plain text without readers, and a deletion for null. */
  async function put(name: string, readers: readonly PeerId[] | null): Promise<string> {
    const plain = Buffer.from(name);
    const bytes = readers?.length ? await encryptedFor(readers, plain, at(name)) : plain;
    const parent = latest.get(name);
    const version = signVersion(signer, CLUSTER, {
      at: at(name),
      seq: (parent?.seq ?? 0) + 1,
      parents: parent ? [parent.id] : [],
      timeMs: 0,
      pin: readers === null ? null : contentPin(bytes),
      size: readers === null ? 0 : bytes.length,
      type: readers?.length ? ENCRYPTED_TYPE : 'text/plain',
    });
    contents.set(contentPin(bytes), bytes);
    latest.set(name, version);
    expect(await store.add([version])).toMatchObject([{ state: 'added' }]);
    return contentPin(bytes);
  }
  const remove = (host: PeerId): void => {
    members.delete(host);
    onRosterChange();
  };
  const names = async (...without: PeerId[]) =>
    (await index.list(without)).files.map(({ address }) => address.split('/').at(-1)).sort();
  return { index, put, remove, names, record, contents };
}

it('lists the files whose latest version only the departing hosts can read', async () => {
  const { put, names, record } = await setUp();
  await put('alone', [office]);
  await put('shared', [office, cellar]);
  await put('plain', []);
  await put('moved', [office]);
  await put('moved', [attic]);
  expect(record).not.toHaveBeenCalled();
  expect(await names(office)).toEqual(['alone']);
  expect(await names(office, cellar)).toEqual(['alone', 'shared']);
  expect(await names()).toEqual([]);
  expect(record).toHaveBeenCalledTimes(3);
});

it('counts the files without a reader as hosts leave and files change', async () => {
  const { index, put, remove, names } = await setUp();
  for (const name of ['rewritten', 'opened', 'deleted']) await put(name, [office]);
  await put('shared', [office, cellar]);
  remove(office);
  await expect.poll(() => index.unreadable, { timeout: 10_000 }).toBe(3);
  expect(await names(cellar)).toEqual(['shared']);
  await put('rewritten', [attic]);
  await put('opened', []);
  await put('deleted', null);
  await expect.poll(() => index.unreadable, { timeout: 10_000 }).toBe(0);
});

it('says that the list is incomplete until it has read every content', async () => {
  const { index, put, contents } = await setUp();
  const pin = await put('late', [office]);
  const bytes = contents.get(pin) as Uint8Array;
  contents.delete(pin);
  expect(await index.list([office])).toMatchObject({ count: 0, complete: false });
  contents.set(pin, bytes);
  expect(await index.list([office])).toMatchObject({ count: 1, complete: true });
});
