/**
 * The managed CAs in snapshots. Their entries are streamed, like stored files. The saving host may
 * have been compromised, so a restore verifies them like a peer's messages.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import { counted } from '../../base/counted.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { KeyValue } from '../../base/ports.ts';
import { messageCodec } from '../../base/rpc.ts';
import { PAGE } from '../../ca/service/messages.ts';
import { CaState, type CaStateDeps } from '../../ca/state/ca-state.ts';
import {
  attributionFields,
  certificateField,
  certificateRow,
  chainField,
  ROWS,
} from '../../ca/state/rows.ts';
import { CA_LIMITS, type ManagedKey } from '../../ca/types.ts';
import type { Entry } from './format.ts';

const listField: z.ZodType<Uint8Array> = field.bytesUpTo(CA_LIMITS.listBytes);
const rowSchema = wireObject({
  ...attributionFields,
  isSigned: z.boolean(),
  bytes: certificateField,
});
const partSchema = wireObject({
  keyId: field.hash<KeyId>(),
  chain: chainField.optional(),
  list: listField.optional(),
  rows: z.array(rowSchema).max(PAGE.items).optional(),
});
export const caPart = messageCodec('CA entry', partSchema, 2 * CA_LIMITS.listBytes);

/** @param kv the table of the CAs. */
export async function* caEntries(
  kv: KeyValue,
  { key: { keyId }, chain, lists, inventory }: CaState,
): AsyncGenerator<Entry> {
  let count = 0;
  const entryOf = (part: Omit<z.infer<typeof partSchema>, 'keyId'>): Entry => ({
    name: `ca/${keyId}/${count++}.cbor`,
    bytes: caPart.encode({ keyId, ...part }),
  });
  if (chain !== undefined) yield entryOf({ chain: chain.certificates });
  for (const { encoded } of lists.state.lists) yield entryOf({ list: encoded });
  const prefix = ROWS.certificate(keyId, '');
  const rows: z.infer<typeof rowSchema>[] = [];
  let size = 0;
  for await (const [row, value] of kv.entries(prefix)) {
    // The index lacks the rows that were corrupt at startup.
    if (inventory.byId(row.slice(prefix.length)) === undefined) continue;
    const { entry, bytes } = certificateRow.decode(value);
    const { source, via, by, isSigned } = entry;
    rows.push({ source, via, by, isSigned, bytes });
    size += bytes.length;
    if (rows.length < PAGE.items && size <= PAGE.bytes) continue;
    yield entryOf({ rows: rows.splice(0) });
    size = 0;
  }
  if (rows.length > 0) yield entryOf({ rows });
}

/** Skips what does not verify, because an expired CA certificate must not block a whole restore. */
export class CaImporter {
  readonly #keys: readonly ManagedKey[];
  readonly #deps: CaStateDeps;
  readonly #states = new Map<KeyId, CaState>();
  readonly #skipped = new Map<string, { readonly count: number; readonly why: string }>();

  constructor(keys: readonly ManagedKey[], deps: CaStateDeps) {
    this.#keys = keys;
    this.#deps = deps;
  }

  get warnings(): readonly string[] {
    return Array.from(
      this.#skipped,
      ([what, { count, why }]) => `skipped ${counted(count, 'item')} of ${what}: ${why}`,
    );
  }

  /** @throws BAD_MESSAGE if the entry is malformed; DISK_FAILED. */
  async add(entry: Entry): Promise<void> {
    const { keyId, chain, list, rows = [] } = caPart.decode(entry.bytes);
    const key = this.#keys.find((one) => one.keyId === keyId);
    if (key === undefined) return this.#skip('the CA state', `key ${keyId} is not a managed CA`);
    const state = this.#states.get(keyId) ?? (await CaState.open(key, this.#deps));
    this.#states.set(keyId, state);
    const skip = (what: string) => (thrown: unknown) => {
      const { code, message } = toBzzzError(thrown);
      if (!['BAD_REQUEST', 'BAD_MESSAGE', 'TOO_LARGE', 'REFUSED_BY_POLICY'].includes(code))
        throw thrown;
      this.#skip(`the ${what} of CA ${key.name}`, message);
    };
    if (chain) await state.addChain(chain).catch(skip('certificate chain'));
    if (list) await state.lists.add(list).catch(skip('revocation lists'));
    for (const { isSigned, bytes, ...attribution } of rows) {
      const stored = isSigned
        ? state.inventory.add([{ ...attribution, certificate: bytes }])
        : state.inventory.reserve(bytes, attribution);
      await stored.catch(skip('inventory'));
    }
  }

  #skip(what: string, why: string): void {
    this.#skipped.set(what, { count: (this.#skipped.get(what)?.count ?? 0) + 1, why });
  }
}
