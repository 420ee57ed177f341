/**
 * Checks the options of library calls, for programs without type checking. A misspelled or invalid
 * option causes a warning and not an error, so that released programs keep working. The types of
 * the tables make the compiler demand a rule for each method and option. Pure.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';
import { badArgument } from './arguments.ts';
import type { CallOptions, Connector, ConnectorOptions } from './types.ts';

export type Rule = readonly [expected: string, accepts: (value: unknown) => boolean];
export type Rules<Options> = { readonly [Name in keyof Required<Options>]: Rule };
type AnyRules = Readonly<Record<string, Rule>>;

const typed = (type: string): Rule => [`a ${type}`, (value) => typeof value === type];
const oneOf = (...words: readonly unknown[]): Rule => [
  `one of ${words.join(', ')}`,
  (value) => words.includes(value),
];
export const TEXT = typed('string');
export const FLAG = typed('boolean');
export const CALLBACK = typed('function');
export const LIST: Rule = ['an array', Array.isArray];
const NUMBER: Rule = ['a number of at least 0', (value) => typeof value === 'number' && value >= 0];
const OBJECT: Rule = ['an object', (value) => typeof value === 'object'];
/** For a value that makes the call fail if it is invalid. */
export const CHECKED_LATER: Rule = ['', () => true];

export const CONNECTOR_RULES: Rules<ConnectorOptions> = {
  backend: oneOf('real', 'hybrid', 'mock'),
  timeoutMs: NUMBER,
  retryAttempts: NUMBER,
};

const signal: Rule = ['an AbortSignal', (value) => value === null || 'aborted' in Object(value)];
const CALL = { signal, timeoutMs: NUMBER };
const STREAM = { signal, patienceMs: NUMBER };
const READ = { ...CALL, consistent: FLAG };
const WRITE = { ...CALL, ack: oneOf('local', 'one', 'quorum'), ifVersion: NUMBER, request: TEXT };
const QUEUED_WRITE = { ...WRITE, optimistic: FLAG };
const HASH_AND_PATH = { ...CALL, hash: TEXT, path: TEXT };
const ENCRYPTION = { ...CALL, label: TEXT, associatedData: CHECKED_LATER };

/** The position of a method's options among its arguments, and their rules. Null if it has none. */
type MethodRules<Arguments> = Arguments extends [...infer Before, infer Last]
  ? Last extends string | AbortSignal
    ? null
    : readonly [position: Before['length'], rules: Rules<Last>]
  : null;

const METHODS: {
  readonly [Method in keyof Connector]: Method extends 'call'
    ? readonly [1, Rules<CallOptions & Record<'path' | 'query' | 'body', unknown>>]
    : MethodRules<Required<Parameters<Connector[Method]>>>;
} = {
  createKey: [
    1,
    {
      ...CALL,
      suite: CHECKED_LATER,
      threshold: CHECKED_LATER,
      parties: CHECKED_LATER,
      participants: CHECKED_LATER,
      composition: CHECKED_LATER,
      guard: CHECKED_LATER,
      allow: CHECKED_LATER,
      purpose: CHECKED_LATER,
      requesters: CHECKED_LATER,
      policy: CHECKED_LATER,
      limits: CHECKED_LATER,
      ca: CHECKED_LATER,
      ephemeral: CHECKED_LATER,
      meta: CHECKED_LATER,
    },
  ],
  key: [1, CALL],
  keys: [0, { ...CALL, prefix: TEXT, after: TEXT, pageSize: CHECKED_LATER }],
  exportKey: [2, { ...CALL, path: TEXT, network: TEXT }],
  verify: [3, HASH_AND_PATH],
  encrypt: [2, ENCRYPTION],
  decrypt: [2, ENCRYPTION],
  leader: [0, CALL],
  leaders: [0, STREAM],
  sign: [
    2,
    {
      ...HASH_AND_PATH,
      fresh: FLAG,
      share: TEXT,
      meta: TEXT,
      shown: ['a Uint8Array', ArrayBuffer.isView],
      publicKey: TEXT,
      operationId: CHECKED_LATER,
    },
  ],
  result: [1, { ...CALL, message: CHECKED_LATER }],
  get: [1, READ],
  put: [2, QUEUED_WRITE],
  upload: [2, { ...WRITE, onProgress: CALLBACK }],
  download: [1, READ],
  rm: [1, QUEUED_WRITE],
  purge: [1, CALL],
  watch: [1, { ...STREAM, after: TEXT }],
  events: [
    0,
    { ...STREAM, after: TEXT, follow: FLAG, kind: TEXT, session: TEXT, state: TEXT, role: TEXT },
  ],
  publish: [2, CALL],
  subscribe: [1, STREAM],
  call: [1, { ...CALL, path: OBJECT, query: OBJECT, body: CHECKED_LATER }],
  pending: null,
  retry: null,
  drop: null,
  settled: null,
  health: null,
  metrics: null,
  close: null,
};

/** The methods that call {@link rejectUnknown}, and so need no warning about an unknown option. */
const STRICT = ['keys', 'encrypt', 'decrypt', 'result'] as const;

/** A program could compute the names of its options, so the memory of warnings is bounded. */
const MAX_REMEMBERED = 256;

/** False for a Promise, an AbortSignal, an array and a URL too. */
const isPlain = (options: unknown): options is Readonly<Record<string, unknown>> =>
  Object.prototype.toString.call(options) === '[object Object]';

const usageOf = (rules: AnyRules): string => `use { ${Object.keys(rules).join(', ')} }`;

/** Ignoring a misspelled option such as `message` would skip a check that the caller relies on. */
export function rejectUnknown(method: (typeof STRICT)[number], options: object): void {
  const [, rules] = METHODS[method];
  if (!isPlain(options)) throw badArgument('the options must be an object', usageOf(rules));
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(rules, name));
  if (unknown !== undefined)
    throw badArgument(`unknown option ${JSON.stringify(unknown)}`, usageOf(rules));
}

export type Warn = (text: string) => void;

export function oncePerText(warn: Warn): Warn {
  const warned = new BoundedMap<string, true>(MAX_REMEMBERED);
  return (text) => {
    if (warned.get(text)) return;
    warn(text);
    warned.set(text, true);
  };
}

/** Never quotes a value, which may be a secret. An undefined value counts as an omitted option. */
export function checkOptions(method: string, rules: AnyRules, options: unknown, warn: Warn): void {
  if (options === undefined) return;
  const isStrict = (STRICT as readonly string[]).includes(method);
  if (!isPlain(options)) {
    const hint = options instanceof Promise ? 'add `await`' : usageOf(rules);
    if (!isStrict) warn(`${method}(): the options must be an object; ${hint}`);
    return;
  }
  for (const name in options) {
    const value = options[name];
    if (value === undefined) continue;
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (rule === undefined) {
      if (!isStrict) warn(`${method}(): unknown option ${JSON.stringify(name)}; ${usageOf(rules)}`);
    } else if (!rule[1](value)) warn(`${method}(): the option "${name}" must be ${rule[0]}`);
  }
}

/**
 * Wraps a client for a program. The client's calls of its own methods bypass the wrapper, so they
 * can pass internal options.
 */
export function withOptionChecks(client: Connector, warn: Warn): Connector {
  const warnOnce = oncePerText(warn);
  const methods = Object.entries(METHODS).map(([method, checked]) => [
    method,
    (...args: unknown[]): unknown => {
      if (checked) checkOptions(method, checked[1], args[checked[0]], warnOnce);
      return Reflect.apply(client[method as keyof Connector], client, args);
    },
  ]);
  return Object.fromEntries(methods);
}
