/**
 * Calls the routes below `/local`, which `bzzz ui` serves itself instead of passing them to a daemon.
 * @module
 */
import { decodeError } from '../client/responses.ts';
import { storedBearer } from './token.ts';

/** Sends a GET request, or a POST request if there is a body, and returns the JSON response. */
export async function callLocal<T>(path: string, body?: string): Promise<T> {
  const response = await fetch(`/local/${path}`, {
    headers: { authorization: `Bearer ${storedBearer()}` },
    ...(body !== undefined && { method: 'POST', body }),
  });
  if (!response.ok) throw decodeError(response.status, await response.text());
  return response.json();
}
