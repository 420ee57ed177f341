/**
 * Constants for decision records. This file has no imports, because every CLI command loads it.
 * @module
 */

/** The media type of a decision record. */
export const DECISION_TYPE = 'application/vnd.ucxl.decision+json';

/** How the linking decision relates to the link's target. */
export const LINK_TYPES = ['derived-from', 'influenced-by', 'depends-on', 'supersedes'] as const;
export type LinkType = (typeof LINK_TYPES)[number];
