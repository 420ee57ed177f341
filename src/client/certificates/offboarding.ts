/**
 * Revokes the client certificates of removed users on every managed CA. A valid server certificate
 * fails the command instead, so that a removal stops no service. The client does this, and not each
 * host, because a guarded CA needs an administrator's signed request.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { confirmedKey } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { type ConfirmedCa, confirmedStatus, managedCaOf } from './confirmed-ca.ts';
import { findCertificates } from './inventory.ts';
import {
  entriesText,
  type Revoked,
  reportedCas,
  searchProblems,
  type Target,
  targetOf,
} from './revoker.ts';

type Revoke = (ca: ConfirmedCa, targets: readonly Target[]) => Promise<Revoked>;

/** Several CAs are handled at once, so that a stalled one does not delay the others. */
const CONCURRENCY = 4;

export interface Offboarding {
  /** The serial numbers of the revoked client certificates, and of the valid server certificates. */
  readonly certificates: { ca: string; revoked: string[]; kept: string[] }[];
  readonly lines: string[];
  readonly warnings: string[];
  /** The reasons why a certificate may still be valid. */
  readonly problems: string[];
}

async function revokeOn(
  revoke: Revoke,
  ca: ConfirmedCa,
  users: readonly string[],
  report: Offboarding,
): Promise<void> {
  const { name, keyId } = ca.key;
  const listings = [];
  for (const user of users)
    listings.push(await findCertificates(ca.client, keyId, { user, expiresAfter: Date.now() }));
  const entries = listings.flatMap((listing) => listing.entries);
  const isComplete = listings.every((listing) => listing.isComplete);
  const servers = entries.filter(({ role, isDisputed }) => role === 'server' && !isDisputed);
  // A faulty holder could report a client certificate that has the serial of a server's.
  const serverSerials = new Set(servers.map(({ serial }) => serial));
  const others = entries.filter((one) => one.role === 'client' || one.isDisputed);
  const clients = others.filter((one) => !one.isDisputed && !serverSerials.has(one.serial));
  const kept = servers.filter(({ state }) => state !== 'revoked');
  const record = { ca: name, revoked: [] as string[], kept: kept.map(({ serial }) => serial) };
  if (entries.length > 0) report.certificates.push(record);

  if ((await confirmedStatus(ca)).isRetired) {
    // Its holders may be permanently lost, which must not fail every later removal.
    report.warnings.push(...searchProblems(ca, isComplete, []));
    const advice = (valid: typeof entries): string =>
      `CA ${name} is retired and cannot revoke ${entriesText(valid)}, so make your servers and clients stop trusting it`;
    const valid = others.filter(({ state }) => state !== 'revoked');
    if (valid.length > 0) report.problems.push(advice(valid));
    if (kept.length > 0) report.warnings.push(advice(kept));
    return;
  }
  if (kept.length > 0)
    report.problems.push(
      `these server certificates of CA ${name} are valid, and may also work as client certificates: ${entriesText(kept)}; replace them with certificates for new private keys, and run \`bzzz cert revoke --ca ${name} --user NAME\``,
    );
  let disputed = others;
  if (others.length > 0) {
    // This includes revoked ones, because an earlier run may have ended before their confirmation.
    const { isRevoked, copy, warnings } = await revoke(ca, clients.map(targetOf));
    disputed = others.filter(({ serial }) => !isRevoked(serial));
    record.revoked = [...new Set(clients.map(({ serial }) => serial))];
    report.lines.push(
      `revoked ${counted(record.revoked.length, 'certificate')} of CA ${name}${copy ? `; a copy of the list is in ${copy}` : ''}`,
    );
    report.warnings.push(...warnings);
  }
  report.problems.push(...searchProblems(ca, isComplete, disputed));
}

/** Does as much as it can, and reports the rest as problems. Idempotent. @throws INTERRUPTED. */
export async function revokeCertificatesOf(
  client: HostClient,
  users: readonly string[],
  revoke: Revoke,
): Promise<Offboarding> {
  const report: Offboarding = { certificates: [], lines: [], warnings: [], problems: [] };
  const note = (what: string, thrown: unknown): undefined => {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    report.problems.push(`${what}: ${message}`);
  };
  const reported = await reportedCas(client).catch((thrown) => note('cannot list the CAs', thrown));
  if (reported?.isComplete === false) report.problems.push('only one host listed its CAs');
  const pending = (reported?.keyIds ?? []).values();
  const work = async (): Promise<void> => {
    for (const keyId of pending) {
      let ca: ConfirmedCa | undefined;
      try {
        ca = managedCaOf(client, await confirmedKey(client, { path: { name: keyId } }));
        if (ca === undefined)
          throw new BzzzError('CONFLICT', 'the hosts disagree on whether it is managed');
        await revokeOn(revoke, ca, users, report);
      } catch (thrown) {
        note(`CA ${ca?.key.name ?? keyId}`, thrown);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  return report;
}
