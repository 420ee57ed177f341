/**
 * Describes the progress of a learner, for the daemon, the command line and the web UI.
 * @module
 */
import { sizeText } from './size-text.ts';

interface Bytes {
  readonly done: number;
  readonly total: number;
}

/** Stays below 100, because a host that has everything is no learner. */
export const learnerPercent = ({ done, total }: Bytes): number =>
  total === 0 ? 0 : Math.min(99, Math.floor((100 * done) / total));

export const learnerText = (progress: Bytes): string =>
  progress.total === 0
    ? 'a learner that has not copied the stored files yet'
    : `a learner that has copied ${learnerPercent(progress)}% of ${sizeText(progress.total)}`;
