/**
 * The definition of a setting, and the function that defines one in the rows-*.ts files. Pure.
 * @module
 */
import type { Kind } from './values.ts';

/** Units of durations, in ms. */
export const S = 1_000;
export const M = 60 * S;
export const H = 60 * M;
export const D = 24 * H;

/** Facts about the host and process on which defaults depend. */
export interface ConfigWorld {
  readonly home: string;
  readonly xdgDataHome: string | undefined;
  readonly hostName: string;
  /** Whether logs go to a terminal. */
  readonly terminal: boolean;
  /** The data directory in force. */
  readonly dataDir: string;
}

export interface Setting<T> {
  /** Its path in the configuration file, and its name in `config show`. */
  readonly yaml: string;
  readonly env: string;
  readonly flag: string;
  readonly kind: Kind<T>;
  readonly fallback: (world: ConfigWorld) => T;
  /** The default as the documentation states it. */
  readonly defaultText: string;
  /** One line for `--help` and the configuration file of the service. */
  readonly doc: string;
  /** Whether the value is the path of a secret file, which only its owner may be able to read. */
  readonly secret: boolean;
  /** Whether programs that use the connector heed it, and no daemon or command. */
  readonly ofPrograms: boolean;
  /** Whether a change applies at once, by config-reload.ts. All others need a restart. */
  readonly live: boolean;
  /**
   * Whether it should be the same on every host, which therefore announces it unless it is as by
   * default. A version that changes such a default must announce that setting always. The default
   * may depend on no host.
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
 * Defines a setting. The flag is derived from the name of the variable, unless it is given.
 * @param fallback the default, or a function that computes it.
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

/** A setting that may be absent. */
export const optional = <T>(kind: Kind<T>): Kind<T | undefined> => kind;

/** The default data directory, `$XDG_DATA_HOME/bzzz`. */
export const usualDataDir = (world: Pick<ConfigWorld, 'home' | 'xdgDataHome'>): string =>
  `${world.xdgDataHome ?? `${world.home}/.local/share`}/bzzz`;
