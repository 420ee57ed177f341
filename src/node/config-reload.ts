/**
 * Hot reload of the configuration, on SIGHUP and after `bzzz config set` or `unset`. Settings
 * marked `live` take effect at once, and other changed settings are logged as needing a restart. An
 * invalid configuration changes nothing.
 * @module
 */

import { existsSync, writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { errorText, toBzzzError } from '../base/errors.ts';
import type { Logger } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import {
  describeChange,
  type PlannedChange,
  planChange,
  type SettingChange,
} from '../config/change.ts';
import {
  type Config,
  type EffectiveConfig,
  isGiven,
  SETTING_LIST,
  SETTINGS,
} from '../config/config.ts';
import type { LiveSettings } from '../config/live-settings.ts';
import { configRemoved } from '../config/load.ts';
import { editConfigFile } from '../config/replace-file.ts';
import { sharedSettings } from '../config/shared.ts';
import { HIDDEN } from '../config/values.ts';
import type { HybridOptions } from '../dht/backends/hybrid-options.ts';
import type { Announcer } from '../net/announcer.ts';
import type { SettingChangeResponse } from '../schemas/setting-schemas.ts';
import { dataDirPaths } from '../storage/datadir-paths.ts';
import type { EventLog } from '../system/log/events.ts';
import type { Resolver } from '../ucxl/resolver.ts';
import { SYSTEM } from './control-socket/find-socket.ts';
import type { Backends } from './records/backends.ts';

/** The changed settings, by configuration file key. */
interface Changes {
  readonly applied: readonly string[];
  readonly needRestart: readonly string[];
}

/** The node components that a reload updates. */
interface Reloadable {
  readonly deps: { readonly log: Logger; readonly events: EventLog };
  readonly backends: Pick<Backends, 'set'>;
  readonly liveSettings: LiveSettings;
  readonly records: {
    readonly backends: { configure(options: HybridOptions): void };
    readonly resolver: Pick<Resolver, 'configure'>;
  };
  readonly network: { readonly announcer: Pick<Announcer, 'update'> };
}

export interface ReloaderDeps {
  /** Loads the configuration, using `fileText` instead of the file's content if given. */
  readonly load: (fileText?: string) => Promise<EffectiveConfig>;
  readonly node: Reloadable;
  readonly setLogLevel: (level: Config['logLevel']) => void;
}

/** Owns the running daemon's effective configuration. */
export class ConfigReloader {
  #effective: EffectiveConfig;
  /** Whether the configuration file existed when the settings were last loaded. */
  #hasFile = false;
  readonly #deps: ReloaderDeps;
  /** Serializes reloads, because signals can arrive faster than the file is read. */
  readonly #queue = new SerialQueue();

  constructor(effective: EffectiveConfig, deps: ReloaderDeps) {
    this.#effective = effective;
    this.#deps = deps;
    this.#noteFile();
  }

  get effective(): EffectiveConfig {
    return this.#effective;
  }

  /**
   * Reloads the configuration.
   * @returns the changes, or undefined if the new configuration is invalid.
   */
  reload(): Promise<Changes | undefined> {
    return this.#queue.run(() => this.#reload());
  }

  /**
   * Sets one setting, or resets it to its default. The configuration file is updated too, unless
   * the change is `temporary`, in which case it lasts until the next reload. Nothing changes on
   * error.
   * @throws BAD_CONFIG for an unknown setting or a bad value; CONFLICT if the setting needs a
   * restart and `afterRestart` is not set, or if a flag or environment variable overrides the file;
   * UNAUTHORISED or DISK_FAILED if the file cannot be written.
   */
  set(change: SettingChange): Promise<SettingChangeResponse> {
    return this.#queue.run(async () => {
      const plan = (): Promise<PlannedChange> => planChange(change, (text) => this.#load(text));
      let planned = await plan();
      const { key, file } = planned;
      const { yaml } = SETTINGS[key];
      const { value, temporary } = change;
      // The file already has the change if root has written it for the packaged service.
      if (!temporary && planned.text !== planned.oldText) {
        const shown = SETTINGS[key].type.isSecret ? HIDDEN : value;
        const what =
          value === null
            ? `remove \`${yaml}\` from the file`
            : `set \`${yaml}: ${shown}\` in the file`;
        const hint =
          file === SYSTEM.config
            ? 'run `sudo bzzz config set` on that host, without options that select a daemon'
            : `${what} as root and reload the daemon, or use --temporary`;
        // The first plan has located the file. The one that is written is made under its lock.
        planned = await editConfigFile(file, plan, hint);
      }
      const earlier = changesBetween(this.#effective, planned.before).needRestart;
      const { needRestart } = this.#adopt(planned.after, without(earlier, yaml));
      return {
        ...describeChange(planned),
        file: temporary ? null : file,
        needsRestart: needRestart.includes(yaml),
      };
    });
  }

  /** Also tells later starts that the default file must exist. A named file always must. */
  #noteFile(): void {
    const { configFile, dataDir } = this.#effective.config;
    if (this.#hasFile || !existsSync(configFile)) return;
    this.#hasFile = true;
    const { config, configLoaded } = dataDirPaths(dataDir);
    try {
      if (configFile === config) writeFileSync(configLoaded, '', { mode: 0o600, flag: 'a' });
    } catch (thrown) {
      // A full disk must not prevent the start, and the next one tries again.
      this.#deps.node.deps.log.debug(
        { error: errorText(thrown) },
        `failed to create ${configLoaded}`,
      );
    }
  }

  /** @throws BAD_CONFIG if the file was removed. */
  async #load(fileText?: string): Promise<EffectiveConfig> {
    const path = this.#effective.config.configFile;
    if (!this.#hasFile || existsSync(path)) return this.#deps.load(fileText);
    throw configRemoved(path);
  }

  async #reload(): Promise<Changes | undefined> {
    const { log, events } = this.#deps.node.deps;
    try {
      return this.#adopt(await this.#load());
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      log.error(
        { code, hint: 'correct the configuration and reload the daemon again' },
        `failed to reload the configuration; keeping the current settings: ${message}`,
      );
      events.emit('config.refused', { code, message });
      return undefined;
    }
  }

  /**
   * Adopts the live settings of `next`.
   * @param known settings already reported as needing a restart.
   */
  #adopt(next: EffectiveConfig, known: readonly string[] = []): Changes {
    const { log, events } = this.#deps.node.deps;
    const { applied, needRestart } = changesBetween(this.#effective, next);
    const changes = { applied, needRestart: without(needRestart, ...known) };
    const before = this.#effective;
    this.#effective = withLiveSettings(this.#effective, next);
    this.#noteFile();
    this.#apply(before, this.#effective);
    log.info({ ...changes }, 'reloaded the configuration');
    if (changes.needRestart.length > 0) {
      log.warn(
        { settings: changes.needRestart },
        'some changed settings take effect only after a restart',
      );
    }
    events.emit('config.reloaded', { ...changes });
    return changes;
  }

  /**
   * Passes the new settings to the components. If an operator has switched a component's backend
   * (its implementation) at run time, that choice is kept unless the backend's setting changed.
   */
  #apply(previous: EffectiveConfig, next: EffectiveConfig): void {
    const [before, now] = [previous.config, next.config];
    const { node, setLogLevel } = this.#deps;
    const { backends, liveSettings, records, network } = node;

    setLogLevel(now.logLevel);
    liveSettings.replace(now);
    records.backends.configure(now);
    records.resolver.configure(now);

    const announced = { settings: sharedSettings(next) };
    if (!isDeepStrictEqual(announced.settings, sharedSettings(previous))) {
      network.announcer.update(announced);
    }
    if (before.dhtBackend !== now.dhtBackend || before.rolloutPercent !== now.rolloutPercent) {
      const choice = { backend: now.dhtBackend, percent: now.rolloutPercent };
      backends.set('dht', choice, 'configuration');
    }
    for (const component of ['discovery', 'resolver', 'sync'] as const) {
      const backend = now[`${component}Backend`];
      if (before[`${component}Backend`] === backend) continue;
      backends.set(component, { backend, percent: 100 }, 'configuration');
    }
  }
}

