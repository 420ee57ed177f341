/** Runs commands on a host in virtual time, while the other operators approve them. */
import { equalBytes, sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import type { Party } from '../../../src/mpc/service/party.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { parseCiphertext } from '../../../src/threshold/decrypt/tdh2.ts';
import type { Host } from '../sessions/host.ts';
import { ids, names, type World } from './world.ts';

/** The intervals at which operators look for requests to approve, in ms. */
const POLLS = [60, 60, 200, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000];

/**
 * Returns the result, or undefined if the command fails or its host is down.
 * @param text the command line, for the trace.
 * @param approvers the hosts whose operators approve waiting requests meanwhile.
 */
export async function command<T>(
  world: World,
  host: Host,
  text: string,
  call: (party: Party, signal: AbortSignal) => Promise<T>,
  approvers: readonly Host[] = [],
): Promise<T | undefined> {
  const { process } = host;
  if (process?.party === undefined || !world.isMember(host)) return undefined;
  const earlier = new Set(approvers.flatMap((one) => waitingOn(world, one)));
  let result: T | undefined;
  let outcome: string | undefined;
  withdrawing(world, process.party, (party) => call(party, new AbortController().signal)).then(
    (value) => {
      result = value;
      outcome = (value as { state?: string } | undefined)?.state ?? 'ok';
    },
    (thrown: unknown) => {
      const { code, message, hint, details } = toBzzzError(thrown);
      outcome = `${code}: ${message}`;
      world.printed.push(`${message}; ${hint}`);
      if (code === 'INTERNAL') world.caught(thrown);
      if (code === 'SESSION_EXPIRED') world.advisedWaitMs = details.waitMs ?? 0;
    },
  );
  for (const ms of POLLS) {
    if (await world.run(ms, () => outcome !== undefined || process.dead)) {
      world.say(`${host.name}: ${text} -> ${outcome ?? 'crashed'}`);
      return result;
    }
    for (const approver of approvers) {
      for (const id of waitingOn(world, approver).filter((one) => !earlier.has(one))) {
        // The host may refuse the approval, in which case the command fails.
        const party = approver.process?.party;
        if (party) withdrawing(world, party, () => party.sessions.approve(id)).catch(() => {});
      }
    }
  }
  return world.fail('ANSWER', `${text} never returns on ${host.name}`);
}

/** Follows the advice to withdraw the approval of an earlier change, and then tries again. */
async function withdrawing<T>(
  world: World,
  party: Party,
  call: (party: Party) => Promise<T>,
  mayRetry = true,
): Promise<T> {
  try {
    return await call(party);
  } catch (thrown) {
    const { message, hint, details } = toBzzzError(thrown);
    if (message.includes('is not settled')) world.unsettled.push(...(details.waitingFor ?? []));
    const [, earlier] = /approval with `bzzz session deny (\w+)/.exec(hint) ?? [];
    if (earlier === undefined || !mayRetry) throw thrown;
    // A denial that comes too late is still recorded.
    await party.sessions.deny(earlier, '').catch(() => {});
    return withdrawing(world, party, call, false);
  }
}

/** Operators approve only the changes that one of them has asked for. */
const waitingOn = ({ authority }: World, { process }: Host): readonly string[] =>
  (process?.party?.sessions.waiting() ?? [])
    .filter(({ change }) => authority.isRequested(change.after))
    .map(({ sessionId }) => sessionId);

/** The longest message that a restricted key signs. */
export const SIZE_LIMIT = 64;

/** Signs or decrypts, and checks the result. Only a faulty host's message exceeds the size limit. */
export async function useKey(world: World, by: Host, key: KeyInfo): Promise<boolean> {
  const { suite, stats } = world;
  const isAllowed = !world.isFaulty(by);
  const message = utf8Bytes(`message ${world.unique()}`.padEnd(isAllowed ? 0 : SIZE_LIMIT + 1));
  const timeoutMs = world.plan.ttlMs;
  const use = async (party: Party, signal: AbortSignal) => {
    if (suite.use === 'frost') {
      const subject = { action: 'sign', key: key.name, messageHash: sha256(message) } as const;
      const { signature, signers } = await party.sign(
        {
          key: key.keyId,
          message,
          fresh: true,
          timeoutMs,
          ...world.users.callOf(by, key, subject),
        },
        signal,
      );
      const bytes = new Uint8Array(Buffer.from(signature, 'hex'));
      stats.signatures++;
      return {
        helpers: world.hostsOf(signers),
        needed: signers.length,
        isCorrect: suite.verify(key.groupKey, message, bytes),
      };
    }
    const context = { label: 'data', associatedData: new Uint8Array() };
    const { ciphertext } = party.encrypt(key.keyId, { ...context, plaintext: message });
    const point = parseCiphertext(ciphertext, context.associatedData)!.header.U;
    const call = world.users.callOf(by, key, { action: 'decrypt', label: context.label, point });
    const { plaintext } = await party.decrypt(
      { ...context, ciphertext },
      { permit: (all) => all, signal, timeoutMs, ...call },
    );
    stats.decryptions++;
    // The result does not say which holders took part.
    return {
      helpers: world.holdersOn(by),
      needed: key.threshold,
      isCorrect: equalBytes(plaintext, message),
    };
  };
  const text =
    (suite.use === 'frost' ? 'sign' : 'decrypt') +
    (key.keyId === world.keyId ? '' : ' with another key id');
  const result = await command(world, by, text, use);
  if (result === undefined) return false;
  if (!result.isCorrect) world.fail('RECOVERABLE', `${text} gives a wrong result on ${by.name}`);
  if (world.census.links.some(({ groupKey }) => equalBytes(groupKey, key.groupKey))) {
    world.authority.checkUse(result.helpers, result.needed, isAllowed);
  }
  return true;
}

export const refreshKey = (world: World, by: Host): Promise<unknown> =>
  command(world, by, 'key refresh', (party, signal) =>
    party.changeKey({ key: world.keyId }, signal),
  );

export const repairKey = (world: World, by: Host, { id, name }: Host): Promise<unknown> =>
  command(world, by, `key repair ${name}`, (party, signal) =>
    party.repairKey({ key: world.keyId, peer: id }, signal),
  );

/** Measures the shares now. */
export const doctor = (world: World, by: Host): Promise<unknown> =>
  command(world, by, 'doctor', (party) => party.redundancy.check());

export function trustKey(world: World, by: Host, configHash: string): Promise<unknown> {
  world.authority.release(by);
  return command(world, by, `key trust ${configHash.slice(0, 4)}`, (party) =>
    party.trustKey({ key: world.keyId, configHash }),
  );
}

/** The budget for holders: fewer than a threshold are faulty, and a threshold are honest. */
export const isSoundGroup = (
  world: World,
  threshold: number,
  holders: readonly Host[],
  isFaulty = (host: Host): boolean => world.faulty.has(host.index),
): boolean =>
  holders.filter(isFaulty).length < threshold &&
  holders.filter((host) => !isFaulty(host)).length >= threshold;

export async function reshareKey(
  world: World,
  by: Host,
  threshold: number,
  holders: readonly Host[],
): Promise<unknown> {
  await world.recovery.unlock(
    holders.filter((host) => !world.holdersOn(by).includes(host)),
    false,
  );
  world.authority.requestHolders(threshold, holders);
  const request = { key: world.keyId, threshold, participants: ids(holders) };
  const text = `key reshare to ${threshold} of ${names(holders)}`;
  return command(
    world,
    by,
    text,
    (party, signal) => party.changeKey(request, signal),
    world.machines,
  );
}

/** Every honest operator approves the open changes that one of them has asked for, and still approves. */
export async function approveChanges(world: World): Promise<void> {
  const answers = world.online.flatMap((host) => world.viewOf(host)?.changes ?? []);
  const isCalledOff = (id: string): boolean => {
    const given = answers.filter(({ sessionId }) => sessionId === id).map(({ answer }) => answer);
    return given.includes('denied') && !given.includes('approved');
  };
  for (const host of world.online) {
    for (const id of waitingOn(world, host).filter((one) => !isCalledOff(one)))
      await command(world, host, 'approve', (party) => party.sessions.approve(id));
  }
}

/** Every honest operator denies the changes that are still open. */
export async function denyChanges(world: World): Promise<void> {
  for (const host of world.online) {
    for (const { sessionId, answer } of world.viewOf(host)?.changes ?? []) {
      if (answer === 'none' || answer === 'denied') continue;
      await command(world, host, 'deny', (party) => party.sessions.deny(sessionId, ''));
    }
  }
}
