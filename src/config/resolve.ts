/**
 * Merges flags, environment variables and the configuration file into the effective configuration.
 * It collects all errors and reports them together. Pure: the caller reads the three sources.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Config, Effective, Origin, SettingKey } from './config.ts';
import { SETTING_LIST, SETTINGS } from './config.ts';
import { nearest } from './nearest.ts';
import { applyAliases, contradictions } from './rules.ts';
import type { ConfigWorld, Setting } from './setting.ts';
import { usualDataDir } from './setting.ts';
import { fromHome, type RawValue, unquoted } from './values.ts';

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
  readonly world: Omit<ConfigWorld, 'dataDir'>;
}

interface Given {
  readonly raw: unknown;
  readonly origin: Origin;
}

type Problems = string[];

/** Optional top-level keys of the file, each with a test for the settings allowed under it. */
const ROOTS: ReadonlyMap<string, (yaml: string) => boolean> = new Map([
  ['bzzz', (yaml) => !yaml.startsWith('connector.')],
  ['rustle', (yaml) => yaml.startsWith('connector.')],
]);

const OURS = /^(?:BZZZ|RUSTLE)_/;

/**
 * Whether Kubernetes injected this variable for a service named, say, `bzzz` or `bzzz-bootstrap`.
 * The value is checked too, because `BZZZ_PORT` could also be a mistyped setting.
 */
