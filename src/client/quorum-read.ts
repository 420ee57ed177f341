/**
 * Quorum reads, for facts that a client cannot verify, such as a key's public key. A login's serving
 * host is arbitrary and may lie, so two witnesses (known-hosts.ts) must agree.
 * @module
 */

import { canonicalJson } from '../base/canonical-json.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { ENDPOINT_OPTION } from '../base/hints.ts';
import type { HostClient } from './host-client.ts';
import { hostClock } from './host-clock.ts';
import { type LoginHosts, MIN_WITNESSES } from './known-hosts.ts';
import { isUnavailable, mostTelling } from './retry-policy.ts';

/** A client whose witnesses have its own type. */
type Witnessed<Self> = Pick<HostClient, 'name' | 'login' | 'warn'> & {
  until(signal: AbortSignal): Self;
  witnesses(): Promise<readonly Self[] | undefined>;
};

/** A host that was removed, or serves no users, is not merely unavailable: one voter can cause that. */
const isOutage = (error: BzzzError): boolean =>
  isUnavailable(error) && error.details.access === undefined;

/** Whether one witness suffices, because the link has too few to tolerate an outage otherwise. */
export const mayTrustOne = (login: LoginHosts | undefined): boolean =>
  login === undefined || login.linkedHosts.length < MIN_WITNESSES;

export const tooFewWitnesses = (login: LoginHosts | undefined): BzzzError =>
  new BzzzError('NO_QUORUM', 'fewer than two hosts of your link are available', {
    why: `two of ${login?.linkedHosts.map(({ name }) => name).join(', ')} must give the same response, because one could be compromised`,
    hint: `start the other hosts, name one that you trust with ${ENDPOINT_OPTION}, or log in with a new link`,
  });

/** Asks all hosts at once, and cancels the other requests when two agree. @throws INTERRUPTED. */
async function untilTwoAgree<Client extends Witnessed<Client>, T>(
  hosts: readonly Client[],
  read: (host: Client) => Promise<T>,
  factOf: (response: T) => unknown,
): Promise<{
  readonly agreed: T | undefined;
  readonly responses: readonly { readonly name: string; readonly value: T }[];
  readonly errors: readonly BzzzError[];
}> {
  const responses = new Map<string, { readonly name: string; readonly value: T }>();
  const errors: BzzzError[] = [];
  const decided = new AbortController();
  let agreed: T | undefined;
  const ask = async (host: Client): Promise<void> => {
    const value = await read(host.until(decided.signal));
    const fact = canonicalJson(factOf(value));
    if (responses.has(fact)) {
      agreed ??= value;
      decided.abort();
    }
    responses.set(fact, { name: host.name, value });
  };
  await Promise.all(
    hosts.map((host) => ask(host).catch((thrown) => errors.push(toBzzzError(thrown)))),
  );
  const interruption = errors.find(({ code }) => code === 'INTERRUPTED');
  if (interruption && agreed === undefined) throw interruption;
  return { agreed, responses: [...responses.values()], errors };
}

/**
 * A host that the user has chosen is trusted. So is the only available host, with a warning, if
 * the link has too few hosts to tolerate an outage otherwise.
 * @param factOf selects the part of a response that is equal on all honest hosts. The rest of the
 * result may come from a host that lies.
 * @param isKnown is called if no two hosts respond. During an outage, it accepts a response that was
 * confirmed earlier, with a warning.
 * @throws CONFLICT if the hosts disagree; NO_QUORUM; the errors of `read`.
 */
