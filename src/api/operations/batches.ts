/**
 * The envelope of a batch. These operations only validate it: the front end passes each of its
 * requests to `Api.invoke`, which authorizes, rate limits and audits it like any other.
 * @module
 */
import { BATCH_REQUESTS } from '../../base/batches.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { batchRequest, cancelQuery } from '../../schemas/batch-schemas.ts';
import { operation } from '../core/operation.ts';

const ENVELOPE = { scope: 'authenticated', trust: { oneHost: 'batch' }, needs: 'nothing' } as const;

export const openBatch = operation({
  summary: `Send up to ${BATCH_REQUESTS} independent requests to sign, write or read`,
  ...ENVELOPE,
  budget: API_BUDGETS.work,
  retry: 'if-unsent',
  body: batchRequest,
  run: (_context, { body }) => body,
});

export const cancelBatched = operation({
  summary: 'Cancel some requests of a running batch',
  ...ENVELOPE,
  budget: API_BUDGETS.read,
  retry: 'same-host',
  query: cancelQuery,
  run: (_context, { params, query }) => ({ id: params.id ?? '', indexes: query.indexes }),
});
