/**
 * Operations that return the signature at a result's address.
 * @module
 */
import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { pause } from '../../base/pause.ts';
import { verifyRequest } from '../../mpc/api/requests.ts';
import { type ResultResponse, result } from '../../mpc/api/responses.ts';
import { findResult, noResult } from '../../node/records/results.ts';
import { address } from '../../schemas/schemas.ts';
import { parseResultAddress } from '../../ucxl/result-address.ts';
import type { NodeContext } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { checkResultKey } from '../core/user-access.ts';
import { messageOf } from './keys.ts';

/** A client can have its signature shortly before the other hosts do. */
const RETRY_DELAYS_MS = [100, 400];

async function readResult(
  { node, clock }: NodeContext,
  { grant, signal }: Call,
  text: string,
  message?: Uint8Array,
): Promise<ResultResponse> {
  const target = parseResultAddress(text);
  const find = (signed?: Uint8Array) =>
    findResult(node.records, node.party.results, target, signed);
  let found = await find();
  for (const ms of RETRY_DELAYS_MS) {
    if (found && (found.verified || message)) break;
    await pause(clock, ms, signal);
    found = await find();
  }
  // Authorize first, because the error for a wrong message reveals the right one's hash.
  if (found) checkResultKey(grant, found);
  if (found && message) found = await find(message);
  if (found === undefined) throw noResult(target);
  return found;
}

const getResult = operation({
  summary: "Get the signature at a result's address",
  scope: 'read',
  users: { with: 'key' },
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: 'verified',
  auditRead: 'record.resolve',
  query: z.strictObject({ address }),
  response: result,
  run: (context, call) => readResult(context, call, call.query.address),
});

const verifyResult = operation({
  summary: "Get the signature at a result's address, and verify it against its message",
  description:
    'The message can have up to 1 MiB. Any other message than the signed one fails with ' +
    '`BAD_REQUEST`.',
  scope: 'read',
  users: { with: 'key' },
  budget: API_BUDGETS.work,
  retry: 'always',
  trust: 'verified',
  audit: 'key.verify',
  body: verifyRequest.pick({ message: true, encoding: true }).extend({ address }),
  response: result,
  run: (context, call) => readResult(context, call, call.body.address, messageOf(call, call.body)),
});

export const resultRoutes = {
  'GET /v1/results': { operation: getResult },
  'POST /v1/results/verify': { operation: verifyResult },
} satisfies RouteTable;
