/**
 * Implements `cert init`, which creates a managed certificate authority (CA).
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import { differingField, type NewCa, planCa } from '../../../ca/key/setup.ts';
import type { KeyView } from '../../../mpc/api/responses.ts';
import { type Named, resolveMember } from '../../../roster/reference.ts';
import type { Context } from '../../terminal/context.ts';
import { whileEnrolling } from '../../terminal/enrollment.ts';
import { nameLookup, namesOrIds } from '../../terminal/host-names.ts';
import { parseInteger } from '../../terminal/input.ts';
import { type NewKeyOptions, optionalKeyFields } from '../../terminal/key-options.ts';
import { printNextStep } from '../../terminal/next-step.ts';
import { quorumRead } from '../../terminal/quorum-read.ts';
import { describeCa, openCaOutput } from './show.ts';

export type InitOptions = Partial<NewKeyOptions> & Omit<NewCa, 'name'> & { readonly out?: string };

interface Holders {
  readonly threshold: number | undefined;
  readonly parties?: number;
  readonly participants: readonly string[] | undefined;
  readonly requesters: readonly string[] | undefined;
}

function linkedId(linked: readonly Named[], host: string): string {
  try {
    return resolveMember(linked, host);
  } catch (cause) {
    throw new BzzzError('BAD_USAGE', `"${host}" does not identify one host of your link`, {
      hint: 'specify its full peer ID, or name a host that you trust with --endpoint NAME',
      cause,
    });
  }
}

/** Compares the key with the request, and with the defaults for what the request leaves out. */
function differingHolders(key: KeyView, wanted: Holders): string | undefined {
  const participants = key.parties.map(({ peerId }) => peerId).sort();
  return differingField(
    // A key that is still pending on this host has no number.
    { ...key, participants, parties: participants.length, configNumber: key.configNumber ?? 0 },
    {
      participants: wanted.participants?.toSorted(),
      parties: wanted.parties,
      threshold: wanted.threshold ?? Math.floor(participants.length / 2) + 1,
      requesters: wanted.requesters?.length ? [...new Set(wanted.requesters)].sort() : participants,
      // Earlier holders would still have their shares.
      configNumber: 0,
    },
  );
}

/** One compromised voter can admit hosts of its own, and would then have a threshold of shares. */
function checkHoldersKnown({ name, parties, threshold }: KeyView, linked: readonly Named[]): void {
  const unknown = parties
    .map(({ peerId }) => peerId)
    .filter((id) => !linked.some(({ peerId }) => peerId === id));
  if (unknown.length + 1 < threshold) return;
  throw new BzzzError('CONFLICT', `CA ${name} was created with holders that are not in your link`, {
    why: `a compromised host could have admitted ${unknown.join(', ')} to control the CA`,
    hint: `if you know these peer IDs, save the CA with \`bzzz cert show ${name} --out FILE\`; otherwise do not use it`,
  });
}

export async function init(context: Context, name: string, options: InitOptions): Promise<void> {
  const { names, principals, max, acme, challenges, wildcards, subject, url, suite } = options;
  const times = context.sessionTimeouts();
  const given = {
    ...{ name, names, principals, max, acme, challenges, wildcards, subject, url, suite },
    ...optionalKeyFields(options),
    threshold:
      options.threshold === undefined ? undefined : parseInteger('--threshold', options.threshold),
    timeoutMs: times.server,
  };
  const plan = planCa(given);
  const isSsh = plan.ca.kind === 'ssh';
  const out = options.out ?? `${name}.${isSsh ? 'pub' : 'crt'}`;
  const client = await context.client({ waitForStart: true });
  // Unless the user has chosen a host to trust, only the link says which host has which name.
  const linked = (await client.witnesses()) && client.login?.linkedHosts;
  const idsOf = (hosts: readonly string[] | undefined) =>
    hosts?.map((host) => (linked ? linkedId(linked, host) : host));
  const json = {
    ...given,
    participants: idsOf(given.participants),
    requesters: idsOf(given.requesters),
  };
  const existing = (await client.invoke('GET /v1/ca')).find((one) => one.name === name);
  let write = await openCaOutput(context, out, plan.ca.kind, existing);

  context.inform(`creating CA ${name} with the other holders...`);
  const request = client.invoke('POST /v1/ca', { json, timeoutMs: times.client });
  const created = await whileEnrolling(context, client, name, request);
  // The serving host could have created another key than the one that was requested.
  const { threshold, guard, policy, limits, purpose } = json;
  const { keyId, publicKey } = created;
  const config = { threshold, guard, policy, limits, purpose, imported: false };
  const mismatchOf = (one: KeyView): string | undefined =>
    differingField(one, { ...plan, ...config, name, keyId, publicKey }) ??
    (linked && differingHolders(one, json));
  const key = await quorumRead(
    client,
    (host) => host.invoke('GET /v1/keys/:name', { params: { name } }),
    (one) => [mismatchOf(one), one.threshold, one.parties],
  );
  const field = mismatchOf(key) ?? differingField(created, { ...plan, name });
  if (field !== undefined) {
    throw new BzzzError('BAD_MESSAGE', `CA ${name} differs from the request in: ${field}`, {
      hint: 'do not use this CA; tell an administrator, because the host may be compromised',
    });
  }
  if (linked && json.participants === undefined) checkHoldersKnown(key, linked);
  // The host could have named the key of any file, to have that file replaced.
  if (existing && existing.publicKey !== publicKey)
    write = await openCaOutput(context, out, plan.ca.kind, created);
  const { text, summary } = describeCa(created);
  const nameOf =
    linked && !context.json ? nameLookup(linked, context.full) : await namesOrIds(context, client);
  const holders = key.parties.map(({ peerId }) => nameOf(peerId));
  await write(text, { ...summary, holders, threshold: key.threshold, warnings: created.warnings });
  if (out === '-') return;
  const file = shellQuote(out);
  await printNextStep(context, '', ({ bzzz }) => {
    if (isSsh)
      return `add ${file} to TrustedUserCAKeys on your servers, then run ${bzzz(`cert ssh ${name}`)}`;
    const issue = summary.directoryUrl
      ? `\`REQUESTS_CA_BUNDLE=${file} certbot certonly --standalone --server ${summary.directoryUrl} -d NAME\``
      : bzzz(`cert issue --ca ${name} --csr FILE`);
    return `make your clients trust ${file}, then run ${issue}`;
  });
}
