/**
 * Simulated policy programs. A message says which hosts deny it and which decide slowly, as in
 * `item 7 deny=23 slow=1/400`, so the checks know every verdict and a trace shows it.
 */
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { PolicyHook } from '../../../../src/mpc/policy/policy-program.ts';
import type { Host } from '../host.ts';
import type { Process } from '../process.ts';
import type { World } from '../world.ts';

/** A change of the key's rules limits messages to this size. */
export const MESSAGE_BYTES = 64;

export interface Treatment {
  readonly deniedBy?: readonly Host[];
  readonly slowOn?: readonly Host[];
  readonly slowMs?: number;
  /** Makes the message longer than `MESSAGE_BYTES`. */
  readonly isLong?: boolean;
}

export function itemMessage(n: number, treatment: Treatment = {}): Uint8Array {
  const { deniedBy = [], slowOn = [], slowMs = 0, isLong = false } = treatment;
  const digits = (hosts: readonly Host[]): string => hosts.map(({ index }) => index + 1).join('');
  const text = `item ${n} deny=${digits(deniedBy)} slow=${digits(slowOn)}/${slowMs}`;
  return utf8Bytes(isLong ? text.padEnd(MESSAGE_BYTES + 1, '.') : text);
}

export class Programs {
  readonly #world: World;
  /** Each ends one slow run. */
  readonly #waiting: (() => void)[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** The hosts that have a program. */
  get hosts(): readonly Host[] {
    return this.#world.list.filter((host) => this.runsOn(host));
  }

  runsOn({ index }: Host): boolean {
    return this.#world.plan.bursts?.programs.includes(index) === true;
  }

  denies(host: Host, message: Uint8Array): boolean {
    return this.#treatment(host, message).isDenied;
  }

  hookOf(process: Process): PolicyHook {
    return async (input) => {
      const message = Buffer.from(input.message ?? '', 'hex');
      const { isDenied, delayMs } = this.#treatment(process.host, message);
      await new Promise<void>((resolve) => {
        const isSlow = delayMs > 0 && this.#world.hasItemFaults;
        if (isSlow) this.#waiting.push(() => process.later(0, resolve));
        process.later(isSlow ? delayMs : this.#world.rng.between(0, 3), resolve);
      });
      this.#world.items.onVerdict(process, input, !isDenied);
      return isDenied ? { ok: false, reason: 'the message says so' } : { ok: true };
    };
  }

  /** Ends the slow runs at once. */
  hurry(): void {
    for (const finish of this.#waiting.splice(0)) finish();
  }

  #treatment(host: Host, message: Uint8Array): { isDenied: boolean; delayMs: number } {
    const [, deniers = '', slow = '', ms = 0] =
      /deny=(\d*) slow=(\d*)\/(\d+)/.exec(Buffer.from(message).toString()) ?? [];
    const isNamed = (digits: string): boolean =>
      this.runsOn(host) && digits.includes(`${host.index + 1}`);
    return { isDenied: isNamed(deniers), delayMs: isNamed(slow) ? Number(ms) : 0 };
  }
}
