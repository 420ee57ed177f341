/**
 * Implements `cert init`, which creates a managed certificate authority (CA).
 * @module
 */
import { shellQuote } from '../../../base/shell-quote.ts';
import { type NewCa, planCa } from '../../../ca/key/setup.ts';
import { decodeCertificates } from '../../../ca/x509/pem.ts';
import { trustedHosts } from '../../../client/checks/new-key.ts';
import type { Context } from '../../terminal/context.ts';
import { whileEnrolling } from '../../terminal/enrollment.ts';
import { nameLookup, namesOrIds } from '../../terminal/host-names.ts';
import { parseInteger } from '../../terminal/input.ts';
import { type NewKeyOptions, optionalKeyFields } from '../../terminal/key-options.ts';
import { printNextStep } from '../../terminal/next-step.ts';
import { noteIfUnconfirmed } from '../../terminal/unconfirmed.ts';
import { clockWarnings } from './clocks.ts';
import { describeCa, openCaOutput } from './show.ts';

export type InitOptions = Partial<NewKeyOptions> & Omit<NewCa, 'name'> & { readonly out?: string };

export async function init(context: Context, name: string, options: InitOptions): Promise<void> {
  const { names, principals, max, acme, challenges, wildcards, subject, url, suite } = options;
  const times = context.sessionTimeouts();
  const body = {
    ...{ name, names, principals, max, acme, challenges, wildcards, subject, url, suite },
    nameConstraints: options.nameConstraints,
    ...optionalKeyFields(options),
    threshold:
      options.threshold === undefined ? undefined : parseInteger('--threshold', options.threshold),
    timeoutMs: times.server,
  };
  const plan = planCa(body);
  const isSsh = plan.ca.kind === 'ssh';
  const out = options.out ?? `${name}.${isSsh ? 'pub' : 'crt'}`;
  const client = await context.client({ waitForStart: true });
  const existing = (await client.invoke('GET /v1/ca')).find((one) => one.name === name);
  let write = await openCaOutput(context, out, plan.ca.kind, existing);

  context.inform(`creating CA ${name} with the other holders...`);
  const request = client.invoke('POST /v1/ca', { body, timeoutMs: times.client });
  const created = await whileEnrolling(context, client, name, request);
  const { keyId, publicKey } = created;
  const key = await client.invoke('GET /v1/keys/{name}', { path: { name: keyId } });
  // The host could have named the key of any file, to have that file replaced.
  if (existing && existing.publicKey !== publicKey)
    write = await openCaOutput(context, out, plan.ca.kind, created);
  const { text, summary } = describeCa(created);
  const linked = await trustedHosts(client);
  const nameOf =
    linked && !context.json ? nameLookup(linked, context.full) : await namesOrIds(context, client);
  const holders = key.parties.map(({ peerId }) => nameOf(peerId));
  const roots = isSsh ? [] : decodeCertificates(Buffer.from(text), out);
  const { warnings: fromHost = [] } = created;
  const warnings = [...fromHost, ...roots.flatMap((root) => clockWarnings(client, root))];
  await write(text, { ...summary, holders, threshold: key.threshold, warnings });
  await noteIfUnconfirmed(context, client);
  if (out === '-') return;
  const file = shellQuote(out);
  await printNextStep(context, '', async ({ bzzz }) => {
    // No user has a permission for a new CA, not even the administrator who created it.
    const login = await context.login();
    const user = login ? (await login.signer()).user : key.guard && 'USER';
    const permit = user
      ? [`a user first needs the permission: \`bzzz user edit ${user} --add sign:${name}\``]
      : [];
    if (isSsh) {
      return [
        `add ${file} to TrustedUserCAKeys on your servers, then run ${bzzz(`cert ssh ${name}`)}`,
        ...permit,
        'servers ignore revocations, including `bzzz user remove`, until they fetch the list:',
        `have bzzz-ssh-revoked fetch http://HOST:PORT${summary.listPath} from each host,`,
        'and once it succeeds, set RevokedKeys to /var/lib/bzzz-ssh-revoked/krl',
      ].join('\n      ');
    }
    const issue = summary.directoryUrl
      ? `\`REQUESTS_CA_BUNDLE=${file} certbot certonly --standalone --server ${summary.directoryUrl} -d NAME\``
      : bzzz(`cert issue --ca ${name} --csr FILE`);
    return [
      `make your clients trust ${file}, then run ${issue}`,
      ...(summary.directoryUrl ? [] : permit),
    ].join('\n      ');
  });
}
