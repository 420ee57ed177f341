/**
 * Replaces `dkls/base-ot.ts`, `extension.ts` and `vole.ts` with a multiplication in the clear. An
 * offer is a random string, the receiver sends its factor, and the sender replies with the
 * receiver's shares. Hashes stand in for the consistency checks, so a changed message, a different
 * context or a wiped setup fails where it would with the real code.
 */
import { compareBytes, equalBytes, scalarBytes } from '../../../../src/base/bytes.ts';
import type { Random } from '../../../../src/base/ports.ts';
import { type Fields, toBigInt } from '../../../../src/threshold/dkls/bytes.ts';
import type {
  ExtensionMessage,
  ReceiverOts,
  SenderOts,
} from '../../../../src/threshold/dkls/extension.ts';
import { digest } from '../../../../src/threshold/dkls/hash.ts';
import { OtSetup } from '../../../../src/threshold/dkls/ot-setup.ts';
import type { ScalarPair } from '../../../../src/threshold/dkls/vole.ts';
import type { Work } from '../../../../src/threshold/dkls/work.ts';
import { Fn } from './curves.ts';

const NONE = new Uint8Array();

export const OFFER_BYTES = 16;

export class BaseOt {
  readonly #offer: Uint8Array;

  constructor(_self: string, _peer: string, random: Random) {
    this.#offer = random.bytes(OFFER_BYTES);
  }

  *offer(): Work<Uint8Array> {
    yield;
    return this.#offer;
  }

  *accept(theirs: Uint8Array): Work<OtSetup> {
    yield;
    const id = digest('toy id', ...[this.#offer, theirs].sort(compareBytes));
    return new OtSetup(id, { delta: id.slice(), chosen: NONE, seeds: [NONE, NONE] });
  }

  wipe(): void {}
}

export const EXTENSION = { salt: 0, matrix: 15, choiceSum: 0, columnSums: 32 } as const;

export function extendAsReceiver(setup: OtSetup, context: Uint8Array, random: Random) {
  const matrix = random.bytes(EXTENSION.matrix);
  const columnSums = digest('toy extension', setup.secrets().delta, context, matrix);
  const ots: ReceiverOts = { choices: matrix.slice(), rows: NONE };
  return { ots, message: { salt: NONE, matrix, choiceSum: NONE, columnSums } };
}

export function extendAsSender(
  setup: OtSetup,
  context: Uint8Array,
  { matrix, columnSums }: ExtensionMessage,
): SenderOts | undefined {
  const expected = digest('toy extension', setup.secrets().delta, context, matrix);
  if (equalBytes(columnSums, expected)) return [matrix.slice(), NONE];
  setup.revoke();
  return undefined;
}

export const VOLE = { first: 32, second: 32, checkHash: 32 } as const;

const vole = {
  factorOf: ({ choices }: ReceiverOts): Uint8Array => scalarBytes(toBigInt(choices)),

  send(context: Uint8Array, [factor]: SenderOts, inputs: ScalarPair, random: Random) {
    const shares = [toBigInt(random.bytes(15)), toBigInt(random.bytes(15))] as const;
    const rest = (k: 0 | 1) =>
      scalarBytes(Fn.create(toBigInt(factor) * toBigInt(inputs[k]) - shares[k]));
    const [first, second] = [rest(0), rest(1)];
    const checkHash = digest('toy vole', context, first, second);
    return { shares: shares.map(scalarBytes), message: { first, second, checkHash } };
  },

  receive(context: Uint8Array, _: ReceiverOts, { first, second, checkHash }: Fields<typeof VOLE>) {
    const isValid = equalBytes(checkHash, digest('toy vole', context, first, second));
    return isValid ? [first, second] : undefined;
  },
};

export const voleOf = () => vole;
