/** Builds Solana transfers for tests of totals, without a wallet library. */
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';

/** The fee of a transaction with one signature, in lamports. */
export const FEE = 5_000;

/**
 * Returns the legacy message of a transfer.
 * @param serial makes it differ from other transfers.
 * @param cost in lamports, including the fee.
 */
export function solanaTransfer(from: Uint8Array, serial: number, cost: number): Uint8Array {
  const data = Buffer.alloc(12, 0);
  data.writeUInt32LE(2);
  data.writeBigUInt64LE(BigInt(cost - FEE), 4);
  const accounts = [from, Buffer.alloc(32, 7), Buffer.alloc(32)];
  const blockhash = sha256(utf8Bytes(String(serial)));
  const instruction = [Buffer.of(1, 2, 2, 0, 1, 12), data];
  return Buffer.concat([Buffer.of(1, 0, 1, 3), ...accounts, blockhash, ...instruction]);
}
