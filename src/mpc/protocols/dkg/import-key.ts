/**
 * Handles `bzzz key import` on one host. To import a FROST key that was generated elsewhere, the
 * operator of each holder (a host that is to hold a share) imports that host's share. The last
 * holder to do so proposes a session in which all holders sign the key's public record.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { pause } from '../../../base/pause.ts';
import type { ImportKeyRequest } from '../../api/requests.ts';
import { type ImportConfig, parsePackages } from '../../keys/import-config.ts';
import { throwIfAborted } from '../../runtime/wait.ts';
import type { DkgContext } from './context.ts';
import { runKeygen } from './create-key.ts';
import { isNameTaken, KeygenSession } from './keygen-session.ts';
import { planImport, planImportConfig } from './plan-key.ts';

/**
 * How long a repeated import waits for an attempt that may already be complete on other holders.
 * The wait is bounded, because a faulty holder can keep an attempt open forever.
 */
const COMPLETION_MS = 5_000;
const POLL_MS = 100;

const awaitsCertificate = ({ attestation, ended, pending }: KeygenSession): boolean =>
  attestation !== undefined && (!ended || pending);

/**
 * Imports this host's share, and creates the key if all other holders have imported theirs.
 * @returns the key's id, or else the holders that have not imported their shares.
 * @throws the errors of parsing the packages, `planImportConfig` and `runKeygen`; BAD_REQUEST if
 * the share belongs to another holder.
 */
export async function importKey(
  request: ImportKeyRequest,
  signal: AbortSignal,
  context: DkgContext,
): Promise<{ readonly keyId?: KeyId; readonly waitingFor: readonly PeerId[] }> {
  const { deps, options, self, imports, shares, registry } = context;
  const read = parsePackages(request.keyPackage, request.publicKeyPackage, deps.suites);
  let config: ImportConfig;
  try {
    const { groupKey } = read.public;
    const nameTaken = (name: string): boolean => isNameTaken(name, context, groupKey);
    config = planImportConfig(request, read, nameTaken, deps);
    const participant = config.parties[read.share.index - 1];
    if (participant !== self) {
      throw new BzzzError('BAD_REQUEST', `share ${read.share.index} belongs to another host`, {
        why: `--participants assigns this share to ${participant}, but this host is ${self}`,
        hint: 'import the share on that host, or list the holders in the order of their shares',
      });
    }
    const attempts = (): readonly KeygenSession[] =>
      registry.listOf(KeygenSession).filter((session) => session.imports(groupKey));
    const untilMs = deps.clock.now() + COMPLETION_MS;
    await imports.checkRetry(config);
    // If the attempt completes, `clearImportsOf` rejects this import and the share is kept. No await
    // may separate the last check from `abandon`, or the host could attest in between.
    while (attempts().some(awaitsCertificate) && deps.clock.now() < untilMs) {
      await pause(deps.clock, POLL_MS, signal);
      throwIfAborted(signal);
      await imports.checkRetry(config);
    }
    // This import replaces all earlier attempts. Nothing is lost, because the operator has the
    // files.
    imports.drop(groupKey);
    for (const session of attempts()) {
      session.supersede({ code: 'CANCELLED', message: 'an operator restarted the import' });
    }
    await shares.clearImportsOf(groupKey);
    imports.add(config, read);
  } catch (error) {
    read.share.signingShare.wipe();
    throw error;
  }
  deps.emit('key.brought', { name: config.name, parties: config.parties });
  const waitingFor = await imports.missing(config);
  if (waitingFor.length > 0) return { waitingFor };
  const plan = planImport(config, request.timeoutMs, options, deps);
  return { keyId: await runKeygen(plan, signal, context), waitingFor };
}
