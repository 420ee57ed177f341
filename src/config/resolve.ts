/**
 * Merges flags, environment variables and the configuration file into the effective configuration.
 * It collects all errors and reports them together. Pure: the caller reads the three sources.
 * @module
 */
import { isDeepStrictEqual } from 'node:util';
import { BzzzError } from '../base/errors.ts';
import { expectedValue, type HostContext, isDefaultWord, type Setting } from '../base/setting.ts';
import { TOKEN_VARIABLES } from '../base/token-text.ts';
import type { Config, EffectiveConfig, Origin, SettingKey } from './config.ts';
import { SETTING_LIST, SETTINGS } from './config.ts';
import { nearest } from './nearest.ts';
import { applyAliases, contradictions } from './rules.ts';
import { expandHome, HIDDEN, type RawValue, unquoted } from './values.ts';

/** A parsed configuration file. Mappings are Maps, which rules out prototype pollution. */
export interface ConfigFile {
  readonly path: string;
  readonly root: unknown;
  /** Whether the user gave the path. Otherwise this is the default file in the data directory. */
  readonly named: boolean;
}

export interface ConfigSources {
  readonly flags: ReadonlyMap<SettingKey, RawValue>;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly file: ConfigFile | undefined;
  readonly hostContext: Omit<HostContext, 'dataDir'>;
}

interface SourcedValue {
  readonly raw: unknown;
  readonly origin: Origin;
}

type ProblemList = string[];

/** Optional top-level keys of the file, each with a test for the settings allowed under it. */
const ROOTS: ReadonlyMap<string, (yaml: string) => boolean> = new Map([
  ['bzzz', (yaml) => !yaml.startsWith('connector.')],
  ['rustle', (yaml) => yaml.startsWith('connector.')],
]);

/**
 * An empty value selects the default, except for these settings, whose default turns a protection
 * off. It usually comes from a template whose variable was not set.
 */
const GUARDS: ReadonlySet<SettingKey> = new Set([
  'policyProgram',
  'keyMaxAge',
  'keyPassphraseFile',
  'auditReads',
  'forbidMock',
]);

const ENV_PREFIX = /^(?:BZZZ|RUSTLE)_/;

/**
 * Whether Kubernetes injected this variable for a service named, say, `bzzz` or `bzzz-bootstrap`.
 * The value is checked too, because `BZZZ_PORT` could also be a mistyped setting.
 */
