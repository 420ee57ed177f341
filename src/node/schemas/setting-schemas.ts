/**
 * API schemas for reading and changing settings, and for comparing them across hosts.
 * @module
 */
import { z } from 'zod';
import { peerId, text, type ViewOf } from '../../base/api-schemas.ts';

export const setting = z.strictObject({
  key: z.string(),
  value: z.unknown(),
  origin: z.string(),
});
export type SettingView = ViewOf<typeof setting>;

export const settingRequest = z.strictObject({
  key: text(64).meta({ description: 'such as `log.level`, or the name of the variable' }),
  value: z
    .string()
    .max(4_096)
    .nullable()
    .meta({ description: 'null takes the setting out of the configuration file' }),
  afterRestart: z
    .boolean()
    .default(false)
    .meta({ description: 'also write what applies after a restart only' }),
  temporary: z.boolean().default(false).meta({ description: 'write nothing' }),
});
export const changedSetting = z.strictObject({
  key: z.string(),
  value: z.unknown(),
  file: z.string().nullable().meta({ description: 'null for a temporary change' }),
  needsRestart: z.boolean(),
  was: z.string().meta({ description: 'the value before, as it can be typed' }),
  wasDefault: z.boolean(),
  wasInFile: z.boolean().meta({ description: 'whether the configuration file had a value' }),
  now: z.string().meta({ description: 'the value as it can be typed' }),
});
export type SettingChangeResponse = ViewOf<typeof changedSetting>;

const clusterSetting = z.strictObject({
  key: z.string(),
  same: z.boolean(),
  values: z.array(z.strictObject({ value: z.string(), hosts: z.array(peerId) })),
});
export const clusterSettings = z.strictObject({
  settings: z.array(clusterSetting),
  unknown: z
    .array(peerId)
    .meta({ description: 'members that are away, or do not announce their settings' }),
});
export type ClusterSettingsResponse = ViewOf<typeof clusterSettings>;
