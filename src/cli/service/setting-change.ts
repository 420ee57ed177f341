/**
 * `config set` and `config unset` for the packaged service, which may not write its own configuration
 * file. Root writes the file, and then sends the usual request, which applies and audits the change.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import { describeChange, planChange, type SettingChange } from '../../config/change.ts';
import { type EffectiveConfig, SETTINGS } from '../../config/config.ts';
import { readConfigFile } from '../../config/load.ts';
import { editConfigFile } from '../../config/replace-file.ts';
import { SYSTEM } from '../../node/control-socket/find-socket.ts';
import type { SettingChangeResponse } from '../../schemas/setting-schemas.ts';
import type { Context } from '../terminal/context.ts';
import { runningSettings, setsConfigFile } from './systemd.ts';

/** Only the daemon knows its flags and variables, which can override or contradict the change. */
const REFUSED: readonly string[] = ['BAD_CONFIG', 'CONFLICT'];

const edit = <T extends { readonly text: string }>(plan: () => Promise<T>): Promise<T> =>
  editConfigFile(SYSTEM.config, plan, 'check whether its file system is read-only', 'root');

/**
 * @param load loads the service's configuration, using `fileText` instead of the file's content.
 * @returns undefined if the daemon uses another file. Root never writes to a path that an
 * unprivileged process has chosen.
 * @throws the errors of {@link planChange} and {@link editConfigFile}.
 */
export async function changeServiceSetting(
  context: Context,
  change: SettingChange,
  load: (fileText?: string) => Promise<EffectiveConfig>,
): Promise<SettingChangeResponse | undefined> {
  const running = await runningSettings(context);
  const file = running?.find(({ key }) => key === SETTINGS.configFile.yaml)?.value;
  if (running === undefined ? await setsConfigFile() : file !== SYSTEM.config) return undefined;
  const afterRestart = change.afterRestart || running === undefined;
  const planned = await edit(() => planChange({ ...change, afterRestart }, load));
  const saved = { ...describeChange(planned), file: SYSTEM.config, needsRestart: true };
  if (running === undefined) return saved;
  try {
    const client = await context.client({ waitForStart: false });
    const { value, now, needsRestart } = await client.invoke('POST /v1/config', { body: change });
    return { ...saved, value, now, needsRestart };
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (!REFUSED.includes(code)) {
      // A daemon that waits for `init` or `join` cannot reload.
      if (code !== 'NOT_INITIALISED') context.warnAlways([`cannot reload the daemon: ${message}`]);
      return saved;
    }
    await edit(async () => {
      const text = (await readConfigFile(SYSTEM.config, true)) ?? '';
      return { text: text === planned.text ? planned.oldText : text };
    });
    throw thrown;
  }
}
