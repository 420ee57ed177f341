/**
 * `cert ssh`: issues an SSH certificate from a managed CA. The command builds the certificate
 * itself, so that no host can choose its key or options.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { BzzzError } from '../../../base/errors.ts';
import { fileText } from '../../../base/file-text.ts';
import { SshReader } from '../../../base/ssh-wire.ts';
import { USER_HEADER } from '../../../base/token-text.ts';
import { sshWarnings } from '../../../ca/ssh/compatibility.ts';
import { allowedSshMessage, RANDOM_BYTES } from '../../../ca/ssh/template.ts';
import { MINUTE_MS } from '../../../ca/types.ts';
import { quorumRead } from '../../../client/quorum-read.ts';
import { textsOf } from '../../../mpc/policy/formats/limit.ts';
import { parseRule } from '../../../mpc/policy/formats/rule-text.ts';
import { optionValues } from '../../../mpc/policy/formats/ssh-limits.ts';
import type { Context } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/duration.ts';
import { userHeaders } from '../../terminal/identity.ts';
import { readFileOrStdin } from '../../terminal/input.ts';
import { requireSafeOverwrite, writeOutput } from '../../terminal/output-file.ts';
import { isPastedKey, readSshKeys } from '../../terminal/ssh-key-file.ts';
import { clockWarnings, signInTime } from './clocks.ts';
import { findManagedCa, type ManagedCa } from './managed.ts';
import { AgentKey } from './ssh-agent.ts';

export interface SshOptions {
  readonly principals?: readonly string[];
  readonly ttl?: string;
  readonly extensions?: readonly string[];
  readonly command?: string;
  readonly source?: readonly string[];
  readonly publicKey?: string;
  readonly host?: boolean;
  readonly out?: string;
  readonly meta?: string;
}

const KEY_FILE_BYTES = 65_536;

const usage = (message: string): BzzzError => new BzzzError('BAD_USAGE', message);

function isAddressRange(text: string): boolean {
  const [, address = '', bits = 0] = /^([^/]+)(?:\/(\d+))?$/.exec(text) ?? [];
  return isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128);
}

function readOptions(options: SshOptions) {
  const { principals, ttl, command, source, publicKey, host, out } = options;
  if (publicKey === undefined && (host || out !== undefined))
    throw usage(`${host ? '--host' : '--out'} requires --public-key`);
  if (host && principals === undefined)
    throw usage("--host requires the host's names in --principals");
  for (const [option, value] of Object.entries({ principals, command, source }))
    if (value?.length === 0) throw usage(`--${option} is empty`);
  const invalid = source?.find((text) => !isAddressRange(text));
  if (invalid !== undefined)
    throw usage(`--source ${JSON.stringify(invalid)} is not an IP address or a CIDR range`);
  const ttlMs = ttl === undefined ? undefined : durationMs('--ttl', ttl);
  if (ttlMs !== undefined && ttlMs < MINUTE_MS) throw usage(`--ttl ${ttl} is shorter than 1m`);
  const extensions = options.extensions?.filter((name) => name !== 'none');
  return { kind: host ? 'host' : 'user', principals, ttlMs, extensions, command, source } as const;
}

/** Reads the key to certify. `file` is for its certificate, and is undefined for stdout. */
async function existingKey(context: Context, path: string, out: string | undefined) {
  if (isPastedKey(path)) throw usage('--public-key takes the path of a key file, not its content');
  const label = path === '-' ? 'stdin' : path;
  const invalid = (): BzzzError => usage(`${label} must contain exactly one SSH public key`);
  const bytes = await readFileOrStdin(path, context.io.stdin, KEY_FILE_BYTES, invalid);
  const [publicKey, other] = readSshKeys(fileText(bytes, label), label);
  if (typeof publicKey !== 'object' || other !== undefined) throw invalid();
  const isStream = /^(?:-$|\/dev\/(?:stdin$|fd\/)|\/proc\/)/.test(path);
  const file = out ?? (isStream ? '-' : `${path.replace(/\.pub$/, '')}-cert.pub`);
  await requireSafeOverwrite(context, file, ({ head }) => Buffer.from(head).includes('-cert-v01@'));
  return { publicKey, file: file === '-' ? undefined : file };
}

