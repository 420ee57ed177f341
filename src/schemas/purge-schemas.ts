/**
 * API schemas for purging a file, which erases the content of all its versions on every host.
 * @module
 */
import { z } from 'zod';
import { count, peerId, type ViewOf } from '../base/api-schemas.ts';
import { acknowledgement, fileAddress } from './schemas.ts';

export const purgeRequest = z.strictObject({
  address: fileAddress,
  ack: acknowledgement.optional(),
  ifVersion: count
    .optional()
    .meta({ description: 'Erase nothing unless this is the latest version' }),
});

const hosts = (description: string) => z.array(peerId).meta({ description });

export const purged = z.strictObject({
  address: z.string(),
  version: count.meta({ description: 'Number of the version that records the purge' }),
  versions: count.meta({ description: 'Number of versions that can no longer be read' }),
  contents: count.meta({ description: 'Number of distinct contents that hosts erase' }),
  kept: z.array(z.strictObject({ pin: z.string(), addresses: z.array(z.string()) })).meta({
    description:
      'Contents that are not erased because other files have them, with up to 10 of those',
  }),
  truncated: z.literal(true).optional().meta({
    description:
      'All versions are purged, but versions, contents and kept describe only the newest 10,000',
  }),
  erased: hosts('Hosts that have erased the contents'),
  pending: hosts('Hosts that are offline or still working, and will erase the contents'),
});
export type PurgeResponse = ViewOf<typeof purged>;
