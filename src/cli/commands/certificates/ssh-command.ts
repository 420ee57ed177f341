/**
 * Registers `cert ssh`.
 * @module
 */
import type { Act } from '../../terminal/command.ts';
import type { Command } from '../../terminal/examples.ts';
import { commaList } from '../../terminal/input.ts';
import type { SshOptions } from './ssh.ts';

export function addSshCommand(cert: Command, act: Act): void {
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
    .option('--meta <text>', 'Unsigned note for approvers and policy programs')
    .action(
      act<SshOptions>(async (context, options, [ca = '']) =>
        (await import('./ssh.ts')).issueSsh(context, ca, options),
      ),
    );
}
