/**
 * The cursor of a watch: a vector clock over the hosts' *feeds*, their logs of versions in arrival
 * order.
 *
 * ```
 * <incarnation>.<n>-<incarnation>.<n>-...
 * ```
 *
 * Each *position* says that the client has had every version before offset n of one feed. The first
 * is in the feed of the host that issued the cursor. The others are in the feeds of its peers, as
 * far as it had copied them by then. An incarnation is the random id of one run of a daemon, so each
 * host recognizes its own position. Pure.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { Cursor } from '../store/incarnations.ts';

/** Every version before these positions was in this host's feed before the offset `end`. */
export interface Positions {
  readonly end: number;
  readonly peers: readonly Cursor[];
}

export interface PositionSource {
  /** Returns the last known positions, and starts a refresh if one is due. */
  current(): Positions;
  /** Waits briefly for recent positions. It does not reject. */
  refresh(): Promise<void>;
}

/** The most positions in a cursor. Every event carries them. */
export const MAX_POSITIONS = 7;
export const MAX_CURSOR_LENGTH = 50 * MAX_POSITIONS;

/** Starts a watch with the files that exist. */
export const BEGINNING = '0.0';
/** Repeats that start with deletions, because a file that was already sent may have been deleted. */
export const INTERRUPTED = '0.1';

/**
 * Takes the place of the incarnation in the second position, while a watch has skipped dropped
 * versions and may not have reached their successors yet. Its offset is that of the first of them.
 */
export const HOLE = '00';

const POSITION = /^([0-9a-f]{1,32})\.(\d{1,15})$/;

/** Omits malformed positions, which a faulty peer can report, and those beyond the limit. */
export const formatCursor = (positions: readonly Cursor[]): string =>
  positions
    .map(({ life, n }) => `${life}.${n}`)
    .filter((text) => POSITION.test(text))
    .slice(0, MAX_POSITIONS)
    .join('-');

/** @throws BAD_REQUEST. */
export const parseCursor = (text: string): readonly Cursor[] =>
  text.split('-').map((position, i) => {
    const [, life, n] = POSITION.exec(position) ?? [];
    if (life !== undefined && i < MAX_POSITIONS) return { life, n: Number(n) };
    throw new BzzzError('BAD_REQUEST', `invalid cursor "${text}"`, {
      hint: 'use the field `cursor` of a listing or an event, or 0.0 to start with the latest versions',
    });
  });
