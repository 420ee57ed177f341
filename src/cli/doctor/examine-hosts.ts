/**
 * Runs `bzzz doctor` for a logged-in user. Any one host may lie, so it asks every host of the login
 * and reports the union: a host can add an entry under its own name, but cannot remove one.
 * @module
 */
import { z } from 'zod';
import { type AuditRetention, auditRetention } from '../../audit/schemas.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { traitsOf } from '../../base/warning-ids.ts';
import { LEVELS } from '../../net/diagnostics/types.ts';
import { type DiagnosisResponse, diagnosis } from '../../schemas/schemas.ts';
import { askEach } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { refreshHosts } from '../terminal/failover.ts';
import { whileSlow } from '../terminal/while-waiting.ts';

/** The daemon needs up to 6 s when other hosts do not respond. */
export const DAEMON_MS = 9_000;
/** Bounds the output of one host, which could otherwise bury that of the others. */
const MAX_ENTRIES = 100;
const MAX_CHARS = 1_000;

export interface Diagnosis extends DiagnosisResponse {
  /** The hosts of a login that responded. `ways` has the connections of the first. */
  readonly hosts?: readonly string[];
  /** With a login, it is that of the host that keeps its entries for the shortest time. */
  readonly auditLog?: (AuditRetention & { readonly host?: string }) | undefined;
}

type Finding = DiagnosisResponse['findings'][number];
type Entry = Omit<Finding, 'level'> & { readonly level?: Finding['level'] | undefined };

const line = z.string().transform((text) => text.slice(0, MAX_CHARS));
const entry = z.object({ id: line, text: line, remedy: line });
/** Unlike the API's schema, it accepts the additional fields of a later release. */
const reportSchema = z.object({
  findings: z.array(entry.extend({ level: z.enum(LEVELS) })),
  notes: z
    .array(entry.extend({ level: z.literal('warning').optional().catch(undefined) }))
    .default([]),
  auditLog: z.object(auditRetention.shape).optional(),
  ways: z.array(z.object(diagnosis.shape.ways.element.shape)),
});

/** A host that was removed a moment ago is not a problem, so this asks for changes first. */
async function currentHosts(
  context: Context,
  timeoutMs: number,
): Promise<readonly ControlClient[]> {
  const connect = () => context.clients({ waitForStart: false, timeoutMs });
  const known = await connect();
  if ((await context.endpoints()).length > 0) return known;
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(timeoutMs)]);
  await refreshHosts(await context.login(), signal);
  return connect();
}

export async function examineHosts(context: Context): Promise<Diagnosis> {
  const timeoutMs = Math.min(context.timeoutMs ?? DAEMON_MS, DAEMON_MS);
  const clients = await currentHosts(context, timeoutMs).catch(toBzzzError);
  if (clients instanceof BzzzError) return { findings: [failureOf(clients)], ways: [] };
  const asked = askEach(clients, async (client) => {
    const parsed = reportSchema.safeParse(await client.invoke('GET /v1/doctor'));
    if (parsed.success) return parsed.data;
    throw new BzzzError('BAD_MESSAGE', 'its response is invalid');
  });
  const { responses, failures } = await whileSlow(context, asked, () => 'checking every host...');
  const findings = union<Finding>([
    ...failures.map(({ client, value }) => [client.name, [failureOf(value)]] as const),
    ...responses.map(({ client, value }) => [client.name, value.findings] as const),
  ]);
  const [auditLog] = responses
    .flatMap(({ client, value }) =>
      value.auditLog ? { ...value.auditLog, host: client.name } : [],
    )
    .sort((a, b) => a.retentionMs - b.retentionMs);
  return {
    findings: LEVELS.flatMap((level) => findings.filter((one) => one.level === level)),
    notes: union(responses.map(({ client, value }) => [client.name, value.notes])),
    ...(auditLog && { auditLog }),
    ways: responses[0]?.value.ways.slice(0, MAX_ENTRIES) ?? [],
    hosts: responses.map(({ client }) => client.name),
  };
}

/** A host that gives no diagnosis is a finding, so that it cannot hide its problems by silence. */
function failureOf(error: BzzzError): Finding {
  const { code, message, hint } = error;
  if (code === 'INTERRUPTED') throw error;
  const text = `no diagnosis: ${message}`.slice(0, MAX_CHARS);
  const remedy = hint?.slice(0, MAX_CHARS) ?? 'run `bzzz doctor` on that host';
  if (code === 'UNAUTHORISED') return { id: 'no-access', level: 'error', text, remedy };
  if (['NO_TOKEN', 'BAD_USAGE', 'BAD_REQUEST'].includes(code))
    return { id: 'settings', level: 'error', text, remedy };
  return { id: 'member-away', level: 'warning', text, remedy: 'run `bzzz doctor` on that host' };
}

/** With a login, `no-access` and `settings` are about the client. See {@link failureOf}. */
const isAboutHost = (id: string): boolean =>
  !traitsOf(id)?.clusterWide && id !== 'no-access' && id !== 'settings';

/** Cuts a long report. Errors are kept first, and the last entry counts the omitted ones. */
function mostSevere<T extends Entry>(entries: readonly T[]): readonly T[] {
  if (entries.length <= MAX_ENTRIES) return entries;
  const rankOf = ({ level }: T): number => (level ? LEVELS.indexOf(level) : LEVELS.length);
  const more = ` (and ${entries.length - MAX_ENTRIES} more, which \`bzzz doctor\` on that host shows)`;
  return entries
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .slice(0, MAX_ENTRIES)
    .map((one, i) =>
      i === MAX_ENTRIES - 1
        ? { ...one, text: one.text.slice(0, MAX_CHARS - more.length) + more }
        : one,
    );
}

/**
 * Merges equal entries. Entries that differ are all kept, even under one id, because a faulty host
 * could send a milder text. An entry starts with its hosts if it is about them, or if not all agree.
 */
function union<T extends Entry>(
  reports: readonly (readonly [host: string, entries: readonly T[]])[],
): T[] {
  const merged = new Map<string, { readonly entry: T; readonly reporters: Set<number> }>();
  for (const [index, [, entries]] of reports.entries()) {
    for (const one of mostSevere(entries)) {
      const key = JSON.stringify(one);
      const reporters = merged.get(key)?.reporters ?? new Set();
      merged.set(key, { entry: one, reporters: reporters.add(index) });
    }
  }
  return [...merged.values()].map(({ entry: one, reporters }) => {
    const isShared = reporters.size === reports.length && !isAboutHost(one.id);
    if (isShared) return one;
    const hosts = reports.flatMap(([host], index) => (reporters.has(index) ? host : []));
    return { ...one, text: `${hosts.sort().join(', ')}: ${one.text}` };
  });
}
