/**
 * Imports this node's share of a key that exists elsewhere; see exchange/imports.ts for the rest.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { ImportKeyRequest } from '../../api/requests.ts';
import { type ImportConfig, parsePackages } from '../../keys/import-config.ts';
import { wipe } from '../../keys/sharefile.ts';
import type { DkgContext } from './context.ts';
import { runKeygen } from './create-key.ts';
import { isNameTaken, KeygenSession } from './keygen-session.ts';
import { planImport, planImportConfig } from './plan-key.ts';

/**
 * Imports this node's share. The last of the holders to do so creates the key.
 * @returns the key's id, or the holders that have not imported theirs.
 * @throws what `readPackages` and `planTerms` throw; BAD_REQUEST for a share that is another
 * party's; what `runKeygen` throws.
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
    config = planImportConfig(request, read, nameTaken, options, deps);
    const participant = config.parties[read.share.index - 1];
    if (participant !== self) {
      throw new BzzzError('BAD_REQUEST', `the share is party ${read.share.index}'s`, {
        why: `the participants give that place to ${participant}, and this is ${self}`,
        hint: 'import it on that host, or name the holders in the order of their shares',
      });
    }
    await imports.checkRetry(config);
    // This command replaces every earlier attempt. The operator has the files, so nothing is lost.
    imports.drop(groupKey);
    for (const session of registry.listOf(KeygenSession)) {
      if (!session.imports(groupKey)) continue;
      session.abandon({ code: 'CANCELLED', message: 'the operator imported the key again' });
    }
    await shares.clearImportsOf(groupKey);
    imports.add(config, read);
  } catch (error) {
    wipe(read.share.signingShare);
    throw error;
  }
  deps.emit('key.brought', { name: config.name, parties: config.parties });
  const waitingFor = await imports.missing(config);
  if (waitingFor.length > 0) return { waitingFor };
  const plan = planImport(config, request.timeoutMs, options, deps);
  return { keyId: await runKeygen(plan, signal, context), waitingFor };
}
