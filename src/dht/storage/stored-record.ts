/**
 * A fast parser for the format in which kad-dht stores and sends records: a protobuf message with a
 * key, a value and the time of arrival (libp2p kad-dht specification, "RPC messages").
 * @module
 */
export interface StoredRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Time of arrival by the wall clock, ms. */
  readonly arrivedMs: number;
}

/** Protobuf tags: the field number combined with the length-delimited wire type. */
const KEY = 0x0a;
const VALUE = 0x12;
const TIME = 0x2a;
/** The length-delimited wire type. Other implementations may add more fields of this type. */
const BYTES = 2;
const EMPTY = new Uint8Array(0);

/**
 * Parses a record without copying, so the fields are views into `raw`. The library's parser is ten
 * times slower, and a daemon reads hundreds of thousands of records at startup.
 * @returns undefined if `raw` is malformed.
 */
export function viewStored(raw: Uint8Array): StoredRecord | undefined {
  let key: Uint8Array | undefined;
  // Protobuf omits empty fields, such as the content of an empty file.
  let value: Uint8Array = EMPTY;
  let arrivedMs = 0;
  for (let at = 0; at < raw.length;) {
    const tag = raw[at++];
    let size = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = raw[at++];
      if (byte === undefined || shift > 21) return undefined;
      size |= (byte & 127) << shift;
      if (byte < 128) break;
    }
    const part = raw.subarray(at, at + size);
    at += size;
    if (part.length !== size) return undefined;
    if (tag === KEY) key = part;
    else if (tag === VALUE) value = part;
    else if (tag === TIME) arrivedMs = Date.parse(Buffer.from(part).toString('latin1')) || 0;
    else if (tag === undefined || (tag & 7) !== BYTES) return undefined;
  }
  return key === undefined ? undefined : { key, value, arrivedMs };
}

/** Like `viewStored`, but copies the fields so that they stay valid when `raw` changes. */
export function readStored(raw: Uint8Array): StoredRecord | undefined {
  const view = viewStored(raw);
  if (view === undefined) return undefined;
  const { key, value, arrivedMs } = view;
  return { key: new Uint8Array(key), value: new Uint8Array(value), arrivedMs };
}