const isOfService = (name: string, value: string): boolean =>
  /_SERVICE_(?:HOST|PORT(?:_[A-Z0-9_]+)?)$/.test(name) ||
  /_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/.test(name) ||
  (name.endsWith('_PORT') && /^(?:tcp|udp|sctp):\/\//.test(value));

/** Variables that `bzzz watch --exec` passes to its child process, which may itself run bzzz. */
const OF_WATCH: ReadonlySet<string> = new Set(
  ['ADDRESS', 'VERSION', 'PIN', 'KIND'].map((name) => `BZZZ_${name}`),
);

/**
 * Resolves every setting.
 * @throws BAD_CONFIG with all problems in `details.problems` and the first one as the message.
 */
export function resolveConfig(sources: ConfigSources): Effective {
  const problems: Problems = [];
  const given = [
    fromFlags(sources.flags),
    fromEnvironment(sources.env, problems),
    fromFile(sources.file, sources.world.home, problems),
  ];
  const dataDir = dataDirOf(sources, given, problems);
  const world: ConfigWorld = { ...sources.world, dataDir };
  const values = new Map<SettingKey, unknown>();
  const origins = new Map<SettingKey, Origin>();
  for (const [key, setting] of SETTING_LIST) {
    const { value, origin } = settle(
      setting,
      given.map((g) => g.get(key)),
      world,
      problems,
    );
    values.set(key, value);
    origins.set(key, origin);
  }
  // The cast is safe: the loop has set every key to a value of its type.
  const config = Object.fromEntries(values) as unknown as Config;
  const effective = { config, origins };
  // Bad values were replaced by defaults, which could produce spurious contradictions.
  if (problems.length === 0) problems.push(...contradictions(effective));
  refuse(problems);
  return applyAliases(effective);
}

/** Picks the valid value with the highest precedence. Reports bad values even if overridden. */
function settle(
  setting: Setting<unknown>,
  given: readonly (Given | undefined)[],
  world: ConfigWorld,
  problems: Problems,
): { value: unknown; origin: Origin } {
  let found: { value: unknown; origin: Origin } | undefined;
  for (const one of given) {
    if (one === undefined) continue;
    const { kind } = setting;
    const value = isRaw(one.raw) ? kind.parse(one.raw) : undefined;
    if (value === undefined) {
      const detail = isRaw(one.raw) ? kind.complaint?.(one.raw) : undefined;
      const why = detail === undefined ? '' : `${detail}; `;
      problems.push(`${one.origin.label}: ${show(one.raw)} is bad: ${why}expected ${kind.expects}`);
    } else found ??= { value, origin: one.origin };
  }
  return (
    found ?? { value: setting.fallback(world), origin: { layer: 'default', label: 'default' } }
  );
}

const isRaw = (raw: unknown): raw is RawValue =>
  typeof raw === 'string' ||
  typeof raw === 'number' ||
  typeof raw === 'boolean' ||
  Array.isArray(raw);

/** Formats a value for an error message, in at most 80 characters. */
function show(raw: unknown): string {
  const text = raw instanceof Map ? 'a mapping' : (JSON.stringify(raw) ?? 'nothing');
  return text.length > 80 ? `${text.slice(0, 77)}...` : text;
}

function fromFlags(flags: ReadonlyMap<SettingKey, RawValue>): Map<SettingKey, Given> {
  const given = new Map<SettingKey, Given>();
  for (const [key, raw] of flags) {
    given.set(key, { raw, origin: { layer: 'flag', label: `flag ${SETTINGS[key].flag}` } });
  }
  return given;
}

/** Skips empty variables, which compose and unit files often set, and unrelated ones. */
function fromEnvironment(env: ConfigSources['env'], problems: Problems): Map<SettingKey, Given> {
  const byName = new Map(SETTING_LIST.map(([key, s]) => [s.env, key] as const));
  const given = new Map<SettingKey, Given>();
  for (const [name, raw] of Object.entries(env)) {
    if (raw === undefined || raw === '' || !OURS.test(name)) continue;
    const key = byName.get(name);
    if (key === undefined && (OF_WATCH.has(name) || isOfService(name, raw))) continue;
    if (key === undefined) problems.push(unknown(`env ${name}`, name, byName.keys()));
    else given.set(key, { raw, origin: { layer: 'env', label: `env ${name}` } });
  }
  return given;
}

function unknown(where: string, word: string, known: Iterable<string>): string {
  const near = nearest(word, known);
  const hint = near === undefined ? '' : `; the nearest known one is ${near}`;
  return `${where}: unknown setting${hint}`;
}

function fromFile(
  file: ConfigFile | undefined,
  home: string,
  problems: Problems,
): Map<SettingKey, Given> {
  const given = new Map<SettingKey, Given>();
  if (file === undefined || file.root === null || file.root === undefined) return given;
  const byPath = new Map(
    SETTING_LIST.filter(([key]) => key !== 'configFile').map(([key, s]) => [s.yaml, key] as const),
  );
  const groups = new Set([...byPath.keys()].flatMap(prefixes));
  const take = (path: string, inRoot: string | undefined, raw: unknown): void => {
    const full = inRoot === undefined ? path : `${inRoot}.${path}`;
    const label = `file ${file.path}: ${full}`;
    const key = byPath.get(path);
    if (key === undefined || (inRoot !== undefined && ROOTS.get(inRoot)?.(path) !== true)) {
      const meant = [...byPath].find(([, known]) => SETTINGS[known].env === path)?.[0];
      problems.push(
        meant === undefined
          ? unknown(label, path, byPath.keys())
          : `${label} is an environment variable; in the file it is called ${meant}`,
      );
    } else if (given.has(key)) {
      problems.push(`${label} contradicts ${given.get(key)?.origin.label}: give it once`);
    } else {
      const { mapping, isPath } = SETTINGS[key].kind;
      const flat = raw instanceof Map && mapping === true ? listOf(raw) : raw;
      const full = isPath && typeof flat === 'string' ? fromHome(unquoted(flat), home) : flat;
      given.set(key, { raw: full, origin: { layer: 'file', label } });
    }
  };
  const walk = (prefix: string, inRoot: string | undefined, node: unknown): void => {
    if (!(node instanceof Map)) {
      const name = prefix === '' ? inRoot : prefix;
      problems.push(
        name === undefined
          ? `file ${file.path} must have lines of the form "key: value", with a space after the colon`
          : `file ${file.path}: ${name} must be a mapping`,
      );
      return;
    }
    for (const [word, child] of node) {
      const path = prefix === '' ? String(word) : `${prefix}.${word}`;
      if (prefix === '' && inRoot === undefined && ROOTS.has(path)) walk('', path, child);
      else if (groups.has(path)) walk(path, inRoot, child);
      else if (child !== null) take(path, inRoot, child);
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
 * Determines the data directory. A configuration file that was found in the data directory may not
 * name a different one, because the file in that directory would then apply instead.
 */
function dataDirOf(
  sources: ConfigSources,
  given: readonly Map<SettingKey, Given>[],
  problems: Problems,
): string {
  const [flag, env, file] = given.map((g) => g.get('dataDir')?.raw);
  const stated = [flag, env, sources.file?.named === true ? file : undefined].find(
    (raw) => typeof raw === 'string',
  );
  const inForce = stated ?? usualDataDir(sources.world);
  if (sources.file?.named === false && typeof file === 'string' && file !== inForce) {
    problems.push(
      `file ${sources.file.path}: node.data_dir = ${show(file)} contradicts the data directory` +
        ` ${inForce} that the file was found in; name the file with ${SETTINGS.configFile.env}`,
    );
  }
  return inForce;
}

function refuse(problems: Problems): void {
  const [first, ...more] = problems;
  if (first === undefined) return;
  throw new BzzzError('BAD_CONFIG', first, {
    ...(more.length === 0 ? {} : { why: `also: ${more.join('; ')}` }),
    // The default hint talks about files and variables, which does not fit a flag.
    ...(first.startsWith('flag ') ? { hint: 'type the command again with another value' } : {}),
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
