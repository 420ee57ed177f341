/**
 * The messages of channel.ts. A channel frame travels in place of a state machine's packet. It
 * starts with a zero byte, which no packet does, because packets are CBOR maps.
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { KEY_BYTES } from '../protection/curve25519.ts';

const bytes = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);

const frameSchema = z.union([
  /** The sender's one-time X25519 key, and the proof that it may use its identity. */
  wireObject({
    type: z.literal('hello'),
    key: field.bytes(KEY_BYTES) as z.ZodType<Uint8Array>,
    credential: z.enum(['share', 'pass', 'none']),
    proof: bytes(256),
    /** The sender's listed pass keys of the hosts involved. Sent with a pass if it protects the key. */
    passKeys: z
      .array(z.tuple([field.peerId, field.text(128)]))
      .max(2 * LIMITS.parties)
      .exactOptional(),
  }),
  wireObject({ type: z.literal('data'), ciphertext: bytes(LIMITS.sessionMessageBytes) }),
  /** Explains the refusal that follows it. `problem` is null if `host` offered no credential. */
  wireObject({
    type: z.literal('reject'),
    host: field.peerId,
    by: field.peerId,
    problem: field.text(128).nullable(),
  }),
]);

export type ChannelFrame = z.infer<typeof frameSchema>;
export type Hello = Extract<ChannelFrame, { type: 'hello' }>;
export type Rejection = Omit<Extract<ChannelFrame, { type: 'reject' }>, 'type'>;

export const isChannelFrame = (message: Uint8Array): boolean => message[0] === 0;

export const encodeFrame = (frame: ChannelFrame): Uint8Array =>
  new Uint8Array(Buffer.concat([Uint8Array.of(0), encode(frame)]));

/** @throws BAD_MESSAGE. */
export const decodeFrame = (message: Uint8Array): ChannelFrame =>
  decode('channel frame', frameSchema, message.subarray(1), LIMITS.sessionMessageBytes);
