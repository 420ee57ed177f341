/**
 * The `config` command, with `config show` and `config check`, which need no running daemon.
 * @module
 */
import { stat } from 'node:fs/promises';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { sentenceOf } from '../../base/warning.ts';
import {
  type Config,
  describeConfig,
  type EffectiveConfig,
  SETTINGS,
} from '../../config/config.ts';
import { settingRows } from '../../config/format.ts';
import { productionWarnings } from '../../config/mock-backends.ts';
import { exists } from '../../storage/datadir.ts';
import { policyProgramWarnings } from '../../system/policy-program-check.ts';
import { credentialPath } from '../service/drop-in.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { settingOptions } from '../terminal/setting-options.ts';
import { table, visible } from '../terminal/text.ts';
import { serviceEnv, settingsToShow } from './local-node.ts';
import { addSettings } from './settings.ts';

/** Includes the passphrase that `bzzz key passphrase` has added to the unit. */
async function serviceSettings(context: Context): Promise<EffectiveConfig> {
  const { readDropIn } = await import('../service/systemd.ts');
  const { current } = await readDropIn();
  const file = current && credentialPath(current);
  return context.settings({ ...serviceEnv(), [SETTINGS.keyPassphraseFile.env]: file });
}

async function showConfig(context: Context, origin: boolean): Promise<void> {
  const { effective: found, isOfService } = await settingsToShow(context);
  const effective = isOfService ? await serviceSettings(context) : found;
  if (isOfService)
    context.inform(
      `showing the settings of the system service from ${effective.config.configFile}`,
    );
  context.result(describeConfig(effective), () =>
    table(
      ['KEY', 'VALUE', 'VARIABLE', ...(origin ? ['ORIGIN'] : [])],
      settingRows(effective).map((row) => (origin ? row : row.slice(0, -1))),
      // Values are never shortened.
      1_000,
    ),
  );
}

/** Validates the configuration with the same code that the daemon runs at startup. */
async function checkConfig(context: Context): Promise<void> {
  const { effective, isOfService } = await settingsToShow(context);
  const { dataDir, configFile } = effective.config;
  // Only the service's own user can read its files.
  const isUnreadable = isOfService && !(await isOwner(dataDir));
  const { checkStartFiles } = await import('../../daemon/start-files.ts');
  if (!isUnreadable) {
    await checkStartFiles(effective).catch((thrown: unknown) => {
      throw asConfigError(thrown, effective);
    });
  }
  const ignored = await ignoredPeers(effective.config);
  const isProduction = context.io.env.NODE_ENV === 'production';
  const warnings = [
    ...(isProduction ? productionWarnings(effective) : []),
    ...(isUnreadable ? [] : await policyProgramWarnings(effective.config.policyProgram)).map(
      sentenceOf,
    ),
  ];
  const document = {
    ok: true,
    ...(ignored.length === 0 ? {} : { ignored }),
    ...(warnings.length === 0 ? {} : { warnings }),
  };
  const all = [...ignored, ...warnings];
  const verdict =
    all.length === 0
      ? 'is valid'
      : `has ${counted(all.length, 'warning')}, but the daemon can start`;
  const source = (await exists(configFile)) ? configFile : `none (${configFile} does not exist)`;
  context.result(document, () =>
    [
      `the configuration ${verdict}\n`,
      ...all.map((warning) => `warning: ${visible(warning)}\n`),
      `file: ${source}${isOfService ? ' (system service)' : ''}\n`,
      ...(isUnreadable
        ? [`not checked: ${dataDir} and other files that only the service user can read\n`]
        : []),
    ].join(''),
  );
}

const isOwner = async (path: string): Promise<boolean> =>
  stat(path).then(
    ({ uid }) => uid === process.getuid?.(),
    () => false,
  );

/**
 * Reports an unusable passphrase file as BAD_CONFIG. The original code, KEYSTORE_LOCKED, would be
 * misleading, because this command does not open the key store.
 */
function asConfigError(thrown: unknown, { origins }: EffectiveConfig): unknown {
  if (!(thrown instanceof BzzzError) || thrown.code !== 'KEYSTORE_LOCKED') return thrown;
  const setting = SETTINGS.keyPassphraseFile.yaml;
  const label = origins.get('keyPassphraseFile')?.label;
  return new BzzzError('BAD_CONFIG', `${setting} (${label}): ${thrown.message}`, { cause: thrown });
}

/** Returns a warning for each bootstrap peer, or bootstrap file, that the daemon would ignore. */
async function ignoredPeers({
  bootstrapNodes: nodes,
  bootstrapFile: file,
}: Config): Promise<readonly string[]> {
  const ignored: string[] = [];
  const warn = ({ source, reason }: Readonly<Record<string, unknown>>): void => {
    const cause = `${reason}`.replace(`${file}: `, '');
    const origin = source ?? `${SETTINGS.bootstrapFile.yaml} ${file}`;
    ignored.push(`${origin} is ignored: ${cause}`);
  };
  const { loadPeers } = await import('../../../bootstrap/loader.ts');
  await loadPeers({ nodes, file }, { log: { warn } });
  return ignored;
}

export function addConfig(program: Command, act: Act): void {
  const config = program.command('config').description('Show, check and change settings');
  const show = config
    .command('show')
    .description('Show the effective settings')
    .examples('bzzz config show --origin')
    .option('--origin', 'Also show where each value comes from');
  settingOptions(show).action(
    act<{ origin?: boolean }>((context, options) => showConfig(context, options.origin === true)),
  );
  const check = config
    .command('check')
    .description('Validate the configuration')
    .examples('bzzz config check');
  settingOptions(check).action(act((context) => checkConfig(context)));
  addSettings(config, act);
}
