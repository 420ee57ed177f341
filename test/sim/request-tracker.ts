/**
 * Tracks the requests made to simulated election machines, and checks that each gets exactly one
 * response unless its node crashes.
 */
import type { Epoch } from '../../src/base/brands.ts';
import type { BzzzError } from '../../src/base/errors.ts';
import type { Change } from '../../src/roster/entry.ts';
import type { SimNode } from './node.ts';
import { ancestor, changeText } from './toy.ts';
import type { Invariant } from './violation.ts';

interface PendingRequest {
  readonly node: number;
  readonly change: Change | undefined;
  /** True if the caller has stopped waiting. */
  readonly optional: boolean;
}

export class RequestTracker {
  readonly #open = new Map<string, PendingRequest>();
  readonly #fail: (invariant: Invariant, message: string) => never;
  refusals = 0;

  constructor(fail: (invariant: Invariant, message: string) => never) {
    this.#fail = fail;
  }

  /** @param change omitted for a transfer or a step-down. */
  submitted(node: SimNode, id: string, change?: Change, optional = false): void {
    this.#open.set(id, { node: node.index, change, optional });
  }

  done(node: SimNode, id: string, epoch: Epoch): void {
    const { change } = this.#complete(node, id);
    if (node.head.epoch < epoch) {
      this.#fail('E8', `${id} is done, ${node.id} has no epoch ${epoch}`);
    }
    if (change === undefined) return;
    const made = ancestor(node.head, epoch).body?.change;
    if (made === undefined || changeText(made) !== changeText(change)) {
      this.#fail('E8', `${id} is done, but epoch ${epoch} is another change`);
    }
  }

  refused(node: SimNode, id: string, error: BzzzError): void {
    this.refusals++;
    if (error.code === 'INTERNAL') this.#fail('ANSWER', `${id} is refused: ${error.message}`);
    this.#complete(node, id);
  }

  /** Drops the requests of a crashed node. */
  died(node: SimNode): void {
    for (const [id, request] of this.#open) if (request.node === node.index) this.#open.delete(id);
  }

  /** Ids of the requests whose callers are still waiting. */
  get pending(): readonly string[] {
    return [...this.#open].filter(([, request]) => !request.optional).map(([id]) => id);
  }

  /** Marks this node's requests as abandoned and returns their ids. */
  abandonAll(node: SimNode): readonly string[] {
    const ids = [...this.#open].filter(([, request]) => request.node === node.index);
    for (const [id, request] of ids) this.#open.set(id, { ...request, optional: true });
    return ids.map(([id]) => id);
  }

  #complete(node: SimNode, id: string): PendingRequest {
    const request = this.#open.get(id);
    if (request === undefined || request.node !== node.index) {
      return this.#fail(
        'ANSWER',
        `${node.id} responds to ${id}, which is unknown or already complete`,
      );
    }
    this.#open.delete(id);
    return request;
  }
}
