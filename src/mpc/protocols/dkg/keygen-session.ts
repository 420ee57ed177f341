/**
 * The DKG session that creates or imports a key. It ends with the key's certificate, which is the
 * outcome signed by all participants. The session then adds the key to the keyring, activates this
 * host's share and publishes the certificate in the DHT.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeygenProposal, KeyInfo, SignedProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { importDealing } from './machine/index.ts';
import { DkgSession } from './session.ts';

export class KeygenSession extends DkgSession<KeygenProposal> {
  constructor(
    context: DkgContext,
    signed: SignedProposal<KeygenProposal>,
    body: ProposeBody | undefined,
  ) {
    const { proposal } = signed;
    const { imported } = proposal;
    super(context, signed, body, {
      epoch: 0,
      dealing:
        imported &&
        ((deps) => importDealing(signed, deps, () => context.imports.shareFor(proposal))),
      ...(imported && {
        beforeAttesting: async () => {
          await context.imports.consume(signed);
          await context.shares.clearImportsOf(imported.groupKey);
        },
      }),
      certified: (certificate, key) => storeCertificate(context, signed, certificate, key),
    });
  }

  /** Whether this session imports the given public key. */
  imports(groupKey: Uint8Array): boolean {
    const { imported } = this.signed.proposal;
    return imported !== undefined && equalBytes(imported.groupKey, groupKey);
  }
}

async function storeCertificate(
  context: DkgContext,
  { sid, proposal }: SignedProposal<KeygenProposal>,
  certificate: Uint8Array,
  { keyId, name }: KeyInfo,
): Promise<void> {
  const { keyring, clock, log, emit } = context.deps;
  const { entry } = await keyring.add(certificate, { createdAtMs: clock.wallMs() });
  await context.shares.update(entry);
  await context.deps.sessions.dropAttestation(sid);
  if (proposal.imported !== undefined)
    await context.imports.completed(sid, proposal.imported.groupKey);
  log.info({ sessionId: sid, keyId, name }, 'key created');
  const requester = proposal.proposer === context.self ? {} : { requester: proposal.proposer };
  emit('key.created', { keyId, name, sessionId: sid, ...requester });
  context.publish(entry, proposal.proposer === context.self ? 'author' : 'witness');
}

/**
 * Whether the name is used by a key, an unfinished key generation, or a key request that is waiting
 * for participants to enroll.
 * @param exceptImportsOf a public key whose unfinished imports do not count.
 */
export function isNameTaken(
  name: string,
  { deps, enrollments, registry }: DkgContext,
  exceptImportsOf?: Uint8Array,
): boolean {
  if (deps.keyring.byName(name).length > 0 || enrollments.nameTaken(name)) return true;
  return registry
    .listOf(KeygenSession)
    .some(
      (session) =>
        session.signed.proposal.name === name &&
        !(exceptImportsOf !== undefined && session.imports(exceptImportsOf)) &&
        (!session.ended || session.pending),
    );
}
