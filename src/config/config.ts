/**
 * The table of all settings, from its parts in the rows-*.ts files. Flags, environment variables,
 * keys of the configuration file and `--help` are derived from it, and a test compares it with
 * docs/settings.md. Pure.
 *
 * A flag overrides the environment, which overrides the configuration file, which overrides the
 * default. load.ts reads the sources, and rules.ts checks settings against each other.
 * @module
 */
import { CLUSTER } from './rows-cluster.ts';
import { CONNECTOR } from './rows-connector.ts';
import { HOST } from './rows-host.ts';
import { RECORDS } from './rows-records.ts';
import type { Setting } from './setting.ts';

/** All settings, in the order in which they are shown. */
export const SETTINGS = { ...HOST, ...RECORDS, ...CLUSTER, ...CONNECTOR } as const;

/** The name of a setting in the code. */
export type SettingKey = keyof typeof SETTINGS;

type ValueOf<R> = R extends Setting<infer T> ? T : never;

/** The values of all settings. Durations are in ms, sizes in bytes. */
export type Config = { readonly [K in SettingKey]: ValueOf<(typeof SETTINGS)[K]> };

export const SETTING_LIST: readonly (readonly [SettingKey, Setting<unknown>])[] = (
  Object.keys(SETTINGS) as SettingKey[]
).map((key) => [key, SETTINGS[key] as Setting<unknown>] as const);

export const LAYERS = ['default', 'file', 'env', 'flag'] as const;

/** The source of a value. `label` names the flag, the variable, or the file with the key. */
export interface Origin {
  readonly layer: (typeof LAYERS)[number];
  readonly label: string;
}

/** The settings in force, each with its origin. */
export interface Effective {
  readonly config: Config;
  readonly origins: ReadonlyMap<SettingKey, Origin>;
}

/** Whether a setting was given, and is not the default. */
export const isGiven = ({ origins }: Pick<Effective, 'origins'>, key: SettingKey): boolean =>
  origins.get(key)?.layer !== 'default';

/** Lists the settings for `config show`. For secrets these are paths of files, never contents. */
export function describeConfig(
  effective: Effective,
): readonly { readonly key: string; readonly value: unknown; readonly origin: string }[] {
  return SETTING_LIST.map(([key, setting]) => ({
    key: setting.yaml,
    value: effective.config[key] ?? null,
    origin: effective.origins.get(key)?.label ?? 'default',
  }));
}