/** Returns the certificate's identity, and the user's expiry and rules. */
async function requester(context: Context, { client, key }: ManagedCa) {
  // One lying host could otherwise add a forced command, which the user's next login would run.
  const { user } = await quorumRead(
    client,
    (host) => host.invoke('GET /v1/whoami'),
    (response) => response.user,
  );
  const prefix = `${key.name}=`;
  const limited = user === null || user.may.includes(`sign:${key.name}`) ? [] : user.allow;
  return {
    identity: user?.name ?? userHeaders(context.io.env)[USER_HEADER] ?? 'operator',
    userExpiresMs: user?.expiresAt ? Date.parse(user.expiresAt) : undefined,
    rules: limited
      .filter((text) => text.startsWith(prefix))
      .map((text) => parseRule(text.slice(prefix.length))),
  };
}

export async function issueSsh(context: Context, name: string, options: SshOptions): Promise<void> {
  const wanted = readOptions(options);
  const subject =
    options.publicKey === undefined
      ? await AgentKey.create(context.io.env.SSH_AUTH_SOCK)
      : await existingKey(context, options.publicKey, options.out);
  const ca = await findManagedCa(context, name, options.meta);
  if (ca.key.ca.kind !== 'ssh') {
    throw new BzzzError('BAD_REQUEST', `key ${name} is an X.509 CA`, {
      hint: `use \`bzzz cert issue --ca ${name} --csr FILE\`, or create an SSH CA with \`bzzz cert init NAME --principals deploy --max 8h\``,
    });
  }
  const { identity, userExpiresMs, rules } = await requester(context, ca);
  const { message, fields } = allowedSshMessage(ca.key, rules, {
    ...wanted,
    identity,
    userExpiresMs,
    publicKey: subject.publicKey,
    wallMs: Date.now(),
    random: randomBytes(RANDOM_BYTES),
  });
  const [serial, expires] = [String(fields.serial), String(fields.until)];
  const validity = { from: Date.parse(String(fields.from)), until: Date.parse(expires) };
  const clocks = clockWarnings(ca.client, validity);
  const certificate = await signInTime(context, validity, clocks, () => ca.sign(message));
  const [principals, critical] = [textsOf(fields.principals), textsOf(fields.critical)];
  const scope = [principals.join(','), ...critical].join(' ');
  const comment = `${identity} as ${scope} (bzzz CA ${ca.key.name} ${ca.key.keyId.slice(0, 8)})`;
  const text = `${new SshReader(certificate).text()} ${certificate.toBase64()} ${comment}\n`;
  const file = subject instanceof AgentKey ? undefined : subject.file;
  const warnings = [
    ...clocks,
    ...sshWarnings({
      isHost: wanted.kind === 'host',
      principals,
      commands: optionValues(fields, 'force-command'),
      sources: optionValues(fields, 'source-address').flatMap((list) => list.split(',')),
      extensions: textsOf(fields.extensions),
    }),
  ];
  if (subject instanceof AgentKey)
    warnings.push(...(await subject.store(certificate, comment, validity.until - Date.now())));
  else if (file !== undefined) await writeOutput(context, file, Buffer.from(text));
  context.warn(warnings);
  if (!(subject instanceof AgentKey) && file === undefined && !context.json)
    return context.data(text);
  const { extensions } = fields;
  context.result(
    { identity, principals, critical, extensions, serial, expires, file, text, warnings },
    () =>
      `${file === undefined ? 'added to ssh-agent' : `wrote ${file}`}: certificate ${serial} for ${scope}, valid until ${expires}\n`,
    () => [serial],
  );
}
