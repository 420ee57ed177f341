/** A minimal HTTPS client for users, without the retries and failover of the real ones. */
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { encodeSignedList, type SignedList } from '../../src/access/list.ts';
import { signStatement } from '../../src/access/statements.ts';
import type { ClusterId, PeerId } from '../../src/base/brands.ts';
import { loginKeyOf } from '../access/support.ts';

export interface ApiHost {
  readonly clusterId: string;
  readonly peerId: string;
  readonly pin: string;
  readonly port: number;
}

export const listBody = (list: SignedList) => ({ list: encodeSignedList(list).toBase64() });

export function clientOf({ port }: Pick<ApiHost, 'port'>, token?: string) {
  /** @param route such as `GET /v1/keys`. */
  const open = (route: string, body?: unknown, more: Record<string, string> = {}) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const [method, path] = route.split(' ');
      const authorization = token && { authorization: `Bearer ${token}` };
      const headers = { 'content-type': 'application/json', ...authorization, ...more };
      const at = { host: '127.0.0.1', port, agent: false, rejectUnauthorized: false };
      request({ ...at, method, path, headers }, resolve)
        .on('error', reject)
        .end(body === undefined ? undefined : JSON.stringify(body));
    });
  async function call(...args: Parameters<typeof open>) {
    const response = await open(...args);
    const { statusCode: status, headers } = response;
    if (headers['content-type'] === 'text/event-stream') response.destroy();
    const text = response.destroyed ? '' : Buffer.concat(await response.toArray()).toString();
    const json = headers['content-type']?.includes('json') ? JSON.parse(text) : undefined;
    return { status, headers, text, json };
  }
  const status = async (...args: Parameters<typeof open>) => (await call(...args)).status;
  return { open, call, status };
}

export function tryLogIn(host: ApiHost, name: string) {
  const body = { peerId: host.peerId as PeerId, pin: host.pin, expires: Date.now() + 300_000 };
  const key = loginKeyOf(name, Date.now(), host.clusterId as ClusterId);
  return clientOf(host).call('POST /v1/login', {
    login: signStatement('login', body, key).toBase64(),
  });
}

export async function logIn(host: ApiHost, name: string) {
  const { status, text, json } = await tryLogIn(host, name);
  if (status !== 200) throw new Error(text);
  return clientOf(host, json.token);
}
