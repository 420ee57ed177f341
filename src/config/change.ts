/**
 * Plans the edit for `bzzz config set` and `bzzz config unset`: validates the request and computes
 * the new text of the configuration file. The caller writes the file.
 * @module
 */
import { stat } from 'node:fs/promises';
import { BzzzError } from '../base/errors.ts';
import { expectedValue, isDefaultWord } from '../base/setting.ts';
import {
  type EffectiveConfig,
  hasSource,
  isGiven,
  publicValue,
  SETTING_LIST,
  SETTINGS,
  type SettingKey,
} from './config.ts';
import { withoutSetting, withSetting } from './edit.ts';
import { effectiveText } from './format.ts';
import { readConfigFile } from './load.ts';
import { nearest } from './nearest.ts';
import { HIDDEN } from './values.ts';
import { documentOf } from './yaml-file.ts';

export interface SettingChange {
  /** The setting's name in the configuration file, or its environment variable. */
  readonly key: string;
  /** null removes the setting from the file. */
  readonly value: string | null;
  /** Allow changing a setting even though the change takes effect only after a restart. */
  readonly afterRestart: boolean;
  /** Apply the change to the running daemon without writing the file. */
  readonly temporary: boolean;
}

export interface PlannedChange {
  readonly key: SettingKey;
  /** Path of the configuration file. `text` is its new content. */
  readonly file: string;
  readonly text: string;
  readonly oldText: string;
  /** Whether the file contained the setting before the change. */
  readonly wasInFile: boolean;
  /** The effective configuration before and after the change. */
  readonly before: EffectiveConfig;
  readonly after: EffectiveConfig;
}

/**
 * Validates a change and computes its result.
 * @param load loads the configuration, using `fileText` instead of the file's content if given.
 * @throws BAD_CONFIG for an unknown setting or a bad value; CONFLICT if a flag or environment
 * variable overrides the file, if the setting needs a restart, or if all users could read a secret.
 */
export async function planChange(
  change: SettingChange,
  load: (fileText?: string) => Promise<EffectiveConfig>,
): Promise<PlannedChange> {
  const key = findSettingKey(change.key);
  const { yaml, env } = SETTINGS[key];
  const { value } = change;
  if (value !== null) {
    checkApplicable(key, change);
    checkValue(key, value);
  }
  const before = await load();
  const { layer, label } = before.origins.get(key) ?? {};
  if (layer === 'env' || layer === 'flag') {
    throw new BzzzError('CONFLICT', `${yaml} is set by the daemon's ${label}`, {
      why: 'flags and environment variables take precedence over the configuration file',
      hint: `change or remove ${env} or the flag in the command or unit file that starts the daemon`,
    });
  }
  const file = before.config.configFile;
  const stored = await readConfigFile(file, isGiven(before, 'configFile'));
  if (stored !== undefined && value !== null && !change.temporary) await checkPrivate(key, file);
  const old = stored ?? '';
  const parsed = { text: old, document: await documentOf(file, old) };
  const without = withoutSetting(parsed, yaml);
  const wasInFile = without !== old;
  // Unsetting a setting that is not in the file changes nothing, so it needs no restart.
  if (value === null && wasInFile) checkApplicable(key, change);
  const text = value === null ? without : withSetting(parsed, yaml, value);
  return { key, file, text, oldText: old, wasInFile, before, after: await load(text) };
}

/** The old and the new value, as the API reports them. */
export function describeChange({ key, wasInFile, before, after }: PlannedChange) {
  const wasDefault = !hasSource(before, key);
  return {
    key: SETTINGS[key].yaml,
    value: publicValue(key, after.config[key]),
    was: effectiveText(before, key),
    wasDefault,
    // A YAML key without a value does not count as being in the file.
    wasInFile: wasInFile && !wasDefault,
    now: effectiveText(after, key) || SETTINGS[key].defaultText,
  };
}

/** @throws CONFLICT if the setting is secret, and all users can read the file. */
async function checkPrivate(key: SettingKey, file: string): Promise<void> {
  const { yaml, type } = SETTINGS[key];
  if (!type.isSecret || ((await stat(file)).mode & 0o004) === 0) return;
  throw new BzzzError('CONFLICT', `${yaml} is secret, but all users can read ${file}`, {
    hint: "make the file readable only by its owner and the daemon's group; see docs/how-to/notifications.md",
  });
}

/** @throws BAD_CONFIG if the value does not parse. */
function checkValue(key: SettingKey, value: string): void {
  const { yaml, type } = SETTINGS[key];
  if (isDefaultWord(SETTINGS[key], value) || type.parse(value) !== undefined) return;
  const why = type.explain?.(value);
  const given = type.isSecret ? HIDDEN : JSON.stringify(value).slice(0, 80);
  throw new BzzzError(
    'BAD_CONFIG',
    `${yaml}: invalid value ${given}: expected ${expectedValue(SETTINGS[key])}`,
    {
      ...(why === undefined ? {} : { why }),
      hint: 'no changes were made; specify a valid value',
    },
  );
}

/**
 * Looks up a setting by its file key or environment variable.
 * @throws BAD_CONFIG, suggesting the most similar name.
 */
function findSettingKey(name: string): SettingKey {
  const found = SETTING_LIST.find(([, { yaml, env }]) => name === yaml || name === env);
  if (found !== undefined) return found[0];
  const near = nearest(
    name,
    SETTING_LIST.map(([, { yaml }]) => yaml),
  );
  throw new BzzzError('BAD_CONFIG', `unknown setting ${name}`, {
    hint:
      near === undefined ? 'run `bzzz config show` to list all settings' : `did you mean ${near}?`,
  });
}

/**
 * Checks that the setting can be changed now.
 * @throws CONFLICT if it needs a restart; BAD_CONFIG for the path of the configuration file itself.
 */
function checkApplicable(key: SettingKey, { afterRestart, temporary }: SettingChange): void {
  const { yaml, live } = SETTINGS[key];
  if (live) return;
  if (key === 'configFile') {
    throw new BzzzError('BAD_CONFIG', `${yaml} cannot be set in the configuration file`, {
      hint: `set ${SETTINGS[key].env} in the daemon's environment`,
    });
  }
  if (afterRestart && !temporary) return;
  throw new BzzzError('CONFLICT', `${yaml} cannot be changed while the daemon is running`, {
    why: 'the daemon reads this setting only at startup',
    hint: 'add --after-restart to save the change and apply it at the next restart',
  });
}
