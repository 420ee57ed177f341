/**
 * Turns requests to the local election machine into promises. The machine completes each request
 * with exactly one `done` or `refused` effect, which settles the promise with the same id.
 * @module
 */
import type { Epoch } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import type { ElectionInput } from './machine/types.ts';

type MachineRequest = Extract<ElectionInput, { type: 'propose' | 'transfer' | 'step-down' }>;
/** A request without its id, which `PendingElectionRequests` assigns. */
export type RequestWithoutId<T = MachineRequest> = T extends MachineRequest ? Omit<T, 'id'> : never;

interface Pending {
  readonly resolve: (epoch: Epoch) => void;
  readonly reject: (error: BzzzError) => void;
}

export class PendingElectionRequests {
  readonly #clock: Clock;
  readonly #feed: (input: ElectionInput) => boolean;
  readonly #pending = new Map<string, Pending>();
  #nextId = 1;

  constructor(clock: Clock, feed: (input: ElectionInput) => boolean) {
    this.#clock = clock;
    this.#feed = feed;
  }

  /**
   * Submits a request. Resolves to the epoch (the version of the cluster's membership log) at which
   * the request completed.
   * @throws the machine's refusal; BUSY if the input queue is full; TIMEOUT after `waitMs`, in
   * which case the request may still succeed.
   */
  async submit(request: RequestWithoutId, waitMs: number): Promise<Epoch> {
    const id = String(this.#nextId++);
    const result = new Promise<Epoch>((resolve, reject) => {
      this.#pending.set(id, { resolve, reject });
    });
    const cancel = this.#clock.after(waitMs, () => {
      this.#feed({ type: 'abandon', id });
      this.refused(
        id,
        new BzzzError('TIMEOUT', `timed out after ${waitMs} ms waiting for a quorum of voters`),
      );
    });
    if (!this.#feed({ ...request, id } as MachineRequest)) {
      this.refused(id, new BzzzError('BUSY', 'too many pending election requests'));
    }
    try {
      return await result;
    } finally {
      cancel();
    }
  }

  done(id: string, epoch: Epoch): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    pending?.resolve(epoch);
  }

  refused(id: string, error: BzzzError): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    pending?.reject(error);
  }

  /** Rejects all pending requests. */
  end(error: BzzzError): void {
    for (const id of [...this.#pending.keys()]) this.refused(id, error);
  }
}
