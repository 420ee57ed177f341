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

function entry({ yaml, doc, defaultText, type: kind }: Setting<unknown>): string {
  // The default's text may not be a valid value: `none`, `off`, or a description of a host-specific
  // default.
  const isValue = defaultText !== 'none' && kind.parse(defaultText) !== undefined;
  return isValue
    ? `\n# ${doc}\n#${yaml}: ${defaultText}\n`
    : `\n# ${doc} (default: ${defaultText})\n#${yaml}:\n`;
}

/** @returns the text of /etc/bzzz/config.yaml. */
export function settingsFile(): string {
  const shown = SETTING_LIST.filter(([, s]) => !s.clientOnly && !SET_BY_UNIT.includes(s.env));
  const entries = shown.map(([, setting]) => entry(setting));
  const title =
    '# Settings for the bzzz service. To apply changes, run: sudo systemctl restart bzzz\n';
  return title + entries.join('');
}
