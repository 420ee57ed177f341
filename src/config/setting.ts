/**
 * The `Setting` type, and `defineSetting`, which the settings-*.ts files use to declare one. Pure.
 * @module
 */
import type { Kind } from './values.ts';

/** Durations in ms. */
export const S = 1_000;
export const M = 60 * S;
export const H = 60 * M;
export const D = 24 * H;

/** Properties of the host and process that defaults may depend on. */
export interface ConfigWorld {
  readonly home: string;
  readonly xdgDataHome: string | undefined;
  readonly hostName: string;
  /** Whether logs go to a terminal. */
  readonly terminal: boolean;
  /** The effective data directory. */
  readonly dataDir: string;
}

export interface Setting<T> {
  /** The dotted key in the configuration file and in `config show`. */
  readonly yaml: string;
  readonly env: string;
  readonly flag: string;
  readonly kind: Kind<T>;
  readonly fallback: (world: ConfigWorld) => T;
  /** The default as shown in the documentation. */
  readonly defaultText: string;
  /** One-line description for `--help` and the packaged configuration file. */
  readonly doc: string;
  /** The value is the path of a secret file, which must be readable by its owner only. */
  readonly secret: boolean;
  /** Only the client library reads the setting. The daemon and the CLI ignore it. */
  readonly ofPrograms: boolean;
  /** A running daemon applies a change at once. Other settings need a restart. */
  readonly live: boolean;
  /**
   * The value should be the same on every host. Hosts announce non-default values so that drift can
   * be detected. The default must therefore not depend on the host, and a release that changes the
   * default must always announce the setting.
   */
  readonly shared: boolean;
}

interface Extra {
  readonly flag?: string;
  readonly defaultText?: string;
  readonly secret?: boolean;
  readonly ofPrograms?: boolean;
  readonly live?: boolean;
  readonly shared?: boolean;
}

/**
 * Defines a setting. Unless `extra.flag` is given, the flag is derived from the variable's name.
 * @param defaultValue the default, or a function that computes it.
 */
export function row<T>(
  yaml: string,
  env: string,
  kind: Kind<T>,
  fallback: T | ((world: ConfigWorld) => T),
  doc: string,
  extra: Extra = {},
): Setting<T> {
  const derived = typeof fallback === 'function';
  return {
    yaml,
    env,
    flag:
      extra.flag ??
      `--${env
        .replace(/^BZZZ_/, '')
        .toLowerCase()
        .replaceAll('_', '-')}`,
    kind,
    fallback: derived ? (fallback as (world: ConfigWorld) => T) : () => fallback,
    defaultText: extra.defaultText ?? textOfDefault(fallback),
    doc,
    secret: extra.secret ?? false,
    ofPrograms: extra.ofPrograms ?? false,
    live: extra.live ?? false,
    shared: extra.shared ?? false,
  };
}

function textOfDefault(value: unknown): string {
  if (value === undefined) return 'none';
  return Array.isArray(value) ? value.join(',') || 'none' : String(value);
}

/** Widens a value type for a setting that may be unset. */
export const optional = <T>(kind: Kind<T>): Kind<T | undefined> => kind;

/** The default data directory, `$XDG_DATA_HOME/bzzz`. */
export const usualDataDir = (world: Pick<ConfigWorld, 'home' | 'xdgDataHome'>): string =>
  `${world.xdgDataHome ?? `${world.home}/.local/share`}/bzzz`;
