/**
 * The limits of the rules for SSH logins, certificates and signatures.
 * @module
 */
import type { ParsedMessage } from '../../../formats/types.ts';
import {
  allowList,
  anyName,
  extensions,
  type Limit,
  limits,
  max,
  missingLimits,
  orAny,
  textsOf,
} from './limit.ts';

const KIND: Limit = {
  ...allowList({ field: 'kind', label: 'certificate type', required: 'a certificate type' }),
  isValid: (value) => value === 'user' || value === 'host',
  expects: 'user or host',
};
const HOST_KEY: Limit = {
  ...allowList({
    field: 'host',
    label: 'host key',
    required: 'the SSH client to send the server host key',
  }),
  isValid: (value) => /^SHA256:[A-Za-z0-9+/]{43}$/.test(value),
  expects: 'a host key fingerprint, as printed by `ssh-keygen -lf FILE`',
};

/** Returns the values of a critical option in an SSH certificate, or none if it is absent. */
export const optionValues = (fields: ParsedMessage['fields'], option: string): readonly string[] =>
  textsOf(fields.critical)
    .filter((text) => text === option || text.startsWith(`${option}=`))
    .map((text) => text.slice(option.length + 1));

const COMMAND = allowList({
  field: (fields) => optionValues(fields, 'force-command'),
  label: 'command',
  required: 'the force-command option',
});
const SOURCE = allowList({
  field: (fields) => optionValues(fields, 'source-address').flatMap((text) => text.split(',')),
  label: 'source address',
  required: 'the source-address option',
});

export const SSH_LOGIN_LIMITS = limits({
  user: allowList({ field: 'user', label: 'user', required: 'a user name' }),
  host: HOST_KEY,
});

export const SSH_CERT_LIMITS = limits({
  kind: KIND,
  principal: allowList({ field: 'principals', label: 'principal', required: 'a principal' }),
  name: anyName,
  max: orAny(max),
  command: COMMAND,
  source: SOURCE,
  extension: extensions([]),
});

export const sshCertWarnings = missingLimits(SSH_CERT_LIMITS, [
  [
    ['principal', 'name'],
    'allows every principal, including root; add principal=NAME, or name=any',
  ],
  [['max'], 'allows certificates that never expire; add max=DURATION, or max=any'],
]);

export const SSH_SIG_LIMITS = limits({
  namespace: allowList({ field: 'namespace', label: 'namespace', required: 'a namespace' }),
});
