/**
 * API schemas for three operations on `ucxl://` addresses: NAVIGATE steps through the versions at
 * an address, ANNOUNCE advertises content, and QUERY follows the links between decision records
 * (documents that state a decision and its reasons). A pin is a content hash.
 * @module
 */
import { z } from 'zod';
import { count, peerId, type ViewOf } from '../base/api-schemas.ts';
import { LINK_TYPES } from '../ucxl/decisions/names.ts';
import { address, put, version } from './schemas.ts';

/** The version at which a navigation ended. */
export const navigated = z.strictObject({
  address: z
    .string()
    .meta({ description: 'Address that selects this version, for use in other requests' }),
  version: count,
  pin: z
    .string()
    .nullable()
    .meta({ description: 'Content hash, or null if the content was deleted' }),
  atStart: z.boolean().meta({ description: 'Whether this is the first version' }),
  atEnd: z.boolean().meta({ description: 'Whether this is the latest version' }),
  path: z
    .array(version)
    .meta({ description: 'Versions from the base version to this version, inclusive' }),
});
export type NavigateResponse = ViewOf<typeof navigated>;

export const announceRequest = z.strictObject({ address });
/** The response to ANNOUNCE, after which this host stores the content and is a provider of it. */
export const announced = put.omit({ version: true, merged: true });
export type AnnounceResponse = ViewOf<typeof announced>;

export const announcers = z.strictObject({
  address: z.string(),
  pin: z.string().meta({ description: 'Content hash' }),
  holders: z.array(peerId).meta({ description: 'Hosts that have announced the content' }),
});
export type AnnouncersResponse = ViewOf<typeof announcers>;

export const linkType = z.enum(LINK_TYPES);

/** The addresses that are linked to the starting address, nearest first. */
export const linked = z.strictObject({
  found: z.array(
    z.strictObject({
      address: z.string(),
      depth: z.int().min(1).meta({ description: 'Number of links from the starting address' }),
      type: linkType,
      from: z
        .string()
        .meta({ description: 'Address of the decision record that contains the link' }),
      to: z.string().meta({ description: 'Target address of the link' }),
      id: z
        .string()
        .nullable()
        .meta({ description: 'Decision ID, or null if the address has no decision record' }),
      kind: z.string().nullable(),
      status: z.string().nullable(),
    }),
  ),
  partial: z
    .boolean()
    .meta({ description: 'Whether this host may be missing recent decision records' }),
  next: z.string().nullable().meta({
    description: 'Value to pass as `after` to get the next page, or null on the last page',
  }),
});
export type LinksResponse = ViewOf<typeof linked>;
