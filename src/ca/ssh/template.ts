/**
 * Builds an SSH certificate for `bzzz cert ssh`. Whatever the user leaves open comes from the rules:
 * the intersection of one rule of the CA with one of the user's own.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { SshReader, SshWriter } from '../../base/ssh-wire.ts';
import { encodeSshCertificate, KINDS, parseSshCertificate } from '../../formats/ssh-cert.ts';
import { CERTIFICATE_TYPES, sshKeyBlob } from '../../formats/ssh-key.ts';
import type { ParsedMessage } from '../../formats/types.ts';
import { covers, lifetimeOf, valuesOf } from '../../mpc/policy/formats/limit.ts';
import { whyNotAllowed } from '../../mpc/policy/formats/rules.ts';
import type { FormatRule, KeyInfo } from '../../mpc/types.ts';
import { HOUR_MS, MINUTE_MS } from '../types.ts';

/** For servers whose clocks are behind. */
const BACKDATE_MS = 5 * MINUTE_MS;
/** The defaults of ssh-keygen. */
export const EXTENSIONS = [
  'permit-X11-forwarding',
  'permit-agent-forwarding',
  'permit-port-forwarding',
  'permit-pty',
  'permit-user-rc',
];
export const RANDOM_BYTES = 40;

export interface SshRequest {
  /** The key to certify, in the SSH wire format. */
  readonly publicKey: Uint8Array;
  readonly identity: string;
  readonly kind: (typeof KINDS)[number];
  readonly wallMs: number;
  /** {@link RANDOM_BYTES} bytes, for the serial and the nonce. */
  readonly random: Uint8Array;
  readonly principals?: readonly string[] | undefined;
  readonly ttlMs?: number | undefined;
  /** When the user expires, which shortens the default lifetime of a user certificate. */
  readonly userExpiresMs?: number | undefined;
  readonly extensions?: readonly string[] | undefined;
  readonly command?: string | undefined;
  readonly source?: readonly string[] | undefined;
}

/** The values that all rules allow, or undefined if none has the limit. */
function allowed(rules: readonly FormatRule[], name: string): readonly string[] | undefined {
  const lists = rules.map((rule) => valuesOf(rule, name)).filter(({ length }) => length > 0);
  return lists[0]?.filter((value) => lists.every((list) => list.includes(value)));
}

function longestMs(rules: readonly FormatRule[]): number {
  const limits = rules.map(lifetimeOf).filter(Number.isFinite);
  return limits.length > 0 ? Math.min(...limits) : HOUR_MS;
}

/** Encodes `NAME` and `NAME=VALUE` texts. PROTOCOL.certkeys requires unique names in order. */
function encodeOptions(texts: readonly string[]): readonly (readonly [string, Uint8Array])[] {
  const options = texts.map((text) => {
    const [name = '', value] = text.split(/=(.*)/s);
    const data = value === undefined ? new Uint8Array() : new SshWriter().string(value).bytes();
    return [name, data] as const;
  });
  return [...new Map(options)].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Returns the part to sign, with the defaults of `rules`. It may still violate them. */
export function sshMessage(
  groupKey: Uint8Array,
  request: SshRequest,
  rules: readonly FormatRule[] = [],
): Uint8Array {
  const { identity, kind, wallMs, userExpiresMs = Infinity } = request;
  const [key, random] = [new SshReader(request.publicKey), new SshReader(request.random)];
  const keyType = key.text();
  const [type, layout] = [...CERTIFICATE_TYPES].find(([, one]) => one.type === keyType) ?? [];
  if (!type || !layout) throw new BzzzError('NOT_SUPPORTED', 'unsupported type of SSH key');
  const permitted = kind === 'host' ? [] : (allowed(rules, 'extension') ?? EXTENSIONS);
  const {
    principals = allowed(rules, 'principal') ?? [identity],
    ttlMs = Math.min(longestMs(rules), kind === 'user' ? userExpiresMs - wallMs : Infinity),
    extensions = EXTENSIONS.filter((name) => permitted.includes(name)),
    command = allowed(rules, 'command')?.[0],
    source = allowed(rules, 'source'),
  } = request;
  return encodeSshCertificate({
    type,
    serial: random.u64() || 1n,
    nonce: random.raw(random.remaining),
    key: Array.from({ length: layout.parts }, () => key.string()),
    kind: KINDS.indexOf(kind) + 1,
    id: identity,
    principals: [...new Set(principals)],
    validAfter: BigInt(Math.floor((wallMs - BACKDATE_MS) / 1_000)),
    validBefore: BigInt(Math.floor((wallMs + ttlMs) / 1_000)),
    critical: encodeOptions([
      ...(command === undefined ? [] : [`force-command=${command}`]),
      ...(source === undefined ? [] : [`source-address=${source.join(',')}`]),
    ]),
    extensions: encodeOptions(extensions),
    reserved: new Uint8Array(),
    authority: sshKeyBlob(groupKey),
  });
}

/**
 * Returns the part to sign and its fields, under the first pair of rules that allows the request.
 * @param userRules empty unless the user's permission is limited.
 * @throws REFUSED_BY_POLICY, BAD_REQUEST.
 */
export function allowedSshMessage(
  ca: Required<Pick<KeyInfo, 'name' | 'groupKey' | 'allow'>>,
  userRules: readonly FormatRule[],
  request: SshRequest,
): Pick<ParsedMessage, 'fields'> & { readonly message: Uint8Array } {
  const pairs = ca.allow
    .filter((rule) => covers(rule, 'ssh-cert'))
    .flatMap((rule) => (userRules.length > 0 ? userRules.map((own) => [own, rule]) : [[rule]]))
    .filter((rules) => allowed(rules, 'principal')?.length !== 0);
  const reasons = new Set<string>();
  for (const rules of pairs) {
    const message = sshMessage(ca.groupKey, request, rules);
    const parsed = parseSshCertificate({ groupKey: ca.groupKey, message });
    if (parsed === undefined)
      throw new BzzzError('BAD_REQUEST', 'too many principals or extensions for one certificate');
    const [why] = rules.flatMap((rule) => whyNotAllowed([rule], parsed, request.wallMs) ?? []);
    if (why === undefined) return { message, fields: parsed.fields };
    reasons.add(why);
  }
  const why = [...reasons].join('; under another rule, ') || 'it allows none of your principals';
  throw new BzzzError('REFUSED_BY_POLICY', `CA ${ca.name} cannot issue this certificate: ${why}`, {
    hint: `see the CA's rules with \`bzzz cert show ${ca.name}\`, and your own with \`bzzz whoami\``,
    details: { rule: 'ca' },
  });
}
