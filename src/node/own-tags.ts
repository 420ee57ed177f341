/**
 * Chooses the feature tags (base/tags.ts) that this host announces. A host withholds a tag if the
 * feature would override a setting that its operator has set explicitly.
 * @module
 */
import { BASELINE_TAGS } from '../base/previous-release.ts';
import { TAGS, type Tag } from '../base/tags.ts';
import { type EffectiveConfig, isGiven, type SettingKey } from '../config/config.ts';
import { ELECTION_TIMING } from '../config/shared.ts';

/** The settings that make a host withhold each tag, unless they are `auto`. */
const WITHHELD_BY: Readonly<Partial<Record<Tag, readonly SettingKey[]>>> = {
  'rest/1': ELECTION_TIMING,
};

export const ownTags = (effective: Pick<EffectiveConfig, 'origins'>): readonly string[] => [
  ...BASELINE_TAGS,
  ...TAGS.filter((tag) => !WITHHELD_BY[tag]?.some((key) => isGiven(effective, key))),
];
