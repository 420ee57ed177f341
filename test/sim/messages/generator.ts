/**
 * Generates messages that their zod schemas accept: from scratch, or by mutating an honest message.
 * Fields get boundary values and real values of the cluster. Nested payloads are generated in the
 * same way, and envelopes are signed by the sender.
 */
import * as dagCbor from '@ipld/dag-cbor';
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import { z } from 'zod';
import { sha256, toHex } from '../../../src/base/bytes.ts';
import { contentCid, contentPin, encode } from '../../../src/base/codec.ts';
import { readStoredEnvelope } from '../../../src/base/envelope.ts';
import { LAST_INSTANT_MS } from '../../../src/base/limits.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { sessionIdOf } from '../../../src/mpc/proposal.ts';
import { type RequestParts, requestIdOf } from '../../../src/mpc/request-id.ts';
import type { Rng } from '../random.ts';
import { type Encoded, type Format, type Formats, isMap, payloadSlot } from './formats.ts';

type Schema = z.core.$ZodType;

/** The position of a value: its slot (see formats.ts), and the name of the nearest field. */
interface Place {
  readonly slot: string;
  readonly field: string;
}

export interface GeneratorDeps {
  readonly rng: Rng;
  readonly formats: Formats;
  readonly signer: Signer;
  /** The current values of the cluster, by the field names that usually hold them. */
  readonly live: () => Readonly<Record<string, readonly unknown[]>>;
}

export interface Generated {
  readonly bytes: Uint8Array;
  /** The decoded message, and the payloads that were generated inside it. */
  readonly values: readonly unknown[];
}

/** No value was found that a schema accepts. It is not an `Error`, whose stack trace is slow. */
class Unsatisfied {}

const TRIES = 6;
/** Bounds the work for one attempt at a message, because retries multiply with the depth. */
const STEPS = 600;
const MAX_NESTING = 8;
const MAX_BYTES = 70_000;
const MAX_ITEMS = 40;
const DAY_MS = 86_400_000;

/** The last two are the first invalid `Date`, and the first that has a year with five digits. */
const NUMBERS = [
  0,
  1,
  2,
  3,
  -1,
  0.5,
  256,
  2 ** 16,
  2 ** 31,
  2 ** 32,
  LAST_INSTANT_MS + 1,
  253_402_300_800_000,
];
const STRINGS = [
  ...['', ' ', 'a', '0', '*', '/', '../a', '%', '!', '\0', 'a\nb', '\u202e', '\u{10ffff}'],
  ...['__proto__', 'constructor', '0'.repeat(64), 'f'.repeat(64)],
  // These match the pattern of a peer ID, but encode no key.
  ...['1', 'z'].map((digit) => `12D3KooW${digit.repeat(44)}`),
];

const defOf = (schema: Schema) => (schema as z.core.$ZodTypes)._zod.def;

/** Searching the pool of strings for each field would otherwise take most of the time. */
const verdicts = new WeakMap<Schema, Map<string, boolean>>();

function accepts(schema: Schema, value: unknown): boolean {
  if (typeof value !== 'string') return parses(schema, value);
  const known = verdicts.get(schema) ?? new Map<string, boolean>();
  const verdict = known.get(value) ?? parses(schema, value);
  verdicts.set(schema, known.set(value, verdict));
  return verdict;
}

function parses(schema: Schema, value: unknown): boolean {
  try {
    return z.safeParse(schema, value).success;
  } catch (thrown) {
    // `readonly()` throws for a byte string, which `decode` also takes as a rejection.
    if (thrown instanceof TypeError) return false;
    throw thrown;
  }
}

/** The limits on the length of a string or an array. */
function lengthsOf(schema: Schema): { min: number; max: number } {
  let [min, max] = [0, Number.POSITIVE_INFINITY];
  for (const check of defOf(schema).checks ?? []) {
    const def = (check as z.core.$ZodChecks)._zod.def;
    if (def.check === 'min_length') min = def.minimum;
    if (def.check === 'max_length') max = def.maximum;
    if (def.check === 'length_equals') [min, max] = [def.length, def.length];
  }
  return { min, max };
}

