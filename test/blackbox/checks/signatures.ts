/** Checks of signatures, sessions and keys. */
import {
  all,
  type History,
  majorityOf,
  type Operation,
  type SignRequest,
  successes,
} from '../history.ts';
import { type Check, contradiction, disagreements, faultsAround, groups } from './check.ts';

/** A slower request can mean that a host stalled for so long that the others signed without it. */
const STALL_MS = 300;
const SESSION_GRACE_MS = 20_000;
const UNSUCCESSFUL = ['failed', 'expired', 'cancelled'];
/** A host may need this long after its response to store a result. */
const STORE_MS = 5_000;
/** These faults only delay the publication of a result. */
const DELAYS = ['pause', 'partition', 'one-way', 'link', 'flood'];

export const requestOf = ({ input }: { readonly input: SignRequest }): string =>
  `${input.key} ${input.path ?? 'm'} ${input.message}`;

export const signatureValid: Check = (history) =>
  [...successes(history, 'sign'), ...successes(history, 'read-result')]
    .filter(({ output }) => !output.isValid)
    .map((op) => contradiction('the signature does not verify', op));

export const signatureStable: Check = function* (history) {
  const endOf = (op: Operation): number => (op.result === 'unknown' ? Infinity : op.end);
  for (const attempts of groups(all(history, 'sign'), requestOf)) {
    const signed = attempts.filter((op) => op.result === 'ok');
    for (const [first, other] of disagreements(signed, requestOf, (op) => op.output.signature)) {
      const causes = attempts.filter((op) => op.result !== 'failed' && op.begin < other.end);
      const overlap = causes.some((a) =>
        causes.some((b) => a !== b && a.begin < endOf(b) && b.begin < endOf(a)),
      );
      const isDisturbed = (op: Operation): boolean =>
        op.end - op.begin > STALL_MS || faultsAround(history, op).length > 0;
      if (overlap || [first, other].some(isDisturbed)) continue;
      yield contradiction('a repeated request got another signature', first, other);
    }
  }
};

/** Returns the requests with a signature that no fault can have destroyed before its publication. */
export function publishedRequests(history: History): Set<string> {
  const faults = all(history, 'fault').filter(
    ({ input }) => !input.isSlowdown && !DELAYS.includes(input.fault),
  );
  const published = successes(history, 'sign').filter((op) => {
    const involved = [op.host, ...op.output.signers];
    return !faults.some(
      ({ begin, end, input }) =>
        begin < op.end + STORE_MS &&
        end > op.begin &&
        input.hosts.some((host) => involved.includes(host)),
    );
  });
  return new Set(published.map(requestOf));
}

export const signatureResolves: Check = function* (history) {
  const published = publishedRequests(history);
  for (const op of all(history, 'read-result')) {
    if (op.result === 'ok' || !published.has(requestOf(op))) continue;
    const signed = successes(history, 'sign').find((one) => requestOf(one) === requestOf(op))!;
    yield contradiction("a result's address does not resolve after recovery", signed, op);
  }
};

export const signaturesConverge: Check = function* (history) {
  const finals = all(history, 'final-signature');
  for (const pair of disagreements(finals, requestOf, ({ input }) => input.signature)) {
    yield contradiction('two hosts return different signatures after recovery', ...pair);
  }
  for (const op of finals.filter(({ input }) => !input.isAtAddress)) {
    yield contradiction("the result's address has another signature", op);
  }
};

/** Every host holds a share of the signing keys, whose threshold is at most a majority. */
export const signingAvailable: Check = function* (history) {
  for (const op of all(history, 'sign')) {
    // An overloaded host may refuse a request before it starts.
    if (op.result === 'ok' || op.code === 'BUSY') continue;
    const faults = faultsAround(history, op);
    const healthy = history.hosts.filter(
      (host) => !faults.some(({ input }) => input.hosts.includes(host)),
    );
    if (healthy.includes(op.host) && healthy.length >= majorityOf(history.hosts)) {
      yield contradiction('signing failed although enough holders were online', op, ...faults);
    }
  }
};

export const rulesEnforced: Check = function* (history) {
  for (const op of all(history, 'forbidden-sign')) {
    if (op.result === 'ok') yield contradiction("a request was signed against the key's rules", op);
    else if (
      op.result === 'unknown' &&
      op.code !== 'BUSY' &&
      faultsAround(history, op).length === 0
    )
      yield contradiction('a forbidden request got no refusal', op);
  }
};

export const sessionsEnd: Check = function* (history) {
  for (const op of all(history, 'sessions')) {
    const sessions = op.input.sessions.filter(({ state, hasReason, overdueMs }) =>
      UNSUCCESSFUL.includes(state)
        ? !hasReason
        : state !== 'completed' && overdueMs > SESSION_GRACE_MS,
    );
    if (sessions.length === 0) continue;
    yield contradiction('a session outlived its deadline, or ended without a reason', {
      ...op,
      input: { sessions },
    });
  }
};

export const noBlame: Check = function* (history) {
  for (const op of all(history, 'sessions')) {
    const sessions = op.input.sessions.filter(({ culprits }) => culprits.length > 0);
    if (sessions.length > 0)
      yield contradiction('an honest host was blamed', { ...op, input: { sessions } });
  }
};

export const keysAgree: Check = function* (history) {
  const created = successes(history, 'create-key');
  for (const pair of disagreements(
    created,
    (op) => op.input.name,
    (op) => op.output.publicKey,
  )) {
    yield contradiction('the same holders created two keys with one name', ...pair);
  }
  for (const op of created) {
    const final = all(history, 'final-keys').find(
      ({ host, input }) =>
        op.input.holders.includes(host) && !input.publicKeys.includes(op.output.publicKey),
    );
    if (final) yield contradiction('a holder lacks an acknowledged key', op, final);
  }
};
