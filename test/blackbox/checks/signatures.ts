/** Checks of signatures, sessions and keys. */
import { all, majorityOf, type Operation, successes } from '../history.ts';
import { type Check, contradiction, disagreements, faultsAround, groups } from './check.ts';

/** A slower request can mean that a host stalled for so long that the others signed without it. */
const STALL_MS = 300;
const SESSION_GRACE_MS = 20_000;
const UNSUCCESSFUL = ['failed', 'expired', 'cancelled'];

const requestOf = ({ input }: Operation<'sign' | 'final-signature'>): string =>
  `${input.key} ${input.message}`;

export const signatureValid: Check = (history) =>
  successes(history, 'sign')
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
