/**
 * Writes the configuration file of the service: every setting as a comment, with its default.
 * @module
 */
import { SETTING_LIST } from '../src/config/config.ts';
import type { Setting } from '../src/config/setting.ts';

/** The unit sets these, and the environment counts before the file. */
const OF_THE_UNIT: readonly string[] = [
  'BZZZ_DATA_DIR',
  'BZZZ_CONFIG',
  'BZZZ_CONTROL_SOCKET',
  'BZZZ_GROUP_SOCKET',
];

function entry({ yaml, doc, defaultText, type: kind }: Setting<unknown>): string {
  // Of `none`, `off` and defaults that depend on the host, the text may be no value.
  const isValue = defaultText !== 'none' && kind.parse(defaultText) !== undefined;
  return isValue
    ? `\n# ${doc}\n#${yaml}: ${defaultText}\n`
    : `\n# ${doc} (default: ${defaultText})\n#${yaml}:\n`;
}

/** @returns the text of /etc/bzzz/config.yaml. */
export function settingsFile(): string {
  const shown = SETTING_LIST.filter(([, s]) => !s.clientOnly && !OF_THE_UNIT.includes(s.env));
  const entries = shown.map(([, setting]) => entry(setting));
  const title = '# Settings of the bzzz service. After a change: sudo systemctl restart bzzz\n';
  return title + entries.join('');
}
