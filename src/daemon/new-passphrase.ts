/**
 * Implements `keys.new_passphrase_file`, with which the daemon changes its passphrase at startup.
 * @module
 */
import type { EffectiveConfig } from '../config/config.ts';
import { checkPrivateDir, dataDirPaths, exists } from '../storage/datadir.ts';
import { changePassphrase } from '../storage/shares.ts';
import { systemRandom } from '../system/system.ts';

/**
 * Re-encrypts the shares and the host's keys, if the setting is given. Repeating it is harmless.
 * @throws the errors of {@link changePassphrase}.
 */
export async function applyNewPassphrase({ config }: EffectiveConfig): Promise<void> {
  const { keyPassphraseFile: current, keyNewPassphraseFile: wanted } = config;
  if (wanted === undefined) return;
  const paths = dataDirPaths(config.dataDir);
  if (!(await exists(paths.identityKey)) || !(await exists(paths.genesis))) return;
  await checkPrivateDir(paths.dir);
  await changePassphrase(paths, { current, wanted, identity: true }, systemRandom);
}

/** Returns the settings in effect after the change: the new file replaces `keys.passphrase_file`. */
export function withNewPassphrase(effective: EffectiveConfig): EffectiveConfig {
  const { config, origins } = effective;
  const [file, origin] = [config.keyNewPassphraseFile, origins.get('keyNewPassphraseFile')];
  if (file === undefined || origin === undefined || file === config.keyPassphraseFile)
    return effective;
  return {
    config: { ...config, keyPassphraseFile: file },
    origins: new Map(origins).set('keyPassphraseFile', origin),
  };
}
