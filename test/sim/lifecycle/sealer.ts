/**
 * An ideal cipher in place of age, which is slow and not deterministic. A seal is a numbered token,
 * so the checkers can find seals in any row or file without knowing its format.
 */
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import type { Sealer } from '../../../src/mpc/protection/seal.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import type { KeyShare } from '../../../src/threshold/types.ts';
import type { Host } from '../sessions/host.ts';
import { Impostor } from './thief.ts';
import type { World } from './world.ts';

export interface Seal {
  readonly by: Host;
  readonly recipient: string;
  readonly plaintext: Uint8Array;
  /** The share that it contains, as the census identifies it. */
  readonly share: string | undefined;
}

/** Returns undefined for a host seal, which is not JSON. */
function shareIn(plaintext: Uint8Array): KeyShare | undefined {
  const text = Buffer.from(plaintext).toString();
  if (!text.startsWith('{')) return undefined;
  const { index, share } = JSON.parse(text);
  return { index, signingShare: new Secret(Uint8Array.from(Buffer.from(share, 'hex'))) };
}

export class Seals {
  readonly #world: World;
  readonly #all: Seal[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns the seals in some rows or messages. */
  find(values: readonly Uint8Array[]): readonly Seal[] {
    const tokens = Buffer.concat(values)
      .toString('latin1')
      .matchAll(/<seal (\d+)>/g);
    return [...tokens].flatMap(([, number]) => this.#all[Number(number)] ?? []);
  }

  sealerOf(host: Host): Sealer {
    return {
      seal: async (recipient, plaintext) => this.#seal(host, recipient, plaintext),
      open: async (key, sealed) => this.#open(key, sealed),
    };
  }

  #seal(by: Host, recipient: string, content: Uint8Array): Uint8Array {
    const { census, knowledge, recovery } = this.#world;
    const isGarbage = by instanceof Impostor && shareIn(content) !== undefined;
    const plaintext = Uint8Array.from(isGarbage ? [] : content);
    const share = shareIn(plaintext);
    // Any member can fetch a seal.
    if (share && !recovery.isSafe(recipient)) knowledge.expose(share);
    this.#all.push({ by, recipient, plaintext, share: share && census.identify(share) });
    return utf8Bytes(`<seal ${this.#all.length - 1}>`);
  }

  #open({ recipient }: RecoveryKey, sealed: Uint8Array): Uint8Array {
    const [seal] = this.find([sealed]);
    if (seal?.recipient !== recipient) throw new BzzzError('NOT_DECRYPTABLE', 'wrong recovery key');
    return seal.plaintext.slice();
  }
}
