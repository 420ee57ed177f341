/**
 * Loads the configuration for the daemon and for every command. This file does the I/O: it reads
 * the environment and the configuration file, and passes them with the flags to `resolveConfig`.
 * @module
 */
import { lstat, readFile, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, resolve } from 'node:path';
import { BzzzError, systemCode } from '../base/errors.ts';
import { fileText } from '../base/file-text.ts';
import { dataFolder, homeDirectory } from '../base/home-shell.ts';
import { isDefaultWord } from '../base/setting.ts';
import { systemAdvice } from '../base/system-reason.ts';
import { deniedAncestor } from '../system/permission.ts';
import type { EffectiveConfig, SettingKey } from './config.ts';
import { SETTING_LIST, SETTINGS } from './config.ts';
import type { ConfigFile, ConfigSources } from './resolve.ts';
import { defaultDataDir, firstGiven, resolveConfig } from './resolve.ts';
import { expandHome, type RawValue, unquoted } from './values.ts';
import { parseYaml } from './yaml-file.ts';

const MAX_FILE_BYTES = 262_144;

/** Placeholder home directory for a user who has none, as in Debian's passwd file. */
const NO_HOME = '/nonexistent';

/** The sources of settings. `env` and `terminal` default to those of this process. */
export interface LoadOptions {
  readonly flags?: ReadonlyMap<SettingKey, RawValue>;
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly terminal?: boolean;
  /** Used instead of the configuration file's content, to preview a change. */
  readonly fileText?: string;
}

/**
 * Loads the effective configuration.
 * @throws BAD_CONFIG, listing every bad or unknown setting with its source; LOOSE_PERMISSIONS if
 * other users can write the file.
 */
export async function loadConfig(options: LoadOptions = {}): Promise<EffectiveConfig> {
  const env = options.env ?? process.env;
  const home = homeDirectory(env) ?? NO_HOME;
  const flags = new Map(
    [...(options.flags ?? [])].map(([key, raw]) => [key, absolute(key, raw, home)]),
  );
  const defaultDir = dataFolder(env);
  const hostContext = {
    home,
    xdgDataHome: defaultDir && dirname(defaultDir),
    hostName: hostname(),
    terminal: options.terminal ?? process.stderr.isTTY === true,
  };
  const sources: Omit<ConfigSources, 'file'> = {
    flags,
    env: absolutePaths(env, home),
    hostContext,
  };
  const givenDir = firstGiven(sources, 'dataDir');
  const dataDir = String(givenDir ?? defaultDataDir(hostContext));
  const named = firstGiven(sources, 'configFile');
  const path = String(named ?? `${dataDir}/config.yaml`);
  // `resolveConfig` reports a path with a NUL character as a bad value.
  const isPath = !path.includes('\0');
  const isDefault = named === undefined && givenDir === undefined && options.fileText === undefined;
  const hasFile = isPath && !(isDefault && (await isUnreachable(dataDir)));
  const file = hasFile ? await configFile(path, named !== undefined, options.fileText) : undefined;
  return resolveConfig({ ...sources, file });
}

/**
 * Whether a parent directory of `dir` is inaccessible, so that there is no default configuration
 * file. This happens to service accounts whose `HOME` is /dev/null or belongs to another user.
 */
const isUnreachable = (dir: string): Promise<boolean> =>
  lstat(dir).then(
    () => false,
    (thrown: unknown) => ['EACCES', 'EPERM', 'ENOTDIR', 'ELOOP'].includes(systemCode(thrown)),
  );

/** Continuing without the file would reset every setting, including the signing policy. */
export const configRemoved = (path: string): BzzzError =>
  new BzzzError('BAD_CONFIG', `configuration file ${path} was removed`, {
    hint: 'put the file back, or create an empty one to reset all its settings',
  });

const PATHS: readonly SettingKey[] = ['dataDir', 'configFile', 'controlSocket', 'groupSocket'];

function absolute(key: SettingKey, raw: RawValue, home: string): RawValue {
  if (SETTINGS[key].type.isPath !== true || typeof raw !== 'string') return raw;
  const path = expandHome(unquoted(raw), home);
  const isWord = key === 'groupSocket' && (path === 'off' || isDefaultWord(SETTINGS[key], path));
  return PATHS.includes(key) && path !== '' && !isWord ? resolve(path) : path;
}

function absolutePaths(
  env: NonNullable<LoadOptions['env']>,
  home: string,
): Record<string, string | undefined> {
  const expanded = { ...env };
  for (const [key, { env: name }] of SETTING_LIST) {
    const raw = expanded[name];
    if (raw !== undefined) expanded[name] = String(absolute(key, raw, home));
  }
  return expanded;
}

async function configFile(
  path: string,
  named: boolean,
  given: string | undefined,
): Promise<ConfigFile | undefined> {
  const text = given ?? (await readConfigFile(path, named));
  return text === undefined ? undefined : { path, named, root: await parseYaml(path, text) };
}

/**
 * Reads the configuration file after checking its type, size and permissions.
 * @param named whether the user gave the path explicitly, in which case the file must exist.
 * @returns undefined if the default file does not exist.
 */
export async function readConfigFile(path: string, named: boolean): Promise<string | undefined> {
  try {
    const info = await (named ? stat(path) : lstat(path));
    if (!info.isFile()) {
      throw new BzzzError('BAD_CONFIG', `${path} is not a regular file`, {
        why: 'the configuration must be a single file',
        hint: 'specify a file with --config or BZZZ_CONFIG',
      });
    }
    if (info.size > MAX_FILE_BYTES) {
      throw new BzzzError('BAD_CONFIG', `configuration file ${path} is too large`, {
        why: `the file is ${info.size} bytes, and the limit is ${MAX_FILE_BYTES}`,
        hint: 'specify a different file with --config or BZZZ_CONFIG',
      });
    }
    if ((info.mode & 0o022) !== 0) {
      throw new BzzzError(
        'LOOSE_PERMISSIONS',
        `configuration file ${path} is writable by other users`,
        {
          why: `the file has mode ${(info.mode & 0o777).toString(8)}`,
          hint: 'make the file writable only by its owner, or use a different file if this one is shared',
        },
      );
    }
    return fileText(await readFile(path), `configuration file ${path}`, 'BAD_CONFIG');
  } catch (thrown) {
    const missing = systemCode(thrown) === 'ENOENT';
    if (missing && !named) return undefined;
    if (missing) {
      throw new BzzzError('BAD_CONFIG', `configuration file ${path} not found`, {
        why: 'the path was specified with --config or BZZZ_CONFIG',
        hint: 'check the path',
      });
    }
    if (thrown instanceof BzzzError) throw thrown;
    const closed = deniedAncestor(path);
    if (closed !== undefined) {
      const { path: dir, why } = closed;
      const hint = `${closed.hint} with ${named ? 'BZZZ_CONFIG' : 'BZZZ_DATA_DIR'}`;
      const details = { noPermission: dir };
      throw new BzzzError('BAD_CONFIG', `cannot access ${dir}: permission denied`, {
        why,
        hint,
        details,
      });
    }
    throw new BzzzError('BAD_CONFIG', `cannot read the configuration file ${path}`, {
      hint: `${systemAdvice(thrown) ?? 'check the path'}${named ? ' (BZZZ_CONFIG)' : ''}`,
      cause: thrown,
    });
  }
}
