/**
 * The names of the temporary folders of `bzzz dev`, `bzzz demo` and `bzzz snapshot rehearse`.
 * @module
 */
import { basename, dirname } from 'node:path';

const CLUSTERS = ['dev', 'demo', 'rehearsal'] as const;
export type LocalClusterName = (typeof CLUSTERS)[number];

export const folderPrefix = (cluster: LocalClusterName): string => `bzzz-${cluster}-`;

/** Whether a data directory belongs to a cluster whose keys will be deleted with it. */
export const isTemporary = (dataDir: string): boolean =>
  CLUSTERS.some((cluster) => basename(dirname(dataDir)).startsWith(folderPrefix(cluster)));
