/**
 * The messages with which a requester reads, locks and extends the ledgers of a key's holders. An
 * entry's expiry travels as a duration, because the hosts' clocks may differ.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { TOPIC_BUDGETS } from '../../base/budgets.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import type { Entry } from './ledger.ts';

/** The most entries in one message. */
export const PAGE_ENTRIES = 2_048;

/** A key has one ledger for its totals, and one for its rate limit. */
const KINDS = ['totals', 'rate'] as const;
export type LedgerKind = (typeof KINDS)[number];

const name = z.string().regex(/^[0-9a-z]{1,64}$/);
export const amountSchema = z.string().regex(/^[1-9]\d{0,159}$/);
const remainingMs = z.int().min(1).max(LIMITS.totalPeriodMs);
const entries = z.array(z.tuple([name, name, amountSchema, remainingMs])).max(PAGE_ENTRIES);
type WireEntries = z.infer<typeof entries>;

export const toWire = (all: readonly Entry[], now: number): WireEntries =>
  all
    .filter(({ until }) => until >= now + 1)
    .map(({ account, id, amount, until }) => [
      account,
      id,
      String(amount),
      Math.floor(until - now),
    ]);

export const fromWire = (all: WireEntries, now: number): readonly Entry[] =>
  all.map(([account, id, amount, ms]) => ({
    account,
    id,
    amount: BigInt(amount),
    until: now + ms,
  }));

const token = field.text(32);
/** A position in a holder's log. The log has a new name after each restart, and is then read again. */
const cursor = wireObject({ log: token, position: field.uint });
export type Cursor = z.infer<typeof cursor>;

const ledger = { keyId: field.hash<KeyId>(), kind: z.enum(KINDS) };

const readRequest = wireObject({ ...ledger, cursor, lock: z.boolean() });
/** `token` is set if the reader now has the lock. It has then seen the whole log. */
const readResponse = wireObject({ entries, cursor, isEnd: z.boolean(), token: token.nullable() });
/** Also releases the lock. */
const writeRequest = wireObject({ ...ledger, entries, token: token.nullable() });
const writeResponse = wireObject({ wasLocked: z.boolean() });

export type ReadRequest = z.infer<typeof readRequest>;
export type ReadResponse = z.infer<typeof readResponse>;
export type WriteRequest = z.infer<typeof writeRequest>;
export type WriteResponse = z.infer<typeof writeResponse>;

const [read, write] = [TOPIC_BUDGETS['mpc/ledger-read'], TOPIC_BUDGETS['mpc/ledger-write']];

export const readRpc = rpc<ReadRequest, ReadResponse>(
  'mpc/ledger-read',
  messageCodec('ledger request', readRequest, read.request.bytes),
  messageCodec('ledger entries', readResponse, read.response.bytes),
);

export const writeRpc = rpc<WriteRequest, WriteResponse>(
  'mpc/ledger-write',
  messageCodec('ledger entries', writeRequest, write.request.bytes),
  messageCodec('ledger response', writeResponse, write.response.bytes),
);
