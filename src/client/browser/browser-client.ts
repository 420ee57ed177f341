/**
 * The client for browsers, which verifies the signatures that it returns.
 * @module
 */
import { Client } from '../client.ts';
import {
  answersRequest,
  falseSignature,
  messageOf,
  requireCheckable,
  type SignRequest,
  signRequestOf,
} from '../signed-response.ts';
import type { RouteInput, Routes, Signature, SignOptions } from '../types.ts';

async function checked(key: string, request: SignRequest, signed: Signature): Promise<Signature> {
  const { VERIFIER } = await import('./verifier.ts');
  if (answersRequest(request, Object(signed), VERIFIER)) return signed;
  throw falseSignature(key);
}

export class BrowserClient extends Client {
  override async sign(
    key: string,
    content: Uint8Array | string,
    options: SignOptions = {},
  ): Promise<Signature> {
    requireCheckable(options);
    const message = await messageOf(content);
    return checked(key, { ...options, message }, await super.sign(key, message, options));
  }

  override async call<R extends keyof Routes>(
    route: R,
    input?: RouteInput<R>,
  ): Promise<Routes[R]['result']> {
    const [target, search] = route.split('?');
    if (target !== 'POST /v1/sign') return super.call(route, input);
    const { query = Object.fromEntries(new URLSearchParams(search)), body } = Object(input);
    const request = signRequestOf(query, body);
    return checked(request.key, request, (await super.call(route, input)) as Signature);
  }
}
