/**
 * The topic `access/sync`. A host asks a member for its latest list's hash, its API address, and
 * one page of the lists that follow a given one.
 * @module
 */
import { z } from 'zod';
import { TOPIC_BUDGETS } from '../../base/budgets.ts';
import { field, wireObject } from '../../base/codec.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { ACCESS_LIMITS, type HostAddress, isEndpoint, TLS_PIN } from '../types.ts';

export const PAGE_LISTS = 6;
export const MAX_ENDPOINTS = 16;

export type ApiAddress = Pick<HostAddress, 'pin' | 'endpoints'>;

export const addressSchema: z.ZodType<ApiAddress> = wireObject({
  pin: z.string().regex(TLS_PIN),
  endpoints: z.array(z.string().refine(isEndpoint)).min(1).max(MAX_ENDPOINTS),
});

const request = wireObject({
  after: field.hash().nullable(),
  /** A host without a list asks for the one that its invitation names. */
  invited: field.hash().exactOptional(),
});

const response = wireObject({
  head: field.hash().nullable(),
  isSuspended: z.boolean(),
  address: addressSchema.nullable(),
  lists: z.array(field.bytesUpTo(ACCESS_LIMITS.signedListBytes)).max(PAGE_LISTS),
});

export type SyncRequest = z.infer<typeof request>;
export type SyncResponse = Omit<z.infer<typeof response>, 'lists'> & {
  readonly lists: readonly Uint8Array[];
};

const budget = TOPIC_BUDGETS['access/sync'];

export const syncRpc = rpc(
  'access/sync',
  messageCodec('access list request', request, budget.request.bytes),
  messageCodec<SyncResponse>('access list response', response, budget.response.bytes),
);
