/**
 * Retirement statements. In release 0.1, a single requester (a host that may request signatures)
 * retired a key with one signed message. Since then, a retirement is a change in the key's
 * certificate, to which the holders' operators consent, and no host signs a statement.
 *
 * A host that stored a statement keeps the key retired, and sends the statement with the key's
 * certificate. A received statement does not retire the key. It only proposes the retirement to the
 * operators. Statements stay signed, because peers and the readers of snapshots verify them.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { decode, field } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError } from '../../base/errors.ts';
import type { RosterView } from '../../roster/types.ts';
import type { KeyInfo } from '../types.ts';

/** Maximum size of a signed retirement statement. */
export const MAX_RETIREMENT_BYTES = 2_048;
/** Maximum number of statements remembered for deduplication. */
const MAX_STATEMENTS = 4_096;

const schema = z.strictObject({
  v: z.literal(1),
  keyId: field.hash<KeyId>(),
  keyEpoch: field.uint,
  /**
   * Hash of the certificate entry (link) for the key generation, refresh or reshare that started
   * epoch `keyEpoch`.
   */
  previous: field.bytes(32),
  /** The author's wall clock, for display only. */
  timeMs: field.uint,
});

interface RetirementStatement {
  readonly by: PeerId;
  readonly timeMs: number;
  readonly envelope: Uint8Array;
}

/** The key data needed to verify a retirement statement. */
export interface RetirableKey {
  readonly key: KeyInfo;
  readonly linkHash: Uint8Array;
  readonly earlierEpochs: readonly KeyInfo[];
  /** The host that proposed the key generation. */
  readonly creator: PeerId;
  /** Undefined unless the key is retired already. */
  readonly retirement?: object | undefined;
}

const retirementDomain = (clusterId: ClusterId): string => `bzzz/${clusterId}/key/retire/1`;

/**
 * Whether a peer may sign a retirement statement: the key's creator, or a current or former
 * requester.
 */
const mayRetire = ({ key, earlierEpochs, creator }: RetirableKey, peer: PeerId): boolean =>
  peer === creator || [key, ...earlierEpochs].some(({ requesters }) => requesters.includes(peer));

/**
 * Verifies and decodes a retirement statement.
 * @throws BAD_MESSAGE if the signature or schema is invalid, the statement is for another key or
 * link, or its author may not retire the key.
 */
export function openRetirement(
  envelope: Uint8Array,
  known: RetirableKey,
  clusterId: ClusterId,
): RetirementStatement {
  const { signer, payload } = openAndDecode(envelope, clusterId);
  const { keyId, epoch, name } = known.key;
  const isValid =
    payload.keyId === keyId &&
    (payload.keyEpoch !== epoch || equalBytes(payload.previous, known.linkHash)) &&
    mayRetire(known, signer);
  if (!isValid) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `retirement of key ${name} by ${signer} is unauthorized or does not match the key certificate`,
    );
  }
  return { by: signer, timeMs: payload.timeMs, envelope: new Uint8Array(envelope) };
}

function openAndDecode(envelope: Uint8Array, clusterId: ClusterId) {
  if (envelope.length > MAX_RETIREMENT_BYTES) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `retirement statement is too large: ${envelope.length} bytes`,
    );
  }
  const { signer, payload } = openEnvelope(retirementDomain(clusterId), envelope);
  return { signer, payload: decode('retirement statement', schema, payload, MAX_RETIREMENT_BYTES) };
}

interface StatementDeps<Entry> {
  readonly roster: () => RosterView;
  readonly keyring: { byId(keyId: KeyId): Entry | undefined };
}

/** Turns the statements that peers send into proposals. */
export class RetirementStatements<Entry extends RetirableKey> {
  readonly #deps: StatementDeps<Entry>;
  readonly #propose: (entry: Entry, by: PeerId) => Promise<unknown>;
  /**
   * The time of the latest statement, per key and author. It is used to ignore duplicates, which
   * arrive with every exchange of certificates.
   */
  readonly #received = new BoundedMap<string, number>(MAX_STATEMENTS);

  /** @param propose asks this host's operator whether to retire a key. */
  constructor(deps: StatementDeps<Entry>, propose: (entry: Entry, by: PeerId) => Promise<unknown>) {
    this.#deps = deps;
    this.#propose = propose;
  }

  /** @throws BAD_MESSAGE or NOT_A_MEMBER if the statement's author is not authorized. */
  async receive(envelope: Uint8Array): Promise<void> {
    const { clusterId, members } = this.#deps.roster();
    const entry = this.#deps.keyring.byId(openAndDecode(envelope, clusterId).payload.keyId);
    // If the key is unknown, the next exchange of certificates with a peer delivers both the key
    // and the statement.
    if (entry === undefined || entry.retirement !== undefined) return;
    const { by, timeMs } = openRetirement(envelope, entry, clusterId);
    if (!members.has(by)) {
      throw new BzzzError(
        'NOT_A_MEMBER',
        `cannot accept a key retirement from ${by}, which is not a member of the cluster`,
      );
    }
    const name = `${entry.key.keyId}/${by}`;
    if (timeMs <= (this.#received.get(name) ?? -1)) return;
    await this.#propose(entry, by);
    this.#received.set(name, timeMs);
  }
}
