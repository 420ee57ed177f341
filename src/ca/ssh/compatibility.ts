/**
 * Warnings about values in an SSH certificate that OpenSSH rejects or ignores (PROTOCOL.certkeys).
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { isIpAddress } from '../../formats/x509-names.ts';
import { addressBytes } from '../x509/names.ts';
import { EXTENSIONS } from './template.ts';

const KNOWN_EXTENSIONS: readonly string[] = [...EXTENSIONS, 'no-touch-required'];

/** The values of a certificate, or those that a rule allows. */
export interface SshValues {
  readonly isHost: boolean;
  readonly principals: readonly string[];
  readonly commands: readonly string[];
  readonly sources: readonly string[];
  /** Each is `NAME` or `NAME=VALUE`. */
  readonly extensions: readonly string[];
}

function principalWarnings(name: string, isHost: boolean): readonly string[] {
  if (!isHost)
    return /[*?]/.test(name)
      ? [`sshd takes the principal ${name} literally; list each account`]
      : [];
  if (/[A-Z]/.test(name))
    return [`ssh compares host names in lowercase, so the principal ${name} matches no host`];
  return /^\[|^[^:]+:\d+$/.test(name)
    ? [`ssh compares host names without a port, so the principal ${name} matches no host`]
    : [];
}

function sourceWarnings(text: string): readonly string[] {
  const rejected = (why: string) => [`sshd rejects a certificate with the source ${text}, ${why}`];
  const [, address = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(text) ?? [];
  if (!isIpAddress(address)) return rejected('which is not an IP address or a CIDR range');
  const bytes = addressBytes(address);
  const hostBits = 8 * bytes.length - Number(bits ?? 8 * bytes.length);
  if (hostBits < 0) return rejected('whose prefix is too long');
  return BigInt.asUintN(hostBits, BigInt(`0x${toHex(bytes)}`)) === 0n
    ? []
    : rejected(
        `which has bits set after its prefix; specify the network's first address, or omit /${bits}`,
      );
}

function extensionWarnings(text: string): readonly string[] {
  const name = text.replace(/=.*/s, '');
  if (KNOWN_EXTENSIONS.includes(name))
    return name === text
      ? []
      : [`sshd rejects a certificate in which the extension ${name} has a value`];
  // Other programs define extensions with a domain, such as login@github.com.
  return name.includes('@')
    ? []
    : [`sshd ignores the extension ${name}; it knows ${KNOWN_EXTENSIONS.join(', ')}`];
}

export function sshWarnings(values: SshValues): readonly string[] {
  const { isHost, principals, commands, sources, extensions } = values;
  const names = principals.flatMap((name) => principalWarnings(name, isHost));
  if (!isHost)
    return [...names, ...sources.flatMap(sourceWarnings), ...extensions.flatMap(extensionWarnings)];
  return commands.length + sources.length === 0
    ? names
    : [...names, 'ssh rejects a host certificate that has a command or a source'];
}
