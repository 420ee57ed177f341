/**
 * Checks the arguments and options of library calls, for programs without type checking. A call that
 * ignored a misspelled `ifVersion` or `path` would overwrite a file or use another key, so every
 * mistake is refused before a request is sent. The types of the tables make the compiler demand a
 * rule for each method, argument and option. Pure.
 * @module
 */
import { BACKENDS } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { badArgument } from './arguments.ts';
import type { CallOptions, Connector, ConnectorOptions } from './types.ts';

export type Rule = readonly [expected: string, accepts: (value: unknown) => boolean];
export type Rules<Options> = { readonly [Name in keyof Required<Options>]: Rule };
type AnyRules = Readonly<Record<string, Rule>>;

/** False for a Promise, an AbortSignal, an array and a URL too. */
const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  Object.prototype.toString.call(value) === '[object Object]';
const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isData = (value: unknown): boolean =>
  typeof value === 'string' || ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
const isBlob = (value: unknown): boolean => typeof Object(value).stream === 'function';
const isParameter = (value: unknown): boolean =>
  ['undefined', 'boolean', 'string'].includes(typeof value) || Number.isFinite(value);

const oneOf = (...words: readonly unknown[]): Rule => [
  `one of ${words.join(', ')}`,
  (value) => words.includes(value),
];
const integerFrom = (min: number): Rule => [
  `an integer of at least ${min}`,
  (value) => Number.isSafeInteger(value) && Number(value) >= min,
];
export const TEXT: Rule = ['a non-empty string', isText];
export const FLAG: Rule = ['a boolean', (value) => typeof value === 'boolean'];
export const CALLBACK: Rule = ['a function', (value) => typeof value === 'function'];
export const TEXTS: Rule = [
  'a non-empty array of non-empty strings',
  (value) => Array.isArray(value) && value.length > 0 && value.every(isText),
];
export const OBJECT: Rule = ['an object', isPlain];
/** A payload may be empty. */
const DATA: Rule = ['a string or a Uint8Array', isData];
const BODY: Rule = [DATA[0], (value) => isData(value) || isBlob(value)];
const ID: Rule = [
  '32 lowercase hex digits',
  (value) => typeof value === 'string' && /^[\da-f]{32}$/.test(value),
];
/** The daemon knows which of a route's parameters may be empty. */
const PARAMETERS: Rule = [
  'an object of strings, numbers and booleans',
  (value) => isPlain(value) && Object.values(value).every(isParameter),
];

const signal: Rule = ['an AbortSignal', (value) => 'aborted' in Object(value)];
const timeoutMs: Rule = ['a number above 0', (value) => typeof value === 'number' && value > 0];
const patienceMs: Rule = [
  'a number of at least 0',
  (value) => typeof value === 'number' && value >= 0,
];

export const CONNECTOR_RULES: Rules<ConnectorOptions> = {
  backend: oneOf(...BACKENDS),
  timeoutMs,
  retryAttempts: integerFrom(0),
};

export const CALL = { signal, timeoutMs };
const STREAM = { signal, patienceMs };
const READ = { ...CALL, consistent: FLAG, stale: FLAG };
const ack = oneOf('local', 'one', 'quorum');
const WRITE = { ...CALL, ack, ifVersion: integerFrom(0), request: ID };
/** The method converts the text, and the daemon checks the range. */
const DURATION: Rule = [
  'a duration',
  (value) => isText(value) || (Number.isFinite(value) && Number(value) >= 0),
];
const keep: Rule = [
  `an integer from 1 to ${LIMITS.keptVersions}, or "all"`,
  (value) => value === 'all' || (integerFrom(1)[1](value) && Number(value) <= LIMITS.keptVersions),
];
const RETENTION = { keep, ttl: DURATION };
const POSITION: Rule = [
  'a cursor or a listing',
  (value) =>
    isText(value) || (isPlain(value) && isText(value.cursor) && Array.isArray(value.files)),
];
const QUEUED_WRITE = { ...WRITE, optimistic: FLAG };
const HASH_AND_PATH = { ...CALL, hash: oneOf('sha256', 'keccak256', 'none'), path: TEXT };
const SOME_DATA: Rule = [
  'a non-empty string or Uint8Array',
  (value) => isText(value) || (isData(value) && Object(value).byteLength > 0),
];
const ENCRYPTION = { ...CALL, label: TEXT, associatedData: SOME_DATA };
export const NETWORK = oneOf('mainnet', 'testnet', 'signet', 'regtest');

