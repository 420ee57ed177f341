/**
 * Quorum reads, for facts that a client cannot verify, such as a key's public key. A login's serving
 * host is arbitrary and may lie, so two witnesses (client/node/known-hosts.ts) must agree.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { MIN_WITNESSES } from '../../client/node/known-hosts.ts';
import { isUnavailable, mostTelling } from '../../client/retry-policy.ts';
import type { ControlClient } from './client.ts';

/**
 * A host that the user has chosen is trusted. So is the only available host, with a warning, if
 * the link has too few hosts to tolerate an outage otherwise.
 * @param factOf selects the part of a response that is equal on all honest hosts.
 * @throws CONFLICT if the hosts disagree; NO_QUORUM; the errors of `read`.
 */
export async function quorumRead<T>(
  client: ControlClient,
  read: (host: ControlClient) => Promise<T>,
  factOf: (response: T) => unknown,
): Promise<T> {
  const hosts = await client.witnesses();
  if (hosts === undefined) return read(client);
  const responses = new Map<string, { readonly name: string; readonly value: T }>();
  const errors: BzzzError[] = [];
  const decided = new AbortController();
  let agreed: T | undefined;
  const ask = async (host: ControlClient): Promise<void> => {
    const value = await read(host.until(decided.signal));
    const fact = JSON.stringify(factOf(value));
    if (responses.has(fact)) {
      agreed ??= value;
      decided.abort();
    }
    responses.set(fact, { name: host.name, value });
  };
  await Promise.all(
    hosts.map((host) => ask(host).catch((thrown) => errors.push(toBzzzError(thrown)))),
  );
  if (agreed !== undefined) return agreed;
  const [only, other] = responses.values();
  if (only && other) {
    throw new BzzzError('CONFLICT', `${only.name} and ${other.name} gave different responses`, {
      why: 'one of them is outdated or compromised, and no other host confirms either',
      hint: 'start the other hosts, or name one that you trust with --endpoint NAME',
    });
  }
  const isRefused = errors.some((error) => !isUnavailable(error) && error.details.sent !== false);
  if (isRefused || errors.length === client.login?.link.hosts.length) throw mostTelling(errors);
  // One voter can make the other witnesses unavailable, by having them removed or readdressed.
  if ((client.login?.linkedHosts.length ?? 0) >= MIN_WITNESSES) {
    throw new BzzzError('NO_QUORUM', 'fewer than two hosts of your link are available', {
      why: 'two hosts must give the same response, because one could be compromised',
      hint: 'start the other hosts, name one that you trust with --endpoint NAME, or log in with a new link',
    });
  }
  const { name, value } = only ?? { value: await read(client), name: client.name };
  client.warn(`no other host of your link is available to confirm the response of ${name}`);
  return value;
}

/** After two complete responses, the other hosts get as long again, plus this time. */
const GRACE_MS = 2_000;

/**
 * Collects the responses of all witnesses, for lists from which one host could omit an item. The
 * result is complete if two responses are, or the only host's.
 * @throws the most telling error if no host responds; INTERRUPTED.
 */
export async function readFromWitnesses<T>(
  client: ControlClient,
  read: (host: ControlClient) => Promise<T>,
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
  const startedAt = performance.now();
  let grace: NodeJS.Timeout | undefined;
  const ask = async (host: ControlClient): Promise<void> => {
    try {
      responses.push(await read(host.until(late.signal)));
      if (isComplete())
        grace ??= setTimeout(() => late.abort(), performance.now() - startedAt + GRACE_MS);
    } catch (thrown) {
      if (!late.signal.aborted) errors.push(toBzzzError(thrown));
    }
  };
  await Promise.all(hosts.map(ask));
  clearTimeout(grace);
  const interruption = errors.find(({ code }) => code === 'INTERRUPTED');
  if (interruption || responses.length === 0) throw interruption ?? mostTelling(errors);
  return { responses, isComplete: isComplete(), asked: hosts.length };
}

/**
 * Looks up a key whose public key the user will rely on. For a managed CA, the hosts must also agree
 * on its configuration, rules, threshold and holders.
 */
export const confirmedKey = (client: ControlClient, name: string) =>
  quorumRead(
    client,
    (host) => host.invoke('GET /v1/keys/:name', { params: { name } }),
    (key) => [
      key.name,
      key.keyId,
      key.suite,
      key.publicKey,
      key.ca && [key.ca, key.allow, key.threshold, key.parties.map(({ peerId }) => peerId)],
    ],
  );
