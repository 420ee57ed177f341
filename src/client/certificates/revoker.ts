/**
 * Revokes certificates of a managed CA, for `cert revoke` and `user remove`. The client keeps the
 * newest list and submits it with its next request, because a restore can make all hosts forget it.
 * @module
 */
import { z } from 'zod';
import { field } from '../../base/codec.ts';
import { joinNames } from '../../base/counted.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import type { CertificateEntry } from '../../ca/api-schemas.ts';
import { readList, type SignedList } from '../../ca/state/revocations.ts';
import { CA_LIMITS, type RoutineReason, type Serial } from '../../ca/types.ts';
import type { HostClient } from '../host-client.ts';
import { readFromWitnesses } from '../quorum-read.ts';
import { type ConfirmedCa, confirmedStatus } from './confirmed-ca.ts';
import { confirmedList, staysRevoked } from './confirmed-list.ts';

const MAX_CAS = 1_024;
/** The certificates of one request fit in one message between hosts. */
const IMPORTS = { count: 256, bytes: 512 * 1_024 } as const;

const keysSchema = z.array(z.object({ keyId: field.hash<string>(), ca: z.unknown().optional() }));

/** Returns the key IDs that any witness reports as a managed CA, the most often reported first. */
export async function reportedCas(client: HostClient) {
  const { responses, isComplete } = await readFromWitnesses(client, async (host) => {
    const keys = keysSchema.safeParse(await host.unchecked('GET /v1/keys')).data;
    const ids = new Set(keys?.flatMap(({ keyId, ca }) => (ca ? keyId : [])));
    if (keys === undefined || ids.size > MAX_CAS)
      throw new BzzzError('BAD_MESSAGE', `${host.name} sent an invalid list of keys`);
    return [...ids];
  });
  const votes = new Map<string, number>();
  for (const id of responses.flat()) votes.set(id, (votes.get(id) ?? 0) + 1);
  const keyIds = [...votes].sort((a, b) => b[1] - a[1]).map(([keyId]) => keyId);
  return { keyIds, isComplete };
}

export interface Target {
  readonly serial: Serial;
  /** Lets the hosts recognize a serial that their inventory lacks. */
  readonly certificate?: Uint8Array | undefined;
  /** Set if only a holder's word says that the certificate exists. */
  readonly isUnproven?: boolean;
}

export const targetOf = ({ serial, state }: CertificateEntry): Target => ({
  serial,
  isUnproven: state === 'possibly-issued',
});

/** Unproven serials go last, because invented ones could exhaust the quota and fail their request. */
function batchesOf(targets: readonly Target[]): readonly [Target[], ...Target[][]] {
  let batch: Target[] = [];
  const batches: [Target[], ...Target[][]] = [batch];
  let [count, bytes] = [0, 0];
  const seen = new Set<Serial>();
  for (const target of targets.toSorted((a, b) => Number(!b.isUnproven) - Number(!a.isUnproven))) {
    if (seen.has(target.serial)) continue;
    seen.add(target.serial);
    const isFull =
      batch.length === CA_LIMITS.serialsPerRequest ||
      count === IMPORTS.count ||
      bytes > IMPORTS.bytes;
    if (isFull || (target.isUnproven && batch[0] && !batch[0].isUnproven)) {
      [batch, count, bytes] = [[], 0, 0];
      batches.push(batch);
    }
    batch.push(target);
    count += target.certificate ? 1 : 0;
    bytes += target.certificate?.length ?? 0;
  }
  return batches;
}

/** The client's copy of a CA's newest list. */
export interface ListCopy {
  readonly path: string;
  read(): Promise<Uint8Array | undefined>;
  save(list: SignedList): Promise<void>;
}

export interface RevokeOptions {
  readonly meta?: string | undefined;
  readonly reason?: RoutineReason | undefined;
  /** A list whose entries to add. */
  readonly merge?: SignedList | undefined;
}

interface RevokeDeps {
  readonly copy: ListCopy;
  readonly timeoutMs: number;
  /** Looks up the hosts' names, for a warning. */
  names(): Promise<(peerId: string) => string>;
}

export type Revoked = Awaited<ReturnType<typeof revokeConfirmed>>;

/**
 * Resolves once all targets are confirmed as revoked. Without any, it gets the current list.
 * @throws the errors of {@link confirmedList}. Earlier requests remain in effect.
 */
export async function revokeConfirmed(
  ca: ConfirmedCa,
  targets: readonly Target[],
  { meta, merge, reason }: RevokeOptions,
  { copy, timeoutMs, names }: RevokeDeps,
) {
  const { client, key } = ca;
  const hosts = (await client.witnesses()) ? client.allHosts() : [];
  const { isAdopted } = await confirmedStatus(ca);
  const saved = await copy.read();
  const [added, unknown]: [Serial[], Serial[]] = [[], []];
  const send = async (batch: readonly Target[], lists: readonly (SignedList | undefined)[]) => {
    const serials = batch.map(({ serial }) => serial);
    const certificates = batch.flatMap(({ certificate }) => (certificate ? [certificate] : []));
    const earlier = lists.filter((list) => list !== undefined);
    const request = { serials, reason, certificates, earlier, isAdopted, meta, timeoutMs };
    const result = await confirmedList(ca, hosts, request);
    added.push(...serials.filter((serial) => result.added.includes(serial)));
    unknown.push(...serials.filter((serial) => result.unknown.includes(serial)));
    return { ...result, notSaved: await copy.save(result.list).catch(errorText) };
  };
  const [first, ...others] = batchesOf(targets);
  let result = await send(first, [merge, saved && readList(ca.format, saved)]);
  for (const batch of others) result = await send(batch, [result.list]);

  const { list, lacking, notSaved } = result;
  const warnings = notSaved ? [`cannot keep a copy of the list in ${copy.path}: ${notSaved}`] : [];
  if (lacking.length > 0) {
    const missing = joinNames(lacking.map(await names()));
    warnings.push(
      `${missing} did not confirm the list of CA ${key.name}, and may serve an older one`,
    );
  }
  const isRevoked = (serial: Serial): boolean => staysRevoked(list, serial, isAdopted);
  return { list, isRevoked, added, unknown, lacking, copy: notSaved ? null : copy.path, warnings };
}

/** Describes certificates in a message. */
export function entriesText(entries: readonly CertificateEntry[]): string {
  const shown = entries
    .slice(0, 10)
    .map(({ serial, names, subject }) => `${serial} (${(names[0] ?? subject).slice(0, 253)})`);
  const more = entries.length - shown.length;
  return joinNames(more > 0 ? [...shown, `${more} more`] : shown);
}

/** Explains why a search does not prove that everything was revoked. */
export const searchProblems = (
  { key }: ConfirmedCa,
  isComplete: boolean,
  disputed: readonly CertificateEntry[],
): readonly string[] => [
  ...(isComplete ? [] : [`too few hosts responded to find all certificates of CA ${key.name}`]),
  ...(disputed.length > 0
    ? [
        `the hosts disagree about ${entriesText(disputed)}; check with \`bzzz cert ls --ca ${key.name}\`, and revoke by --serial`,
      ]
    : []),
];