export async function quorumRead<Client extends Witnessed<Client>, T>(
  client: Client,
  read: (host: Client) => Promise<T>,
  factOf: (response: T) => unknown,
  isKnown: (response: T) => boolean = () => false,
): Promise<T> {
  const hosts = await client.witnesses();
  if (hosts === undefined) return read(client);
  const { agreed, responses, errors } = await untilTwoAgree(hosts, read, factOf);
  if (agreed !== undefined) return agreed;
  const [only, other] = responses;
  if (only && other) {
    throw new BzzzError('CONFLICT', `${only.name} and ${other.name} gave different responses`, {
      why: 'one of them is outdated or compromised, and no other host confirms either',
      hint: `start the other hosts, or name one that you trust with ${ENDPOINT_OPTION}`,
    });
  }
  const isRefused = errors.some((error) => !isUnavailable(error) && error.details.sent !== false);
  if (isRefused || errors.length === client.login?.link.hosts.length) throw mostTelling(errors);
  const isTrusted = mayTrustOne(client.login);
  if (only === undefined && !isTrusted) throw tooFewWitnesses(client.login);
  const { name, value } = only ?? { value: await read(client), name: client.name };
  // A voter that had the other witnesses removed could replay a response that is no longer true.
  const isRemembered = isKnown(value) && hosts.length > 1 && errors.every(isOutage);
  if (!isTrusted && !isRemembered) throw tooFewWitnesses(client.login);
  client.warn(`no other host of your link is available to confirm the response of ${name}`);
  return value;
}

/**
 * Like {@link quorumRead}, for a read that one host must not be able to block, and that must also work
 * with a single host. Two witnesses decide, with the same response or the same refusal.
 * @returns the response of two witnesses or of a host that the user has chosen, or else all responses.
 * @throws the refusal of two witnesses; the most telling error if no host responds; INTERRUPTED.
 */
export async function bestEffortRead<Client extends Witnessed<Client>, T>(
  client: Client,
  read: (host: Client) => Promise<T>,
  factOf: (response: T) => unknown = (response) => response,
): Promise<{ readonly responses: readonly [T, ...T[]]; readonly isConfirmed: boolean }> {
  const hosts = await client.witnesses();
  if (hosts === undefined || hosts.length < 2)
    return { responses: [await read(client)], isConfirmed: hosts === undefined };
  const { agreed, responses, errors } = await untilTwoAgree(hosts, read, factOf);
  if (agreed !== undefined) return { responses: [agreed], isConfirmed: true };
  const refusal = sharedRefusal(errors);
  const [first, ...others] = responses.map(({ value }) => value);
  if (refusal !== undefined || first === undefined) throw refusal ?? mostTelling(errors);
  return { responses: [first, ...others], isConfirmed: false };
}

/** Returns a refusal that two hosts gave, so that at least one honest host did. */
export function sharedRefusal(errors: readonly BzzzError[]): BzzzError | undefined {
  const refusals = errors.filter((error) => !isUnavailable(error) && error.code !== 'TIMEOUT');
  return refusals.find((one) => refusals.filter(({ code }) => code === one.code).length > 1);
}

/** After two complete responses, the other hosts get as long again, plus this time. */
const GRACE_MS = 2_000;

/**
 * Collects the responses of all witnesses, for lists from which one host could omit an item. The
 * result is complete if two responses are, or the only host's.
 * @throws the most telling error if no host responds; INTERRUPTED.
 */
export async function readFromWitnesses<T>(
  client: HostClient,
  read: (host: HostClient) => Promise<T>,
  isWhole: (response: T) => boolean = () => true,
): Promise<{
  readonly responses: readonly T[];
  readonly isComplete: boolean;
  readonly asked: number;
}> {
  const witnesses = await client.witnesses();
  const hosts = witnesses?.length ? witnesses : [client];
  const responses: T[] = [];
  const errors: BzzzError[] = [];
  const isComplete = (): boolean => responses.filter(isWhole).length >= Math.min(2, hosts.length);
  const late = new AbortController();
  const startedAt = hostClock.now();
  let cancelGrace: (() => void) | undefined;
  const ask = async (host: HostClient): Promise<void> => {
    try {
      responses.push(await read(host.until(late.signal)));
      if (isComplete())
        cancelGrace ??= hostClock.after(hostClock.now() - startedAt + GRACE_MS, () => late.abort());
    } catch (thrown) {
      if (!late.signal.aborted) errors.push(toBzzzError(thrown));
    }
  };
  await Promise.all(hosts.map(ask));
  cancelGrace?.();
  const interruption = errors.find(({ code }) => code === 'INTERRUPTED');
  if (interruption || responses.length === 0) throw interruption ?? mostTelling(errors);
  return { responses, isComplete: isComplete(), asked: hosts.length };
}
