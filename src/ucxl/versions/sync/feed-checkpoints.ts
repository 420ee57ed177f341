/**
 * Signed checkpoints that let a host detect a rollback of its own disk.
 *
 * ```
 * envelope("bzzz/<clusterId>/feed-checkpoint/1", {life, n})        DAG-CBOR
 * ```
 *
 * A host's *feed* is its log of versions in arrival order. Whenever a peer reads the feed, the host
 * signs the feed's length `n` along with `life`, the random id of this run of the daemon (its
 * *incarnation*). The peer stores this *checkpoint* and presents it in its next request. If the
 * feed on disk ends before a checkpoint that the host signed, the disk is an older copy. Without
 * the signature, any member could fake a rollback by claiming to have read further.
 * @module
 */
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { Signer } from '../../../base/ports.ts';
import type { Cursor } from '../store/incarnations.ts';
import type { VersionStore } from '../store/store.ts';

export interface FeedCheckpointsDeps {
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly store: Pick<VersionStore, 'offsetOf' | 'noteRollback'>;
}

const schema = wireObject({ life: field.text(32), n: field.uint });
const PAYLOAD_BYTES = 256;

/** Signs and verifies the checkpoints of this host's own feed. */
export class FeedCheckpoints {
  readonly #deps: FeedCheckpointsDeps;
  readonly #domain: string;
  #last: (Cursor & { readonly signed: Uint8Array }) | undefined;

  constructor(deps: FeedCheckpointsDeps) {
    this.#deps = deps;
    this.#domain = `bzzz/${deps.clusterId}/feed-checkpoint/1`;
  }

  /** Signs a position in the feed. The caller must have fsynced the feed up to that position. */
  sign({ life, n }: Cursor): Uint8Array {
    if (this.#last?.life !== life || this.#last.n !== n) {
      this.#last = { life, n, signed: this.#deps.signer.seal(this.#domain, encode({ life, n })) };
    }
    return this.#last.signed;
  }

  /**
   * Whether a checkpoint proves a rollback. Checkpoints never expire, so a peer could present the
   * same one forever. To prevent that, only a peer's first report for each incarnation counts.
   * @throws BAD_MESSAGE if this host did not sign the checkpoint; DISK_FAILED.
   */
  async provesRollback(peer: PeerId, checkpoint: Uint8Array): Promise<boolean> {
    const { signer, store } = this.#deps;
    const opened = openEnvelope(this.#domain, checkpoint);
    if (opened.signer !== signer.peerId) {
      throw new BzzzError('BAD_MESSAGE', 'the feed checkpoint was signed by another host');
    }
    const cursor = decode('feed checkpoint', schema, opened.payload, PAYLOAD_BYTES);
    return (store.offsetOf(cursor) ?? 0) < cursor.n && store.noteRollback(peer, cursor.life);
  }
}