const byteLengths = new WeakMap<Schema, readonly number[]>();
const TOO_LONG = new Uint8Array(2 ** 21);

/** Lengths of byte strings that a schema accepts. A refinement reveals its limit only in its error. */
function byteLengthsOf(schema: Schema): readonly number[] {
  const known = byteLengths.get(schema);
  if (known !== undefined) return known;
  const issues = z.safeParse(schema, TOO_LONG).error?.issues ?? [];
  const limits = issues.flatMap(({ message }) => message.match(/\d+/g) ?? []).map(Number);
  const lengths = [0, 1, 16, 32, 33, 64, ...limits].filter(
    (length) => length <= MAX_BYTES && accepts(schema, TOO_LONG.subarray(0, length)),
  );
  byteLengths.set(schema, lengths);
  return lengths;
}

/** The schema that a wrapper passes its input to. */
function innerOf(schema: Schema): Schema | undefined {
  const def = defOf(schema);
  if (def.type === 'pipe') return defOf(def.in).type === 'transform' ? def.out : def.in;
  if (def.type === 'lazy') return def.getter();
  return 'innerType' in def ? def.innerType : undefined;
}

/** The kinds of message that a schema accepts: the options of a union, or else the schema itself. */
function variantsOf(schema: Schema): readonly Schema[] {
  const def = defOf(schema);
  const inner = innerOf(schema);
  if (def.type === 'union') return def.options.flatMap(variantsOf);
  const variants = inner === undefined ? [] : variantsOf(inner);
  return variants.length > 1 ? variants : [schema];
}

const at = ({ slot }: Place, field: string): Place => ({ slot: `${slot}.${field}`, field });

const withoutUndefined = (entries: readonly (readonly [string, unknown])[]) =>
  Object.fromEntries(entries.filter(([, value]) => value !== undefined));

/** A signing proposal is rejected at once unless its request ID is the hash of its other fields. */
const withRequestId = (value: Record<string, unknown>): Record<string, unknown> =>
  ['requestId', 'clusterId', 'keyId', 'purpose', 'messageHash'].every((key) => key in value)
    ? { ...value, requestId: requestIdOf(value as unknown as RequestParts) }
    : value;

export class Generator {
  readonly #deps: GeneratorDeps;
  readonly #rng: Rng;
  readonly #formats: Formats;
  #live: ReturnType<GeneratorDeps['live']> = {};
  /** The probability of a real value in this message. Most checks pass only if it is high. */
  #realism = 0;
  #steps = 0;
  #nesting = 0;
  #values: unknown[] = [];
  /** The new hashes of the payloads that were mutated in this message, by their old ones. */
  readonly #renamed = new Map<unknown, unknown>();

  constructor(deps: GeneratorDeps) {
    this.#deps = deps;
    this.#rng = deps.rng;
    this.#formats = deps.formats;
  }

