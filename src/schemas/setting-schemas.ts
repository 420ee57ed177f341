/**
 * API schemas for reading and changing settings, and for comparing them across hosts.
 * @module
 */
import { z } from 'zod';
import { peerId, text, type ViewOf } from '../base/api-schemas.ts';

export const setting = z.strictObject({
  key: z.string(),
  value: z.unknown(),
  origin: z.string(),
});
export type SettingView = ViewOf<typeof setting>;

export const settingRequest = z.strictObject({
  key: text(64).meta({
    description: 'Name of the setting, such as `log.level`, or of its environment variable',
  }),
  value: z
    .string()
    .max(4_096)
    .nullable()
    .meta({ description: 'New value, or null to remove the setting from the configuration file' }),
  afterRestart: z
    .boolean()
    .default(false)
    .meta({ description: 'Allow changing a setting that takes effect only after a restart' }),
  temporary: z
    .boolean()
    .default(false)
    .meta({ description: 'Apply the change without writing it to the configuration file' }),
});
export const changedSetting = z.strictObject({
  key: z.string(),
  value: z.unknown(),
  file: z
    .string()
    .nullable()
    .meta({ description: 'Path of the configuration file, or null for a temporary change' }),
  needsRestart: z.boolean(),
  was: z.string().meta({ description: 'Previous value, in command-line syntax' }),
  wasDefault: z.boolean(),
  wasInFile: z
    .boolean()
    .meta({ description: 'Whether the setting was previously set in the configuration file' }),
  now: z.string().meta({ description: 'New value, in command-line syntax' }),
});
export type SettingChangeResponse = ViewOf<typeof changedSetting>;

const clusterSetting = z.strictObject({
  key: z.string(),
  same: z.boolean(),
  values: z.array(z.strictObject({ value: z.string(), hosts: z.array(peerId) })),
  explicitDefault: z.array(peerId).optional().meta({
    description: 'Hosts that set this election timing setting to its usual value instead of `auto`',
  }),
});
export const clusterSettings = z.strictObject({
  settings: z.array(clusterSetting),
  unknown: z
    .array(peerId)
    .meta({ description: 'Hosts that are offline or do not announce their settings' }),
});
export type ClusterSettingsResponse = ViewOf<typeof clusterSettings>;
