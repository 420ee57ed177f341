/**
 * Registers the `cert` commands, which use a threshold key as an X.509 certificate authority (CA).
 * The CA certificate and the revocation list (CRL) are files. Each command builds the bytes to sign,
 * and the holders parse them and apply the key's rules.
 *
 * The implementations are imported lazily, so that other commands start faster.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { Act } from '../../terminal/command.ts';
import type { Command } from '../../terminal/examples.ts';
import { commaList, repeated } from '../../terminal/input.ts';
import type { RequestOptions, RootOptions } from './authority.ts';
import type { IssueOptions } from './issue.ts';
import { addManagedCommands } from './managed-commands.ts';
import type { RenewOptions } from './renew.ts';
import type { RevokeFlags } from './revoke-managed.ts';

const RENEW_NOTES = `
The file must have exactly one end-entity certificate, in PEM, DER or base64. It is locked and
replaced atomically, and keeps its mode, encoding and other content, such as a private key. An
intermediate in a PEM file is replaced if the hosts have a later one.

--exec runs its program without a shell; put -- before the program's options. From the first
such renewal, \`.NAME.loaded\` beside the certificate has the serial number for which the program
last succeeded. The program runs whenever the certificate has another, even if you replaced it
yourself. If that file is a symbolic link, read-only or has other content, the program runs only
right after a renewal.

--quiet prints the file name only after a renewal.`;

const MAX_DAYS = 36_500;

function parseDays(text: string): number {
  const days = Number(text);
  if (/^\d+$/.test(text) && days >= 1 && days <= MAX_DAYS) return days;
  throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --days`, {
    hint: `specify an integer from 1 to ${MAX_DAYS}`,
  });
}

const SUBJECT = 'Name of the CA, such as "O=Lab,CN=Lab CA" (a managed CA has its own)';
const META = 'Unsigned note for approvers and policy programs';

const addIssuer = (command: Command): Command =>
  command
    .requiredOption('--ca <key>', 'Name or ID of the CA key')
    .option(
      '--ca-cert <file>',
      "The key's CA certificate, optionally with its chain (default: KEY.crt)",
    );

export function addCertificates(program: Command, act: Act): void {
  const cert = program.command('cert').description('Issue and revoke X.509 and SSH certificates');
  addManagedCommands(cert, act);
  cert
    .command('ca')
    .description('Create or renew a self-signed root certificate for a key')
    .examples('bzzz cert ca tls', 'bzzz cert ca tls --subject "O=Lab,CN=Lab CA"')
    .argument('<key>', 'Key name or ID')
    .option('--subject <name>', SUBJECT)
    .option('--days <n>', 'Validity in days', parseDays, 3_650)
    .option('--out <file>', 'File to write, or - for stdout (default: KEY.crt)')
    .option('--meta <text>', META)
    .action(
      act<RootOptions>(async (context, options, [key = '']) =>
        (await import('./authority.ts')).createRoot(context, key, options),
      ),
    );
  cert
    .command('request')
    .description('Create a CSR to make a key an intermediate CA under another root')
    .examples('bzzz cert request tls --subject "O=Lab,CN=Lab Issuing CA" --out tls.csr')
    .argument('<key>', 'Key name or ID')
    .option('--subject <name>', SUBJECT)
    .option('--out <file>', 'File to write (default: stdout)')
    .option('--meta <text>', META)
    .action(
      act<RequestOptions>(async (context, options, [key = '']) =>
        (await import('./authority.ts')).createRequest(context, key, options),
      ),
    );
  addIssuer(cert.command('issue'))
    .description('Issue a certificate from a certificate signing request (CSR)')
    .examples(
      'bzzz cert issue --ca tls --csr wiki.csr --days 30 --out wiki.crt',
      'bzzz cert issue --ca tls --csr db.csr --days 7 --san db.lab --san 10.0.0.5 --purpose server,client',
    )
    .requiredOption('--csr <file>', 'CSR in PEM or DER format, or - for stdin')
    .option('--days <n>', 'Validity in days (default for a managed CA: its maximum)', parseDays)
    .option(
      '--san <name>',
      'DNS name, IP address, email address or URI to use instead of the names in the CSR (repeatable)',
      repeated,
    )
    .option('--subject <name>', 'Subject to use instead of the one in the CSR')
    .option(
      '--purpose <list>',
      'Extended key usages: server, client, code or email (default: server)',
      commaList,
    )
    .option('--crl-url <url>', 'HTTP URL from which clients can download the revocation list')
    .option('--out <file>', 'File for the certificate and its intermediates (default: stdout)')
    .option('--meta <text>', META)
    .action(
      act<IssueOptions>(async (context, options) =>
        (await import('./issue.ts')).issue(context, options),
      ),
    );
  cert
    .command('renew')
    .description("Renew a managed CA's certificate after two thirds of its lifetime")
    .examples('bzzz cert renew wiki.crt', 'bzzz cert renew wiki.crt --exec systemctl reload nginx')
    .argument('<file>', 'Certificate file to update')
    .argument('[args...]', 'Arguments for the --exec program')
    .option('--force', 'Renew the certificate even if it is not due')
    .option(
      '--exec <program>',
      'Program to run after a renewal, and on later runs until it succeeds',
    )
    .option('--days <n>', 'Validity in days (default: the same as before)', parseDays)
    .option('--ca <key>', 'Name or ID of the CA key (default: the one that signed the certificate)')
    .option('--meta <text>', META)
    .addHelpText('after', RENEW_NOTES)
    .action(
      act<RenewOptions>(async (context, options, [file = '', ...args]) =>
        (await import('./renew.ts')).renew(
          context,
          file,
          args.flat().filter((word) => word !== undefined),
          options,
        ),
      ),
    );
  cert
    .command('revoke')
    .description('Revoke certificates, or update a revocation list (CRL) in a file')
    .examples(
      'bzzz cert revoke wiki.crt',
      'bzzz cert revoke --ca tls --name db.lab',
      'bzzz cert revoke --ca tls --crl tls.crl --create',
    )
    .argument('[certificates...]', 'X.509 or SSH certificate files')
    .option(
      '--ca <key>',
      'Name or ID of the CA key (default: the managed CA that signed the files)',
    )
    .option(
      '--name <name>',
      'Revoke all certificates with this name or principal (repeatable)',
      repeated,
    )
    .option(
      '--user <name>',
      'Revoke all certificates that this user requested (repeatable)',
      repeated,
    )
    .option(
      '--serial <number>',
      'Serial number to revoke, in hex, or decimal for SSH (repeatable)',
      repeated,
    )
    .option(
      '--reason <reason>',
      'superseded, cessationOfOperation or affiliationChanged lets the CA certify the key again; keyCompromise does not',
    )
    .option('--crl <file>', 'Revocation list to update; required for an unmanaged key')
    .option('--create', 'Create the file, with any revocations that the cluster knows')
    .option('--ca-cert <file>', "An unmanaged key's CA certificate (default: KEY.crt)")
    .option('--reset', "Discard an unmanaged key's earlier revocations")
    .option('--days <n>', "Validity of an unmanaged key's list in days", parseDays, 7)
    .option('--meta <text>', META)
    .action(
      act<RevokeFlags>(async (context, options, files) =>
        (await import('./revoke-managed.ts')).revokeCommand(
          context,
          files.flat().filter((file) => file !== undefined),
          options,
        ),
      ),
    );
}