/** Returns `before` with its live settings taken from `after`. */
function withLiveSettings(before: EffectiveConfig, after: EffectiveConfig): EffectiveConfig {
  const origins = new Map(before.origins);
  const config: Record<string, unknown> = { ...before.config };
  for (const [key, { live }] of SETTING_LIST) {
    if (!live) continue;
    config[key] = after.config[key];
    const origin = after.origins.get(key);
    if (origin !== undefined) origins.set(key, origin);
  }
  // The cast is safe: each value replaces one with the same key, and hence the same type.
  return { config: config as unknown as Config, origins };
}

const without = (names: readonly string[], ...left: readonly string[]): readonly string[] =>
  names.filter((name) => !left.includes(name));

function changesBetween(before: EffectiveConfig, after: EffectiveConfig): Changes {
  const changed = SETTING_LIST.filter(
    ([key, setting]) =>
      JSON.stringify(before.config[key]) !== JSON.stringify(after.config[key]) ||
      (setting.defaultWord !== undefined && isGiven(before, key) !== isGiven(after, key)),
  ).map(([, setting]) => setting);
  const names = (isLive: boolean): readonly string[] =>
    changed.filter(({ live }) => live === isLive).map(({ yaml }) => yaml);
  return { applied: names(true), needRestart: names(false) };
}
