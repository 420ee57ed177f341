/**
 * Formats settings for display, in the syntax in which they are entered. Pure.
 * @module
 */
import {
  type EffectiveConfig,
  isGiven,
  SETTING_LIST,
  SETTINGS,
  type SettingKey,
} from './config.ts';
import type { ValueType } from './values.ts';

/** Formats a value in the syntax that the setting accepts. Returns `''` for an unset value. */
export function settingText(key: SettingKey, value: unknown): string {
  if (value === undefined) return '';
  const { format = String } = SETTINGS[key].type as ValueType<unknown>;
  return format(value);
}

/**
 * Table rows of key, value, environment variable and origin. Settings that only the client library
 * reads appear only if they are set.
 */
export const settingRows = (effective: EffectiveConfig): readonly (readonly string[])[] =>
  SETTING_LIST.filter(([key, { clientOnly }]) => !clientOnly || isGiven(effective, key)).map(
    ([key, { yaml, env }]) => [
      yaml,
      settingText(key, effective.config[key]),
      env,
      effective.origins.get(key)?.label ?? 'default',
    ],
  );
