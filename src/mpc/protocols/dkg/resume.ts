/**
 * Crash recovery for DKG sessions. It resumes a session from disk at startup, or when a peer sends
 * an inquiry, which asks how the session ended.
 *
 * A participant attests by signing the session's outcome, and the key's certificate consists of all
 * attestations. A host that may have attested must therefore keep its share, and a restart is no
 * reason to refuse: the certificate could already exist elsewhere. (machine/abandon.ts has the only
 * reasons.) A new share is called pending until the certificate arrives.
 * Each certified refresh or reshare starts the key's next epoch.
 * @module
 */

import type { SessionId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import { firstLink } from '../../certificate/history.ts';
import { checkCommon } from '../../policy/policy.ts';
import { hasFlag, isDkg, isKeygen, isReshare } from '../../proposal.ts';
import { isTerminal } from '../../sessions/fold.ts';
import type { DkgProposal, SignedProposal } from '../../types.ts';
import { decodeAttestation } from './attestation.ts';
import type { DkgContext } from './context.ts';
import { KeygenSession } from './keygen-session.ts';
import { type Attestation, checkPending, type PersistedKeygen } from './machine/index.ts';
import { pruneRefusals, ReshareSession } from './reshare-session.ts';

/** Restores a session from disk, unless it is already in memory or nothing is left to resume. */
export function resumeDkgSession(
  signed: SignedProposal<DkgProposal>,
  context: DkgContext,
): Promise<void> {
  const { registry, deps } = context;
  return registry.once(signed.sid, async () => {
    if (registry.has(signed.sid)) return;
    const persisted = await readPersisted(signed, context);
    if (persisted === undefined || registry.closed) return;
    const session = restoredSession(signed, context);
    const { parties } = session;
    await deps.sessions.register(signed, parties, parties.length, {
      participating: true,
      sync: true,
    });
    if (registry.closed) return;
    // No await may separate these calls. Before `resume`, the machine does not know that it has
    // attested, and would refuse the session.
    registry.restore(session);
    session.resume(persisted);
  });
}

/**
 * Reads the stored state from which the machine resumes. Returns undefined, so that this host stays
 * silent, in these cases:
 * - This host lacks the epoch that the session changes, or the key has already moved past it.
 * - The session is a key recovery. The owner's consent to it does not survive a restart.
 * - The pending share is unreadable. The host may have attested, so it must not refuse.
 * - This host never joined the session, and {@link mayRefuse} is false.
 */
async function readPersisted(
  signed: SignedProposal<DkgProposal>,
  context: DkgContext,
): Promise<PersistedKeygen | undefined> {
  const { keyring, sessions, log } = context.deps;
  const { sid, proposal } = signed;
  if (proposal.kind === 'reshare') {
    const entry = keyring.byId(proposal.keyId);
    if (hasFlag(proposal, 'recover') && keyring.bySession(sid) === undefined) {
      const known = sessions.get(sid);
      if (known?.participating === true && !isTerminal(known.view.state)) {
        const lapsed = { code: 'INTERRUPTED', message: 'this host restarted' } as const;
        context.registry.reports.add(sid, 'failed', lapsed);
      }
      return undefined;
    }
    const jumps =
      entry && hasFlag(proposal, 'jump') && equalBytes(proposal.previous, entry.linkHash);
    if (entry === undefined || (entry.key.epoch < proposal.keyEpoch && !jumps)) {
      log.warn(
        { sessionId: sid, hint: 'start the other holders of the key' },
        'key change is unfinished; waiting for the result from other holders',
      );
      return undefined;
    }
    if (entry.key.epoch > proposal.keyEpoch) {
      await finishSuperseded(sid, context);
      return undefined;
    }
  } else {
    const entry = keyring.bySession(sid);
    if (entry !== undefined) {
      await context.shares.update(entry);
      return { signed, certificate: firstLink(entry.state).bytes };
    }
  }
  const refusal = await sessions.refusals.get(sid);
  if (refusal !== undefined) return { signed, refusal };
  try {
    const attestation = await attested(signed, context);
    if (attestation !== undefined) return { signed, attestation };
    const takesPart = sessions.get(sid)?.participating === true;
    return takesPart || mayRefuse(proposal, context) ? { signed } : undefined;
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    log.error(
      {
        sessionId: sid,
        code,
        hint: 'run `bzzz key show NAME` to see the state of each share and the remedy',
      },
      `failed to complete a key change on this host: ${message}`,
    );
    return undefined;
  }
}

/**
 * Whether this host may refuse a session that it never joined. Each refusal stays on disk, so their
 * number is limited per proposer. Staying silent delays only that proposer's own sessions.
 */
function mayRefuse(proposal: DkgProposal, { deps, registry }: DkgContext): boolean {
  try {
    checkCommon(proposal, registry.policy);
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    deps.log.debug({ proposer: proposal.proposer, code }, `ignored session inquiry: ${message}`);
    return false;
  }
  return deps.sessions.refusals.hasQuota(proposal.proposer);
}

/** Constructs the session into which the result of {@link readPersisted} is loaded. */
function restoredSession(
  signed: SignedProposal<DkgProposal>,
  context: DkgContext,
): KeygenSession | ReshareSession {
  if (isKeygen(signed)) return new KeygenSession(context, signed, undefined);
  const entry = isReshare(signed) ? context.deps.keyring.byId(signed.proposal.keyId) : undefined;
  if (!isReshare(signed) || entry === undefined) {
    throw new BzzzError('INTERNAL', `key for session ${signed.sid} not found`);
  }
  return new ReshareSession(context, signed, undefined, { key: entry.key, hash: entry.linkHash });
}

/**
 * Cleans up after a session whose target epoch is already certified, whether by this session or by
 * a competing one.
 */
async function finishSuperseded(sid: SessionId, context: DkgContext): Promise<void> {
  const { keyring, sessions } = context.deps;
  const entry = keyring.bySession(sid);
  if (entry !== undefined) {
    await context.shares.update(entry);
    await sessions.markCompleted(sid);
  }
  await sessions.dropAttestation(sid);
  const stale = { code: 'STALE_EPOCH', message: 'superseded by another key change' } as const;
  if (entry === undefined) context.registry.reports.add(sid, 'failed', stale);
  else context.registry.reports.add(sid, 'completed', { keyId: entry.key.keyId });
}

/**
 * Whether this host may have attested. Before attesting, it stores either a pending share or, if it
 * keeps no share on disk, the attestation alone.
 */
export async function hasAttested(sid: SessionId, { deps }: DkgContext): Promise<boolean> {
  const { keystore, sessions } = deps;
  if ((await sessions.attestation(sid)) !== undefined) return true;
  return keystore.hasPending(sid);
}

/**
 * Reads the stored attestation, and verifies the pending share against it.
 * @throws SHARE_CORRUPT, BAD_MESSAGE.
 */
async function attested(
  { sid, proposal }: SignedProposal<DkgProposal>,
  { deps: { keystore, sessions, suites } }: DkgContext,
): Promise<Attestation | undefined> {
  const encoded = await sessions.attestation(sid);
  if (encoded !== undefined) return decodeAttestation(encoded);
  const stored = await keystore.pending(sid);
  if (stored === undefined) return undefined;
  using _owned = stored.share.signingShare;
  const attestation = decodeAttestation(stored.attached);
  checkPending(suiteOf(proposal.suite, suites), stored.share, attestation);
  return attestation;
}

/**
 * At startup, resumes every DKG session that was running or that left a share without a
 * certificate.
 */
export async function resumeSessions(context: DkgContext): Promise<void> {
  const { deps, shares } = context;
  const { sessions, keystore, keyring, log } = deps;
  await pruneRefusals(deps);
  for (const { signed, participating, view } of sessions.list()) {
    if (isDkg(signed) && participating && !isTerminal(view.state))
      await resumeDkgSession(signed, context);
  }
  // Retained shares and those of superseded sessions stay on disk, but wait for no certificate.
  const idle = new Set(
    (await shares.pending.list())
      .filter((one) => one.isRetained || one.epoch <= (keyring.byId(one.keyId)?.key.epoch ?? -1))
      .map(({ id }) => id),
  );
  const awaited = (await keystore.pendingSessions()).filter((sid) => !idle.has(sid));
  for (const sid of [...awaited, ...(await sessions.attestedSessions())]) {
    const signed = sessions.get(sid)?.signed;
    if (signed !== undefined && isDkg(signed)) await resumeDkgSession(signed, context);
    // The session has no record, but keep its share. The certificate may still arrive. A peer's
    // inquiry may also supply the proposal that is needed to resume the session.
    else if (!sessions.refusals.has(sid))
      log.error(
        {
          sessionId: sid,
          hint: 'run `bzzz key show NAME` to see the state of each share and the remedy',
        },
        'found a leftover share from an unknown key change',
      );
  }
}
