/**
 * Reloads the configuration on SIGHUP and after `bzzz config set` or `unset`: applies the
 * settings that can change at run time, and logs the changed ones that need a restart. A bad
 * configuration must not change anything.
 * @module
 */
import { isDeepStrictEqual } from 'node:util';
import { sha256, toHex } from '../base/bytes.ts';
import { encode } from '../base/codec.ts';
import { toBzzzError } from '../base/errors.ts';
import type { Logger } from '../base/ports.ts';
import { planChange, type SettingChange } from '../config/change.ts';
import { type Config, type Effective, isGiven, SETTING_LIST, SETTINGS } from '../config/config.ts';
import { replaceFile } from '../config/replace-file.ts';
import { sharedSettings } from '../config/shared.ts';
import { settingText } from '../config/table.ts';
import type { HybridOptions } from '../dht/backends/hybrid-options.ts';
import type { Announcer, SelfState } from '../net/announcer.ts';
import type { EventLog } from '../system/log/events.ts';
import type { Resolver, ResolverOptions } from '../ucxl/resolver.ts';
import type { Backends } from './records/backends.ts';
import type { ChangedSettingDocument } from './schemas/setting-schemas.ts';

/** Settings that the node reads at each use, because a reload replaces them. */
export interface LiveSettings {
  current: Config;
}

/** Longest time between two probes of a network that does not answer. */
const OPEN_INTERVAL_MS = 2_000;

/** The options of the resolver's cache. */
export const cacheOptions = (config: Config): ResolverOptions => ({
  cacheEnabled: config.cacheEnabled,
  cacheMaxBytes: config.cacheMaxBytes,
  cacheTtlMs: config.cacheTtl,
});

/**
 * What the other hosts are told, to find differences. Hosts of earlier versions read the hash of
 * three settings only.
 */
export const announcedSettings = (config: Config): Pick<SelfState, 'configHash' | 'settings'> => {
  const { replication, sessionTimeout, signPolicy } = config;
  const hash = sha256(encode({ replication, sessionTimeout, signPolicy }));
  return { configHash: toHex(hash).slice(0, 16), settings: sharedSettings(config) };
};

/** The options of the record store's hybrid backend. */
export const hybridOptions = (config: Config): HybridOptions => ({
  thresholdErrors: config.fallbackThresholdErrors,
  backoffMs: config.fallbackBackoff,
  intervalMs: config.healthCheckInterval,
  openIntervalMs: Math.min(OPEN_INTERVAL_MS, config.healthCheckInterval),
});

/** Changed settings, by their names in the configuration file. */
interface Changes {
  readonly applied: readonly string[];
  readonly needRestart: readonly string[];
}

/** The parts of a node that a reload changes. */
interface Reloadable {
  readonly deps: { readonly log: Logger; readonly events: EventLog };
  readonly backends: Pick<Backends, 'set'>;
  readonly liveSettings: LiveSettings;
  readonly records: {
    readonly backends: { configure(options: HybridOptions): void };
    readonly resolver: Pick<Resolver, 'configure'>;
  };
  readonly network: { readonly announcer: Pick<Announcer, 'every' | 'update'> };
}

export interface ReloaderDeps {
  /** @param fileText stands for the text of the configuration file. */
  readonly load: (fileText?: string) => Promise<Effective>;
  readonly node: Reloadable;
  readonly setLogLevel: (level: Config['logLevel']) => void;
}

/** Holds the settings in force. */
export class ConfigReloader {
  #effective: Effective;
  readonly #deps: ReloaderDeps;
  /** Runs reloads one after the other, because signals may come faster than files are read. */
  #turns: Promise<unknown> = Promise.resolve();

  constructor(effective: Effective, deps: ReloaderDeps) {
    this.#effective = effective;
    this.#deps = deps;
  }

  get effective(): Effective {
    return this.#effective;
  }

  /** @returns the changes; undefined if the configuration is bad. */
  reload(): Promise<Changes | undefined> {
    return this.#inTurn(() => this.#reload());
  }

