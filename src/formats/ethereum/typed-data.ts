/**
 * Strict decoder for typed structured data (EIP-712). The signed message is `0x1901` followed by
 * two hashes, so the requester attaches the JSON of `eth_signTypedData_v4`, and every holder hashes
 * it again.
 *
 * One traversal both hashes the values and lists them for display. A value therefore cannot be
 * shown without being signed, or signed without being shown. JSON that other programs could read
 * differently is rejected: duplicate or undeclared members, missing values, and values of the wrong
 * kind, such as the string "false", which some wallets sign as true.
 * @module
 */
import { keccak_256 } from '@noble/hashes/sha3.js';
import { equalBytes } from '../../base/bytes.ts';
import { quoted } from '../../base/escape.ts';
import { checksumAddress } from './address.ts';
import { nameText, parseTypedJson } from './typed-json.ts';
import { ensure, ensureSyntax, Undecodable } from './undecodable.ts';

const MAX_TYPES = 64;
/** The number of members of all struct types together. */
const MAX_MEMBERS = 512;
const MAX_VALUES = 4_096;
/** The total length of the hashed type encodings. Each repeats all types that it refers to. */
const MAX_ENCODED_TYPE_BYTES = 65_536;
/** The length of a value's path, such as `to.wallets[0]`. This also bounds the nesting. */
const MAX_PATH = 200;

/**
 * Applications use more names than the identifiers of Solidity, such as the type `Exchange:Withdraw`
 * or the member `Order type`. No name may contain a separator of the type encoding, and no member
 * name a separator of a value's path.
 */
const MEMBER_NAME = /^[\w$](?:[\w$ -]{0,62}[\w$])?$/;
const TYPE_NAME = /^[\w$][\w$:.-]{0,63}$/;
const TYPE = /^[\w$][\w$:.-]{0,63}(?:\[(?:[1-9]\d{0,3})?\]){0,8}$/;
const ARRAY = /^(.+)\[(\d*)\]$/;
const ELEMENTARY = /^(?:address|bool|string|bytes\d*|u?int\d*)$/;
const INTEGER_TYPE = /^(u?)int([1-9]\d*)$/;
const INTEGER = /^(-?)(\d{1,78}|0x[0-9a-f]{1,64})$/i;
const WORD_BYTES = 32;

const PARTS: readonly string[] = ['types', 'primaryType', 'domain', 'message'];
const REMOVE_HINT =
  'remove that member from the JSON; it is not signed, so the hashes stay the same';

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

function membersOf(value: unknown, path: string): ReadonlyMap<string, unknown> {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  ensureSyntax(isObject, `${path} ${value === undefined ? 'is missing' : 'must be an object'}`);
  return new Map(Object.entries(value));
}

function parseMember(value: unknown, path: string): Member {
  const members = membersOf(value, path);
  const [name, type] = [members.get('name'), members.get('type')];
  ensureSyntax(
    typeof name === 'string' && typeof type === 'string',
    `${path} needs a name and a type`,
  );
  ensure(MEMBER_NAME.test(name), `invalid member name in ${path}`);
  ensureSyntax(TYPE.test(type), `invalid type in ${path}`);
  return { name, type };
}

/** @param domain determines the domain's type, if the JSON does not declare it. */
function parseTypes(value: unknown, domain: object): Types {
  const types = new Map<string, readonly Member[]>();
  for (const [name, list] of membersOf(value, 'types')) {
    ensure(TYPE_NAME.test(name) && !ELEMENTARY.test(name), `invalid type name ${nameText(name)}`);
    ensureSyntax(Array.isArray(list), `types.${name} must be an array`);
    const members = list.map((member, i) => parseMember(member, `types.${name}[${i}]`));
    const names = new Set(members.map((member) => member.name));
    ensureSyntax(names.size === members.length, `duplicate member in types.${name}`);
    types.set(name, members);
  }
  const count = [...types.values()].flat().length;
  ensure(types.size <= MAX_TYPES && count <= MAX_MEMBERS, 'too many types');
  const declared =
    types.get(DOMAIN) ?? DOMAIN_MEMBERS.filter(({ name }) => Object.hasOwn(domain, name));
  for (const { name, type } of declared) {
    const isStandard = DOMAIN_MEMBERS.some((one) => one.name === name && one.type === type);
    ensure(isStandard, `nonstandard domain member ${name}`);
  }
  return types.set(DOMAIN, declared);
}

