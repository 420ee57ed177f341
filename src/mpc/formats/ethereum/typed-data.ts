/**
 * Strict decoder for typed structured data (EIP-712). The signed message is `0x1901` followed by
 * two hashes, so the requester attaches the JSON of `eth_signTypedData_v4`, and every holder hashes
 * it again.
 *
 * One traversal both hashes the values and lists them for display. A value therefore cannot be
 * shown without being signed, or signed without being shown. JSON that other programs could read
 * differently is rejected: duplicate or undeclared members, missing values and inexact numbers.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { keccak_256 } from '@noble/hashes/sha3.js';
import { equalBytes } from '../../../base/bytes.ts';
import { quoted } from '../../../base/escape.ts';
import { checksumAddress } from './address.ts';
import { ensure, Undecodable } from './undecodable.ts';

const MAX_JSON_BYTES = 262_144;
const MAX_TYPES = 64;
/** The number of members of all struct types together. */
const MAX_MEMBERS = 512;
const MAX_VALUES = 4_096;
/** The total length of the hashed type encodings. Each repeats all types that it refers to. */
const MAX_ENCODED_TYPE_BYTES = 65_536;
/** The length of a value's path, such as `to.wallets[0]`. This also bounds the nesting. */
const MAX_PATH = 200;

const NAME = /^[A-Za-z_$][\w$]{0,63}$/;
const TYPE = /^[A-Za-z_$][\w$]{0,63}(?:\[(?:[1-9]\d{0,3})?\]){0,8}$/;
const ARRAY = /^(.+)\[(\d*)\]$/;
const ELEMENTARY = /^(?:address|bool|string|bytes\d*|u?int\d*)$/;
const INTEGER_TYPE = /^(u?)int([1-9]\d*)$/;
const INTEGER = /^(?:-?\d{1,78}|0x[0-9a-fA-F]{1,64})$/;
const JSON_STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g;

const DOMAIN = 'EIP712Domain';
const DOMAIN_MEMBERS: readonly Member[] = [
  { name: 'name', type: 'string' },
  { name: 'version', type: 'string' },
  { name: 'chainId', type: 'uint256' },
  { name: 'verifyingContract', type: 'address' },
  { name: 'salt', type: 'bytes32' },
];

interface Member {
  readonly name: string;
  readonly type: string;
}
type Types = ReadonlyMap<string, readonly Member[]>;

/** The signed values by path, formatted and escaped for display. */
export type Values = ReadonlyMap<string, string>;

export interface TypedData {
  readonly primaryType: string;
  /** The primary type and the types that it refers to, such as `Mail(address to,string text)`. */
  readonly signatures: readonly string[];
  readonly domain: Values;
  readonly message: Values;
}

/** Parses JSON that has no duplicate member names and no numbers other than integers. */
function parseJson(bytes: Uint8Array): unknown {
  ensure(bytes.length <= MAX_JSON_BYTES, 'the typed data is larger than 256 KiB');
  ensure(isUtf8(bytes), 'the typed data is not JSON');
  const text = new TextDecoder().decode(bytes);
  let value: unknown;
  let kept: string;
  try {
    value = JSON.parse(text);
    kept = JSON.stringify(value);
  } catch {
    throw new Undecodable('the typed data is not JSON');
  }
  // Outside strings, each colon stands for one member.
  const [given = '', parsed = ''] = [text, kept].map((json) => json.replaceAll(JSON_STRING, ''));
  ensure(given.split(':').length === parsed.split(':').length, 'duplicate JSON member');
  ensure(!/\d[.eE]/.test(given), 'a JSON number has a fraction or exponent');
  return value;
}

function membersOf(value: unknown, path: string): ReadonlyMap<string, unknown> {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  ensure(isObject, `${path} must be an object`);
  return new Map(Object.entries(value));
}

function parseMember(value: unknown): Member {
  const members = membersOf(value, 'a member of a type');
  const [name, type] = [members.get('name'), members.get('type')];
  ensure(typeof name === 'string' && NAME.test(name), 'invalid member name in a type');
  ensure(typeof type === 'string' && TYPE.test(type), `invalid type of ${name}`);
  return { name, type };
}

/** @param domain determines the domain's type, if the JSON does not declare it. */
function parseTypes(value: unknown, domain: unknown): Types {
  const types = new Map<string, readonly Member[]>();
  for (const [name, list] of membersOf(value, 'types')) {
    ensure(NAME.test(name) && !ELEMENTARY.test(name), 'invalid type name');
    ensure(Array.isArray(list), `type ${name} must be an array`);
    const members = list.map(parseMember);
    const names = new Set(members.map((member) => member.name));
    ensure(names.size === members.length, `duplicate member in type ${name}`);
    types.set(name, members);
  }
  const count = [...types.values()].flat().length;
  ensure(types.size <= MAX_TYPES && count <= MAX_MEMBERS, 'too many types');
  const given = membersOf(domain, 'domain');
  const declared = types.get(DOMAIN) ?? DOMAIN_MEMBERS.filter(({ name }) => given.has(name));
  for (const { name, type } of declared) {
    const isStandard = DOMAIN_MEMBERS.some((one) => one.name === name && one.type === type);
    ensure(isStandard, `nonstandard domain member ${name}`);
  }
  return types.set(DOMAIN, declared);
}

