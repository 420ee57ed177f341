/**
 * The output that `snapshot save` and `snapshot verify` share.
 * @module
 */

import type { Manifest } from '../../../backup/snapshot/format.ts';
import { counted } from '../../../base/counted.ts';
import { sizeText } from '../../../base/size-text.ts';

export const COMPLETE_IT =
  'start the offline hosts, check the keys and recovery lists with `bzzz doctor`, and save again; if a key or file is permanently lost, retire or delete it';

export function manifestJson(manifest: Manifest): object {
  const { clusterName: cluster, clusterId, savedBy, digest, files, problems, warnings } = manifest;
  const createdAt = new Date(manifest.createdAtMs).toISOString();
  return { cluster, clusterId, savedBy, createdAt, digest, files, problems, warnings };
}

export function manifestRows(manifest: Manifest): (readonly [string, string])[] {
  const { addresses, versions, bytes } = manifest.files;
  return [
    ['cluster', manifest.clusterName],
    ['cluster id', manifest.clusterId],
    ['created', new Date(manifest.createdAtMs).toISOString()],
    ['digest', manifest.digest],
    ['keys', String(manifest.keys)],
    ['files', `${addresses} (${counted(versions, 'version')}, ${sizeText(bytes)})`],
  ];
}
