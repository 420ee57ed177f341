/**
 * The routes of the subset of Vault's API that transit clients use (docs/reference/transit-api.md).
 *
 * A path of the transit engine has the form `/v1/transit[/LABEL]/VERB/KEY`. Tools call the part
 * before the verb the mount path, so users choose a ciphertext's label by configuring that.
 * `KEY` can be a list, as in `new,old`: the first key encrypts, and all of them decrypt.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { TransitRoute } from './backend.ts';
import {
  DECRYPT,
  dataKey,
  ENCRYPT,
  READ_KEY,
  REWRAP,
  signWith,
  VERIFY,
  type Verb,
} from './calls.ts';
import { serveEngine } from './engine.ts';
import { READ, WRITE } from './protocol.ts';
import { SYSTEM_ROUTES } from './system.ts';

const ENGINE_PATH = '/v1/transit/';

/** Requests below these paths get Vault's format, even if their route is unknown. */
export const VAULT_PATHS = [ENGINE_PATH, '/v1/auth/', '/v1/sys/'];

const MAX_PREDECESSORS = 7;

const KEY = '/([^/]+)';
const KEY_AND_HASH = `${KEY}(?:/sha2-256)?`;
/** `rewrap` is not reserved, because stored ciphertexts may have it in their label. */
const LABEL = '((?:(?!(?:encrypt|datakey|decrypt|keys|sign|verify)/)[^/]*/)*)';

const route = (methods: readonly string[], path: string, verb: (key: string) => Verb) => ({
  methods,
  pattern: new RegExp(`^${ENGINE_PATH}${LABEL}${path}$`),
  verb,
});

const ENGINE_ROUTES = [
  route(WRITE, `encrypt${KEY}`, () => ENCRYPT),
  route(WRITE, `datakey/plaintext${KEY}`, () => dataKey('plaintext')),
  route(WRITE, `datakey/wrapped${KEY}`, () => dataKey('wrapped')),
  route(WRITE, `decrypt${KEY}`, () => DECRYPT),
  route(READ, `keys${KEY}`, () => READ_KEY),
  route(WRITE, `sign${KEY_AND_HASH}`, signWith),
  route(WRITE, `verify${KEY_AND_HASH}`, () => VERIFY),
  route(WRITE, `rewrap${KEY}`, () => REWRAP),
];

/** @returns undefined if the route is not supported. */
export function transitRoute(method: string, path: string): TransitRoute | undefined {
  for (const { methods, pattern, verb } of ENGINE_ROUTES) {
    const [, label = '', keys] = (methods.includes(method) && pattern.exec(path)) || [];
    const [key, ...predecessors] = keys?.split(/,|%2C/i) ?? [];
    if (!key || predecessors.includes('') || predecessors.length > MAX_PREDECESSORS) continue;
    const found = { verb: verb(key), key, predecessors, label: label.slice(0, -1) };
    if (predecessors.length > 0 && ['sign', 'verify'].includes(found.verb.call)) continue;
    return {
      call: found.verb.call,
      isPublic: false,
      serve: (backend, c) => serveEngine(backend, found, c),
    };
  }
  const system = SYSTEM_ROUTES.get(path);
  return system?.methods.includes(method) ? system : undefined;
}

export const unknownTransitRoute = (method: string, path: string): BzzzError =>
  new BzzzError('NOT_FOUND', `unknown transit route ${method} ${path}`, {
    why: 'the transit engine supports GET keys/KEY, and PUT encrypt/KEY, datakey/plaintext/KEY, datakey/wrapped/KEY, decrypt/KEY, rewrap/KEY, sign/KEY and verify/KEY; for encryption, KEY can list up to eight keys, as in NEW,OLD',
    hint: 'check the path; to create a key, run `bzzz key create`',
  });