/** Returns the parts of EIP-712's `encodeType`: the struct itself, then its references by name. */
function signaturesOf(struct: string, types: Types): readonly string[] {
  const found = new Set([struct]);
  for (const name of found) {
    const members = types.get(name);
    ensure(members !== undefined, `unknown type ${name}`);
    for (const { type } of members) {
      const base = type.replace(/\[.*/, '');
      if (!ELEMENTARY.test(base)) found.add(base);
    }
  }
  return [struct, ...[...found].slice(1).sort()].map(
    (name) => `${name}(${types.get(name)?.map((one) => `${one.type} ${one.name}`)})`,
  );
}

const word = (value: bigint): Uint8Array =>
  Buffer.from(BigInt.asUintN(256, value).toString(16).padStart(64, '0'), 'hex');

function hexOf(value: unknown): Buffer | undefined {
  const isHex = typeof value === 'string' && /^0x[0-9a-fA-F]*$/.test(value);
  return isHex && value.length % 2 === 0 ? Buffer.from(value.slice(2), 'hex') : undefined;
}

/** Encodes and formats a value that is no array or struct. Returns undefined if it is invalid. */
function encodeElementary(
  type: string,
  value: unknown,
): readonly [encoded: Uint8Array, text: string] | undefined {
  if (type === 'bool') {
    return typeof value === 'boolean' ? [word(BigInt(value)), String(value)] : undefined;
  }
  if (type === 'string') {
    if (typeof value !== 'string' || /\p{Cs}/u.test(value)) return undefined;
    return [keccak_256(Buffer.from(value)), quoted(value)];
  }
  const [, unsigned, size] = INTEGER_TYPE.exec(type) ?? [];
  if (size !== undefined) {
    const bits = Number(size);
    const isExact = typeof value === 'string' ? INTEGER.test(value) : Number.isSafeInteger(value);
    if (!isExact || bits > 256 || bits % 8 !== 0) return undefined;
    const integer = BigInt(String(value));
    const fits = integer === (unsigned ? BigInt.asUintN : BigInt.asIntN)(bits, integer);
    return fits ? [word(integer), String(integer)] : undefined;
  }
  const bytes = hexOf(value);
  if (bytes === undefined) return undefined;
  const text = `0x${bytes.toString('hex')}`;
  if (type === 'bytes') return [keccak_256(bytes), text];
  if (type === 'address' && bytes.length === 20)
    return [word(BigInt(text)), checksumAddress(bytes)];
  const isFixed = bytes.length >= 1 && bytes.length <= 32 && type === `bytes${bytes.length}`;
  return isFixed ? [Buffer.concat([bytes], 32), text] : undefined;
}

/** Computes EIP-712's `hashStruct`, and lists the values that the hash covers. */
function hashStruct(
  primary: string,
  root: unknown,
  types: Types,
): { readonly hash: Uint8Array; readonly values: Values } {
  const values = new Map<string, string>();
  const typeHashes = new Map<string, Uint8Array>();
  let count = 0;
  let encodedTypeBytes = 0;

  function hashType(type: string): Uint8Array {
    const encoded = Buffer.from(signaturesOf(type, types).join(''));
    encodedTypeBytes += encoded.length;
    ensure(encodedTypeBytes <= MAX_ENCODED_TYPE_BYTES, 'the encoded types are larger than 64 KiB');
    return keccak_256(encoded);
  }

  function encodeStruct(type: string, value: unknown, path: string): Uint8Array {
    const typeHash = typeHashes.get(type) ?? hashType(type);
    typeHashes.set(type, typeHash);
    const [members, given] = [types.get(type) ?? [], membersOf(value, path || type)];
    const hash = keccak_256.create().update(typeHash);
    for (const { name, type: inner } of members) {
      hash.update(encode(inner, given.get(name), path === '' ? name : `${path}.${name}`));
    }
    ensure(given.size === members.length, `${path || type} has a member that is not in its type`);
    if (members.length === 0 && path !== '') values.set(path, '{}');
    return hash.digest();
  }

  function encode(type: string, value: unknown, path: string): Uint8Array {
    ensure(
      ++count <= MAX_VALUES && path.length <= MAX_PATH,
      'too many or too deeply nested values',
    );
    const [, item, length] = ARRAY.exec(type) ?? [];
    if (item !== undefined) {
      const isValid = Array.isArray(value) && (length === '' || value.length === Number(length));
      ensure(isValid, `${path} is not a valid ${type}`);
      const hash = keccak_256.create();
      for (const [i, one] of value.entries()) hash.update(encode(item, one, `${path}[${i}]`));
      if (value.length === 0) values.set(path, '[]');
      return hash.digest();
    }
    if (!ELEMENTARY.test(type)) return encodeStruct(type, value, path);
    const result = encodeElementary(type, value);
    ensure(result !== undefined, `${path} is not a valid ${type}`);
    values.set(path, result[1]);
    return result[0];
  }

  return { hash: encodeStruct(primary, root, ''), values };
}

/**
 * Decodes the JSON that accompanies a message, and checks it against the message's hashes.
 * @throws Undecodable.
 */
export function decodeTypedData(message: Uint8Array, json: Uint8Array | undefined): TypedData {
  ensure(json !== undefined, 'the typed data is not attached');
  const parts = membersOf(parseJson(json), 'the typed data');
  const types = parseTypes(parts.get('types'), parts.get('domain'));
  const primaryType = parts.get('primaryType');
  const isDeclared = typeof primaryType === 'string' && types.has(primaryType);
  ensure(isDeclared && primaryType !== DOMAIN, 'invalid primaryType');
  const domain = hashStruct(DOMAIN, parts.get('domain'), types);
  const struct = hashStruct(primaryType, parts.get('message'), types);
  ensure(parts.size === 4, 'the typed data has an unknown member');
  const signed = Buffer.concat([Buffer.of(0x19, 0x01), domain.hash, struct.hash]);
  ensure(equalBytes(signed, message), 'the attached typed data does not match the message');
  const signatures = signaturesOf(primaryType, types);
  return { primaryType, signatures, domain: domain.values, message: struct.values };
}
