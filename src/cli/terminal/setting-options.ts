/**
 * Generates command-line flags from the setting definitions.
 * @module
 */
import type { Command } from 'commander';
import { SETTING_LIST, type SettingKey } from '../../config/config.ts';
import { SettingOption } from './command.ts';

/** Settings whose flags are global options. */
const SHARED: ReadonlySet<SettingKey> = new Set(['dataDir', 'configFile', 'controlSocket']);

/**
 * Adds a flag for each setting to a command.
 * @param only limits the flags to these settings.
 */
export function settingOptions<C extends Command>(command: C, only?: readonly SettingKey[]): C {
  for (const [key, setting] of SETTING_LIST) {
    if (SHARED.has(key) || (only !== undefined && !only.includes(key))) continue;
    if (setting.clientOnly && command.name() === 'daemon') continue;
    const text = `${setting.doc} [${setting.env}, default: ${setting.defaultText}]`;
    command.addOption(new SettingOption(key, setting.flag, text).hideHelp(setting.clientOnly));
  }
  return command;
}
