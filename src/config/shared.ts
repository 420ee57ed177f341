/**
 * The settings that should be the same on every host: what a host announces of them, and how they
 * are compared. Pure.
 * @module
 */
import { isDeepStrictEqual } from 'node:util';
import type { PeerId } from '../base/brands.ts';
import { type Config, SETTING_LIST, type SettingKey } from './config.ts';
import type { Setting } from './setting.ts';
import { settingText } from './table.ts';

const SHARED = SETTING_LIST.filter(([, { shared }]) => shared);

/** Name in the configuration file, and value as it may stand there. */
export type SharedSetting = readonly [name: string, value: string];

/** The default of a shared setting, which depends on no host. */
const defaultOf = ({ fallback }: Setting<unknown>): unknown => (fallback as () => unknown)();

/** A value as people write it; also that of a setting without one, such as `off`. */
const textOf = (key: SettingKey, { defaultText }: Setting<unknown>, value: unknown): string =>
  value === undefined ? defaultText : settingText(key, value);

/** What a host announces: the shared settings that are not as by default. */
export const sharedSettings = (config: Config): readonly SharedSetting[] =>
  SHARED.filter(([key, setting]) => !isDeepStrictEqual(config[key], defaultOf(setting))).map(
    ([key, setting]) => [setting.yaml, textOf(key, setting, config[key])],
  );

export interface HostSettings {
  readonly peerId: PeerId;
  /** Those that are not as by default; undefined for a host that does not tell them. */
  readonly settings: readonly SharedSetting[] | undefined;
}

/** One setting on all hosts that told theirs. */
export interface SettingEverywhere {
  readonly key: string;
  readonly same: boolean;
  /** The value of most hosts first. */
  readonly values: readonly { readonly value: string; readonly hosts: readonly PeerId[] }[];
}

/** @returns all shared settings; those that differ first. */
export function compareSettings(hosts: readonly HostSettings[]): readonly SettingEverywhere[] {
  const told = hosts.flatMap(({ peerId, settings }) =>
    settings === undefined ? [] : [{ peerId, values: valuesOf(settings) }],
  );
  const all = SHARED.map(([key, setting]): SettingEverywhere => {
    const usual = textOf(key, setting, defaultOf(setting));
    const byValue = new Map<string, PeerId[]>();
    for (const { peerId, values } of told) {
      const value = values.get(key) ?? usual;
      byValue.set(value, [...(byValue.get(value) ?? []), peerId]);
    }
    const values = [...byValue].map(([value, names]) => ({ value, hosts: names }));
    values.sort((a, b) => b.hosts.length - a.hosts.length);
    return { key: setting.yaml, same: values.length < 2, values };
  });
  return [...all.filter(({ same }) => !same), ...all.filter(({ same }) => same)];
}

/** Reads what a host announced. Names and values that this version does not know are left out. */
function valuesOf(settings: readonly SharedSetting[]): ReadonlyMap<SettingKey, string> {
  const values = new Map<SettingKey, string>();
  for (const [name, text] of settings) {
    const [key, setting] = SHARED.find(([, { yaml }]) => yaml === name) ?? [];
    const value = setting?.kind.parse(text);
    // Written anew, so that the text is this host's own.
    if (key !== undefined && value !== undefined) values.set(key, settingText(key, value));
  }
  return values;
}

/** Hosts that a warning names for one value. */
const NAMED = 3;

/** One sentence for each setting that differs. @param called gives the name of a host. */
export function driftWarnings(
  settings: readonly SettingEverywhere[],
  called: (peer: PeerId) => string,
): readonly string[] {
  const where = (hosts: readonly PeerId[]): string => {
    const named = hosts.slice(0, NAMED).map(called).join(', ');
    return hosts.length > NAMED ? `${named} and ${hosts.length - NAMED} more` : named;
  };
  return settings.flatMap(({ key, same, values }) => {
    if (same) return [];
    const found = values.map(({ value, hosts }) => `${value} on ${where(hosts)}`).join('; ');
    return [`${key} should be the same on every host: ${found}; see \`bzzz config diff\``];
  });
}
