/**
 * Works out what a Solana transaction can take from one of its signers. An instruction that this file
 * does not recognize exactly is reported by its program, because it may move anything.
 * @module
 */
import { littleEndian } from '../../base/byte-reader.ts';
import { type Instruction, LOOKED_UP, type SolanaMessage } from './message.ts';

const SYSTEM = '11111111111111111111111111111111';
const COMPUTE_BUDGET = 'ComputeBudget111111111111111111111111111111';
export const ASSOCIATED_TOKEN = 'ATokenGPvbdGVxr1b2hvZbsiqW5xWH25efTNsLJA8knL';
/** SPL Token and Token-2022. */
const TOKEN_PROGRAMS = [
  'TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA',
  'TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb',
];
/** The programs that have custody of a signer's funds. */
export const CUSTODIANS = [SYSTEM, ...TOKEN_PROGRAMS];
const MEMO_PROGRAMS = [
  'Memo1UhkJRfHyvLMcVucJwxXeuD728EqVDDwQDxFMNo',
  'MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr',
];
/** These verify the number of signatures in their first byte, and each costs the fee of a signature. */
const PRECOMPILES = [
  'Ed25519SigVerify111111111111111111111111111',
  'KeccakSecp256k11111111111111111111111111111',
  'Secp256r1SigVerify1111111111111111111111111',
];

/** Each instruction's first byte, and the length of its data. */
const TRANSFER = [2, 12] as const;
const ADVANCE_NONCE = [4, 4] as const;
const TOKEN_TRANSFER = [3, 9] as const;
const TOKEN_TRANSFER_CHECKED = [12, 10] as const;
const COMPUTE_LIMIT = [2, 5] as const;
const COMPUTE_PRICE = [3, 9] as const;

const LAMPORTS_PER_SIGNATURE = 5_000n;
const COMPUTE_UNITS = { perInstruction: 200_000n, max: 1_400_000n };
const MICRO = 1_000_000n;
/**
 * The rent deposit for 256 bytes. A token account has 165, or a little more with extensions. Its owner
 * can close it and keep the deposit, so that counts as a fee.
 */
const TOKEN_ACCOUNT_RENT = (128n + 256n) * 6_960n;

export interface TokenTransfer {
  readonly program: string;
  /** Both are token accounts, not their owners. */
  readonly from: string;
  readonly to: string;
  readonly amount: bigint;
  /** Only `TransferChecked` names the mint. */
  readonly mint?: string | undefined;
}

/** Amounts of SOL are in lamports. Transfers by other signers are left out. */
export interface Outflow {
  readonly transfers: { readonly to: string; readonly amount: bigint }[];
  readonly tokenTransfers: TokenTransfer[];
  /** The owners of the token accounts that the transaction creates. */
  readonly owners: Map<string, string>;
  /** The owners of those whose rent the signer pays, other than itself. They can keep the rent. */
  readonly funded: string[];
  readonly memos: Uint8Array[];
  /** The programs of all other instructions. */
  readonly programs: Set<string>;
  /** An upper bound. */
  fee: bigint;
  /** A transaction with a durable nonce does not expire. */
  isDurable: boolean;
}

const is = (data: Uint8Array, [tag, length]: readonly [number, number]): boolean =>
  data[0] === tag && data.length === length;

/** Adds an instruction to the outflow. Returns false if it is of an unknown kind. */
type Decoder = (instruction: Instruction, signer: string, outflow: Outflow) => boolean;

const addSystem: Decoder = ({ data, accounts: [from, to] }, signer, outflow) => {
  // The tag has four bytes.
  if (littleEndian(data.subarray(1, 4)) !== 0n) return false;
  if (is(data, ADVANCE_NONCE)) {
    outflow.isDurable = true;
    return true;
  }
  if (!is(data, TRANSFER) || to === undefined) return false;
  if (from === signer) outflow.transfers.push({ to, amount: littleEndian(data.subarray(4)) });
  return true;
};

const addToken: Decoder = ({ program, data, accounts }, signer, outflow) => {
  const isChecked = is(data, TOKEN_TRANSFER_CHECKED);
  if (!isChecked && !is(data, TOKEN_TRANSFER)) return false;
  const [from, to, authority, ...others] = isChecked ? accounts.toSpliced(1, 1) : accounts;
  // Among the other accounts, the signer could sign for a multisig or a transfer hook.
  if (!from || !to || !authority || others.includes(signer)) return false;
  const [amount, mint] = [littleEndian(data.subarray(1, 9)), isChecked ? accounts[1] : undefined];
  if (authority === signer) outflow.tokenTransfers.push({ program, from, to, amount, mint });
  return true;
};

/** `Create` and `CreateIdempotent`. The transaction fails unless the account belongs to the owner. */
const addTokenAccount: Decoder = ({ data, accounts }, signer, outflow) => {
  const [funder, account, owner, , , tokenProgram = ''] = accounts;
  if (data.length > 1 || (data[0] ?? 0) > 1 || !account || !owner) return false;
  // The token program decides the account's size, and so its rent.
  if (!TOKEN_PROGRAMS.includes(tokenProgram)) return false;
  if (funder === signer) outflow.fee += TOKEN_ACCOUNT_RENT;
  if (funder === signer && owner !== signer) outflow.funded.push(owner);
  // All accounts in lookup tables have the same name.
  if (account !== LOOKED_UP) outflow.owners.set(account, owner);
  return true;
};

const addMemo: Decoder = ({ data }, _signer, outflow) => {
  outflow.memos.push(data);
  return true;
};

const DECODERS: ReadonlyMap<string, Decoder> = new Map([
  [SYSTEM, addSystem],
  // Its instructions affect only the fee.
  [COMPUTE_BUDGET, ({ data: [tag = 0] }) => tag >= 1 && tag <= 4],
  [ASSOCIATED_TOKEN, addTokenAccount],
  ...TOKEN_PROGRAMS.map((program) => [program, addToken] as const),
  ...MEMO_PROGRAMS.map((program) => [program, addMemo] as const),
]);

/** Returns the most that the fee payer can be charged. */
function transactionFee({ signers, instructions }: SolanaMessage): bigint {
  // Validators ignore bytes after the value, and drop a transaction that sets it twice.
  const budget = ([tag, length]: readonly [number, number]): bigint | undefined => {
    const found = instructions.find((one) => one.program === COMPUTE_BUDGET && one.data[0] === tag);
    return found && littleEndian(found.data.subarray(1, length));
  };
  const limit = budget(COMPUTE_LIMIT) ?? BigInt(instructions.length) * COMPUTE_UNITS.perInstruction;
  const units = limit < COMPUTE_UNITS.max ? limit : COMPUTE_UNITS.max;
  const priorityFee = (units * (budget(COMPUTE_PRICE) ?? 0n) + MICRO - 1n) / MICRO;
  const signatures = instructions
    .filter(({ program }) => PRECOMPILES.includes(program))
    .reduce((sum, { data: [count = 0] }) => sum + count, signers.length);
  return BigInt(signatures) * LAMPORTS_PER_SIGNATURE + priorityFee;
}

export function outflowOf(message: SolanaMessage, signer: string): Outflow {
  const outflow: Outflow = {
    transfers: [],
    tokenTransfers: [],
    owners: new Map(),
    funded: [],
    memos: [],
    programs: new Set(),
    fee: message.signers[0] === signer ? transactionFee(message) : 0n,
    isDurable: false,
  };
  for (const instruction of message.instructions) {
    const isKnown = DECODERS.get(instruction.program)?.(instruction, signer, outflow);
    if (!isKnown) outflow.programs.add(instruction.program);
  }
  return outflow;
}
