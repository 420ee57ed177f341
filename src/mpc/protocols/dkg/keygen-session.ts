/**
 * The DKG session that creates or imports a key. It ends with the key's certificate, which is the
 * outcome signed by all participants. The session then adds the key to the keyring, activates this
 * host's share and publishes the certificate in the DHT.
 * @module
 */
import type { SessionId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { Secret } from '../../../threshold/secret.ts';
import { dkgPeers, importsKey, importsPrivateKey } from '../../proposal.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeygenProposal, KeyInfo, SignedProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { importDealing, type PersistedKeygen, privateKeyDealing } from './machine/index.ts';
import { DkgSession, type DkgVariant } from './session.ts';

export class KeygenSession extends DkgSession<KeygenProposal> {
  readonly #scalar: Secret | undefined;

  /**
   * @param scalar the private key, if this host imports one. The session wipes it when it has been
   * dealt, and at the latest when the session ends or closes.
   */
  constructor(
    context: DkgContext,
    signed: SignedProposal<KeygenProposal>,
    body: ProposeBody | undefined,
    scalar?: Secret,
  ) {
    super(context, signed, body, {
      epoch: 0,
      ...sourceOfShares(context, signed, scalar),
      certified: (certificate, key) => storeCertificate(context, signed, certificate, key),
    });
    this.#scalar = scalar;
    if (scalar !== undefined) this.onEnd(() => scalar.wipe());
  }

  /**
   * Whether this session imports the given public key. For a private key, that is known only after
   * round 2.
   */
  imports(groupKey: Uint8Array): boolean {
    const { proposal } = this.signed;
    const key = importsPrivateKey(proposal) ? this.state.attestation?.public : proposal.imported;
    return key !== undefined && equalBytes(key.groupKey, groupKey);
  }

  override resume(persisted: PersistedKeygen): void {
    super.resume(persisted);
    this.onRosterChanged();
  }

  onRosterChanged(): void {
    const roster = this.context.deps.roster();
    const peers = this.parties.filter((peer) => roster.statusOf(peer) === 'removed');
    this.feed({ type: 'removed', peers });
  }

  /** Stops waiting for the certificate and releases the name. See machine/abandon.ts. */
  abandon(reason: string): void {
    this.feed({ type: 'abandon', reason });
  }

  override close(): void {
    super.close();
    this.#scalar?.wipe();
  }
}

function sourceOfShares(
  context: DkgContext,
  signed: SignedProposal<KeygenProposal>,
  scalar: Secret | undefined,
): Pick<DkgVariant, 'dealing' | 'channel' | 'beforeAttesting'> {
  const { imports, shares } = context;
  const { protection } = context.deps;
  const { sid, proposal } = signed;
  const { imported } = proposal;
  if (imported !== undefined) {
    return {
      dealing: (deps) => importDealing(signed, deps, () => imports.shareFor(proposal)),
      async beforeAttesting() {
        await imports.consume(signed);
        await shares.clearImportsOf(imported.groupKey);
      },
    };
  }
  if (!importsPrivateKey(proposal)) return { dealing: undefined };
  return {
    dealing: (deps) => privateKeyDealing(signed, deps, scalar),
    // The key is already valuable, so a stolen identity key must not be enough to obtain a share.
    channel: {
      isProtected: protection.isListLost || protection.unlisted(dkgPeers(proposal)).length === 0,
      link: undefined,
    },
    async beforeAttesting({ public: { groupKey } }) {
      await clearEarlierImports(sid, groupKey, context);
      await imports.recordAttempt(signed, groupKey);
    },
  };
}

/**
 * Erases this host's shares of failed attempts to import a public key. A faulty holder could
 * otherwise complete such an attempt later, as a second key with its own rules.
 * @param sid the new attempt.
 * @throws CONFLICT if another attempt is running or has completed.
 */
export async function clearEarlierImports(
  sid: SessionId,
  groupKey: Uint8Array,
  { registry, shares }: DkgContext,
): Promise<void> {
  const earlier = registry
    .listOf(KeygenSession)
    .filter((session) => session.sid !== sid && session.imports(groupKey));
  if (earlier.some(({ ended }) => !ended)) {
    throw new BzzzError('CONFLICT', 'another import of this key is in progress', {
      hint: 'wait for it to end, and then check `bzzz key ls`',
    });
  }
  for (const session of earlier.filter(({ pending }) => pending))
    session.supersede({ code: 'CANCELLED', message: 'an operator restarted the import' });
  await shares.clearImportsOf(groupKey);
}

async function storeCertificate(
  context: DkgContext,
  { sid, proposal }: SignedProposal<KeygenProposal>,
  certificate: Uint8Array,
  { keyId, name, groupKey }: KeyInfo,
): Promise<void> {
  const { keyring, clock, log, emit } = context.deps;
  const { entry } = await keyring.add(certificate, { createdAtMs: clock.wallMs() });
  await context.shares.update(entry);
  await context.deps.sessions.dropAttestation(sid);
  const isImport = importsKey(proposal);
  if (isImport) await context.imports.completed(sid, groupKey);
  log.info({ sessionId: sid, keyId, name }, 'key created');
  const origin = isImport ? { imported: true } : {};
  const requester = proposal.proposer === context.self ? {} : { requester: proposal.proposer };
  const owner = proposal.owner && { owner: proposal.owner.user };
  emit('key.created', { keyId, name, sessionId: sid, ...requester, ...origin, ...owner });
  context.publish(entry, proposal.proposer === context.self ? 'author' : 'witness');
}

/**
 * Whether the name is used by a key, the access list, an unfinished key generation, or a key request
 * that is waiting for participants to enroll.
 * @param exceptImportsOf a public key whose unfinished imports do not count.
 */
export function isNameTaken(
  name: string,
  context: DkgContext,
  exceptImportsOf?: Uint8Array,
): boolean {
  const { deps, enrollments } = context;
  if (deps.keyring.listedNames.isReserved(name)) return true;
  if (deps.keyring.byName(name).length > 0 || enrollments.nameTaken(name)) return true;
  return isBeingCreated(name, context, exceptImportsOf);
}

export function isBeingCreated(
  name: string,
  { registry }: DkgContext,
  exceptImportsOf?: Uint8Array,
): boolean {
  return registry
    .listOf(KeygenSession)
    .some(
      (session) =>
        session.signed.proposal.name === name &&
        !(exceptImportsOf !== undefined && session.imports(exceptImportsOf)) &&
        (!session.ended || session.pending),
    );
}
