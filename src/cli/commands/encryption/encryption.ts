/**
 * Defines `encrypt` and `decrypt`. Their code is loaded on demand.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import type { DecryptOptions } from '../../ciphertext/encrypted-input.ts';
import type { Act } from '../../terminal/command.ts';
import type { Command } from '../../terminal/examples.ts';
import { repeated } from '../../terminal/input.ts';
import type { EncryptOptions } from './encrypt.ts';

/** Accepts `-` for stdin, as `sign` does, and explains a file name that lacks its option. */
function checkArguments(command: Command): void {
  const [, first, ...more] = command.args;
  const isRedundant = first === '-' && command.opts().file === undefined;
  const stray = isRedundant ? more[0] : first;
  if (stray === undefined) return;
  throw new BzzzError('BAD_USAGE', `unexpected argument ${stray}`, {
    hint: `specify one input, with --file ${stray === '-' ? 'FILE' : shellQuote(stray)} or on stdin, and the output with --out FILE`,
  });
}

function addCommand(program: Command, name: string): Command {
  const command = program.command(name);
  return command
    .argument('<key>', 'Name or ID of an x25519 or tdh2 key')
    .allowExcessArguments()
    .hook('preAction', () => checkArguments(command));
}

export function addEncryption(program: Command, act: Act): void {
  addCommand(program, 'encrypt')
    .description('Encrypt a file to a key; needs no other host')
    .examples(
      'bzzz encrypt secrets --file notes.txt --out notes.age',
      'bzzz encrypt secrets --armor --file notes.txt',
      'bzzz encrypt tokens --label prod/db --file password.txt',
    )
    .option('--file <file>', 'File to encrypt (default: stdin)')
    .option('--out <file>', 'Write the result to a file (default: stdout)')
    .option('-a, --armor', 'Write the age file as text (x25519 keys)')
    .option(
      '--recipient <recipient>',
      'Also encrypt to an age recipient, such as an offline key (x25519 keys; repeatable)',
      repeated,
    )
    .option('--label <label>', 'Public name that holders see, such as prod/db (tdh2 keys)')
    .option('--associated-data <base64>', 'Data that decryption must supply again (tdh2 keys)')
    .addHelpText(
      'after',
      '\nAn x25519 key writes a standard age file of any size. A tdh2 key encrypts up to 64 KiB, and\n' +
        'writes a ciphertext of the transit API (vault:v1:...).',
    )
    .action(
      act<EncryptOptions>(async (context, options, [key = '']) => {
        const { encrypt } = await import('./encrypt.ts');
        return encrypt(context, key, options);
      }),
    );
  addCommand(program, 'decrypt')
    .description("Decrypt a file with a threshold of the key's holders")
    .examples(
      'bzzz decrypt secrets --file notes.age',
      'bzzz decrypt secrets --file backup.tar.age --out backup.tar',
    )
    .option('--file <file>', 'An age file, or a ciphertext such as vault:v1:... (default: stdin)')
    .option('--out <file>', 'Write the plaintext to a file with mode 0600 (default: stdout)')
    .option('--label <label>', 'Fail unless the ciphertext has this label (tdh2 keys)')
    .option('--associated-data <base64>', 'Data with which the ciphertext was created (tdh2 keys)')
    .addHelpText(
      'after',
      '\nUnlike age, bzzz also reads armor that was rewrapped, indented or saved as UTF-16.\n' +
        'It parses headers as strictly as age does.',
    )
    .action(
      act<DecryptOptions>(async (context, options, [key = '']) => {
        const { decrypt } = await import('./decrypt.ts');
        return decrypt(context, key, options);
      }),
    );
}
