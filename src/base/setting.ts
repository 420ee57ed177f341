/**
 * Setting definitions. A layer below `src/config` defines the settings that it reads in a table in
 * its own settings.ts, and derives the type of its options from that table. `src/config` combines
 * the tables and loads the values.
 * @module
 */
import { type RawValue, text, type ValueType } from './setting-values.ts';

/** Durations in ms. */
export const S = 1_000;
export const M = 60 * S;
export const H = 60 * M;
export const D = 24 * H;

/** Properties of the host and process that defaults may depend on. */
export interface HostContext {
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
  readonly type: ValueType<T>;
  readonly defaultValue: (hostContext: HostContext) => T;
  /** The default as shown in the documentation. */
  readonly defaultText: string;
  /**
   * A word that selects the default, such as `auto`. A setting needs one if its default behaves
   * differently from every value that can be written, or depends on other settings.
   */
  readonly defaultWord: string | undefined;
  /** The value selects the host that a command applies to, so naming even the default path counts. */
  readonly selectsHost: boolean;
  /** One-line description for `--help` and the packaged configuration file. */
  readonly doc: string;
  /** The value is the path of a secret file, which must be readable by its owner only. */
  readonly secret: boolean;
  /** Only the client library reads the setting. The daemon and the CLI ignore it. */
  readonly clientOnly: boolean;
  /** A running daemon applies a change at once. Other settings need a restart. */
  readonly live: boolean;
  /**
   * The value should be the same on every host. To detect drift, hosts send each other their
   * non-default values. The default must therefore not depend on the host. A release that changes
   * the default must always send the value.
   */
  readonly shared: boolean;
}

interface SettingOptions {
  readonly flag?: string;
  readonly defaultText?: string;
  readonly defaultWord?: string;
  readonly selectsHost?: boolean;
  readonly secret?: boolean;
  readonly clientOnly?: boolean;
  readonly live?: boolean;
  readonly shared?: boolean;
}

/**
 * Defines a setting. Unless `extra.flag` is given, the flag is derived from the variable's name.
 * @param defaultValue the default, or a function that computes it.
 */
export function defineSetting<T>(
  yaml: string,
  env: string,
  type: ValueType<T>,
  defaultValue: T | ((hostContext: HostContext) => T),
  doc: string,
  extra: SettingOptions = {},
): Setting<T> {
  const isComputed = typeof defaultValue === 'function';
  return {
    yaml,
    env,
    flag:
      extra.flag ??
      `--${env
        .replace(/^BZZZ_/, '')
        .toLowerCase()
        .replaceAll('_', '-')}`,
    type,
    defaultValue: isComputed
      ? (defaultValue as (hostContext: HostContext) => T)
      : () => defaultValue,
    defaultText: extra.defaultWord ?? extra.defaultText ?? formatDefault(defaultValue),
    defaultWord: extra.defaultWord,
    selectsHost: extra.selectsHost ?? false,
    doc,
    secret: extra.secret ?? false,
    clientOnly: extra.clientOnly ?? false,
    live: extra.live ?? false,
    shared: extra.shared ?? false,
  };
}

function formatDefault(value: unknown): string {
  if (value === undefined) return 'none';
  return Array.isArray(value) ? value.join(',') || 'none' : String(value);
}

export const isDefaultWord = ({ defaultWord }: Setting<unknown>, raw: RawValue): boolean =>
  defaultWord !== undefined && text(raw)?.toLowerCase() === defaultWord;

/** Completes the error message `expected ...`. */
export const expectedValue = ({ type, defaultWord }: Setting<unknown>): string =>
  defaultWord === undefined ? type.expects : `"${defaultWord}" or ${type.expects}`;

/** Widens a value type for a setting that may be unset. */
export const optional = <T>(type: ValueType<T>): ValueType<T | undefined> => type;

type Table = Readonly<Record<string, Setting<unknown>>>;

/** The values of a table's settings. Durations are in ms, sizes in bytes. */
export type ValuesOf<T extends Table> = {
  readonly [K in keyof T]: T[K] extends Setting<infer Value> ? Value : never;
};

const NO_HOST: HostContext = {
  home: '',
  xdgDataHome: undefined,
  hostName: '',
  terminal: false,
  dataDir: '',
};

/** Returns the defaults of a table. They must not depend on the host. */
export const defaultsOf = <T extends Table>(table: T): ValuesOf<T> =>
  Object.fromEntries(
    Object.entries(table).map(([key, setting]) => [key, setting.defaultValue(NO_HOST)]),
  ) as ValuesOf<T>;
