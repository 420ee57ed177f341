/**
 * An item of a signing session on its way from the requester to a holder.
 * @module
 */
import type { Evidence } from '../../policy/guard.ts';
import type { ClientClaim } from '../../sessions/origin.ts';
import type { Origin, SigningOptions } from '../../types.ts';

/** An item as its requester describes it. */
export interface SentItem {
  /** Null for a message above 1 MiB. */
  readonly message: Uint8Array | null;
  readonly shown?: Uint8Array | undefined;
  readonly origin: Origin;
  readonly meta?: string | undefined;
  readonly operationId?: string | undefined;
  readonly evidence?: Evidence | undefined;
  readonly claim?: Uint8Array | undefined;
}

/** An item as a holder receives it. Its origin is the proposer's, and nothing else has been checked. */
export interface ReceivedItem extends Omit<SentItem, 'origin' | 'operationId'> {
  readonly options: SigningOptions;
  readonly origin: Origin | undefined;
  readonly client: ClientClaim | undefined;
}
