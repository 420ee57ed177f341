/**
 * Converts between output scripts and addresses: Base58 for P2PKH and P2SH, Bech32 for witness version
 * 0 (BIP 173), and Bech32m for later versions (BIP 350). It also runs in browsers.
 * @module
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { bech32, bech32m, createBase58check } from '@scure/base';
import { BITCOIN_NETWORKS, type BitcoinNetwork } from './types.ts';

const TEST_VERSIONS = [0x6f, 0xc4];

/** The Bech32 prefix, and the version byte of each of {@link HASH_SCRIPTS}. */
const NETWORKS: Readonly<Record<BitcoinNetwork, { prefix: string; versions: number[] }>> = {
  mainnet: { prefix: 'bc', versions: [0x00, 0x05] },
  testnet: { prefix: 'tb', versions: TEST_VERSIONS },
  signet: { prefix: 'tb', versions: TEST_VERSIONS },
  regtest: { prefix: 'bcrt', versions: TEST_VERSIONS },
};

/** The bytes before and after the 20-byte hash in P2PKH and P2SH, in hex. */
const HASH_SCRIPTS = [
  ['76a914', '88ac'],
  ['a914', '87'],
] as const;
const HASH_BYTES = 20;
/** `OP_1` to `OP_16` follow this value. */
const OP_N = 0x50;

export const base58check = createBase58check(sha256);

const witnessScript = (version: number, program: Uint8Array): Uint8Array =>
  Uint8Array.of(version === 0 ? 0 : OP_N + version, program.length, ...program);

/** Returns the pay-to-Taproot script for an x-only output key (BIP 341). */
export const taprootScript = (outputKey: Uint8Array): Uint8Array => witnessScript(1, outputKey);

export const witnessAddress = (
  version: number,
  program: Uint8Array,
  network: BitcoinNetwork,
): string =>
  (version === 0 ? bech32 : bech32m).encode(NETWORKS[network].prefix, [
    version,
    ...bech32.toWords(program),
  ]);

/** Returns undefined if the script has no address. */
export function addressOf(script: Uint8Array, network: BitcoinNetwork): string | undefined {
  const [opcode = -1, length = 0] = script;
  if (length === script.length - 2) {
    const program = script.subarray(2);
    if (opcode === 0 && (length === 20 || length === 32))
      return witnessAddress(0, program, network);
    if (opcode > OP_N && opcode <= OP_N + 16 && length >= 2 && length <= 40)
      return witnessAddress(opcode - OP_N, program, network);
  }
  for (const [i, [before, after]] of HASH_SCRIPTS.entries()) {
    const hash = script.subarray(before.length / 2, before.length / 2 + HASH_BYTES);
    if (hash.length === HASH_BYTES && script.toHex() === before + hash.toHex() + after)
      return base58check.encode(Uint8Array.of(NETWORKS[network].versions[i] ?? 0, ...hash));
  }
  return undefined;
}

/** Returns the scripts that a text could stand for, without checking its prefix or version. */
function candidatesOf(text: string): readonly Uint8Array[] {
  const [version, ...words] =
    (bech32.decodeUnsafe(text) ?? bech32m.decodeUnsafe(text))?.words ?? [];
  const program = bech32.fromWordsUnsafe(words);
  if (version !== undefined && program) return [witnessScript(version, program)];
  try {
    const hash = base58check.decode(text).subarray(1).toHex();
    return HASH_SCRIPTS.map(([before, after]) => Uint8Array.fromHex(before + hash + after));
  } catch {
    // The text is not Base58, or its checksum is wrong.
    return [];
  }
}

/** Returns the script of an address of any network, or undefined if the text is not an address. */
export const scriptOf = (text: string): Uint8Array | undefined =>
  candidatesOf(text).find((script) =>
    BITCOIN_NETWORKS.some((network) => addressOf(script, network) === text),
  );