type Argument = readonly [name: string, rule: Rule];
const KEY: Argument = ['key', TEXT];
const ADDRESS: Argument = ['address', TEXT];
const CHANNEL: Argument = ['channel', TEXT];

/** The rules of the arguments that come before a method's options, and of those options. */
type Signature<Arguments> = Arguments extends [...infer Before, infer Last]
  ? Last extends string | AbortSignal
    ? readonly [readonly [Argument]]
    : readonly [{ readonly [I in keyof Before]: Argument }, Rules<Last>]
  : readonly [readonly []];

export const METHODS: {
  readonly [Method in keyof Connector]: Method extends 'call'
    ? readonly [readonly [Argument], Rules<CallOptions & Record<'path' | 'query' | 'body', 0>>]
    : Signature<Required<Parameters<Connector[Method]>>>;
} = {
  createKey: [
    [['name', TEXT]],
    {
      ...CALL,
      suite: TEXT,
      threshold: integerFrom(1),
      parties: integerFrom(1),
      participants: TEXTS,
      composition: OBJECT,
      guard: ['a boolean or an object', (value) => typeof value === 'boolean' || isPlain(value)],
      allow: TEXTS,
      purpose: TEXT,
      requesters: TEXTS,
      policy: oneOf('auto', 'approve'),
      limits: OBJECT,
      ca: OBJECT,
      ephemeral: FLAG,
      meta: TEXT,
    },
  ],
  key: [[KEY], CALL],
  keys: [[], { ...CALL, prefix: TEXT, after: TEXT, pageSize: integerFrom(1) }],
  exportKey: [[KEY, ['format', TEXT]], { ...CALL, path: TEXT, network: NETWORK }],
  verify: [[KEY, ['message', DATA], ['signature', DATA]], HASH_AND_PATH],
  encrypt: [[KEY, ['plaintext', DATA]], ENCRYPTION],
  decrypt: [[KEY, ['ciphertext', SOME_DATA]], ENCRYPTION],
  leader: [[], CALL],
  leaders: [[], STREAM],
  sign: [
    [KEY, ['message', BODY]],
    {
      ...HASH_AND_PATH,
      fresh: FLAG,
      share: TEXT,
      meta: TEXT,
      shown: ['a Uint8Array', ArrayBuffer.isView],
      publicKey: TEXT,
      operationId: ID,
    },
  ],
  result: [[ADDRESS], { ...CALL, message: DATA }],
  get: [[ADDRESS], READ],
  put: [[ADDRESS, ['content', BODY]], { ...QUEUED_WRITE, ...RETENTION }],
  update: [[ADDRESS, ['change', CALLBACK]], { ...CALL, ...RETENTION }],
  list: [[['prefix', TEXT]], { ...CALL, stale: FLAG }],
  lock: [[['name', TEXT]], { ...STREAM, ttl: DURATION, wait: DURATION }],
  compact: [[ADDRESS], { ...CALL, keep }],
  upload: [
    [ADDRESS, ['content', ['a Blob', isBlob]]],
    { ...WRITE, ...RETENTION, onProgress: CALLBACK },
  ],
  download: [[ADDRESS], READ],
  rm: [[ADDRESS], QUEUED_WRITE],
  purge: [[ADDRESS], { ...CALL, ack }],
  watch: [[['pattern', TEXT]], { ...STREAM, after: POSITION, values: FLAG }],
  events: [
    [],
    { ...STREAM, after: TEXT, follow: FLAG, kind: TEXT, session: TEXT, state: TEXT, role: TEXT },
  ],
  publish: [[CHANNEL, ['message', ['a string', (value) => typeof value === 'string']]], CALL],
  subscribe: [[CHANNEL], STREAM],
  call: [
    [
      [
        'route',
        ['a method and a path', (value) => /^(GET|POST|DELETE) \/\S*$/.test(String(value))],
      ],
    ],
    { ...CALL, path: PARAMETERS, query: PARAMETERS, body: OBJECT },
  ],
  pending: [[]],
  retry: [[['id', TEXT]]],
  drop: [[['id', TEXT]]],
  settled: [[['signal', [signal[0], (value) => value === undefined || signal[1](value)]]]],
  health: [[]],
  metrics: [[]],
  close: [[]],
};

