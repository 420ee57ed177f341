/**
 * Registers the `cert` commands, which use a threshold key as a managed certificate authority (CA).
 * Each command builds the bytes to sign, and the holders parse them and apply the key's rules.
 *
 * The implementations are imported lazily, so that other commands start faster.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { Act } from '../../terminal/command.ts';
import { YES } from '../../terminal/confirm.ts';
import type { Command } from '../../terminal/examples.ts';
import { commaList, repeated } from '../../terminal/input.ts';
import { ALLOW, addNewKeyOptions, ruleList, THRESHOLD } from '../../terminal/key-options.ts';
import type { AdoptOptions } from './adopt.ts';
import type { RequestOptions, RootOptions } from './authority.ts';
import type { InitOptions } from './init.ts';
import type { IssueOptions } from './issue.ts';
import type { ListOptions } from './list.ts';
import type { RenewOptions } from './renew.ts';
import type { RevokeFlags } from './revoke.ts';
import type { SshOptions } from './ssh.ts';

const LIST_NOTES = `
With --ca or a filter, unexpired certificates are listed in order of expiry. --name ignores letter
case, --user relies on the signers' reports, and --expiring includes certificates that have been
renewed. --quiet prints only serial numbers.

Besides \`valid\`, \`expired\` and \`revoked\`, a row can be:

- \`possibly-issued\`: a holder agreed to sign, but the request failed or the requester withheld
  the signature.
- \`disputed\`: the hosts disagree. With a login, this includes a row that only one of several
  asked hosts reports.

A revocation that would expire before its certificate does not count.

The command names holders that did not respond. If certificates may be missing, it sets
\`isComplete\` to false, and exits with 5.`;

const SSH_NOTES = `
By default, the certificate has those of ssh-keygen's five permit- extensions that the rules
allow. If the rules require a command or source, it has the first allowed command and every
allowed source. If they list no principal, the principal is the certificate's identity.
Time spent waiting for approval counts toward --ttl.`;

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

const META = 'Unsigned note for approvers and policy programs';

const addIssuanceOptions = (command: Command): Command =>
  command
    .option('--names <list>', "Names that an X.509 CA may certify, such as '*.lab'", commaList)
    .option('--principals <list>', 'Login names that an SSH CA may certify', commaList)
    .option('--max <duration>', 'Longest lifetime (default: 8h for SSH, 90d without --acme)')
    .option('--url <url>', 'Address at which clients reach the holders, for ACME and the CRL')
    .option('--acme <duration>', 'Serve ACME, and issue certificates with this lifetime')
    .option('--challenges <list>', 'Accept only these of http-01, tls-alpn-01, dns-01', commaList)
    .option('--wildcards', "Allow wildcard certificates, such as '*.apps.lab'");

export function addCertificates(program: Command, act: Act): void {
  const cert = program.command('cert').description('Issue and revoke X.509 and SSH certificates');
  const init = addIssuanceOptions(cert.command('init'))
    .description('Create a CA that records its certificates and renews its revocation list')
    .examples(
      "bzzz cert init tls --names '*.lab' --url https://ca.lab:4750 --acme 7d",
      "bzzz cert init db --names '*.db.lab' --approvals 1",
      "bzzz cert init internal --names '*.lab,10.0.0.5' --max 90d",
      'bzzz cert init staff --principals deploy --max 8h',
    )
    .argument('<name>', 'Name of the new key')
    .option('--subject <name>', 'Name of an X.509 CA (default: "CN=NAME CA")')
    .option('--out <file>', 'File to write, or - for stdout (default: NAME.crt or NAME.pub)')
    .option('--suite <suite>', 'ecdsa-p256 (default for X.509) or ed25519 (default for SSH)')
    .option(
      '--name-constraints',
      'Confine the root to the domains of --names and --url, permanently (default)',
    )
    .option('--no-name-constraints', 'Let the root certify any name, permanently')
    .option(...THRESHOLD);
  addNewKeyOptions(init)
    .addHelpText(
      'after',
      '\nBy default, up to five persistent members hold the key, and a majority of them must sign.\n' +
        'If the cluster has users, --guard is the default.\n' +
        'With --acme, `bzzz cert issue` works only if you also specify --max.\n' +
        'If the command is interrupted, run it again on the same host.',
    )
    .action(
      act<InitOptions>(async (context, options, [name = '']) =>
        (await import('./init.ts')).init(context, name, options),
      ),
    );
  addIssuanceOptions(cert.command('adopt'))
    .description("Make an existing key a managed CA, or update a CA's certificate or URL")
    .examples(
      'bzzz cert adopt old --ca-cert old.crt --crl old.crl --url https://ca.lab:4750 wiki.crt',
      'bzzz cert adopt staff --principals deploy --max 8h',
    )
    .argument('<key>', 'Key name or ID')
    .argument('[certificates...]', 'Files with earlier certificates to add to the inventory')
    .option('--ca-cert <file>', 'CA certificate, with its chain up to the root (default: KEY.crt)')
    .option('--crl <file>', 'Revocation list to continue (repeatable)', repeated)
    .option('--allow <rule>', ALLOW, ruleList)
    .option(...YES)
    .addHelpText(
      'after',
      '\nThe key keeps its rules, unless --names, --principals or --allow replace them.\n' +
        'A threshold and a majority of the holders must approve the change, which is permanent.\n' +
        'The files are checked before the proposal, and uploaded after its approval.\n' +
        'If the command ends before that, run it again. Also repeat it to add further files.\n' +
        'Without an earlier revocation list, a script must confirm the adoption of an X.509 CA with --yes.',
    )
    .action(
      act<AdoptOptions>(async (context, options, [key = '', files = []]) =>
        (await import('./adopt.ts')).adopt(context, key, [files].flat(), options),
      ),
    );
  cert
    .command('ls')
    .alias('list')
    .description('List the managed CAs, or their certificates')
    .examples('bzzz cert ls', 'bzzz cert ls --ca tls --expiring 14d', 'bzzz cert ls --user ada')
    .option('--ca <key>', 'List the certificates of this CA (default with a filter: all CAs)')
    .option('--expiring <duration>', 'Only unrevoked certificates that expire within this time')
    .option('--name <name>', 'Only certificates with exactly this name or principal')
    .option('--user <name>', 'Only certificates that this user requested')
    .option('--serial <number>', 'Only this serial number: hex for X.509, decimal for SSH')
    .option('--all', 'Include certificates that expired in the last week')
    .addHelpText('after', LIST_NOTES)
    .action(
      act<ListOptions>(async (context, options) =>
        (await import('./list.ts')).list(context, options),
      ),
    );
  cert
    .command('show')
    .description('Show a managed CA, or save its certificate or SSH public key')
    .examples('bzzz cert show tls', 'bzzz cert show tls --out tls.crt')
    .argument('<key>', 'Key name or ID')
    .option('--out <file>', 'File to write, or - for stdout')
    .action(
      act<{ out?: string }>(async (context, { out }, [key = '']) =>
        (await import('./show.ts')).show(context, key, out),
      ),
    );

  cert
    .command('ssh')
    .description('Put a new key with a short-lived SSH certificate in your ssh-agent')
    .examples(
      'bzzz cert ssh staff',
      'bzzz cert ssh staff --principals deploy --ttl 30m',
      'bzzz cert ssh staff --public-key ~/.ssh/id_ed25519_sk.pub',
    )
    .argument('<ca>', 'Name or ID of a managed SSH CA')
    .option('--principals <list>', 'Account or host names (default: all allowed)', commaList)
    .option('--ttl <duration>', 'How long the certificate is valid (default: the longest allowed)')
    .option('--extensions <list>', 'Extensions such as permit-pty, or none', commaList)
    .option('--command <text>', 'Command that the server runs instead of any other')
    .option('--source <list>', 'Addresses or CIDR ranges from which logins are valid', commaList)
    .option('--public-key <file>', 'Certify this key instead of using the agent, or - for stdin')
    .option('--host', 'Issue a host certificate for --public-key')
    .option('--out <file>', 'File for the certificate, or - for stdout (default: NAME-cert.pub)')
    .option('--meta <text>', META)
    .addHelpText('after', SSH_NOTES)
    .action(
      act<SshOptions>(async (context, options, [ca = '']) =>
        (await import('./ssh.ts')).issueSsh(context, ca, options),
      ),
    );
  cert
    .command('ca')
    .description("Renew a managed CA's root certificate")
    .examples('bzzz cert ca tls', 'bzzz cert ca tls --days 7305')
    .argument('<key>', 'Key name or ID')
    .option('--subject <name>', 'Fail unless the CA has this name')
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
    .option(
      '--subject <name>',
      'Name of the CA, such as "O=Lab,CN=Lab CA" (a managed CA has its own)',
    )
    .option('--out <file>', 'File to write (default: stdout)')
    .option('--meta <text>', META)
    .action(
      act<RequestOptions>(async (context, options, [key = '']) =>
        (await import('./authority.ts')).createRequest(context, key, options),
      ),
    );
  cert
    .command('issue')
    .description('Issue a certificate from a certificate signing request (CSR)')
    .examples(
      'bzzz cert issue --ca tls --csr wiki.csr --days 30 --out wiki.crt',
      'bzzz cert issue --ca tls --csr db.csr --days 7 --san db.lab --san 10.0.0.5 --purpose server,client',
    )
    .requiredOption('--ca <key>', 'Name or ID of a managed X.509 CA')
    .requiredOption('--csr <file>', 'CSR in PEM or DER format, or - for stdin')
    .option('--days <n>', 'Validity in days (default: the longest allowed)', parseDays)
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
    .option(
      '--ca-cert <file>',
      'Chain to append instead of the stored one, such as a cross-signed one',
    )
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
    .option('--crl <file>', "File to merge, and to replace with the CA's list")
    .option('--create', 'Create the file of --crl')
    .option('--meta <text>', META)
    .action(
      act<RevokeFlags>(async (context, options, files) =>
        (await import('./revoke.ts')).revokeCommand(
          context,
          files.flat().filter((file) => file !== undefined),
          options,
        ),
      ),
    );
}
