/**
 * A key generation on this node.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { KeygenProposal, KeyInfo, SignedProposal } from '../../types.ts';
import type { DkgContext } from './context.ts';
import { DealtSession } from './dealt-session.ts';
import { importDealing } from './machine/index.ts';

/** One running key generation. */
export class KeygenSession extends DealtSession<KeygenProposal> {
  constructor(
    host: DkgContext,
    sealed: SignedProposal<KeygenProposal>,
    body: ProposeBody | undefined,
  ) {
    const { proposal } = sealed;
    const { imported } = proposal;
    super(host, sealed, body, {
      epoch: 0,
      dealing:
        imported && ((deps) => importDealing(sealed, deps, () => host.imports.shareFor(proposal))),
      ...(imported && {
        beforeAttesting: async () => {
          await host.imports.spend(sealed);
          await host.shares.clearImportsOf(imported.groupKey);
        },
      }),
      certified: (certificate, key) => keep(host, sealed, certificate, key),
    });
  }

  /** Whether this session imports the public key. */
  imports(groupKey: Uint8Array): boolean {
    const { imported } = this.sealed.proposal;
    return imported !== undefined && equalBytes(imported.groupKey, groupKey);
  }
}

async function keep(
  host: DkgContext,
  { sid, proposal }: SignedProposal<KeygenProposal>,
  certificate: Uint8Array,
  { keyId, name }: KeyInfo,
): Promise<void> {
  const { keyring, clock, logger, emit } = host.deps;
  const { entry } = await keyring.add(certificate, { createdAtMs: clock.wallMs() });
  await host.shares.update(entry);
  await host.deps.sessions.dropConsent(sid);
  if (proposal.imported !== undefined)
    await host.imports.completed(sid, proposal.imported.groupKey);
  logger.info({ sessionId: sid, keyId, name }, 'a key was made');
  emit('key.created', { keyId, name, sessionId: sid });
  host.publish(entry, proposal.proposer === host.self ? 'author' : 'witness');
}

/**
 * Whether a key, an enrollment or an unfinished key generation has this name.
 * @param exceptImportsOf a public key whose unfinished imports do not count.
 */
export function isNameTaken(
  name: string,
  { deps, gatherings, registry }: DkgContext,
  exceptImportsOf?: Uint8Array,
): boolean {
  if (deps.keyring.byName(name).length > 0 || gatherings.nameTaken(name)) return true;
  return registry
    .liveOf(KeygenSession)
    .some(
      (live) =>
        live.sealed.proposal.name === name &&
        !(exceptImportsOf !== undefined && live.imports(exceptImportsOf)) &&
        (!live.ended || live.pending),
    );
}
