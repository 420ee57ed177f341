/**
 * The limits of `x509` rules.
 * @module
 */
import { formatList } from '../../formats/display-text.ts';
import { DEFAULT_EXTENSIONS, DEFAULT_PURPOSES, PURPOSES } from '../../formats/x509-ids.ts';
import {
  allowList,
  extensions,
  isName,
  type Limit,
  type LimitInput,
  limits,
  type Matches,
  max,
  textsOf,
} from './limit.ts';

/**
 * A DNS label. A wildcard must match this, which keeps `*.lab` from matching
 * `email:root@shelf.lab`.
 */
const LABEL = /^[\w-]+$/;

/** Matches a host name. As in certificates, `*.lab` matches exactly one label before `.lab`. */
const isHost: Matches = (found, value) => {
  const [host, pattern] = [found.toLowerCase(), value.toLowerCase()];
  const dot = host.indexOf('.');
  return (
    host === pattern ||
    (pattern.startsWith('*.') &&
      LABEL.test(host.slice(0, Math.max(0, dot))) &&
      host.slice(dot) === pattern.slice(1))
  );
};

/**
 * Whether the message is this key's own root certificate, which grants nobody else any rights. The
 * certificate must be self-issued. With another subject, it would let this key impersonate that
 * subject.
 */
const isOwnAuthority = ({ fields }: LimitInput): boolean =>
  fields.authority === 'own' && fields.selfIssued === true;
const isRevocationList = ({ fields }: LimitInput): boolean => fields.kind === 'revocation-list';
/** A certificate signing request for this key grants nothing. Its recipient decides what to issue. */
const isRequest = ({ fields }: LimitInput): boolean => fields.kind === 'request';

/** Wraps a limit so that it does not apply to messages that match any of the exemptions. */
const except = (limit: Limit, ...exemptions: readonly ((one: LimitInput) => boolean)[]): Limit => ({
  ...limit,
  violation: (one) =>
    exemptions.some((isExempt) => isExempt(one)) ? undefined : limit.violation(one),
});

const DNS = allowList({
  field: 'names',
  label: 'name',
  required: 'a DNS name',
  matches: isHost,
});

const OID = /^[0-2](?:\.(?:0|[1-9]\d*))+$/;
const isOid = (value: string): boolean => isName(value) && OID.test(value);

const NAMED_PURPOSE = allowList({
  field: 'purposes',
  label: 'purpose',
  required: 'an extended key usage',
  matches: (found, value) => found === (PURPOSES.get(value) ?? value),
});

/**
 * If a rule lists purposes, the certificate must have an extended key usage (EKU) extension. If the
 * rule lists none, a certificate without EKU is allowed. Common tools omit EKU, and verifiers do
 * not treat its absence as permission to sign OCSP responses or timestamps.
 */
const PURPOSE: Limit = {
  isValid: (value) => isOid(value) || [...PURPOSES.values()].includes(value),
  expects: `one of ${[...PURPOSES.values()].join(', ')}, or an object identifier`,
  hasDefault: true,
  violation(one) {
    if (one.values.length > 0) return NAMED_PURPOSE.violation(one);
    const others = textsOf(one.fields.purposes).filter((name) => !DEFAULT_PURPOSES.includes(name));
    if (others.length === 0) return undefined;
    return `the rule does not allow purpose ${formatList(others)} (add purpose=${others[0]} to the rule)`;
  },
};

const X509_EXTENSION: Limit = {
  ...extensions(DEFAULT_EXTENSIONS),
  isValid: isOid,
  expects: 'an object identifier, such as 2.5.29.32',
  hasDefault: true,
};

export const X509_LIMITS = limits({
  dns: except(DNS, isOwnAuthority, isRequest, isRevocationList),
  max: except(max, isOwnAuthority, isRequest),
  purpose: except(PURPOSE, isOwnAuthority, isRequest, isRevocationList),
  extension: except(X509_EXTENSION, isOwnAuthority, isRequest, isRevocationList),
});
