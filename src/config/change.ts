/**
 * Plans the change of one setting that `bzzz config set` or `unset` asks for. Nothing is written
 * here.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { type Effective, isGiven, SETTING_LIST, SETTINGS, type SettingKey } from './config.ts';
import { withoutSetting, withSetting } from './edit.ts';
import { readConfigFile } from './load.ts';
import { nearest } from './nearest.ts';
import { documentOf } from './yaml-file.ts';

export interface SettingChange {
  /** Name in the configuration file, or of the variable. */
  readonly key: string;
  /** null takes the setting out of the file. */
  readonly value: string | null;
  /** Accepts a setting that a running daemon cannot change. */
  readonly afterRestart: boolean;
  /** Writes nothing. */
  readonly temporary: boolean;
}

export interface PlannedChange {
  readonly key: SettingKey;
  /** The configuration file, and what it is to contain. */
  readonly file: string;
  readonly text: string;
  /** Whether the file has the setting so far. */
  readonly wasInFile: boolean;
  /** The settings without and with the change. */
  readonly before: Effective;
  readonly after: Effective;
}

/**
 * @param load reads the settings, with another text for the configuration file if one is given.
 * @throws BAD_CONFIG, CONFLICT.
 */
export async function planChange(
  change: SettingChange,
  load: (fileText?: string) => Promise<Effective>,
): Promise<PlannedChange> {
  const key = keyCalled(change.key);
  const { yaml, env } = SETTINGS[key];
  const { value } = change;
  if (value !== null) {
    checkTime(key, change);
    checkValue(key, value);
  }
  const before = await load();
  const { layer, label } = before.origins.get(key) ?? {};
  if (layer === 'env' || layer === 'flag') {
    throw new BzzzError('CONFLICT', `${yaml} comes from the ${label} of the daemon`, {
      why: 'that counts before the configuration file',
      hint: `change ${env} or the flag where the daemon is started, or take it away there`,
    });
  }
  const file = before.config.configFile;
  const old = (await readConfigFile(file, isGiven(before, 'configFile'))) ?? '';
  const parsed = { text: old, document: await documentOf(file, old) };
  const without = withoutSetting(parsed, yaml);
  const wasInFile = without !== old;
  // Nothing has to change for a setting that is not there.
  if (value === null && wasInFile) checkTime(key, change);
  const text = value === null ? without : withSetting(parsed, yaml, value);
  return { key, file, text, wasInFile, before, after: await load(text) };
}

/** @throws BAD_CONFIG */
function checkValue(key: SettingKey, value: string): void {
  const { yaml, kind } = SETTINGS[key];
  if (kind.parse(value) !== undefined) return;
  const why = kind.complaint?.(value);
  const given = JSON.stringify(value).slice(0, 80);
  throw new BzzzError('BAD_CONFIG', `${yaml}: ${given} is bad: expected ${kind.expects}`, {
    ...(why === undefined ? {} : { why }),
    hint: 'nothing was changed; give another value',
  });
}

/** @throws BAD_CONFIG that names the nearest setting. */
function keyCalled(name: string): SettingKey {
  const found = SETTING_LIST.find(([, { yaml, env }]) => name === yaml || name === env);
  if (found !== undefined) return found[0];
  const near = nearest(
    name,
    SETTING_LIST.map(([, { yaml }]) => yaml),
  );
  throw new BzzzError('BAD_CONFIG', `there is no setting ${name}`, {
    hint: near === undefined ? '`bzzz config show` lists all' : `did you mean ${near}?`,
  });
}

/** @throws CONFLICT, BAD_CONFIG. */
function checkTime(key: SettingKey, { afterRestart, temporary }: SettingChange): void {
  const { yaml, live } = SETTINGS[key];
  if (live) return;
  if (key === 'configFile') {
    throw new BzzzError('BAD_CONFIG', `${yaml} cannot stand in the configuration file`, {
      hint: `set ${SETTINGS[key].env} where the daemon is started`,
    });
  }
  if (afterRestart && !temporary) return;
  throw new BzzzError('CONFLICT', `${yaml} cannot change while the daemon runs`, {
    why: 'the daemon reads it at its start',
    hint: 'add --after-restart to change the file for the next start',
  });
}