const baseOf = (type: string): string => type.replace(/\[.*/, '');

/** Like ethers, defaults to the only type that no other refers to. */
function primaryTypeOf(given: unknown, types: Types): string {
  const used = new Set([...types.values()].flat().map(({ type }) => baseOf(type)));
  const roots = [...types.keys()].filter((name) => name !== DOMAIN && !used.has(name));
  const name = given ?? (roots.length === 1 ? roots[0] : undefined);
  ensureSyntax(
    typeof name === 'string' && types.has(name),
    'invalid primaryType: it must be one of the types',
  );
  return name;
}

/** Returns the parts of EIP-712's `encodeType`: the struct itself, then its references by name. */
function signaturesOf(struct: string, types: Types): readonly string[] {
  const found = new Set([struct]);
  for (const name of found) {
    for (const [i, { type }] of (types.get(name) ?? []).entries()) {
      const base = baseOf(type);
      if (ELEMENTARY.test(base)) continue;
      ensureSyntax(types.has(base), `unknown type ${base} in types.${name}[${i}]`);
      found.add(base);
    }
  }
  return [struct, ...[...found].slice(1).sort()].map(
    (name) => `${name}(${types.get(name)?.map((one) => `${one.type} ${one.name}`)})`,
  );
}

const word = (value: bigint): Uint8Array =>
  Buffer.from(BigInt.asUintN(256, value).toString(16).padStart(64, '0'), 'hex');

function hexOf(value: unknown): Buffer | undefined {
  const isHex = typeof value === 'string' && /^0x[0-9a-f]*$/i.test(value);
  return isHex && value.length % 2 === 0 ? Buffer.from(value.slice(2), 'hex') : undefined;
}

function integerOf(value: unknown): bigint | undefined {
  if (typeof value !== 'string') return typeof value === 'bigint' ? value : undefined;
  const [, minus, digits] = INTEGER.exec(value) ?? [];
  return digits === undefined ? undefined : minus ? -BigInt(digits) : BigInt(digits);
}

/** Encodes and formats a value that is no array or struct. Returns undefined if it is invalid. */
function encodeElementary(
  type: string,
  value: unknown,
): readonly [encoded: Uint8Array, text: string] | undefined {
  if (type === 'bool') {
    const isValid = typeof value === 'boolean' || value === 0n || value === 1n;
    return isValid ? [word(BigInt(value)), String(Boolean(value))] : undefined;
  }
  if (type === 'string') {
    if (typeof value !== 'string' || /\p{Cs}/u.test(value)) return undefined;
    return [keccak_256(Buffer.from(value)), quoted(value)];
  }
  const [, unsigned, size] = INTEGER_TYPE.exec(type) ?? [];
  if (size !== undefined) {
    const bits = Number(size);
    const integer = integerOf(value);
    if (integer === undefined || bits > 256 || bits % 8 !== 0) return undefined;
    const fits = integer === (unsigned ? BigInt.asUintN : BigInt.asIntN)(bits, integer);
    return fits ? [word(integer), String(integer)] : undefined;
  }
  // ethers accepts an address without its prefix.
  const isBare = type === 'address' && typeof value === 'string' && value.length === 40;
  const bytes = hexOf(isBare ? `0x${value}` : value);
  if (bytes === undefined) return undefined;
  const text = `0x${bytes.toString('hex')}`;
  if (type === 'bytes') return [keccak_256(bytes), text];
  if (type === 'address' && bytes.length === 20)
    return [word(BigInt(text)), checksumAddress(bytes)];
  const isFixed = bytes.length >= 1 && bytes.length <= 32 && type === `bytes${bytes.length}`;
  return isFixed ? [Buffer.concat([bytes], 32), text] : undefined;
}

/**
 * Computes EIP-712's `hashStruct`, and lists the values that the hash covers.
 * @param part the member of the JSON that holds `root`, for errors.
 */
function hashStruct(
  part: 'domain' | 'message',
  primary: string,
  root: unknown,
  types: Types,
): { readonly hash: Uint8Array; readonly values: Values } {
  const values = new Map<string, string>();
  const typeHashes = new Map<string, Uint8Array>();
  let count = 0;
  let encodedTypeBytes = 0;
  const where = (path: string): string => (path === '' ? part : `${part}.${path}`);

  function hashType(type: string): Uint8Array {
    const encoded = Buffer.from(signaturesOf(type, types).join(''));
    encodedTypeBytes += encoded.length;
    ensure(encodedTypeBytes <= MAX_ENCODED_TYPE_BYTES, 'the encoded types are larger than 64 KiB');
    return keccak_256(encoded);
  }

  function encodeStruct(type: string, value: unknown, path: string): Uint8Array {
    const typeHash = typeHashes.get(type) ?? hashType(type);
    typeHashes.set(type, typeHash);
    const [members, given] = [types.get(type) ?? [], membersOf(value, where(path))];
    const hash = keccak_256.create().update(typeHash);
    for (const { name, type: inner } of members) {
      hash.update(encode(inner, given.get(name), path === '' ? name : `${path}.${name}`));
    }
    if (given.size > members.length) {
      const declared = new Set(members.map(({ name }) => name));
      const extra = [...given.keys()].find((name) => !declared.has(name)) ?? '';
      throw new Undecodable(
        `${where(path)}.${nameText(extra)} is not in its type ${type}`,
        REMOVE_HINT,
      );
    }
    if (members.length === 0 && path !== '') values.set(path, '{}');
    return hash.digest();
  }

  function encode(type: string, value: unknown, path: string): Uint8Array {
    ensure(
      ++count <= MAX_VALUES && path.length <= MAX_PATH,
      'too many or too deeply nested values',
    );
    ensureSyntax(value !== undefined, `${where(path)} is missing`);
    const [, item, length] = ARRAY.exec(type) ?? [];
    if (item !== undefined) {
      const isValid = Array.isArray(value) && (length === '' || value.length === Number(length));
      ensureSyntax(isValid, `${where(path)} is not a valid ${type}`);
      const hash = keccak_256.create();
      for (const [i, one] of value.entries()) hash.update(encode(item, one, `${path}[${i}]`));
      if (value.length === 0) values.set(path, '[]');
      return hash.digest();
    }
    const isStruct = !ELEMENTARY.test(type);
    if (isStruct && value !== null) return encodeStruct(type, value, path);
    // MetaMask encodes a struct that is null as zero, which ends a recursive type.
    const result = isStruct ? ([word(0n), 'null'] as const) : encodeElementary(type, value);
    ensureSyntax(result !== undefined, `${where(path)} is not a valid ${type}`);
    values.set(path, result[1]);
    return result[0];
  }

  return { hash: encodeStruct(primary, root, ''), values };
}

/**
 * Decodes the JSON, and computes the message that it stands for.
 * @throws Undecodable.
 */
export function encodeTypedData(json: Uint8Array): TypedData & { readonly signed: Uint8Array } {
  const parts = membersOf(parseTypedJson(json), 'the typed data');
  // viem and ethers treat null in the domain like an absent member.
  const given = [...membersOf(parts.get('domain') ?? {}, 'domain')];
  const domainData = Object.fromEntries(given.filter(([, value]) => value !== null));
  const types = parseTypes(parts.get('types'), domainData);
  const primaryType = primaryTypeOf(parts.get('primaryType'), types);
  const domain = hashStruct('domain', DOMAIN, domainData, types);
  // Wallets sign only the domain's hash if that is the primary type.
  const struct =
    primaryType === DOMAIN
      ? undefined
      : hashStruct('message', primaryType, parts.get('message'), types);
  const isSigned =
    struct !== undefined || membersOf(parts.get('message') ?? {}, 'message').size === 0;
  ensure(isSigned, `message is not part of the type ${DOMAIN}`, REMOVE_HINT);
  const unknown = [...parts.keys()].find((name) => !PARTS.includes(name));
  ensure(unknown === undefined, `unknown member ${nameText(unknown ?? '')}`, REMOVE_HINT);
  return {
    primaryType,
    signatures: signaturesOf(primaryType, types),
    domain: domain.values,
    message: struct?.values ?? new Map(),
    signed: Buffer.concat([Buffer.of(0x19, 0x01), domain.hash, ...(struct ? [struct.hash] : [])]),
  };
}

/**
 * Decodes the JSON that accompanies a message, and checks it against the message's hashes.
 * @throws Undecodable.
 */
export function decodeTypedData(message: Uint8Array, json: Uint8Array | undefined): TypedData {
  ensure(json !== undefined, 'the typed data is not attached', 'attach its JSON with --shown');
  const typed = encodeTypedData(json);
  const head = (bytes: Uint8Array): Uint8Array => bytes.subarray(0, 2 + WORD_BYTES);
  const part = equalBytes(head(typed.signed), head(message)) ? 'message' : 'domain';
  ensure(
    equalBytes(typed.signed, message),
    `the attached typed data does not match the hash of its ${part}`,
    `attach exactly the ${part} and types that were hashed, with large integers as strings`,
  );
  return typed;
}
