/**
 * Stores each key in one row of the namespace `keys`: its state, `h/<key id>`.
 *
 * | old row      | content                                                                    |
 * | ------------ | -------------------------------------------------------------------------- |
 * | `c/<key id>` | the key's certificate. Release 0.1 stored nothing else, later ones a copy. |
 * | `d/<key id>` | the same, since release 0.2, for a certificate of version 3                |
 * | `r/<key id>` | set while the rules from a snapshot need a review                          |
 *
 * A certificate becomes the key's state only if there is no readable state. Otherwise it is
 * validated as if it came from a peer, because after a downgrade an earlier release may have updated
 * it with weaker checks. Shares are not read or written.
 * @module
 */
import { z } from 'zod';
import type { ClusterId } from '../../base/brands.ts';
import { equalBytes, sha256 } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { readStoredEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue } from '../../base/ports.ts';
import { isPortable } from '../../mpc/certificate/certificate.ts';
import { openChain } from '../../mpc/certificate/chain.ts';
import { decodeParts } from '../../mpc/certificate/encoding.ts';
import { advance, MAX_EPOCH, openEvidence, reopenHistory } from '../../mpc/certificate/history.ts';
import { compactLinks, epochOf, rejectCertificate } from '../../mpc/certificate/link.ts';
import { keyConfigSchema, sameHolders } from '../../mpc/key-config.ts';
import { createEntry } from '../../mpc/keys/key-entry.ts';
import { openRetirement } from '../../mpc/legacy/retirement.ts';
import { readRow } from './rows.ts';

const bytes: z.ZodType<Uint8Array> = field.bytesUpTo(2 * LIMITS.recordBytes);
const copySchema = z.strictObject({
  v: z.literal(1),
  certificate: bytes,
  createdAtMs: field.uint.nullable(),
  sinceMs: field.uint,
  retirement: bytes.nullable(),
});
const stateSchema = copySchema.extend({
  terms: keyConfigSchema,
  knownSinceMs: field.uint,
  reshareEpoch: field.uint.nullable(),
  isShadowed: z.boolean(),
  isRestored: z.boolean(),
  isPortable: z.boolean(),
  needsReview: z.literal(true).exactOptional(),
});
const checksumSchema = z.strictObject({ body: bytes, sha256: bytes });

type Copy = z.infer<typeof copySchema>;
type State = z.infer<typeof stateSchema>;

export async function foldKeyRows(root: KeyValue): Promise<void> {
  const keys = root.sub('keys');
  // If both rows exist, `c/` is newer, because only release 0.1 writes it without deleting `d/`.
  for (const prefix of ['d/', 'c/']) {
    for await (const [row, value] of keys.entries(prefix)) {
      const keyId = row.slice(prefix.length);
      const stored = await keys.get(`h/${keyId}`);
      const known = readState(stored);
      const copy = readRow(copySchema, value);
      const state = copy && unlessInvalid(() => merge(keyId, copy, known, stored !== undefined));
      if (state === undefined) {
        // An unreadable state makes the keyring report the key, and fetch it from other hosts.
        if (stored === undefined) await keys.put(`h/${keyId}`, new Uint8Array(1));
        continue;
      }
      await keys.del(row);
      if (state === known) continue;
      await keys.put(`h/${keyId}`, encodeState(state));
      // The keyring then checks that the certificate belongs to this host's cluster.
      await root.sub('node').del('keys-verified');
    }
  }
  for await (const [row] of keys.entries('r/')) {
    const stateRow = `h/${row.slice('r/'.length)}`;
    const state = readState(await keys.get(stateRow));
    if (state === undefined) continue;
    await keys.put(stateRow, encodeState({ ...state, needsReview: true }));
    await keys.del(row);
  }
}

/**
 * @param hadState whether the key has a state row, even an unreadable one.
 * @throws BAD_MESSAGE or TOO_LARGE if the copy is invalid.
 */
function merge(keyId: string, copy: Copy, known: State | undefined, hadState: boolean): State {
  const { certificate, createdAtMs, sinceMs } = copy;
  const retirement = known?.retirement ?? copy.retirement;
  if (known && equalBytes(known.certificate, certificate) && retirement === known.retirement)
    return known;
  const deps = { clusterId: claimedCluster(certificate) };
  const evidence = openEvidence(certificate, deps);
  const before = known && reopenHistory(known.certificate, known.terms, deps);
  if (before === undefined && evidence.links.some((link) => epochOf(link) > MAX_EPOCH))
    rejectCertificate('the epoch is out of range');
  const history = before
    ? advance(before, evidence, deps)
    : { ...openChain(evidence, deps), links: compactLinks(evidence.links) };
  const metadata = {
    knownSinceMs: createdAtMs ?? sinceMs,
    isShadowed: false,
    // A state rebuilt from a copy may be outdated, so other holders must confirm it.
    isRestored: hadState,
    ...(known ?? copy),
    sinceMs: known && history === before ? known.sinceMs : sinceMs,
    reshareEpoch: known && sameHolders(known.terms, history.config) ? known.reshareEpoch : null,
    isPortable: isPortable(history, deps),
  };
  const entry = createEntry(history, { ...metadata, retirement: undefined });
  if (entry.key.keyId !== keyId) rejectCertificate('it belongs to a different key');
  if (retirement && !entry.retirement) openRetirement(retirement, entry, deps.clusterId);
  return { ...metadata, certificate: entry.certificate, terms: history.config, retirement };
}

const linkSchema = z.object({ proposal: bytes });
const proposalSchema = z.object({ clusterId: field.hash<ClusterId>() });

/** Reads the cluster id in a certificate's first proposal, because a store may have no roster. */
function claimedCluster(certificate: Uint8Array): ClusterId {
  const [link = certificate] = decodeParts(certificate).links;
  const { proposal } = decode('link', linkSchema, link, link.length);
  const { payload } = readStoredEnvelope('', proposal);
  return decode('proposal', proposalSchema, payload, payload.length).clusterId;
}

function unlessInvalid(read: () => State): State | undefined {
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof BzzzError && ['BAD_MESSAGE', 'TOO_LARGE'].includes(thrown.code))
      return undefined;
    throw thrown;
  }
}

function readState(value: Uint8Array | undefined): State | undefined {
  const row = readRow(checksumSchema, value);
  return row && equalBytes(sha256(row.body), row.sha256)
    ? readRow(stateSchema, row.body)
    : undefined;
}

function encodeState(state: State): Uint8Array {
  const body = encode(state);
  return encode({ body, sha256: sha256(body) });
}
