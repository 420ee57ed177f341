/**
 * Implements `cert init`, which creates a managed certificate authority (CA).
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import { differingField, type NewCa, planCa } from '../../../ca/key/setup.ts';
import type { Context } from '../../terminal/context.ts';
import { whileEnrolling } from '../../terminal/enrollment.ts';
import { namesOrIds } from '../../terminal/host-names.ts';
import { parseInteger } from '../../terminal/input.ts';
import { type NewKeyOptions, optionalKeyFields } from '../../terminal/key-options.ts';
import { printNextStep } from '../../terminal/next-step.ts';
import { quorumRead } from '../../terminal/quorum-read.ts';
import { describeCa, openCaOutput } from './show.ts';

export type InitOptions = Partial<NewKeyOptions> & Omit<NewCa, 'name'> & { readonly out?: string };

export async function init(context: Context, name: string, options: InitOptions): Promise<void> {
  const { names, principals, max, acme, challenges, wildcards, subject, url, suite } = options;
  const times = context.sessionTimeouts();
  const json = {
    ...{ name, names, principals, max, acme, challenges, wildcards, subject, url, suite },
    ...optionalKeyFields(options),
    threshold:
      options.threshold === undefined ? undefined : parseInteger('--threshold', options.threshold),
    timeoutMs: times.server,
  };
  const plan = planCa(json);
  const isSsh = plan.ca.kind === 'ssh';
  const out = options.out ?? `${name}.${isSsh ? 'pub' : 'crt'}`;
  const client = await context.client({ waitForStart: true });
  const existing = (await client.invoke('GET /v1/ca')).find((one) => one.name === name);
  const write = await openCaOutput(context, out, plan.ca.kind, existing);

  context.inform(`creating CA ${name} with the other holders...`);
  const request = client.invoke('POST /v1/ca', { json, timeoutMs: times.client });
  const created = await whileEnrolling(context, client, name, request);
  // The serving host could have created another key than the one that was requested.
  const { threshold, guard, policy, limits } = json;
  const { keyId, publicKey } = created;
  const wanted = {
    ...plan,
    name,
    keyId,
    publicKey,
    threshold,
    guard,
    policy,
    limits,
    imported: false,
  };
  const key = await quorumRead(
    client,
    (host) => host.invoke('GET /v1/keys/:name', { params: { name } }),
    (one) => [differingField(one, wanted), one.threshold, one.parties],
  );
  const field = differingField(key, wanted) ?? differingField(created, { ...plan, name });
  if (field !== undefined) {
    throw new BzzzError('BAD_MESSAGE', `CA ${name} differs from the request in: ${field}`, {
      hint: 'do not use this CA; tell an administrator, because the host may be compromised',
    });
  }
  const { text, summary } = describeCa(created);
  const nameOf = await namesOrIds(context, client);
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
