/**
 * The table of all settings, assembled from the settings-*.ts files here and the settings.ts files
 * of lower layers. Flags, environment variables, configuration file keys, `--help` and the tables
 * in `bzzz help settings` are derived from it. Pure.
 *
 * Precedence, highest first: flag, environment variable, configuration file, default.
 * @module
 */

import type { Setting, ValuesOf } from '../base/setting.ts';
import { HIDDEN } from '../base/setting-values.ts';
import { DHT_SETTINGS } from '../dht/settings.ts';
import { PARTY_SETTINGS } from '../mpc/settings.ts';
import { UCXL_SETTINGS } from '../ucxl/settings.ts';
import { CONNECTOR } from './settings-connector.ts';
import { ELECTION } from './settings-election.ts';
import { HOST } from './settings-host.ts';

/** All settings, in display order. */
export const SETTINGS = {
  ...HOST,
  ...DHT_SETTINGS,
  ...UCXL_SETTINGS,
  ...PARTY_SETTINGS,
  ...ELECTION,
  ...CONNECTOR,
} as const;

/** A setting's property name in {@link Config}. */
export type SettingKey = keyof typeof SETTINGS;

/** The values of all settings. Durations are in ms, sizes in bytes. */
export type Config = ValuesOf<typeof SETTINGS>;

export const SETTING_LIST: readonly (readonly [SettingKey, Setting<unknown>])[] = (
  Object.keys(SETTINGS) as SettingKey[]
).map((key) => [key, SETTINGS[key] as Setting<unknown>] as const);

export const LAYERS = ['default', 'file', 'env', 'flag'] as const;

/** Where a value came from. `label` names the flag, the variable, or the file and key. */
export interface Origin {
  readonly layer: (typeof LAYERS)[number];
  readonly label: string;
  /** The source only writes out the default. */
  readonly isDefault?: true;
}

/** The resolved value of every setting, and where each came from. */
export interface EffectiveConfig {
  readonly config: Config;
  readonly origins: ReadonlyMap<SettingKey, Origin>;
}

type Origins = Pick<EffectiveConfig, 'origins'>;

/** Whether a flag, variable or file has the setting. Use it only for display. */
export const hasSource = ({ origins }: Origins, key: SettingKey): boolean =>
  origins.get(key)?.layer !== 'default';

/**
 * Whether the operator chose a value. It is false for a default that is written out, so that no
 * code can treat that differently from an unset setting.
 */
export const isGiven = (effective: Origins, key: SettingKey): boolean =>
  hasSource(effective, key) && effective.origins.get(key)?.isDefault !== true;

/** Returns a setting's value for a JSON document: null if it is unset, and masked if it is secret. */
export const publicValue = (key: SettingKey, value: unknown): unknown =>
  value === undefined ? null : SETTINGS[key].type.isSecret ? HIDDEN : value;

/** Lists the settings for `config show`. It reveals no secrets. */
export function describeConfig(
  effective: EffectiveConfig,
): readonly { readonly key: string; readonly value: unknown; readonly origin: string }[] {
  return SETTING_LIST.map(([key, setting]) => ({
    key: setting.yaml,
    value: publicValue(key, effective.config[key]),
    origin: effective.origins.get(key)?.label ?? 'default',
  }));
}
