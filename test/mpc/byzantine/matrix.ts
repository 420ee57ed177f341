/**
 * The Byzantine attack matrix, with one row per attack by a malicious participant and one column
 * per protocol. Every cell has either a test or the reason why the attack does not apply.
 */

export const ROWS = {
  rogue: "rogue key, another party's proof replayed",
  threshold: 'raising the threshold',
  identifiers: 'identifier 0, q, i+q, duplicates, over n, __proto__',
  badShare: 'a bad share',
  twoTales: 'equivocation',
  split: 'splitting a refresh or reshare (some commit, some do not)',
  partOfRoster: 'refreshing with part of the roster',
  changedKey: 'changing the key while resharing',
  malformed: 'identity, off-curve, small-subgroup, non-canonical points and scalars',
  ros: 'concurrent-session forgery (ROS)',
  swapped: 'swapping the message, foreign identifiers in the signer set',
  wrongShare: 'a wrong signature share',
  replay: 'replay across sessions, late messages for ended ones',
  hashing: 'ambiguous hashing',
  purpose: 'using a key for another purpose',
  twoSessions: 'two sessions at once on one (key, epoch, protocol)',
  output: 'a wrong final output',
} as const;
export type Row = keyof typeof ROWS;

/** `pooled` is one-round signing with preprocessed nonce commitments. */
export const PROTOCOLS = ['keygen', 'refresh', 'reshare', 'signing', 'pooled'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

export const SIZES = [3, 5] as const;
export type Size = (typeof SIZES)[number];

const noDealing = { signing: 'signing deals no shares', pooled: 'signing deals no shares' };
const noSigning = (why: string) => ({ keygen: why, refresh: why, reshare: why });

/** The cells where the attack does not apply, with the reason. */
export const EXEMPTIONS: { readonly [R in Row]?: { readonly [P in Protocol]?: string } } = {
  rogue: noDealing,
  badShare: { signing: 'see: a wrong signature share', pooled: 'see: a wrong signature share' },
  split: {
    keygen: 'there is no old epoch; see: equivocation',
    signing: 'no epoch changes',
    pooled: 'no epoch changes',
  },
  partOfRoster: {
    signing: 'any t holders may sign',
    pooled: 'any t holders may sign',
  },
  changedKey: { keygen: 'there is no key yet', ...noDealing },
  ros: noSigning('nothing is signed'),
  swapped: noSigning('there is no message, and no set of signers'),
  wrongShare: noSigning('nothing is signed; see: a bad share'),
  purpose: noSigning('the key is not used, and the proposal binds its purpose'),
  twoSessions: {
    keygen: 'every session creates a separate key',
    signing: 'concurrent sessions are allowed: each commitment is used in one package',
    pooled: 'concurrent sessions are allowed: each commitment is used in one package',
  },
};

type Run = (size: Size) => void;
const cases = new Map<string, Run>();

const cellOf = (row: Row, protocol: Protocol): string => `${row}/${protocol}`;

/** Registers the test of one attack for the given protocols. */
export function attack(
  row: Row,
  protocols: readonly Protocol[],
  run: (protocol: Protocol, size: Size) => void,
): void {
  for (const protocol of protocols) {
    const cell = cellOf(row, protocol);
    if (cases.has(cell)) throw new Error(`${cell} is registered twice`);
    cases.set(cell, (size) => run(protocol, size));
  }
}

/** Returns a cell's test, if it has one. */
export const testOf = (row: Row, protocol: Protocol): Run | undefined =>
  cases.get(cellOf(row, protocol));
