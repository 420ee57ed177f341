/**
 * API schemas for three operations on `ucxl://` addresses: NAVIGATE steps through the versions at
 * an address, ANNOUNCE advertises content, and QUERY follows the links between decision records
 * (documents that state a decision and its reasons). A pin is a content hash.
 * @module
 */
import { z } from 'zod';
import { count, peerId, type ViewOf } from '../../base/api-schemas.ts';
import { LINK_TYPES } from '../../ucxl/decisions/names.ts';
import { address, put, version } from './schemas.ts';

/** The version at which a navigation ended. */
export const navigated = z.strictObject({
  address: z.string().meta({ description: 'of this version, for other operations' }),
  version: count,
  pin: z.string().nullable().meta({ description: 'null if the content was removed' }),
  atStart: z.boolean().meta({ description: 'whether it is the first version' }),
  atEnd: z.boolean().meta({ description: 'whether it is the newest' }),
  path: z.array(version).meta({ description: 'from the base to this version, both with it' }),
});
export type NavigateResponse = ViewOf<typeof navigated>;

export const announceRequest = z.strictObject({ address });
/** The response to ANNOUNCE, after which this host stores the content and is a provider of it. */
export const announced = put.omit({ version: true, merged: true });
export type AnnounceResponse = ViewOf<typeof announced>;

export const announcers = z.strictObject({
  address: z.string(),
  pin: z.string(),
  holders: z.array(peerId).meta({ description: 'members that announced the content' }),
});
export type AnnouncersResponse = ViewOf<typeof announcers>;

export const linkType = z.enum(LINK_TYPES);

/** The addresses that are linked to the starting address, nearest first. */
export const linked = z.strictObject({
  found: z.array(
    z.strictObject({
      address: z.string(),
      depth: z.int().min(1).meta({ description: 'links between it and the beginning' }),
      type: linkType,
      from: z.string().meta({ description: 'the decision with the link that led here' }),
      to: z.string().meta({ description: 'what that link names' }),
      id: z.string().nullable().meta({ description: 'null where no decision stands' }),
      kind: z.string().nullable(),
      status: z.string().nullable(),
    }),
  ),
  partial: z.boolean().meta({ description: 'whether this host may lack newer decisions' }),
  next: z.string().nullable().meta({ description: '`after` of the next page; null at the end' }),
});
export type LinksResponse = ViewOf<typeof linked>;
