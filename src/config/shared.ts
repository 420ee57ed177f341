/**
 * Configuration drift detection. A shared setting is one that should be the same on every host.
 * Each host announces its non-default values, and this file compares them. A fixed election timing
 * differs from `auto` at any value, so a host always announces it. Pure.
 * @module
 */
import { isDeepStrictEqual } from 'node:util';
import type { PeerId } from '../base/brands.ts';
import { truncatedList } from '../base/counted.ts';
import type { Setting } from '../base/setting.ts';
import { run, type Warning, warning } from '../base/warning.ts';
import { type EffectiveConfig, isGiven, SETTING_LIST, type SettingKey } from './config.ts';
import { settingText } from './format.ts';

const SHARED = SETTING_LIST.filter(([, { shared }]) => shared);

/** Any value but `auto` keeps the election from adapting to the load. */
export const ELECTION_TIMING: readonly SettingKey[] = ['heartbeatInterval', 'electionTimeout'];

/** Whether `key` is an election timing setting that the operator has set. */
const fixesTiming = (effective: EffectiveConfig, key: SettingKey): boolean =>
  ELECTION_TIMING.includes(key) && isGiven(effective, key);

/** A setting's key and value, as written in a configuration file. */
export type SharedSetting = readonly [name: string, value: string];

/** The default of a shared setting, which never depends on the host. */
const defaultOf = ({ defaultValue }: Setting<unknown>): unknown =>
  (defaultValue as () => unknown)();

/** Formats a value. An unset value is shown as the setting's default text, such as `off`. */
const formatValue = (key: SettingKey, { defaultText }: Setting<unknown>, value: unknown): string =>
  value === undefined ? defaultText : settingText(key, value);

/** The shared settings that this host announces. */
export function sharedSettings(effective: EffectiveConfig): readonly SharedSetting[] {
  const { config } = effective;
  return SHARED.filter(
    ([key, setting]) =>
      fixesTiming(effective, key) || !isDeepStrictEqual(config[key], defaultOf(setting)),
  ).map(([key, setting]) => [setting.yaml, formatValue(key, setting, config[key])]);
}

export interface HostSettings {
  readonly peerId: PeerId;
  /** Its {@link sharedSettings}; undefined if the host does not announce them. */
  readonly settings: readonly SharedSetting[] | undefined;
}

/** One setting's values across all hosts that announced theirs. */
export interface SettingComparison {
  readonly key: string;
  readonly same: boolean;
  /** The most common value comes first. */
  readonly values: readonly { readonly value: string; readonly hosts: readonly PeerId[] }[];
  /** The hosts that fix an election timing setting at the value that `auto` starts from. Absent if there are none. */
  readonly explicitDefault?: readonly PeerId[];
}

/** Compares all shared settings across hosts. Those that differ are listed first. */
export function compareSettings(hosts: readonly HostSettings[]): readonly SettingComparison[] {
  const reported = hosts.flatMap(({ peerId, settings }) =>
    settings === undefined ? [] : [{ peerId, values: valuesOf(settings) }],
  );
  const all = SHARED.map(([key, setting]): SettingComparison => {
    const defaultText = formatValue(key, setting, defaultOf(setting));
    const byValue = new Map<string, PeerId[]>();
    for (const { peerId, values } of reported) {
      const value = values.get(key) ?? defaultText;
      byValue.set(value, [...(byValue.get(value) ?? []), peerId]);
    }
    const values = [...byValue].map(([value, names]) => ({ value, hosts: names }));
    values.sort((a, b) => b.hosts.length - a.hosts.length);
    const explicitDefault = reported
      .filter((host) => ELECTION_TIMING.includes(key) && host.values.get(key) === defaultText)
      .map(({ peerId }) => peerId);
    return {
      key: setting.yaml,
      same: values.length < 2,
      values,
      ...(explicitDefault.length === 0 ? {} : { explicitDefault }),
    };
  });
  return [...all.filter(({ same }) => !same), ...all.filter(({ same }) => same)];
}

/** Parses a host's announced settings, skipping names and values unknown to this version. */
function valuesOf(settings: readonly SharedSetting[]): ReadonlyMap<SettingKey, string> {
  const values = new Map<SettingKey, string>();
  for (const [name, text] of settings) {
    const [key, setting] = SHARED.find(([, { yaml }]) => yaml === name) ?? [];
    const value = setting?.type.parse(text);
    // Reformat the value, so that text from a peer is never displayed as is.
    if (key !== undefined && value !== undefined) values.set(key, settingText(key, value));
  }
  return values;
}

/** The most hosts that a warning lists for one value. */
const MAX_NAMED_HOSTS = 3;

/** Returns a warning for each setting that differs between hosts. */
export function driftWarnings(
  settings: readonly SettingComparison[],
  nameOf: (peer: PeerId) => string,
): readonly Warning[] {
  const where = (hosts: readonly PeerId[]): string =>
    truncatedList(hosts.map(nameOf), MAX_NAMED_HOSTS);
  return settings.flatMap(({ key, same, values }) => {
    if (same) return [];
    const found = values.map(({ value, hosts }) => `${value} on ${where(hosts)}`).join('; ');
    return warning(
      'settings-differ',
      `${key} differs between hosts (${found})`,
      run('bzzz config diff', ' for details'),
    );
  });
}
