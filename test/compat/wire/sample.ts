/** The type of a wire sample, and the fixed values from which all samples are built. */
import type { z } from 'zod';
import type { Epoch, KeyId, SessionId, Term } from '../../../src/base/brands.ts';
import { decode, encode } from '../../../src/base/codec.ts';
import { ada, admit, ben, chainWith, cyd } from '../../roster/support.ts';

/** One message. Set every optional field in at least one sample, so that its name is pinned too. */
export interface Sample {
  /** The fields that `read` must find in the recorded bytes. */
  readonly value: unknown;
  /** Encodes the message with the current code. */
  write(): Uint8Array;
  /** Decodes a message with the current code. */
  read(bytes: Uint8Array): unknown;
}

/** Samples by name. */
export type Samples = Readonly<Record<string, Sample>>;

export const sample = <const T>(
  value: T,
  write: (value: T) => Uint8Array,
  read: (bytes: Uint8Array) => unknown,
): Sample => ({ value, write: () => write(value), read });

/** A sample of a message that has an encoder and a decoder in one object. */
export const coded = <T>(
  codec: { encode(value: T): Uint8Array; decode(bytes: Uint8Array): T },
  value: NoInfer<T>,
): Sample => sample(value, codec.encode, codec.decode);

/** A sample of a message that has no encoder of its own: its sender passes the value to `encode`. */
export const plain = <S extends z.ZodType>(schema: S, value: z.input<S>): Sample =>
  sample(value, encode, (bytes) => decode('sample', schema, bytes, bytes.length));

/** Names the variants of a union by their discriminator. */
export const variants = <T, K extends keyof T>(
  key: K,
  write: (value: T) => Uint8Array,
  read: (bytes: Uint8Array) => unknown,
  values: readonly NoInfer<T>[],
): Samples => Object.fromEntries(values.map((value) => [value[key], sample(value, write, read)]));

/** Different fields get different `fill` values, so that swapping two of them is noticed. */
export const bytes = (length: number, fill = 7) => new Uint8Array(length).fill(fill);

export const chain = chainWith([admit(ben), admit(cyd)]);
export const { clusterId } = chain.view;
export const peer = ben.peerId;
export const self = ada.peerId;
export const sid = 'ab'.repeat(32) as SessionId;
export const keyId = 'cd'.repeat(32) as KeyId;
export const term = 5 as Term;
export const epoch = 2 as Epoch;
export const timeMs = Date.UTC(2026, 0, 1);
