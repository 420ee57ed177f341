/**
 * Operator commands for when hosts disagree about a key. `key trust` corrects a host that was
 * misled or cannot verify a key's history, and `key forget` removes unwanted keys. Forks are
 * handled in resolve-key.ts.
 * @module
 */
import type { KeyId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { ForgetKeysRequest, TrustKeyRequest } from '../api/requests.ts';
import type { ForgetResponse } from '../api/responses.ts';
import { currentLink, type KeyHistory } from '../certificate/history.ts';
import { epochOf } from '../certificate/link.ts';
import { isQuorum } from '../certificate/state-proof.ts';
import { sameHolders } from '../key-config.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import { badRequest } from '../runtime/plan.ts';
import type { Comparison } from './key-states.ts';
import type { KeyServices } from './services.ts';

export type ConflictServices = Pick<
  KeyServices,
  'deps' | 'self' | 'clusterId' | 'states' | 'shares' | 'changes' | 'certificates'
>;

/**
 * Compares this host's state of a key with that of every connected member. Omits members for
 * which the comparison fails.
 */
export async function compareWithAll(
  keyId: KeyId,
  { deps, states }: ConflictServices,
): Promise<readonly Comparison[]> {
  const peers = deps.direct.connected();
  const all = await Promise.all(
    peers.map((peer) =>
      states.compare(keyId, peer, { wantsConsents: true }).catch((thrown: unknown) => {
        const { code, message } = toBzzzError(thrown);
        deps.log.info(
          { peer, keyId, code },
          `failed to compare key state with another host: ${message}`,
        );
        return undefined;
      }),
    ),
  );
  return all.filter((comparison) => comparison !== undefined);
}

/**
 * Adopts a peer's state of a key without checking that operators approved the changes in it. This
 * is the only way to bypass the validation in certificate/history.ts.
 * @throws NOT_FOUND if no member reports a state with that hash; CONFLICT; DISK_FAILED.
 */
export async function trustKey(
  { key, configHash: hash }: TrustKeyRequest,
  services: ConflictServices,
): Promise<void> {
  const { deps, states } = services;
  const { keyId, name } = deps.keyring.get(key).key;
  const compared = await compareWithAll(keyId, services);
  const entry = deps.keyring.get(keyId);
  if (entry.configHash === hash) return;
  const claimed = [...compared, ...states.conflicts.of(entry)]
    .flatMap((report) => (report.configHash === hash ? (report.history ?? []) : []))
    .toSorted((a, b) => epochOf(currentLink(b)) - epochOf(currentLink(a)));
  let [newest] = claimed;
  if (newest === undefined) {
    throw new BzzzError('NOT_FOUND', `no connected host has configuration ${hash} of key ${name}`, {
      why: 'the hash may be mistyped, or the hosts with that configuration may be offline',
      hint: `copy the hash from \`bzzz key show ${name}\` on a holder that you trust`,
    });
  }
  const isProtected = states.proofs.isRequired(entry.key, newest.config);
  if (isProtected) newest = await withGenuineLink(claimed, entry, compared, services);
  const isExpected = (now: KeyEntry): boolean => !isProtected || now.key.sid === entry.key.sid;
  const trusted = await deps.keyring.trust(newest, isExpected, !isProtected);
  if (isProtected && trusted.configHash !== hash) {
    throw new BzzzError('CONFLICT', `key ${name} got new shares during the command`, {
      hint: `check \`bzzz key show ${name}\` and run the command again`,
    });
  }
  await services.shares.update(trusted);
  // Compare again, so that the other hosts also see that the conflict is gone.
  await compareWithAll(keyId, services);
  deps.log.warn(
    {
      keyId,
      name,
      configHash: hash,
      replaced: entry.configHash,
      hint: 'if you did not make this change, run `bzzz key stop NAME`',
    },
    'an operator replaced the local key state with the state from another host',
  );
  deps.emit('key.trusted', { keyId, name, configHash: hash, replaced: entry.configHash });
}

/**
 * Returns the highest epoch that this host has adopted and knows to be genuine, or 0. Its own share
 * or proof is enough, because a thief can intercept the other holders' proofs.
 */
async function provenEpoch(
  entry: KeyEntry,
  { deps, self, shares, states: { proofs } }: ConflictServices,
): Promise<number> {
  for (const known of [entry, ...deps.keyring.formerStates(entry.key.keyId)]) {
    const { key, state } = known;
    const link = currentLink(state);
    const stored = proofs.verify(link, proofs.field(known).proofs);
    const hasProved = stored.some(({ index }) => key.parties[index - 1]?.peerId === self);
    if (hasProved || isQuorum(link, stored)) return key.epoch;
    const share = await shares.openAny(key);
    share?.signingShare.wipe();
    if (share !== undefined) return key.epoch;
  }
  return 0;
}

/**
 * Chooses the state of a protected key to trust. The operator's hash covers only the configuration,
 * and a forged link would displace this host's share. An older link has genuine proofs that anyone
 * can replay, and would make stolen shares current again.
 * @param claimed newest first.
 * @throws CONFLICT.
 */
async function withGenuineLink(
  claimed: readonly KeyHistory[],
  entry: KeyEntry,
  compared: readonly Comparison[],
  services: ConflictServices,
): Promise<KeyHistory> {
  const { key, state: own } = entry;
  const { proofs } = services.states;
  const minEpoch = await provenEpoch(entry, services);
  const recent = claimed.filter((state) => epochOf(currentLink(state)) >= minEpoch);
  for (const state of recent) {
    const link = currentLink(state);
    const given = compared.flatMap((report) => proofs.verify(link, report.proofs));
    if (isQuorum(link, given) || (await proofs.hasSigned(link))) return state;
  }
  const fitting = claimed.find(({ config }) => sameHolders(config, key));
  if (fitting !== undefined) return { ...fitting, links: own.links };
  if (recent.length === 0) {
    throw new BzzzError('CONFLICT', `that configuration of key ${key.name} has older shares`, {
      why: 'the key is protected, and returning to an earlier epoch would make stolen shares usable again',
      hint: 'start the holders that have its newest shares, or run `bzzz key recover` with this host as a participant',
    });
  }
  // A retired key uses no link, and a key's first link has no proofs until the key changes.
  const retired = recent.find((state) => state.retired !== undefined);
  if (retired !== undefined) return retired;
  const first = recent.find((state) => epochOf(currentLink(state)) === 0);
  if (first !== undefined) return { ...first, links: own.links.slice(0, 1) };
  throw new BzzzError(
    'CONFLICT',
    `the holders in that configuration of key ${key.name} have not proved their shares`,
    {
      why: 'the key is protected, and a stolen identity is enough to forge a reshare',
      hint: 'start those holders and run `bzzz recovery set` on them; if their shares are lost, run `bzzz key recover`',
    },
  );
}

/**
 * Deletes one key or all keys of one creator, and blocks them from being learned from peers again.
 * Keys of which this host holds a share are kept, but naming a key that has moved to other holders
 * also erases its retained shares.
 * @throws NOT_FOUND; BAD_REQUEST; REFUSED_BY_POLICY if the request names one key and this host
 * holds a share of it; DISK_FAILED.
 */
export async function forgetKeys(
  request: ForgetKeysRequest,
  services: ConflictServices,
): Promise<ForgetResponse> {
  const { deps, shares, changes, states } = services;
  const { keyring } = deps;
  const { key, creator } = request;
  const named = key ?? creator;
  if (named === undefined || (key !== undefined && creator !== undefined)) {
    throw badRequest('specify either a key or a creator', 'for example, run `bzzz key forget KEY`');
  }
  if (request.undo === true) return unblock(named, services);
  const all =
    key === undefined
      ? keyring.list().filter((entry) => entry.creator === creator)
      : [keyring.get(key)];
  const [single] = key === undefined ? [] : all;
  if (single !== undefined && (await shares.hasOnlyRetained(single))) await shares.wipe(single);
  const held = await shares.heldAmong(all);
  if (single !== undefined && held.has(single.key.keyId)) {
    throw new BzzzError('REFUSED_BY_POLICY', `this host holds a share of key ${single.key.name}`, {
      hint: `if the key is no longer needed, retire it and erase the local share with \`bzzz key retire ${single.key.keyId} --wipe\``,
    });
  }
  const forgotten = all.map((entry) => entry.key.keyId).filter((keyId) => !held.has(keyId));
  await keyring.forget(forgotten, single?.key.keyId ?? named);
  for (const keyId of forgotten) {
    states.conflicts.clear(keyId);
    await changes.forget(keyId);
  }
  deps.emit('key.forgotten', {
    count: forgotten.length,
    ...(single ? { keyId: single.key.keyId, name: single.key.name } : { creator }),
  });
  return { forgotten, kept: [...held] };
}

async function unblock(
  blocked: string,
  { deps, certificates }: ConflictServices,
): Promise<ForgetResponse> {
  if (!(await deps.keyring.unblock(blocked))) {
    throw new BzzzError('NOT_FOUND', `${blocked} is not the ID of a forgotten key or creator`, {
      why: 'a forgotten key can only be identified by its full ID',
      hint: 'specify the key ID or creator that `bzzz key forget` printed',
    });
  }
  await Promise.all(deps.direct.connected().map((peer) => certificates.pull(peer)));
  return { forgotten: [], kept: [] };
}