const isKubernetesVariable = (name: string, value: string): boolean =>
  /_SERVICE_(?:HOST|PORT(?:_[A-Z0-9_]+)?)$/.test(name) ||
  /_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/.test(name) ||
  (name.endsWith('_PORT') && /^(?:tcp|udp|sctp):\/\//.test(value));

/** Variables that commands such as `leader run` pass to a child process, which may itself run bzzz. */
const CHILD_VARIABLES: ReadonlySet<string> = new Set(
  [
    'API_URL',
    'API_TOKEN',
    'ADDRESS',
    'PATH',
    'VERSION',
    'PIN',
    'KIND',
    'CHANNEL',
    'SENDER',
    'SENDER_ID',
    'TERM',
    'LOCK_TOKEN',
    'AUDIENCE',
  ].map((name) => `BZZZ_${name}`),
);

/**
 * Resolves every setting.
 * @throws BAD_CONFIG with all problems in `details.problems` and the first one as the message.
 */
export function resolveConfig(sources: ConfigSources): EffectiveConfig {
  const problems: ProblemList = [];
  const empty = new Map<SettingKey, string>();
  const given = [
    fromFlags(sources.flags),
    fromEnvironment(sources.env, problems, empty),
    fromFile(sources.file, sources.hostContext.home, problems, empty),
  ];
  const dataDir = dataDirOf(sources, given, problems);
  const hostContext: HostContext = { ...sources.hostContext, dataDir };
  const values = new Map<SettingKey, unknown>();
  const origins = new Map<SettingKey, Origin>();
  for (const [key, setting] of SETTING_LIST) {
    const { value, origin } = pickValue(
      setting,
      given.map((g) => g.get(key)),
      hostContext,
      problems,
    );
    values.set(key, value);
    origins.set(key, origin);
    if (origin.layer === 'default' && GUARDS.has(key) && empty.has(key))
      problems.push(`${empty.get(key)} is empty; set a value, or remove the setting`);
  }
  // The cast is safe: the loop has set every key to a value of its type.
  const config = Object.fromEntries(values) as unknown as Config;
  const effective = { config, origins };
  // Skip this check after errors: bad values were replaced by defaults, which could produce
  // spurious contradictions.
  if (problems.length === 0) problems.push(...contradictions(effective));
  throwIfAny(problems);
  return applyAliases(effective);
}

/** Picks the valid value with the highest precedence. Reports bad values even if overridden. */
function pickValue(
  setting: Setting<unknown>,
  given: readonly (SourcedValue | undefined)[],
  hostContext: HostContext,
  problems: ProblemList,
): { value: unknown; origin: Origin } {
  const { type, defaultWord, selectsHost } = setting;
  const usual = setting.defaultValue(hostContext);
  let found: { value: unknown; origin: Origin } | undefined;
  for (const candidate of given) {
    if (candidate === undefined) continue;
    const writtenDefault = {
      value: usual,
      origin: { ...candidate.origin, isDefault: true },
    } as const;
    if (isRaw(candidate.raw) && isDefaultWord(setting, candidate.raw)) {
      found ??= writtenDefault;
      continue;
    }
    const value = isRaw(candidate.raw) ? type.parse(candidate.raw) : undefined;
    if (value === undefined) {
      const detail = isRaw(candidate.raw) ? type.explain?.(candidate.raw) : undefined;
      const why = detail === undefined ? '' : `${detail}; `;
      const shown = type.isSecret ? HIDDEN : formatRaw(candidate.raw);
      problems.push(
        `${candidate.origin.label}: invalid value ${shown}: ${why}expected ${expectedValue(setting)}`,
      );
    } else if (defaultWord === undefined && !selectsHost && isDeepStrictEqual(value, usual)) {
      found ??= writtenDefault;
    } else found ??= { value, origin: candidate.origin };
  }
  return found ?? { value: usual, origin: { layer: 'default', label: 'default' } };
}

const isRaw = (raw: unknown): raw is RawValue =>
  typeof raw === 'string' ||
  typeof raw === 'number' ||
  typeof raw === 'boolean' ||
  Array.isArray(raw);

/** Formats a value for an error message, in at most 80 characters. */
function formatRaw(raw: unknown): string {
  const text = raw instanceof Map ? 'a mapping' : (JSON.stringify(raw) ?? 'nothing');
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}

function fromFlags(flags: ReadonlyMap<SettingKey, RawValue>): Map<SettingKey, SourcedValue> {
  const given = new Map<SettingKey, SourcedValue>();
  for (const [key, raw] of flags) {
    given.set(key, { raw, origin: { layer: 'flag', label: `flag ${SETTINGS[key].flag}` } });
  }
  return given;
}

/**
 * Reads the settings in the environment. It skips unrelated variables, and also empty ones, which
 * Docker Compose and systemd unit files often set.
 */
function fromEnvironment(
  env: ConfigSources['env'],
  problems: ProblemList,
  empty: Map<SettingKey, string>,
): Map<SettingKey, SourcedValue> {
  const byName = new Map(SETTING_LIST.map(([key, s]) => [s.env, key] as const));
  const given = new Map<SettingKey, SourcedValue>();
  for (const [name, raw] of Object.entries(env)) {
    const key = byName.get(name);
    if (raw === '' && key !== undefined) empty.set(key, `env ${name}`);
    if (raw === undefined || raw === '' || !ENV_PREFIX.test(name)) continue;
    if (TOKEN_VARIABLES.some((variable) => variable === name)) continue;
    if (key === undefined && (CHILD_VARIABLES.has(name) || isKubernetesVariable(name, raw)))
      continue;
    if (key === undefined)
      problems.push(unknownSetting(`env ${name}`, name, [...byName.keys(), ...TOKEN_VARIABLES]));
    else given.set(key, { raw, origin: { layer: 'env', label: `env ${name}` } });
  }
  return given;
}

function unknownSetting(where: string, word: string, known: Iterable<string>): string {
  const near = nearest(word, known);
  const hint = near === undefined ? '' : `; did you mean ${near}?`;
  return `${where}: unknown setting${hint}`;
}

function fromFile(
  file: ConfigFile | undefined,
  home: string,
  problems: ProblemList,
  empty: Map<SettingKey, string>,
): Map<SettingKey, SourcedValue> {
  const given = new Map<SettingKey, SourcedValue>();
  if (file === undefined || file.root === undefined) return given;
  const byPath = new Map(
    SETTING_LIST.filter(([key]) => key !== 'configFile').map(([key, s]) => [s.yaml, key] as const),
  );
  const groups = new Set([...byPath.keys()].flatMap(prefixes));
  const addValue = (path: string, inRoot: string | undefined, raw: unknown): void => {
    const full = inRoot === undefined ? path : `${inRoot}.${path}`;
    // Without a space after the colon, a value is part of its key, and may be secret.
    const label = `file ${file.path}: ${full.replace(/(?<=[:=]).+/s, '...')}`;
    const key = byPath.get(path);
    if (key === undefined || (inRoot !== undefined && ROOTS.get(inRoot)?.(path) !== true)) {
      const fileKey = [...byPath].find(([, known]) => SETTINGS[known].env === path)?.[0];
      problems.push(
        fileKey === undefined
          ? unknownSetting(label, path, byPath.keys())
          : `${label} is an environment variable; use ${fileKey} in the configuration file`,
      );
    } else if (raw === null) {
      empty.set(key, label);
    } else if (given.has(key)) {
      problems.push(
        `${label} duplicates ${given.get(key)?.origin.label}; specify the setting only once`,
      );
    } else {
      const { mapping, isPath } = SETTINGS[key].type;
      const flat = raw instanceof Map && mapping === true ? listOf(raw) : raw;
      const full = isPath && typeof flat === 'string' ? expandHome(unquoted(flat), home) : flat;
      given.set(key, { raw: full, origin: { layer: 'file', label } });
    }
  };
  const walk = (prefix: string, inRoot: string | undefined, node: unknown): void => {
    // A section is empty if all its settings are commented out.
    if (node === null) return;
    if (!(node instanceof Map)) {
      const name = prefix === '' ? inRoot : prefix;
      problems.push(
        name === undefined
          ? `file ${file.path} must contain "key: value" lines, with a space after the colon`
          : `file ${file.path}: ${name} must be a mapping`,
      );
      return;
    }
    for (const [word, child] of node) {
      const path = prefix === '' ? String(word) : `${prefix}.${word}`;
      if (prefix === '' && inRoot === undefined && ROOTS.has(path)) walk('', path, child);
      else if (groups.has(path)) walk(path, inRoot, child);
      else addValue(path, inRoot, child);
    }
  };
  walk('', undefined, file.root);
  return given;
}

const listOf = (mapping: ReadonlyMap<unknown, unknown>): readonly string[] =>
  [...mapping].map(([key, value]) => `${key}=${value}`);

/** The proper prefixes of a dotted path: `a` and `a.b` for `a.b.c`. */
const prefixes = (path: string): string[] =>
  path.split('.').flatMap((_, i, words) => (i === 0 ? [] : [words.slice(0, i).join('.')]));

/**
 * Determines the data directory. A configuration file that was found in the data directory must not
 * name another one, because the other directory has its own configuration file.
 */
function dataDirOf(
  sources: ConfigSources,
  given: readonly Map<SettingKey, SourcedValue>[],
  problems: ProblemList,
): string {
  const [flag, env, file] = given.map((g) => g.get('dataDir')?.raw);
  const explicit = [flag, env, sources.file?.named === true ? file : undefined].find(
    (raw) => typeof raw === 'string',
  );
  const effectiveDir = explicit ?? defaultDataDir(sources.hostContext);
  if (sources.file?.named === false && typeof file === 'string' && file !== effectiveDir) {
    problems.push(
      `file ${sources.file.path}: node.data_dir = ${formatRaw(file)} conflicts with the data directory` +
        ` ${effectiveDir}, which contains this file; specify the file with ${SETTINGS.configFile.env}`,
    );
  }
  return effectiveDir;
}

function throwIfAny(problems: ProblemList): void {
  const [first, ...more] = problems;
  if (first === undefined) return;
  throw new BzzzError('BAD_CONFIG', first, {
    ...(more.length === 0 ? {} : { why: `also: ${more.join('; ')}` }),
    // The default hint talks about files and variables, which does not fit a flag.
    ...(first.startsWith('flag ') ? { hint: 'run the command again with a valid value' } : {}),
    details: { problems },
  });
}

/** A setting's raw value from a flag or variable. Used to locate the configuration file. */
export const firstGiven = (
  sources: Pick<ConfigSources, 'flags' | 'env'>,
  key: SettingKey,
): RawValue | undefined => {
  const env = sources.env[SETTINGS[key].env];
  return sources.flags.get(key) ?? (env === '' ? undefined : env);
};

/** The default data directory, `$XDG_DATA_HOME/bzzz`. */
export const defaultDataDir = (hostContext: Pick<HostContext, 'home' | 'xdgDataHome'>): string =>
  `${hostContext.xdgDataHome ?? `${hostContext.home}/.local/share`}/bzzz`;
