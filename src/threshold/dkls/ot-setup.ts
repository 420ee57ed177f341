/**
 * An OT setup: one host's result of 128 base oblivious transfers (OTs) in each direction with one
 * peer. Every multiplication with that peer extends it. A setup is independent of keys and curves.
 * It exists only in memory, in private fields, so printing or encoding it reveals nothing.
 * @module
 */
import { Abort } from './abort.ts';

export const BASE_OTS = 128;
export const SEED_BYTES = 32;

export interface OtSecrets {
  /** Δ, this host's choice bits. They are used when it is the sender of an extension. */
  readonly delta: Uint8Array;
  /** The seed that this host received for each bit of Δ. */
  readonly chosen: Uint8Array;
  /** Both seeds of each OT that this host sent. They are used when it is the receiver. */
  readonly seeds: readonly [Uint8Array, Uint8Array];
}

export function wipeSecrets({ delta, chosen, seeds }: OtSecrets): void {
  for (const secret of [delta, chosen, ...seeds]) secret.fill(0);
}

/** `revoked`: the peer failed a check. `mismatch`: the peer uses a different setup. */
export type SetupFault = 'revoked' | 'mismatch';

export class OtSetup {
  /** The hash of both hosts' offers. It is public. */
  readonly id: Uint8Array;
  /** Called synchronously. The owner of the setup uses it to replace the setup. */
  onFault: (fault: SetupFault) => void = () => {};
  #secrets: OtSecrets | undefined;

  /** Takes ownership of the secrets. */
  constructor(id: Uint8Array, secrets: OtSecrets) {
    this.id = id;
    this.#secrets = secrets;
  }

  get isUsable(): boolean {
    return this.#secrets !== undefined;
  }

  /**
   * Returns the only copy of the secrets. Do not keep it across a pause.
   * @throws Abort if the setup was wiped. With a Δ of zero, a sender's inputs would be unmasked.
   */
  secrets(): OtSecrets {
    if (this.#secrets === undefined) throw new Abort('setup');
    return this.#secrets;
  }

  /** Erases the secrets, which ends every attempt that uses this setup. */
  wipe(): void {
    if (this.#secrets !== undefined) wipeSecrets(this.#secrets);
    this.#secrets = undefined;
  }

  /** Wipes the setup because the peer failed a check, which may have revealed a bit of Δ. */
  revoke(): void {
    if (!this.isUsable) return;
    this.wipe();
    this.onFault('revoked');
  }
}
