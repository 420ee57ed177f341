/**
 * Imports this node's share of a key that exists elsewhere; see exchange/imports.ts for the rest.
 * @module
 */
import type { KeyId, PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { ImportKeyRequest } from '../../api/requests.ts';
import { type ImportTerms, readPackages } from '../../keys/import-terms.ts';
import { wipe } from '../../keys/sharefile.ts';
import type { Services } from '../../runtime/services.ts';
import type { Sessions } from '../../runtime/sessions.ts';
import { runKeygen } from './create-key.ts';
import { planImport, planTerms } from './plan-key.ts';

/**
 * Imports this node's share. The last of the holders to do so creates the key.
 * @returns the key's id, or the holders that have not imported theirs.
 * @throws what `readPackages` and `planTerms` throw; BAD_REQUEST for a share that is another
 * party's; what `runKeygen` throws.
 */
export async function importKey(
  request: ImportKeyRequest,
  signal: AbortSignal,
  services: Pick<Services, 'deps' | 'options' | 'self' | 'imports' | 'shares' | 'background'>,
  registry: Pick<Sessions, 'policy' | 'nameTaken' | 'openKeygen' | 'endImports'>,
): Promise<{ readonly keyId?: KeyId; readonly waitingFor: readonly PeerId[] }> {
  const { deps, options, self, imports, shares } = services;
  const read = readPackages(request.keyPackage, request.publicKeyPackage, deps.suites);
  let terms: ImportTerms;
  try {
    const { groupKey } = read.public;
    const nameTaken = (name: string): boolean => registry.nameTaken(name, groupKey);
    terms = planTerms(request, read, nameTaken, options, deps);
    const seat = terms.parties[read.share.index - 1];
    if (seat !== self) {
      throw new BzzzError('BAD_REQUEST', `the share is party ${read.share.index}'s`, {
        why: `the participants give that place to ${seat}, and this is ${self}`,
        hint: 'import it on that host, or name the holders in the order of their shares',
      });
    }
    await imports.checkRetry(terms);
    // This command replaces every earlier attempt. The operator has the files, so nothing is lost.
    imports.drop(groupKey);
    registry.endImports(groupKey);
    await shares.clearImportsOf(groupKey);
    imports.add(terms, read);
  } catch (error) {
    wipe(read.share.signingShare);
    throw error;
  }
  deps.emit('key.brought', { name: terms.name, parties: terms.parties });
  const waitingFor = await imports.missing(terms);
  if (waitingFor.length > 0) return { waitingFor };
  const plan = planImport(terms, request.timeoutMs, options, deps);
  return { keyId: await runKeygen(plan, signal, services, registry), waitingFor };
}