  /** Returns one function for each kind of message in a slot. Each generates it from scratch. */
  kinds(slot: string): readonly (() => Generated | undefined)[] {
    return this.#formats.of(slot).flatMap((format) => {
      if ('domain' in format) return () => this.#attempt(slot, () => this.#fill(format));
      return variantsOf(format.schema).map(
        (variant) => () => this.#attempt(slot, () => this.#fill(format, variant)),
      );
    });
  }

  /** Changes a few values of a message. Without a known format, it changes bytes. */
  mutated(slot: string, message: Uint8Array): Generated | undefined {
    return this.#attempt(slot, () => {
      const format = this.#formats.formatOf(message) ?? this.#formatFitting(slot, message);
      const skewed = this.#rng.chance(0.2) ? this.#skewClock(message) : message;
      const mutated = skewed === message ? this.#mutateBytes(message, format) : skewed;
      const bytes = this.#rewrite(mutated, (value) => this.#renamed.get(idOf(value)) ?? value);
      const isValid = !format || 'domain' in format || accepts(format.schema, read(format, bytes));
      if (!isValid) throw new Unsatisfied();
      return bytes;
    });
  }

  /** The number of fields that are known in a slot, at any depth. */
  size(slot: string, seen = new Set<string>()): number {
    if (seen.has(slot)) return 0;
    seen.add(slot);
    const sum = (sizes: readonly number[]): number => sizes.reduce((a, b) => a + b, 0);
    const sizeOf = (schema: Schema, place: string): number => {
      const def = defOf(schema);
      const inner = def.type === 'array' ? def.element : innerOf(schema);
      if (inner !== undefined) return sizeOf(inner, place);
      if (def.type === 'union') return sum(def.options.map((option) => sizeOf(option, place)));
      if (def.type !== 'object') return 1 + this.size(place, seen);
      return sum(Object.entries(def.shape).map(([key, one]) => sizeOf(one, `${place}.${key}`)));
    };
    return sum(
      this.#formats
        .of(slot)
        .map((format) =>
          'domain' in format
            ? this.size(payloadSlot(format.domain), seen)
            : sizeOf(format.schema, format.name),
        ),
    );
  }

  randomBytes(length: number): Uint8Array {
    const pattern = Uint8Array.from({ length: Math.min(length, 64) }, () => this.#rng.below(256));
    return new Uint8Array(length === 0 ? [] : Buffer.alloc(length, pattern));
  }

  #attempt(slot: string, make: () => Uint8Array): Generated | undefined {
    this.#live = this.#deps.live();
    for (let i = 0; i < TRIES; i++) {
      [this.#steps, this.#nesting, this.#values] = [0, 0, []];
      this.#renamed.clear();
      this.#realism = this.#rng.pick([0.3, 0.6, 0.9]);
      try {
        return { bytes: this.#formats.generated(slot, make()), values: this.#values };
      } catch (thrown) {
        if (!(thrown instanceof Unsatisfied)) throw thrown;
      }
    }
    return undefined;
  }

  /** Rejection sampling, which satisfies refinements that cannot be inspected. */
  #accepted(schema: Schema, make: () => unknown): unknown {
    for (let i = 0; i < TRIES && this.#steps++ < STEPS; i++) {
      const nesting = this.#nesting;
      try {
        const value = make();
        if (accepts(schema, value)) return value;
      } catch (thrown) {
        if (!(thrown instanceof Unsatisfied)) throw thrown;
      }
      this.#nesting = nesting;
    }
    throw new Unsatisfied();
  }

  #anyAccepted(schema: Schema, candidates: readonly unknown[]): unknown {
    return this.#rng.shuffled(candidates).find((value) => accepts(schema, value));
  }

  // -- generation

  /** @returns undefined to omit an optional field. */
  #generate(schema: Schema, place: Place): unknown {
    if (schema._zod.optin === 'optional' && this.#rng.chance(0.5)) return undefined;
    return this.#accepted(schema, () => {
      const real = this.#rng.chance(this.#realism) ? this.#real(schema, place) : undefined;
      // A copied list or payload has nothing new in it.
      const isKept = real !== undefined && (typeof real !== 'object' || this.#rng.chance(0.4));
      return isKept ? real : this.#build(schema, place);
    });
  }

  #real(schema: Schema, { slot, field }: Place): unknown {
    if (field === '') return undefined;
    const live = Object.hasOwn(this.#live, field) ? this.#live[field] : undefined;
    const own = this.#rng.chance(live === undefined ? 0.8 : 0.3) ? this.#formats.values(slot) : [];
    return (
      this.#anyAccepted(schema, own) ??
      this.#anyAccepted(schema, live ?? this.#formats.values(field))
    );
  }

  #build(schema: Schema, place: Place): unknown {
    const rng = this.#rng;
    const def = defOf(schema);
    if (def.type === 'nullable' && rng.chance(0.4)) return null;
    const inner = innerOf(schema);
    if (inner !== undefined) return this.#generate(inner, place);
    switch (def.type) {
      case 'object': {
        // A name in `must` that is not a field only makes the schema reject the message.
        const fields = Object.entries(def.shape).filter(([key]) => key !== 'must');
        const entries = fields.map(
          ([key, one]) => [key, this.#generate(one, at(place, key))] as const,
        );
        return withRequestId(withoutUndefined(entries));
      }
      case 'array': {
        const { min, max } = lengthsOf(schema);
        const length = rng.chance(0.03) ? MAX_ITEMS : min + rng.pick([0, 1, 1, 1, 2, 3]);
        const items = Array.from({ length: Math.min(length, max) }, () =>
          this.#generate(def.element, place),
        );
        return rng.chance(0.5) ? items : [...new Set(items)].sort();
      }
      case 'tuple':
        return def.items.map((item) => this.#generate(item, place));
      case 'record':
        return withoutUndefined(
          Array.from({ length: rng.below(3) }, () => {
            const key = String(this.#generate(def.keyType, place));
            return [key, this.#generate(def.valueType, at(place, key))];
          }),
        );
      case 'union':
        return this.#generate(rng.pick(def.options), place);
      case 'literal':
        return def.values[rng.below(def.values.length)];
      case 'enum':
        return rng.pick(Object.values(def.entries));
      case 'boolean':
        return rng.chance(0.5);
      case 'null':
        return null;
      case 'number':
        return this.#number(schema, place);
      case 'string':
        return this.#string(schema, place);
      case 'custom':
      case 'unknown':
        return this.#custom(schema, place);
      default:
        throw new Error(`cannot generate the zod type "${def.type}" for ${place.slot}`);
    }
  }

  #number(schema: Schema, place: Place): unknown {
    const real = this.#real(schema, place);
    if (typeof real === 'number' && this.#rng.chance(0.5)) return real + this.#rng.pick([-1, 1, 2]);
    const { minValue, maxValue } = schema as z.ZodNumber;
    const limits = [minValue, maxValue, maxValue, (maxValue ?? 0) - 1].filter(Number.isFinite);
    return this.#anyAccepted(schema, [...NUMBERS, ...limits, ...(this.#live.timeMs ?? [])]);
  }

  #string(schema: Schema, place: Place): unknown {
    const rng = this.#rng;
    const live = Object.values(this.#live)
      .flat()
      .filter((value) => typeof value === 'string');
    // Any live value fits free text, where the invented ones are more interesting.
    const real = !accepts(schema, 'a') && rng.chance(0.7) && this.#anyAccepted(schema, live);
    if (real) return real;
    const { max } = lengthsOf(schema);
    const bytes = this.randomBytes(32);
    const invented = (): readonly unknown[] => [
      ...STRINGS,
      // A limit on characters is not a limit on bytes.
      ...['x', '€'].map((letter) => letter.repeat(Math.min(max, 4_096))),
      ...[2, 16, 32, 40, 64].map((digits) => toHex(bytes).slice(0, digits)),
      contentPin(bytes),
      publicKeyFromRaw(bytes).toString(),
    ];
    return (
      (rng.chance(0.8) ? this.#anyAccepted(schema, invented()) : undefined) ??
      this.#real(schema, place) ??
      this.#anyAccepted(schema, [...live, ...this.#formats.strings()])
    );
  }

  #custom(schema: Schema, place: Place): unknown {
    const rng = this.#rng;
    const lengths = byteLengthsOf(schema);
    if (lengths.length === 0 || (defOf(schema).type === 'unknown' && rng.chance(0.8))) {
      const others = [null, true, 1, 'a', [], [[]], {}, contentCid(this.randomBytes(8))];
      return this.#anyAccepted(schema, [...others, ...this.#formats.values(place.field)]);
    }
    return this.#bytes(place.slot, lengths);
  }

  #bytes(slot: string, lengths: readonly number[]): Uint8Array {
    const rng = this.#rng;
    const formats = this.#formats.of(slot);
    const samples = this.#formats.samples(slot);
    const mayNest = this.#nesting < MAX_NESTING;
    if (samples.length > 0 && rng.chance(0.5)) {
      const sample = rng.pick(samples);
      if (!mayNest || rng.chance(0.3)) return sample;
      return this.#formats.generated(slot, this.#mutateBytes(sample));
    }
    if (formats.length > 0 && mayNest && rng.chance(0.95)) {
      return this.#formats.generated(slot, this.#fill(rng.pick(formats)));
    }
    const bytes = this.randomBytes(rng.pick(lengths));
    if (rng.chance(0.2)) return bytes.fill(rng.pick([0, 255]));
    return bytes.length < 8 ? bytes : this.#formats.generated(slot, bytes);
  }

  #fill(format: Format, variant?: Schema): Uint8Array {
    return this.#nested(() => {
      if ('domain' in format) {
        return this.#deps.signer.seal(format.domain, this.#bytes(payloadSlot(format.domain), [16]));
      }
      const place = { slot: format.name, field: '' };
      const make = () => this.#generate(variant ?? format.schema, place);
      return this.#encode(format, format.header, this.#accepted(format.schema, make));
    });
  }

  #nested(make: () => Uint8Array): Uint8Array {
    this.#nesting++;
    const bytes = make();
    this.#nesting--;
    return bytes;
  }

  #encode({ maxBytes }: Encoded, header: Uint8Array, value: unknown): Uint8Array {
    const body = encode(value);
    if (body.length > maxBytes) throw new Unsatisfied();
    this.#values.push(value);
    return new Uint8Array(Buffer.concat([header, body]));
  }

  // -- mutation

  #mutate(schema: Schema, place: Place, value: unknown): unknown {
    if (value === undefined || value === null || this.#rng.chance(0.08)) {
      return this.#generate(schema, place);
    }
    return this.#accepted(schema, () => this.#edit(schema, place, value));
  }

  #edit(schema: Schema, place: Place, value: unknown): unknown {
    const rng = this.#rng;
    const def = defOf(schema);
    const inner =
      def.type === 'union' ? def.options.find((one) => accepts(one, value)) : innerOf(schema);
    if (inner !== undefined) return this.#edit(inner, place, value);
    if (def.type === 'object' && isMap(value)) {
      const fields = Object.entries(def.shape).filter(
        ([key, one]) => key !== 'must' && defOf(one).type !== 'literal',
      );
      if (fields.length === 0) return value;
      // Most of the fields of a message are in its nested payloads.
      const nested = fields.filter(([key]) => this.#formats.of(at(place, key).slot).length > 0);
      const [key, one] = rng.pick(nested.length > 0 && rng.chance(0.5) ? nested : fields);
      const changed = { ...value, [key]: this.#mutate(one, at(place, key), value[key]) };
      return withRequestId(withoutUndefined(Object.entries(changed)));
    }
    if (def.type === 'array' && Array.isArray(value) && value.length > 0) {
      const i = rng.below(value.length);
      if (rng.chance(0.7)) return value.with(i, this.#mutate(def.element, place, value[i]));
      return rng.pick([value.toSpliced(i, 1), [...value, value[i]], value.toReversed(), []]);
    }
    if (!(value instanceof Uint8Array)) return this.#build(schema, place);
    return this.#formats.generated(place.slot, this.#mutateBytes(value));
  }

  #mutateBytes(bytes: Uint8Array, format = this.#formats.formatOf(bytes)): Uint8Array {
    if (format === undefined) return this.#replace(bytes, this.#corrupt(bytes));
    const mutated = this.#nested(() => {
      if (!('domain' in format)) {
        const place = { slot: format.name, field: '' };
        let value: unknown = dagCbor.decode(bytes.subarray(format.header.length));
        do value = this.#mutate(format.schema, place, value);
        while (this.#rng.chance(0.3));
        return this.#encode(format, bytes.subarray(0, format.header.length), value);
      }
      const { signer: author, payload } = readStoredEnvelope('', bytes);
      const { signer } = this.#deps;
      const slot = payloadSlot(format.domain);
      const inner = this.#formats.formatOf(payload) ?? this.#formatFitting(slot, payload);
      let changed = this.#mutateBytes(payload, inner);
      // A payload often names its signer. All peer IDs have the same length.
      if (this.#rng.chance(0.8)) changed = replaceText(changed, author, signer.peerId);
      this.#replace(payload, changed);
      return signer.seal(format.domain, this.#formats.generated(slot, changed));
    });
    return this.#replace(bytes, mutated);
  }

  #corrupt(bytes: Uint8Array): Uint8Array {
    const rng = this.#rng;
    const copy = new Uint8Array(bytes);
    const i = rng.below(copy.length);
    if (rng.chance(0.2)) return copy.slice(0, i);
    if (rng.chance(0.3)) return this.randomBytes(copy.length);
    if (rng.chance(0.3)) return copy.fill(rng.pick([0, 255]), rng.pick([0, 1]));
    return copy.fill(rng.below(256), i, i + 1);
  }

  /** The format of a message that no host has read yet. */
  #formatFitting(slot: string, bytes: Uint8Array): Format | undefined {
    return this.#formats
      .of(slot)
      .find((format) => 'schema' in format && accepts(format.schema, read(format, bytes)));
  }

  /** Records that bytes were changed, so that the references to their hashes can follow. */
  #replace(old: Uint8Array, bytes: Uint8Array): Uint8Array {
    for (const hash of [sha256, contentPin, sessionIdOf]) {
      this.#renamed.set(idOf(hash(old)), hash(bytes));
    }
    return bytes;
  }

  /** Replaces every current timestamp in a message by one extreme value. */
  #skewClock(message: Uint8Array): Uint8Array {
    const now = Number(this.#live.timeMs?.[0]);
    const extreme = this.#rng.pick([
      0,
      LAST_INSTANT_MS,
      LAST_INSTANT_MS + 1,
      Number.MAX_SAFE_INTEGER,
    ]);
    return this.#rewrite(message, (value) =>
      typeof value === 'number' && Math.abs(value - now) < 2 * DAY_MS ? extreme : value,
    );
  }

  /** Maps the values at every depth, and signs the changed envelopes again. */
  #rewrite(bytes: Uint8Array, map: (value: unknown) => unknown): Uint8Array {
    const format = this.#formats.formatOf(bytes);
    if (format !== undefined && 'domain' in format) {
      const { payload } = readStoredEnvelope('', bytes);
      const changed = this.#rewrite(payload, map);
      if (changed === payload) return bytes;
      return this.#replace(bytes, this.#deps.signer.seal(format.domain, changed));
    }
    let isChanged = false;
    const visit = (value: unknown): unknown => {
      if (Array.isArray(value)) return value.map(visit);
      if (isMap(value)) {
        return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, visit(item)]));
      }
      const mapped = map(value);
      const isNested = mapped === value && value instanceof Uint8Array;
      const result = isNested ? this.#rewrite(value, map) : mapped;
      isChanged ||= result !== value;
      return result;
    };
    const value = visit(read({ header: new Uint8Array() }, bytes));
    return isChanged ? this.#replace(bytes, encode(value)) : bytes;
  }
}

/** Makes binary hashes usable as keys of a map. */
const idOf = (value: unknown): unknown =>
  value instanceof Uint8Array && value.length === 32 ? `bytes ${toHex(value)}` : value;

/** @returns undefined if the bytes are not CBOR. */
function read({ header }: Pick<Encoded, 'header'>, bytes: Uint8Array): unknown {
  try {
    return dagCbor.decode(bytes.subarray(header.length));
  } catch {
    return undefined;
  }
}

const replaceText = (bytes: Uint8Array, old: string, text: string): Uint8Array =>
  new Uint8Array(
    Buffer.from(Buffer.from(bytes).toString('latin1').replaceAll(old, text), 'latin1'),
  );
