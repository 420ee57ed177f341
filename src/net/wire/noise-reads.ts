/**
 * Noise ends every read from the socket by throwing and catching a RangeError, because the next length
 * prefix has not arrived. Capturing its stack trace costs more than decrypting a small message.
 * @module
 */
import type { MessageStream } from '@libp2p/interface';

export const MAX_NOISE_MESSAGE_BYTES = 65_535;

interface Decoder {
  lengthDecoder(buffered: { readonly byteLength: number }): number;
}

/** Reports the largest length for an incomplete prefix, which also makes the decoder wait. */
export function readWithoutErrors(encrypted: MessageStream): void {
  const { decoder } = encrypted as unknown as { decoder: Decoder };
  const { lengthDecoder } = decoder;
  decoder.lengthDecoder = (buffered) =>
    buffered.byteLength < 2 ? MAX_NOISE_MESSAGE_BYTES : lengthDecoder(buffered);
}