/** These methods throw an error as their generator starts. */
const STREAMS: readonly string[] = ['keys', 'leaders', 'watch', 'events', 'subscribe'];
/** These throw it at once. The others reject their promise. */
const SYNCHRONOUS: readonly string[] = ['health', 'metrics'];

/** @param method the name of the function that the program has called. */
export const refusal = (method: string, problem: string, hint = 'correct the call') =>
  badArgument(`${method}(): ${problem}`, hint);

/** Never quotes the value, which may be a secret. */
export function checkValue(method: string, what: string, rule: Rule, value: unknown): void {
  if (rule[1](value)) return;
  const hint = value instanceof Promise ? 'add `await`' : undefined;
  throw refusal(method, `${what} must be ${rule[0]}`, hint);
}

/** An undefined value counts as an omitted option. @throws BAD_REQUEST. */
export function checkOptions(method: string, rules: AnyRules, options: unknown): void {
  if (options === undefined) return;
  checkValue(method, 'the options', OBJECT, options);
  for (const name in options) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (rule === undefined) {
      const usage = `use { ${Object.keys(rules).join(', ')} }`;
      throw refusal(method, `unknown option ${JSON.stringify(name)}`, usage);
    }
    const value: unknown = Reflect.get(options, name);
    if (value !== undefined) checkValue(method, `the option "${name}"`, rule, value);
  }
}

/** An `undefined` from an unset variable must not select the rights of another account. */
export function checkCredentials(options: object, ...names: readonly string[]): void {
  const empty = names.find((name) => name in options && Reflect.get(options, name) === undefined);
  if (empty !== undefined)
    throw refusal('connect', `the option "${empty}" is undefined`, 'give it a value, or omit it');
}

function checkRouteInput(route: string, input: unknown): void {
  const { path = {}, query, body } = Object(input);
  const names = [...route.matchAll(/\{(\w+)\}/g)].map(([, name = '']) => name);
  const unknown = Object.keys(path).find((name) => !names.includes(name));
  if (unknown !== undefined) throw refusal('call', `${route} has no parameter "path.${unknown}"`);
  const missing = names.find((name) => (path[name] ?? '') === '');
  if (missing !== undefined) throw refusal('call', `${route} needs "path.${missing}"`);
  if (body !== undefined && route.startsWith('GET '))
    throw refusal('call', `${route} takes no "body"`);
  if (query !== undefined && route.includes('?'))
    throw refusal('call', 'the option "query" cannot be combined with a query in the route');
}

function checkCall(method: keyof Connector, args: readonly unknown[]): void {
  const [before, rules]: readonly [readonly Argument[], (AnyRules | undefined)?] = METHODS[method];
  for (const [i, [name, rule]] of before.entries())
    checkValue(method, `the ${name}`, rule, args[i]);
  const options = args[before.length];
  if (rules !== undefined) checkOptions(method, rules, options);
  if (args.slice(before.length + (rules ? 1 : 0)).some((extra) => extra !== undefined))
    throw refusal(method, 'too many arguments');
  if (method === 'call') checkRouteInput(String(args[0]), options);
  if (method === 'compact') checkValue(method, 'the option "keep"', keep, Object(options).keep);
  const { stale, consistent } = Object(options);
  if (stale !== undefined && stale === consistent)
    throw refusal(method, 'the options "stale" and "consistent" contradict each other');
}

async function* failingStream(error: unknown): AsyncGenerator<never> {
  yield await Promise.reject(error);
}

/**
 * Wraps a client for a program. The client's calls of its own methods bypass the wrapper, so they
 * can pass internal options.
 */
export function withOptionChecks(client: Connector): Connector {
  const methods = (Object.keys(METHODS) as (keyof Connector)[]).map((method) => [
    method,
    (...args: unknown[]): unknown => {
      try {
        checkCall(method, args);
      } catch (error) {
        if (SYNCHRONOUS.includes(method)) throw error;
        return STREAMS.includes(method) ? failingStream(error) : Promise.reject(error);
      }
      return Reflect.apply(client[method], client, args);
    },
  ]);
  return Object.fromEntries(methods);
}
