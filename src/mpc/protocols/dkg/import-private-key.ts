/**
 * The dealer's side of importing a private key (`bzzz key import` without `--public`). This host
 * proposes a key generation in which it alone deals (machine/private-key-dealing.ts).
 *
 * | a member that tries to import       | is stopped by                                           |
 * | ----------------------------------- | ------------------------------------------------------- |
 * | a public key whose secret it lacks  | the proof of possession in round 1                      |
 * | under the id of another key         | the key id, which is a hash of the session id           |
 * | under the name of another key       | `checkKeygen`, as for a new key                         |
 * | a second copy with other rules      | each holder of the first copy (`clearEarlierImports`)   |
 * | its own key as a generated one      | the flag `dealt`, which stays in the certificate        |
 *
 * The other holders' operators are not asked, as for a new key.
 * @module
 */
import type { KeyId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { ageRecipient } from '../../../formats/age-key.ts';
import { sshFingerprint, sshKeyBlob } from '../../../formats/ssh-key.ts';
import type { Secret } from '../../../threshold/secret.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import { privateScalar } from '../../../threshold/suites/private-scalar.ts';
import type { CreateKeyRequest } from '../../api/requests.ts';
import { dkgPeers } from '../../proposal.ts';
import { planWithRetry } from '../../runtime/presence.ts';
import type { DkgContext } from './context.ts';
import { runKeygen } from './create-key.ts';
import { hasMembersFor } from './enrollments.ts';
import { clearEarlierImports, isNameTaken } from './keygen-session.ts';
import { planPrivateImport } from './plan-key.ts';

/**
 * Splits a private key among the holders. Unlike `createKey`, it starts no enrollment, which would
 * keep the key in memory for minutes.
 * @param privateKey see {@link privateScalar}. It is wiped as soon as it has been converted.
 * @throws the errors of `privateScalar`, `planPrivateImport` and `runKeygen`; CONFLICT if the key
 * was already imported; REFUSED_BY_POLICY for a recovery key or a user's SSH key.
 */
export async function importPrivateKey(
  request: CreateKeyRequest,
  privateKey: Secret,
  signal: AbortSignal,
  context: DkgContext,
): Promise<KeyId> {
  const { deps, options, imports } = context;
  const suite = suiteOf(request.suite, deps.suites);
  using scalar = privateScalar(suite.name, privateKey);
  privateKey.wipe();
  const groupKey = suite.verifyingShareOf({ index: 1, signingShare: scalar });
  if (suite.name === 'x25519') checkNotRecoveryKey(suite.publicKeyBytes(groupKey), context);
  if (suite.name === 'ed25519' || suite.name === 'ecdsa-p256')
    checkNotCredential(groupKey, context);
  await checkNotDuplicate(groupKey, context);
  const plan = await planWithRetry(
    () => planPrivateImport(request, (name) => isNameTaken(name, context), options, deps),
    () => hasMembersFor(request, deps),
    deps,
    signal,
  );
  await imports.checkRetry({ imported: { groupKey }, parties: dkgPeers(plan.signed.proposal) });
  await clearEarlierImports(plan.signed.sid, groupKey, context);
  return await runKeygen(plan, signal, context, scalar);
}

/** A recovery key is an age identity. Once imported, it would let requesters open a host's seals. */
function checkNotRecoveryKey(publicKey: Uint8Array, { deps }: DkgContext): void {
  const { protection, nameOf = String } = deps;
  const listed = protection.list.find(({ recipient }) => recipient === ageRecipient(publicKey));
  if (listed === undefined) return;
  throw new BzzzError(
    'REFUSED_BY_POLICY',
    `cannot import the recovery key of ${nameOf(listed.peerId)}`,
    {
      why: "the key's requesters could then decrypt the sealed shares of that host",
      hint: 'keep recovery keys offline, and import a different age identity',
    },
  );
}

function checkNotCredential(publicKey: Uint8Array, { deps }: DkgContext): void {
  const fingerprint = sshFingerprint(sshKeyBlob(publicKey));
  const user = deps.access?.lists.current?.list.users.find(({ credentials }) =>
    credentials.some((one) => one.type === 'ssh' && one.fingerprint === fingerprint),
  );
  if (user === undefined) return;
  throw new BzzzError('REFUSED_BY_POLICY', `cannot import the SSH key of user ${user.name}`, {
    why: 'any host that can sign with that key could impersonate the user',
    hint: `replace the user's SSH key first with \`bzzz user edit ${user.name}\``,
  });
}

/** A holder that has lost its share may import the key again, to replace a key that is lost. */
async function checkNotDuplicate(
  groupKey: Uint8Array,
  { deps, shares, self }: DkgContext,
): Promise<void> {
  for (const entry of deps.keyring.list()) {
    const { key, retirement } = entry;
    if (retirement !== undefined || !equalBytes(key.groupKey, groupKey)) continue;
    const isHolder = key.parties.some(({ peerId }) => peerId === self);
    if (isHolder && !(await shares.hasShare(entry))) continue;
    const remove = isHolder
      ? `\`bzzz key retire ${key.name} --wipe\``
      : `\`bzzz key forget ${key.name}\``;
    throw new BzzzError('CONFLICT', `this key already exists as ${key.name}`, {
      why: 'a second copy could be used to bypass the rules of the first',
      hint: `use the existing key; if it is lost, run ${remove} and import the file again`,
      details: { keyId: key.keyId },
    });
  }
}
