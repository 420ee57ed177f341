/**
 * The dependencies that all components of the network layer share. A component passes them on to
 * the components that it creates, so any of them can read a setting directly.
 * @module
 */
import type { Env } from '../../base/ports.ts';
import type { LiveSettings } from '../../config/live-settings.ts';

export interface NetEnv extends Pick<Env, 'clock' | 'log'> {
  readonly settings: LiveSettings;
}
