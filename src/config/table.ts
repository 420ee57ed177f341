/**
 * Writes settings as people type them. Pure.
 * @module
 */
import { type Effective, isGiven, SETTING_LIST, SETTINGS, type SettingKey } from './config.ts';
import type { Kind } from './values.ts';

/** A value as it can be typed for the setting; `''` for none. */
export function settingText(key: SettingKey, value: unknown): string {
  if (value === undefined) return '';
  const { format = String } = SETTINGS[key].kind as Kind<unknown>;
  return format(value);
}

/** Key, value, variable and origin of each setting; of those for programs, what was given. */
export const settingRows = (effective: Effective): readonly (readonly string[])[] =>
  SETTING_LIST.filter(([key, { ofPrograms }]) => !ofPrograms || isGiven(effective, key)).map(
    ([key, { yaml, env }]) => [
      yaml,
      settingText(key, effective.config[key]),
      env,
      effective.origins.get(key)?.label ?? 'default',
    ],
  );
