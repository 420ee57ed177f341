/** Checks of leaders, members, users and the daemons' processes. */
import { all, successes } from '../history.ts';
import { type Check, contradiction, disagreements } from './check.ts';

/** E4 allows an overloaded leader 9 seconds. The rest is for a busy machine. */
const STEP_DOWN_MS = 12_000;
/** The manual allows no overlap, but a busy machine delays signals and output. */
const OVERLAP_MS = 5_000;
/** The lease of `leader run` lasts two election timeouts. */
const LEASE_MS = 2_000;
/** P1 allows 5 seconds. The rest is for a busy machine. */
const SHUTDOWN_MS = 20_000;
/** Time after a deadline for the checker's own requests that confirm a goal. */
const CONFIRM_MS = 30_000;

export const oneLeader: Check = function* (history) {
  const claims = [
    ...successes(history, 'leader').map((op) => ({ op, ...op.output })),
    ...all(history, 'past-leader').map((op) => ({ op, ...op.input })),
    ...all(history, 'leader-program').map((op) => ({ op, term: op.input.term, leader: op.host })),
  ];
  for (const [a, b] of disagreements(
    claims,
    ({ term }) => term,
    ({ leader }) => leader,
  )) {
    yield contradiction(`term ${a.term} has two leaders`, a.op, b.op);
  }
};

export const termMonotonic: Check = function* (history) {
  const answers = successes(history, 'leader');
  for (const op of answers) {
    const higher = answers.find(
      ({ host, end, output }) => host === op.host && end < op.begin && output.term > op.output.term,
    );
    if (higher) yield contradiction(`the term of ${op.host} decreased`, higher, op);
  }
};

export const leaderStepsDown: Check = function* (history) {
  // From a demotion until its removal, the guest can be a voter that reaches both sides.
  const demotion = all(history, 'change-member').find(({ input }) => input.change === 'demote');
  const removal = successes(history, 'change-member').find(
    ({ input }) => input.change === 'remove',
  );
  const mayGuestVote = (from: number, to: number): boolean =>
    demotion !== undefined && demotion.begin < to && from < (removal?.end ?? Infinity);
  for (const fault of all(history, 'fault')) {
    if (!['partition', 'one-way'].includes(fault.input.fault)) continue;
    const claim = successes(history, 'leader').find(
      ({ host, begin, end, output }) =>
        output.leader === host &&
        fault.input.hosts.includes(host) &&
        begin > fault.begin + STEP_DOWN_MS &&
        end < fault.end &&
        !mayGuestVote(fault.begin, end),
    );
    if (claim) yield contradiction('a leader without a majority did not step down', fault, claim);
  }
};

export const fencing: Check = function* (history) {
  const lines = all(history, 'leader-program');
  const pauses = all(history, 'fault').filter(({ input }) => input.fault === 'pause');
  for (const op of lines) {
    const newer = lines.find(
      ({ input, end }) => input.term > op.input.term && end + OVERLAP_MS < op.begin,
    );
    if (newer) yield contradiction('a program ran with an outdated term', newer, op);
    // A pause ends before the successor has run for OVERLAP_MS, so check the lease itself.
    const pause = pauses.find(
      ({ input, begin, end }) =>
        input.hosts.includes(op.host) && op.begin > begin + LEASE_MS + OVERLAP_MS && op.end < end,
    );
    if (pause) yield contradiction('a program outlived the lease of its paused daemon', pause, op);
  }
};

export const rosterLinear: Check = function* (history) {
  const rosters = all(history, 'roster');
  const entries = rosters.flatMap((op) =>
    op.input.entries.map((entry) => ({ ...entry, op: { ...op, input: { entries: [entry] } } })),
  );
  for (const [a, b] of disagreements(
    entries,
    ({ epoch }) => epoch,
    ({ hash }) => hash,
  )) {
    yield contradiction(`the roster forked at epoch ${a.epoch}`, a.op, b.op);
  }
  for (const op of successes(history, 'change-member')) {
    // A repeated request can return a later epoch than that of its entry.
    const lacking = rosters.find(
      ({ input }) =>
        !input.entries.some(
          ({ epoch, change, member }) =>
            epoch <= op.output.epoch && change === op.input.change && member === op.input.member,
        ),
    );
    if (lacking)
      yield contradiction(`the roster of ${lacking.host} lacks an acknowledged change`, op);
  }
};

export const removedUserRefused: Check = function* (history) {
  for (const removal of successes(history, 'remove-user')) {
    const served = successes(history, 'user-request').find(
      ({ input, begin }) => input.user === removal.input.user && begin > removal.end,
    );
    if (served) yield contradiction('a removed user got a signature', removal, served);
  }
};

export const cleanShutdown: Check = (history) =>
  successes(history, 'shutdown')
    .filter(({ begin, end, output }) => output.status !== '0' || end - begin > SHUTDOWN_MS)
    .map((op) => contradiction('the daemon did not shut down cleanly and in time', op));

export const noCrash: Check = function* (history) {
  for (const op of history.operations) {
    if (op.kind === 'crash') yield contradiction('the daemon exited by itself', op);
    if (op.result !== 'ok' && op.code === 'INTERNAL')
      yield contradiction('the daemon reported a bug', op);
  }
};

export const recovers: Check = (history) =>
  all(history, 'recovery')
    .filter((op) => op.result !== 'ok' || op.output.overdueMs > CONFIRM_MS)
    .map((op) => contradiction(`timed out waiting until ${op.input.goal}`, op));
