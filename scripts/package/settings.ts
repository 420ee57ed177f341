/**
 * Generates the service's configuration file, which lists every setting and its default as a
 * comment.
 * @module
 */

import type { Setting } from '../../src/base/setting.ts';
import { SETTING_LIST } from '../../src/config/config.ts';

/** The unit sets these variables, and the environment overrides the file. */
const SET_BY_UNIT: readonly string[] = [
  'BZZZ_DATA_DIR',
  'BZZZ_CONFIG',
  'BZZZ_CONTROL_SOCKET',
  'BZZZ_GROUP_SOCKET',
];

function entry({ yaml, doc, defaultText }: Setting<unknown>): string {
  return `\n# ${doc}\n#${yaml}:${defaultText === 'none' ? '' : ` ${defaultText}`}\n`;
}

/** @returns the text of /etc/bzzz/config.yaml. */
export function settingsFile(): string {
  const shown = SETTING_LIST.filter(([, s]) => !s.clientOnly && !SET_BY_UNIT.includes(s.env));
  const entries = shown.map(([, setting]) => entry(setting));
  const title =
    '# Settings for the bzzz service, with their defaults. Change one with `sudo bzzz config set`,\n' +
    '# or edit this file and run `sudo systemctl restart bzzz`.\n';
  return title + entries.join('');
}
