/**
 * The settings of a running node. Components receive this object and read the settings that they
 * need from it, so no layer in between has to copy them.
 * @module
 */
import { Listeners } from '../base/listeners.ts';
import type { Cancel } from '../base/ports.ts';
import type { Config } from './config.ts';

export class LiveSettings {
  readonly #listeners = new Listeners<Config, [previous: Config]>();
  #current: Config;

  constructor(config: Config) {
    this.#current = config;
  }

  /**
   * A reload can change any setting whose definition has `live: true`, so do not cache those
   * values.
   */
  get current(): Config {
    return this.#current;
  }

  /** Installs a reloaded configuration and notifies the listeners. */
  replace(config: Config): void {
    const previous = this.#current;
    this.#current = config;
    this.#listeners.emit(config, previous);
  }

  /** Calls `listener` after every reload, for components that must react to a change at once. */
  onChange(listener: (config: Config, previous: Config) => void): Cancel {
    return this.#listeners.add(listener);
  }
}
