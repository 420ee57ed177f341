/**
 * The operator's remedies when hosts disagree about a key: `key resolve` for a fork, `key trust` for
 * a host that was misled or cannot verify a key's past, and `key forget` for unwanted keys.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { ForgetDocument, ResolutionDocument } from '../../api/documents.ts';
import type { ForgetKeysRequest, ResolveKeyRequest, TrustKeyRequest } from '../../api/requests.ts';
import { type Consent, electorate, openConsent, sealConsent } from '../../certificate/consents.ts';
import { encodeParts } from '../../certificate/encoding.ts';
import { configHash, firstLink, type KeyHistory, linkInForce } from '../../certificate/history.ts';
import { epochOf } from '../../certificate/link.ts';
import { obstacle, type PlannedChange, planResolution } from '../../certificate/resolution.ts';
import { checkConfirmed } from '../../certificate/retirement.ts';
import { isHolder, type KeyEntry } from '../../keys/key-entry.ts';
import { RESOLUTION_CONSENTS } from '../exchange/key-state-wire.ts';
import type { Comparison } from '../exchange/key-states.ts';
import { badRequest } from '../ports/plan.ts';
import type { Services } from '../running/services.ts';

type Parts = Pick<
  Services,
  'deps' | 'self' | 'clusterId' | 'states' | 'shares' | 'changes' | 'certificates' | 'background'
>;

/** Compares a key with every connected member that can. Members that fail are left out. */
async function compareWithAll(
  keyId: KeyId,
  { deps, states }: Parts,
): Promise<readonly Comparison[]> {
  const peers = deps.direct.connected().filter((peer) => states.canCompare(peer));
  const all = await Promise.all(
    peers.map((peer) =>
      states.compare(keyId, peer, true).catch((thrown: unknown) => {
        const { code, message } = toBzzzError(thrown);
        deps.logger.info({ peer, keyId, code }, `could not compare the state of a key: ${message}`);
        return undefined;
      }),
    ),
  );
  return all.filter((comparison) => comparison !== undefined);
}

/**
 * Consents to the changes that lead every branch of a fork to one host's configuration, and applies
 * those that have enough consents. The target comes from the host that the operator named, so no
 * other host can influence the resulting terms.
 * @throws NOT_FOUND, PEER_UNREACHABLE; CONFLICT if the named host's branch cannot be the target;
 * REFUSED_BY_POLICY on a restored host.
 */
export async function resolveKey(
  request: ResolveKeyRequest,
  parts: Parts,
): Promise<Omit<ResolutionDocument, 'key'>> {
  const { deps, self, states } = parts;
  const { keyId } = deps.keyring.get(request.key).key;
  const reports = await compareWithAll(keyId, parts);
  const entry = deps.keyring.get(keyId);
  checkConfirmed(entry);
  const target = targetOf(request, entry, reports, self);
  const holders = reports.filter(
    ({ peer, history }) =>
      history !== undefined &&
      [history.terms, target.terms, entry.key].some((terms) => isHolder(terms, peer)),
  );
  const candidates = [entry.state, ...holders.flatMap(({ history }) => history ?? []), target];
  const distinct = [...new Map(candidates.map((state) => [configHash(state), state])).values()];
  const branches = distinct.filter((branch) => obstacle(branch, target) === undefined);
  const blocked = distinct.find((branch) => !branches.includes(branch));
  if (obstacle(entry.state, target) !== undefined) throw wrongTarget(entry, entry.state, target);
  if (blocked !== undefined && branches.length === 1) throw wrongTarget(entry, blocked, target);

  const plan = planResolution(target, branches).filter((steps) => steps.length > 0);
  const own = consentTo(plan.flat(), parts);
  states.resolutionConsents.set(keyId, own);
  const consents = [...own, ...holders.flatMap((report) => consentsOf(report, parts))];
  const waitingFor = new Set<PeerId>();
  for (const steps of plan) {
    const votes = steps.map((step) => ({ ...step, given: votesFor(step, consents) }));
    const short = votes.filter(({ before, given }) => given.length < before.threshold);
    for (const { before, given } of short) {
      for (const peer of electorate(before)) {
        if (!given.some(({ by }) => by === peer)) waitingFor.add(peer);
      }
    }
    if (short.length > 0) continue;
    const changes = votes.map(({ change, before, given }) => ({
      body: change.body,
      consents: given.slice(0, before.threshold).map(({ envelope }) => envelope),
    }));
    const links = [...new Set([firstLink(target), linkInForce(target)])];
    await spread(keyId, encodeParts({ links, changes }), reports, parts);
  }
  await compareWithAll(keyId, parts);
  return { state: waitingFor.size === 0 ? 'done' : 'waiting', waitingFor: [...waitingFor] };
}

function targetOf(
  request: ResolveKeyRequest,
  entry: KeyEntry,
  reports: readonly Comparison[],
  self: PeerId,
): KeyHistory {
  const { name } = entry.key;
  const target =
    request.with === self
      ? entry.state
      : reports.find(({ peer }) => peer === request.with)?.history;
  if (target === undefined) {
    throw new BzzzError(
      'PEER_UNREACHABLE',
      `${request.with} sent no verifiable state of key ${name}`,
      {
        why: 'it must be connected, know the key, and run a version that has `key resolve`',
        hint: `\`bzzz key show ${name}\` lists the holders that disagree`,
      },
    );
  }
  if (request.configHash !== undefined && request.configHash !== configHash(target)) {
    throw new BzzzError(
      'CONFLICT',
      `${request.with} now has another configuration of key ${name}`,
      {
        hint: `check \`bzzz key show ${name}\` and run the command again`,
      },
    );
  }
  return target;
}

