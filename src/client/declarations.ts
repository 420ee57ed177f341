/**
 * Looks up what the daemon's operations declare: how a client may retry a request, and how it can
 * trust the response. Also says where a request names its key. Pure.
 * @module
 */
import { DECLARED } from './routes/declared.ts';

/**
 * - `always`: the request changes nothing, or nothing more when it is repeated.
 * - `joined`: a key's holders sign, decrypt or create it, and an identical request joins the running session,
 *   unless it is `fresh`. A login adds evidence to these requests.
 * - `with-key`: the write is applied once for each idempotency key.
 * - `if-unsent`: the request may be repeated only if no host has received it, or the host says that it
 *   refused it.
 * - `same-host`: the request concerns the serving host alone, so a user must name that host.
 */
export type Retry = 'always' | 'joined' | 'with-key' | 'if-unsent' | 'same-host';

type Declared = typeof DECLARED;

/** The routes whose `retry` or `trust` is one of these values. */
export type RouteWith<Value extends string> = {
  [Route in keyof Declared]: [Extract<Declared[Route][number], Value>] extends [never]
    ? never
    : Route;
}[keyof Declared];

export type CheckedRoute = RouteWith<'verified' | 'confirmed'>;

const isDeclared = (route: string): route is keyof Declared => Object.hasOwn(DECLARED, route);

/** Whether a login must verify or confirm the response. @param route such as `GET /v1/keys/{name}`. */
export const isChecked = (route: string): route is CheckedRoute =>
  isDeclared(route) && DECLARED[route][1] !== 'one-host';

/**
 * Returns the route of a request, or its method and path if this release has no such route.
 * @param path may have a query string.
 */
export function routeOf(method: string, path: string): string {
  const request = `${method} ${path.split('?', 1)[0]}`;
  if (isDeclared(request)) return request;
  const given = request.split('/');
  const matches = (route: string): boolean => {
    const parts = route.split('/');
    return (
      parts.length === given.length &&
      parts.every((part, i) => part === given[i] || part[0] === '{')
    );
  };
  return Object.keys(DECLARED).find(matches) ?? request;
}

/** An unknown route gets the defaults of HTTP. */
export function retryOf(route: string): Retry {
  if (isDeclared(route)) return DECLARED[route][0];
  return route.startsWith('GET ') ? 'always' : 'if-unsent';
}

/**
 * Where a request names an existing key: in the path parameter `name` or `key`, in the field `key` of
 * its body or query, or in the header of key-selection.ts.
 */
export type KeyField = 'name' | 'key' | 'request' | 'header';

/** The routes whose path does not show it. The checks of those with null look the key up themselves. */
const KEY_FIELDS: Readonly<Record<string, KeyField | null>> = {
  'POST /v1/sign': 'request',
  'POST /v1/sign/psbt': 'request',
  'POST /v1/decrypt': 'header',
  'POST /v1/decrypt/age': 'header',
  'GET /v1/keys/{name}': null,
  'POST /v1/keys/{name}/encrypt': null,
  'POST /v1/ca/{key}/revoke': null,
} satisfies Partial<Record<keyof Declared, KeyField | null>>;

/** Returns the field in which a login must replace a key's name with its pinned ID, if there is one. */
export function keyFieldOf(route: string): KeyField | undefined {
  if (!isDeclared(route)) return undefined;
  if (route in KEY_FIELDS) return KEY_FIELDS[route] ?? undefined;
  return / \/v1\/(?:keys|ca)\/\{(name|key)\}/.exec(route)?.[1] as KeyField | undefined;
}
