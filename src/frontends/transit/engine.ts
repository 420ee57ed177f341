/**
 * Serves a request to the transit engine. Each item of a batch is a separate call of the backend.
 * @module
 */
import type { Context } from 'hono';
import { NO_QUERY, validate } from '../../base/api-input.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Backend, BackendCall, CallName, Results } from './backend.ts';
import type { Verb } from './calls.ts';
import { type Fields, type Items, itemsOf } from './fields.ts';
import { checkVaultHeaders, envelope, transitError, transitStatus } from './protocol.ts';

interface EngineRoute {
  readonly verb: Verb;
  readonly key: string;
  readonly predecessors: readonly string[];
  readonly label: string;
}

type Outcome = { readonly data: object } | { readonly error: BzzzError };

/** As in Vault, a decryption with an unknown key has the same status as one with the wrong key. */
function errorOf({ call }: Verb, thrown: unknown): BzzzError {
  const error = toBzzzError(thrown);
  if (error.code !== 'NOT_FOUND' || (call !== 'decrypt' && call !== 'rewrap')) return error;
  return new BzzzError('NOT_DECRYPTABLE', error.message, { hint: error.hint, cause: error });
}

/** @throws the error of a single request, or of a batch that failed as a whole. */
export async function serveEngine(
  backend: Backend,
  { verb, key, predecessors, label }: EngineRoute,
  c: Context,
): Promise<Response> {
  const context = { key, label };

  function invoke(
    read: () => Promise<Fields>,
    more: Partial<BackendCall<CallName>>,
  ): Promise<Outcome> {
    let translation: ReturnType<Verb['translate']> | undefined;
    async function readBody(): Promise<object | undefined> {
      translation = verb.translate(await read(), context);
      return translation.body;
    }
    const respond = (result: Results[CallName]): Outcome => ({
      data: (translation ?? verb.translate({}, context)).toData(result),
    });
    return backend
      .invoke({ name: verb.call, key, predecessors, readBody, ...more }, respond)
      .catch((thrown) => ({ error: errorOf(verb, thrown) }));
  }

  // The body may be read only after the scope check, so the first item's call reads it and starts
  // the others.
  let batch: Items['batch'];
  let others: readonly Promise<Outcome>[] = [];
  async function readFirst(): Promise<Fields> {
    const body = itemsOf(await backend.readJson(), verb.batch !== undefined);
    const [fields = {}, ...rest] = body.items;
    batch = body.batch;
    others = rest.map((item) => invoke(async () => item, { isLaterItem: true }));
    return fields;
  }
  function checkSyntax(): void {
    checkVaultHeaders(c);
    validate('query', NO_QUERY, c.req.query());
  }
  const first = await invoke(readFirst, { checkSyntax });
  if (batch !== undefined)
    return sendBatch(backend, verb, batch, [first, ...(await Promise.all(others))]);
  if ('error' in first) throw first.error;
  return backend.send(envelope('transit', first.data));
}

function sendBatch(
  { errorHeaders, send }: Backend,
  verb: Verb,
  { references, partialStatus }: NonNullable<Items['batch']>,
  outcomes: readonly Outcome[],
): Response {
  const errors = outcomes.flatMap((outcome) => ('error' in outcome ? [outcome.error] : []));
  const [error] = errors;
  const hasSuccess = errors.length < outcomes.length;
  // If no item succeeded and none is invalid, the cause is the key, the token or the cluster.
  if (error && !hasSuccess && errors.every(({ http }) => http !== 400)) throw error;
  const results = outcomes.map((outcome, i) => ({
    ...('data' in outcome
      ? outcome.data
      : { ...verb.batch?.failed, error: transitError(outcome.error) }),
    reference: references[i],
  }));
  const body = envelope('transit', { batch_results: results });
  if (error === undefined || !verb.batch?.setsStatus) return send(body);
  if (hasSuccess && partialStatus !== undefined) return send(body, partialStatus);
  // Errors of the client take precedence, because a retry cannot resolve them.
  if (errors.some((one) => transitStatus(one) < 500)) return send(body, 400);
  return send(body, transitStatus(error), errorHeaders(error));
}
