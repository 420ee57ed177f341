/**
 * Formats settings for display, in the syntax in which they are entered. Pure.
 * @module
 */
import {
  type EffectiveConfig,
  hasSource,
  isGiven,
  SETTING_LIST,
  SETTINGS,
  type SettingKey,
} from './config.ts';
import { HIDDEN, type ValueType } from './values.ts';

/**
 * Formats a value in the syntax that the setting accepts. Returns `''` for an unset value, and
 * masks a secret.
 */
export function settingText(key: SettingKey, value: unknown): string {
  if (value === undefined) return '';
  const { format = String, isSecret } = SETTINGS[key].type as ValueType<unknown>;
  return isSecret ? HIDDEN : format(value);
}

/** Formats a setting so that writing the text to the configuration file changes nothing. */
export const effectiveText = (effective: EffectiveConfig, key: SettingKey): string =>
  (isGiven(effective, key) ? undefined : SETTINGS[key].defaultWord) ??
  settingText(key, effective.config[key]);

/**
 * Table rows of key, value, environment variable and origin. Settings that only the client library
 * reads appear only if they are set.
 */
export const settingRows = (effective: EffectiveConfig): readonly (readonly string[])[] =>
  SETTING_LIST.filter(([key, { clientOnly }]) => !clientOnly || hasSource(effective, key)).map(
    ([key, { yaml, env }]) => [
      yaml,
      effectiveText(effective, key),
      env,
      effective.origins.get(key)?.label ?? 'default',
    ],
  );
