/**
 * `key resolve`: merges two branches of a fork, which arises when hosts have applied different
 * changes to the same key configuration. It uses ordinary changes that bring both branches to the
 * same configuration and the same number of changes. Each change needs consents (signed operator
 * approvals) from a threshold of holders (hosts with a share).
 *
 * Former holders can forge a branch, so a peer's claim must not decide what this host signs. The
 * operator therefore names the host that has the target configuration. The other branch can at most
 * cause a few no-op changes ("padding") to be added to the target branch. This host never signs a
 * consent that could be replayed to undo a change on its own branch.
 * @module
 */
import type { KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { ResolveKeyRequest } from '../api/requests.ts';
import type { ResolveResponse } from '../api/responses.ts';
import { checkResolutionFits } from '../certificate/capacity.ts';
import {
  CONSENT_TTL_MS,
  type Consent,
  openConsent,
  persistentHolders,
  signConsent,
} from '../certificate/consents.ts';
import { encodeParts } from '../certificate/encoding.ts';
import { configHash, currentLink, firstLink, type KeyHistory } from '../certificate/history.ts';
import {
  type PlannedChange,
  planResolution,
  resolutionObstacle,
} from '../certificate/resolution.ts';
import { isQuorum } from '../certificate/state-proof.ts';
import { sameKeyConfig } from '../key-config.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import { checkConfirmed } from '../keys/usability.ts';
import { type ConflictServices, compareWithAll } from './key-conflicts.ts';
import type { Comparison } from './key-states.ts';
import { isProvable } from './state-proofs.ts';

/** Maximum number of no-op changes that one resolution adds to the target branch. */
const MAX_PADDING = 4;
/** Maximum number of steps that one command proves at a time, or applies one by one. */
const MAX_PROVEN_STEPS = 2 * MAX_PADDING;

/** The inputs for planning a resolution. */
interface Fork {
  readonly entry: KeyEntry;
  readonly reports: readonly Comparison[];
  readonly target: KeyHistory;
  readonly other: KeyHistory;
}

/**
 * Consents to the changes that resolve a fork, and applies those that have a quorum.
 * @throws NOT_FOUND, PEER_UNREACHABLE; CONFLICT if the named host's branch cannot be the target;
 * TOO_LARGE; REFUSED_BY_POLICY if the key was restored from a backup and its configuration has not
 * been confirmed since.
 */
export async function resolveKey(
  request: ResolveKeyRequest,
  services: ConflictServices,
): Promise<Omit<ResolveResponse, 'key'>> {
  const { keyId } = services.deps.keyring.get(request.key).key;
  let fork = await findFork(keyId, request, services);
  let waitingFor: readonly PeerId[] = [];
  // This host may have to pad its own branch before it can safely consent to the other branch's
  // changes (see `isSafe`), so run two rounds. A protected key may advance by only one step per
  // round (see `isProvable`), so it gets further rounds while it makes progress.
  for (let round = 0; round < MAX_PROVEN_STEPS && fork !== undefined; round++) {
    const { target, entry } = fork;
    waitingFor = await consentAndApply(fork, services);
    fork = await findFork(keyId, { ...request, configHash: undefined }, services);
    if (fork !== undefined && !sameOutcome(fork.target, target))
      throw changedMeanwhile(request, fork.entry);
    const hasAdvanced = fork?.entry.configHash !== entry.configHash;
    if (round > 0 && !(hasAdvanced && services.states.proofs.isRequired(entry.key))) break;
  }
  return fork === undefined ? { state: 'done', waitingFor: [] } : { state: 'waiting', waitingFor };
}

/**
 * Whether two histories are equal apart from padding. A retired key keeps its last configuration,
 * so retirement is compared separately.
 */
const sameOutcome = (a: KeyHistory, b: KeyHistory): boolean =>
  sameKeyConfig(a.config, b.config) && (a.retired === undefined) === (b.retired === undefined);

/**
 * Compares this host's state of the key with that of all connected members, and returns the two
 * branches to merge.
 * @returns undefined if there is nothing to resolve.
 */
async function findFork(
  keyId: KeyId,
  request: ResolveKeyRequest,
  services: ConflictServices,
): Promise<Fork | undefined> {
  const reports = await compareWithAll(keyId, services);
  const entry = services.deps.keyring.get(keyId);
  const { name } = entry.key;
  checkConfirmed(entry, services.deps);
  const stateAt = (host: string): KeyHistory => {
    const state =
      host === services.self ? entry.state : reports.find(({ peer }) => peer === host)?.history;
    if (state !== undefined) return state;
    throw new BzzzError(
      'PEER_UNREACHABLE',
      `cannot get a verifiable state of key ${name} from ${host}`,
      {
        why: 'the host must be connected and have the key',
        hint: `run \`bzzz key show ${name}\` to list the holders with a conflicting configuration`,
      },
    );
  };
  const target = stateAt(request.with);
  const hash = configHash(target);
  if ((request.configHash ?? hash) !== hash) throw changedMeanwhile(request, entry);
  const ofHolders = reports.flatMap(({ peer, history }) =>
    isHolder(entry.key, peer) ? (history ?? []) : [],
  );
  const candidates =
    entry.configHash !== hash
      ? [entry.state]
      : request.from === undefined
        ? ofHolders
        : [stateAt(request.from)];
  const branches = new Map(candidates.map((state) => [configHash(state), state]));
  branches.delete(hash);
  const [other, ...more] = branches.values();
  if (more.length > 0) {
    throw new BzzzError('CONFLICT', `key ${name} has ${branches.size} conflicting configurations`, {
      hint: 'resolve one conflict at a time; use --from to specify a host with the conflicting configuration',
    });
  }
  if (other === undefined) {
    const unreachable = services.states.conflicts
      .of(entry)
      .filter(({ peer }) => !reports.some((report) => report.peer === peer));
    if (unreachable.length === 0) return undefined;
    throw new BzzzError(
      'PEER_UNREACHABLE',
      `no host on the other branch of key ${name} responded`,
      {
        why: `the other branch was last seen on ${unreachable.map(({ peer }) => peer).join(', ')}`,
        hint: 'start those hosts, then run the command again',
      },
    );
  }
  checkTarget(other, target, name);
  if (hash !== entry.configHash) checkProven(target, entry, reports, services);
  return { entry, reports, target, other };
}

/**
 * Anyone with a host's identity can report a branch in its name. For a protected key, the target
 * needs a proof under this host's link, or else a threshold of proofs under its own.
 * @throws CONFLICT.
 */
function checkProven(
  target: KeyHistory,
  { key, linkHash }: KeyEntry,
  reports: readonly Comparison[],
  { states: { proofs } }: ConflictServices,
): void {
  if (!proofs.isRequired(key)) return;
  const link = currentLink(target);
  const given = reports
    .flatMap((report) => proofs.verify(link, report.proofs))
    .filter(({ config, untilMs }) => config === configHash(target) && untilMs === null);
  if (equalBytes(link.hash, linkHash) ? given.length > 0 : isQuorum(link, given)) return;
  throw new BzzzError('CONFLICT', `that configuration of key ${key.name} lacks share proofs`, {
    why: 'the key is protected, and a stolen identity is enough to forge a configuration',
    hint: 'start its holders and run `bzzz recovery set` on them, or check the configuration on that host and use `bzzz key trust`',
  });
}

const changedMeanwhile = (request: ResolveKeyRequest, { key: { name } }: KeyEntry): BzzzError =>
  new BzzzError('CONFLICT', `the configuration of key ${name} has changed on ${request.with}`, {
    hint: `check \`bzzz key show ${name}\` and run the command again`,
  });

/** @throws CONFLICT if `other` cannot be brought to `target`. */
function checkTarget(other: KeyHistory, target: KeyHistory, name: string): void {
  const isLong =
    target.retired === undefined && other.changes.length - target.changes.length >= MAX_PADDING;
  const reason = resolutionObstacle(other, target) ?? (isLong ? 'longer' : undefined);
  if (reason === undefined) return;
  const why = {
    retired: 'the key was retired on the other branch, and retirement is permanent',
    managed: 'the key became a managed CA on the other branch, which is permanent',
    newer: 'the other branch has different holders and newer shares',
    longer: `the other branch has at least ${MAX_PADDING} more changes`,
  }[reason];
  throw new BzzzError('CONFLICT', `cannot resolve the fork of key ${name} in favor of that host`, {
    why,
    hint: 'if the other branch is legitimate, specify one of its hosts; otherwise run `bzzz key trust` on its hosts',
  });
}

/** @returns the holders whose consents or proofs are still missing. */
async function consentAndApply(
  { entry, reports, target, other }: Fork,
  services: ConflictServices,
): Promise<readonly PeerId[]> {
  const { deps, self, clusterId, states } = services;
  const { keyId } = entry.key;
  const branches = [target, other];
  const plan = planResolution(target, branches);
  for (const [i, branch] of branches.entries()) {
    checkResolutionFits(
      branch,
      (plan[i] ?? []).map(({ change }) => change),
    );
  }
  const steps = plan.flat();
  const signed = steps.filter(
    (step) => persistentHolders(step.before).includes(self) && isSafe(step, entry),
  );
  const own = [...new Set(signed.map(({ change }) => change.id))].map((id) =>
    signConsent(id, deps.clock.wallMs(), clusterId, deps.signer),
  );
  const missing = new Set<PeerId>();
  if (states.proofs.isRequired(entry.key)) {
    const untilMs = deps.clock.wallMs() + CONSENT_TTL_MS;
    const provable = signed.filter(({ change }) => isProvable(change, entry));
    for (const { change } of provable.slice(0, MAX_PROVEN_STEPS))
      await states.proofs.approve(change, untilMs);
    for (const peer of plan.flatMap((branch) => missingProofs(branch, entry, services)))
      missing.add(peer);
  }
  const voters = [...new Set(steps.flatMap(({ before }) => persistentHolders(before)))];
  states.resolutionConsents.set(keyId, { consents: own, voters });
  const consents = [
    ...own,
    ...reports
      .filter(({ peer }) => voters.includes(peer))
      .flatMap((report) => consentsOf(report, services)),
  ];
  for (const branch of plan) {
    const votes = branch.map((step) => ({ ...step, given: votesFor(step, consents) }));
    const belowQuorum = votes.filter(({ before, given }) => given.length < before.threshold);
    for (const { before, given } of belowQuorum) {
      for (const peer of persistentHolders(before)) {
        if (peer !== self && !given.some(({ by }) => by === peer)) missing.add(peer);
      }
    }
    if (belowQuorum.length > 0 || votes.length === 0) continue;
    const changes = votes.map(({ change, before, given }) => ({
      body: change.body,
      consents: given.slice(0, before.threshold).map(({ envelope }) => envelope),
    }));
    const links = [...new Set([firstLink(target), currentLink(target)])];
    await distribute(keyId, encodeParts({ links, changes }), reports, services);
  }
  return [...missing];
}

/** Returns the other holders that have yet to prove the first step that a branch cannot reach. */
function missingProofs(
  branch: readonly PlannedChange[],
  entry: KeyEntry,
  { self, states }: ConflictServices,
): readonly PeerId[] {
  const given = branch.map(({ change }) => new Set(states.proofs.supporters(entry, change)));
  const next = given[given.findLastIndex(({ size }) => size >= entry.key.threshold) + 1];
  if (next === undefined) return [];
  return persistentHolders(entry.key).filter((peer) => peer !== self && !next.has(peer));
}

/**
 * Whether this host can safely consent to a step. A consent with a future change number could be
 * replayed to undo a change that this host applies in the meantime. A step is safe in these cases:
 * - The key is retired on this host.
 * - The step's number is no higher than that of this host's next change.
 * - The step is a no-op.
 */
const isSafe = ({ change, before }: PlannedChange, { changeCount, state }: KeyEntry): boolean =>
  state.retired !== undefined ||
  change.number <= changeCount + 1 ||
  (change.terms !== null && sameKeyConfig(change.terms, before));

/** Returns a peer's own unexpired consents. If any is malformed, all are ignored. */
function consentsOf(
  { peer, consents }: Comparison,
  { deps, clusterId }: ConflictServices,
): readonly Consent[] {
  try {
    return consents
      .map((envelope) => openConsent(envelope, clusterId))
      .filter(({ by, untilMs }) => by === peer && untilMs > deps.clock.wallMs());
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    deps.log.info({ peer, code }, `ignored consents from another host: ${message}`);
    return [];
  }
}

const votesFor = (
  { change, before }: PlannedChange,
  consents: readonly Consent[],
): readonly Consent[] =>
  persistentHolders(before).flatMap(
    (peer) => consents.find((consent) => consent.by === peer && consent.change === change.id) ?? [],
  );

/**
 * Applies a certificate (the key's signed history) locally and pushes it to the peers. A peer that
 * misses the push fetches the certificate when it next connects.
 */
async function distribute(
  keyId: KeyId,
  evidence: Uint8Array,
  reports: readonly Comparison[],
  { deps, states }: ConflictServices,
): Promise<void> {
  await deps.keyring.add(evidence);
  // The proofs of another branch's link are not stored here.
  for (const { proofs } of reports) if (proofs) await deps.keyring.add(evidence, { proofs });
  const offers = await Promise.allSettled(
    reports.map(({ peer }) => states.offer(keyId, peer, evidence)),
  );
  const missed = reports.filter((_, i) => offers[i]?.status === 'rejected').map(({ peer }) => peer);
  if (missed.length > 0)
    deps.log.info({ keyId, missed }, 'failed to send the fork resolution to some hosts');
}