  /**
   * Changes one setting or gives it its default, in the configuration file as well unless the
   * change is `temporary`. That holds until the configuration is read again.
   * @throws BAD_CONFIG for an unknown setting or a bad value; CONFLICT if the setting needs a
   *   restart and `afterRestart` is not set, or if a flag or variable beats the file; UNAUTHORISED,
   *   DISK_FAILED for the file. Then nothing is changed.
   */
  set(change: SettingChange): Promise<ChangedSettingDocument> {
    return this.#inTurn(async () => {
      const { key, file, text, wasInFile, before, after } = await planChange(
        change,
        this.#deps.load,
      );
      const { yaml, defaultText } = SETTINGS[key];
      const wasDefault = !isGiven(before, key);
      const { value, temporary } = change;
      if (!temporary && (value !== null || wasInFile)) {
        const what =
          value === null ? `take \`${yaml}\` out of it` : `write \`${yaml}: ${value}\` there`;
        const hint = `as root, ${what} and reload the daemon, or add --temporary`;
        await replaceFile(file, text, hint);
      }
      const earlier = changesBetween(this.#effective, before).needRestart;
      const { needRestart } = this.#take(after, without(earlier, yaml));
      return {
        key: yaml,
        value: after.config[key] ?? null,
        file: temporary ? null : file,
        needsRestart: needRestart.includes(yaml),
        was: settingText(key, before.config[key]),
        wasDefault,
        // A key without a value says nothing.
        wasInFile: wasInFile && !wasDefault,
        now: settingText(key, after.config[key]) || defaultText,
      };
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#turns.then(work);
    this.#turns = turn.catch(() => {
      // Whoever asked for that turn has the error.
    });
    return turn;
  }

  async #reload(): Promise<Changes | undefined> {
    const { log, events } = this.#deps.node.deps;
    try {
      return this.#take(await this.#deps.load());
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      log.error(
        { code, hint: 'correct them, and reload the daemon again' },
        `the settings stay as they are, because the new ones cannot be used: ${message}`,
      );
      events.emit('config.refused', { code, message });
      return undefined;
    }
  }

  /** @param known settings that wait for a restart since an earlier change. */
  #take(next: Effective, known: readonly string[] = []): Changes {
    const { log, events } = this.#deps.node.deps;
    const { applied, needRestart } = changesBetween(this.#effective, next);
    const changes = { applied, needRestart: without(needRestart, ...known) };
    const before = this.#effective.config;
    this.#effective = withLiveSettings(this.#effective, next);
    this.#apply(before, this.#effective.config);
    log.info({ ...changes }, 'read the configuration again');
    if (changes.needRestart.length > 0) {
      log.warn(
        { settings: changes.needRestart },
        'these settings come into force when the daemon is started again',
      );
    }
    events.emit('config.reloaded', { ...changes });
    return changes;
  }

  /** Keeps a backend that an operator switched at run time, unless its setting changed. */
  #apply(before: Config, now: Config): void {
    const { node, setLogLevel } = this.#deps;
    const { backends, liveSettings, records, network } = node;
    liveSettings.current = now;
    setLogLevel(now.logLevel);
    records.backends.configure(hybridOptions(now));
    records.resolver.configure(cacheOptions(now));
    network.announcer.every(now.announceInterval);
    const announced = announcedSettings(now);
    if (!isDeepStrictEqual(announced, announcedSettings(before))) {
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

/** `before`, with the settings of `after` that need no restart. */
function withLiveSettings(before: Effective, after: Effective): Effective {
  const origins = new Map(before.origins);
  const config: Record<string, unknown> = { ...before.config };
  for (const [key, { live }] of SETTING_LIST) {
    if (!live) continue;
    config[key] = after.config[key];
    const origin = after.origins.get(key);
    if (origin !== undefined) origins.set(key, origin);
  }
  // Each value replaces one of the same key, and so of the same type.
  return { config: config as unknown as Config, origins };
}

const without = (names: readonly string[], ...left: readonly string[]): readonly string[] =>
  names.filter((name) => !left.includes(name));

function changesBetween(before: Effective, after: Effective): Changes {
  const changed = SETTING_LIST.filter(
    ([key]) => JSON.stringify(before.config[key]) !== JSON.stringify(after.config[key]),
  ).map(([, setting]) => setting);
  const names = (isLive: boolean): readonly string[] =>
    changed.filter(({ live }) => live === isLive).map(({ yaml }) => yaml);
  return { applied: names(true), needRestart: names(false) };
}