const wrongTarget = (
  { key: { name } }: KeyEntry,
  branch: KeyHistory,
  target: KeyHistory,
): BzzzError =>
  new BzzzError('CONFLICT', `the fork of key ${name} cannot be resolved with that host`, {
    why:
      obstacle(branch, target) === 'retired'
        ? 'another branch has retired the key, and retirement is final'
        : 'another branch has other holders and newer shares',
    hint: `name a host with the configuration ${configHash(branch)}; see \`bzzz key show ${name}\``,
  });

/** Signs this host's consent to each planned change in which it has a vote. */
function consentTo(
  steps: readonly PlannedChange[],
  { deps, self, clusterId }: Parts,
): readonly Consent[] {
  const mine = steps.filter(({ before }) => electorate(before).includes(self));
  return [...new Set(mine.map(({ change }) => change.id))]
    .slice(0, RESOLUTION_CONSENTS)
    .map((id) => sealConsent(id, deps.clock.wallMs(), clusterId, deps.signer));
}

/** A peer's own unexpired consents. A peer that sends a malformed one has none that count. */
function consentsOf(
  { peer, consents }: Comparison,
  { deps, clusterId }: Parts,
): readonly Consent[] {
  try {
    return consents
      .map((envelope) => openConsent(envelope, clusterId))
      .filter(({ by, untilMs }) => by === peer && untilMs > deps.clock.wallMs());
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    deps.logger.info({ peer, code }, `ignored the consents of a member: ${message}`);
    return [];
  }
}

const votesFor = (
  { change, before }: PlannedChange,
  consents: readonly Consent[],
): readonly Consent[] =>
  electorate(before).flatMap(
    (peer) => consents.find((consent) => consent.by === peer && consent.change === change.id) ?? [],
  );

/** Applies evidence here and offers it to the peers. Those that miss it learn it on connect. */
async function spread(
  keyId: KeyId,
  evidence: Uint8Array,
  reports: readonly Comparison[],
  { deps, states }: Parts,
): Promise<void> {
  await deps.keyring.add(evidence);
  const offers = await Promise.allSettled(
    reports.map(({ peer }) => states.offer(keyId, peer, evidence)),
  );
  const missed = reports.filter((_, i) => offers[i]?.status === 'rejected').map(({ peer }) => peer);
  if (missed.length > 0)
    deps.logger.info({ keyId, missed }, 'some members did not get the resolution of a fork');
}

/**
 * Adopts a peer's state of a key. This is the only way around the key history rule.
 * @throws NOT_FOUND if no member shows a state with that hash; DISK_FAILED.
 */
export async function trustKey(
  { key, configHash: hash }: TrustKeyRequest,
  parts: Parts,
): Promise<void> {
  const { deps, states } = parts;
  const { keyId, name } = deps.keyring.get(key).key;
  const compared = await compareWithAll(keyId, parts);
  const entry = deps.keyring.get(keyId);
  if (entry.configHash === hash) return;
  const [newest] = [...compared, ...states.conflicts.of(entry)]
    .flatMap((report) => (report.configHash === hash ? (report.history ?? []) : []))
    .toSorted((a, b) => epochOf(linkInForce(b)) - epochOf(linkInForce(a)));
  if (newest === undefined) {
    throw new BzzzError(
      'NOT_FOUND',
      `no connected member has the configuration ${hash} of key ${name}`,
      {
        hint: `copy the hash from \`bzzz key show ${name}\` on a holder that you trust`,
      },
    );
  }
  await parts.shares.update(await deps.keyring.trust(newest));
  deps.logger.warn(
    {
      keyId,
      name,
      configHash: hash,
      replaced: entry.configHash,
      hint: 'if that was not you: `bzzz key stop NAME`',
    },
    'the operator replaced the state of a key with that of another host',
  );
  deps.emit('key.trusted', { keyId, name, configHash: hash, replaced: entry.configHash });
}

/**
 * Deletes one key, or all keys of one creator, and blocks their return. Keys with a share here stay.
 * @throws NOT_FOUND; BAD_REQUEST; REFUSED_BY_POLICY for a single key that is held here; DISK_FAILED.
 */
export async function forgetKeys(
  request: ForgetKeysRequest,
  parts: Parts,
): Promise<ForgetDocument> {
  const { deps, shares, changes, states } = parts;
  const { keyring } = deps;
  const { key, creator } = request;
  const named = key ?? creator;
  if (named === undefined || (key !== undefined && creator !== undefined)) {
    throw badRequest('name either a key or a creator', 'for example: bzzz key forget KEY');
  }
  if (request.undo === true) return unblock(named, parts);
  const all =
    key === undefined
      ? keyring.list().filter((entry) => entry.creator === creator)
      : [keyring.get(key)];
  const held = await shares.heldAmong(all);
  const [single] = key === undefined ? [] : all;
  if (single !== undefined && held.has(single.key.keyId)) {
    throw new BzzzError('REFUSED_BY_POLICY', `this host holds a share of key ${single.key.name}`, {
      hint: `retire the key and erase the share first: bzzz key retire ${single.key.keyId} --wipe`,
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

async function unblock(blocked: string, { deps, certificates }: Parts): Promise<ForgetDocument> {
  if (!(await deps.keyring.unblock(blocked))) {
    throw new BzzzError('NOT_FOUND', `${blocked} was not forgotten on this host`, {
      hint: 'give the key id or the creator that `bzzz key forget` printed',
    });
  }
  await Promise.all(deps.direct.connected().map((peer) => certificates.pull(peer)));
  return { forgotten: [], kept: [] };
}
