/**
 * Warns about security settings that are named but have no value. An empty value selects the
 * default, which for these settings turns a check off. It usually comes from a template whose
 * variable was not set. Pure.
 * @module
 */

import { type Warning, warning } from '../base/warning.ts';
import type { EffectiveConfig, SettingKey } from './config.ts';

/** What happens by default. */
const GUARDS: ReadonlyMap<SettingKey, string> = new Map([
  ['policyProgram', 'no policy program checks requests'],
  ['keyMaxAge', 'shares of any age can be used'],
  ['signPolicy', 'new keys do not require approval'],
  ['keyPassphraseFile', 'no passphrase is used for the key files'],
]);

export const emptyGuardWarnings = ({ origins }: EffectiveConfig): readonly Warning[] =>
  [...GUARDS].flatMap(([key, effect]) => {
    const source = origins.get(key)?.emptyIn;
    if (source === undefined) return [];
    return warning('empty-setting', `${source} is empty, so ${effect}`, 'set a value or remove it');
  });
