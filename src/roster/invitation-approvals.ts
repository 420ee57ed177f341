/**
 * Stores the invitations of other hosts that this host's operator has approved, for a pool whose
 * hosts join unattended. endorsement-rules.ts decides which admissions such an approval covers.
 * @module
 */
import { z } from 'zod';
import { field } from '../base/codec.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { CHECK_DISK } from '../base/hints.ts';
import type { Env, KeyValue } from '../base/ports.ts';
import { messageCodec } from '../base/rpc.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import { hostsLeft, type InvitationApproval } from './endorsement-rules.ts';
import { rosterField } from './fields.ts';
import type { RosterService } from './service.ts';
import { seriesOf } from './tickets.ts';

const MAX_APPROVALS = 64;
const KEY = 'invitations';
const codec = messageCodec<readonly InvitationApproval[]>(
  'approved invitations',
  z.array(
    z.object({
      id: z.string(),
      issuer: field.peerId,
      role: rosterField.role,
      hosts: field.uint,
      epoch: field.epoch,
      head: rosterField.hash,
      expiresAt: rosterField.wallMs,
    }),
  ),
  MAX_APPROVALS * 256,
);

interface Deps extends Pick<Env, 'clock' | 'log'> {
  readonly roster: Pick<RosterService, 'chain'>;
  readonly store: KeyValue;
}

export class InvitationApprovals {
  readonly #deps: Deps;
  readonly #writes = new SerialQueue();
  #all: readonly InvitationApproval[] = [];

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  async load(): Promise<void> {
    const stored = await this.#deps.store.get(KEY);
    try {
      if (stored !== undefined) this.#all = codec.decode(stored);
    } catch (thrown) {
      const fields = { error: errorText(thrown), hint: CHECK_DISK };
      this.#deps.log.warn(fields, 'skipped corrupt approvals of invitations');
    }
  }

  /** The approvals that can still admit a host. */
  list(): readonly InvitationApproval[] {
    const { roster, clock } = this.#deps;
    return this.#all.filter((one) => hostsLeft(roster.chain, one, clock.wallMs()) > 0);
  }

  /** Replaces any earlier approval of the same invitation. @throws BUSY, DISK_FAILED. */
  add(approval: InvitationApproval): Promise<void> {
    const series = seriesOf(approval.id);
    return this.#update((all) => [...all.filter(({ id }) => seriesOf(id) !== series), approval]);
  }

  /**
   * @param prefix the ID of any ticket of the invitation, or a prefix.
   * @returns whether there was an approval to withdraw.
   */
  async withdraw(prefix: string): Promise<boolean> {
    const isMeant = ({ id }: InvitationApproval): boolean =>
      prefix !== '' && id.startsWith(prefix.toLowerCase().slice(0, seriesOf(id).length));
    if (!this.list().some(isMeant)) return false;
    await this.#update((all) => all.filter((one) => !isMeant(one)));
    return true;
  }

  #update(edit: (all: readonly InvitationApproval[]) => InvitationApproval[]): Promise<void> {
    return this.#writes.run(async () => {
      const next = edit(this.list());
      if (next.length > MAX_APPROVALS) {
        throw new BzzzError('BUSY', `this host has already approved ${MAX_APPROVALS} invitations`, {
          hint: 'list them with `bzzz roster`, and withdraw some with `bzzz invite revoke ID`',
        });
      }
      await this.#deps.store.put(KEY, codec.encode(next), { sync: true });
      this.#all = next;
    });
  }
}
