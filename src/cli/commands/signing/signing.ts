/**
 * The `sign` and `verify` commands. This file handles raw and DER signatures, and delegates the file
 * formats of other tools to sign-file.ts and verify-file.ts.
 * @module
 */

import { isUtf8 } from 'node:buffer';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { armourText } from '../../../formats/files/armour.ts';
import { FILE_FORMATS } from '../../../formats/files/types.ts';
import { ECDSA_HASHES } from '../../../formats/types.ts';
import { checkMeta } from '../../../mpc/api/meta-text.ts';
import type { KeyView, VerifyResponse } from '../../../mpc/api/responses.ts';
import type { OptionFields } from '../../../mpc/policy/request-options.ts';
import { isDecryptionSuite, isEcdsaSuite } from '../../../threshold/suite-names.ts';
import { SIGNATURE_BYTES } from '../../../threshold/suite-sizes.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import { namesOrIds } from '../../terminal/host-names.ts';
import {
  hexBytes,
  type MessageOptions,
  oneOf,
  readInput,
  readMessage,
  tooLargeToSign,
} from '../../terminal/input.ts';
import type { ExistingFile } from '../../terminal/output-file.ts';
import { fields } from '../../terminal/text.ts';
import { whileSlow } from '../../terminal/while-waiting.ts';
import { refuseNearMiss } from './near-miss.ts';
import { requestSignature, signTimeouts } from './request-signature.ts';
import {
  checkDerSuite,
  checkOptions,
  type FileOptions,
  refuseSshOptions,
  type SignFormat,
  VERIFY_FILE_BYTES,
} from './sign-options.ts';
import type { CheckOptions } from './verify-file.ts';

/** Loaded on demand, because most signatures are printed. */
const loadOutputFile = () => import('../../terminal/output-file.ts');

const isRawSize = (size: number): boolean => Object.values(SIGNATURE_BYTES).includes(size);
/** A DER signature is a sequence of at most 72 bytes that starts with an integer. */
const isDer = (head: Uint8Array, size: number): boolean =>
  size <= 72 && head[0] === 0x30 && head[1] === size - 2 && head[2] === 0x02;
/** Text, such as a private key in hex, can have the size of a signature. */
const isSignature = ({ size, head }: ExistingFile): boolean =>
  (isRawSize(size) && !isUtf8(head)) || isDer(head, size);

const SIGN_FORMATS: readonly SignFormat[] = [...FILE_FORMATS, 'der', 'jws'];

interface SignOptions extends MessageOptions, FileOptions {
  readonly format: SignFormat;
  readonly out?: string;
  readonly share?: string;
  readonly fresh?: boolean;
  readonly meta?: string;
}

/** A host has seen a share even if it rejects it, so a forgotten variable must not select the host. */
async function checkShareRecipient(context: Context): Promise<void> {
  const { endpoint, tokenFile } = context.options;
  if ((endpoint ?? tokenFile) !== undefined || !(await context.isRemote())) return;
  throw new BzzzError('BAD_USAGE', '--share would send the share to a host that you did not name', {
    why: 'a login or an environment variable selects a remote host',
    hint: 'select the delegate with --data-dir or --socket on its machine, or else with --endpoint or --token-file',
  });
}

async function sign(
  context: Context,
  key: string,
  dash: string | undefined,
  options: SignOptions,
): Promise<void> {
  const signer = { key, share: options.share, fresh: options.fresh, meta: checkMeta(options.meta) };
  const { format, hash, path } = options;
  if (options.share !== undefined) await checkShareRecipient(context);
  if (format === 'jws') {
    const { signToken } = await import('./sign-token.ts');
    return signToken(context, signer, dash, options);
  }
  if (format !== 'raw' && format !== 'der') {
    // Import lazily, so that other commands start faster.
    const { signFile } = await import('./sign-file.ts');
    return signFile(context, signer, dash, { ...options, format });
  }
  checkOptions(format, options);
  if (options.out !== undefined) {
    const { requireSafeOverwrite } = await loadOutputFile();
    await requireSafeOverwrite(context, options.out, isSignature);
  }
  // A request with a share or attached content is sent as JSON, which has a lower size limit.
  const isJson = options.share !== undefined || options.shown !== undefined;
  const maxBytes = isJson ? LIMITS.signMessageBytes : LIMITS.largeMessageBytes;
  const octets = await readMessage(options, dash, context.io.stdin, maxBytes);
  const shown =
    options.shown === undefined
      ? undefined
      : await readInput(options.shown, maxBytes, tooLargeToSign(maxBytes));
  signTimeouts(context);
  const client = await context.client({ waitForStart: true });
  await refuseNearMiss({ message: octets, preimage: shown }, options, () => suiteOf(client, key));
  const encode = format === 'der' ? await derEncoder(client, key) : (raw: string) => raw;
  const signed = await requestSignature(context, client, { ...signer, hash, path }, octets, shown);
  const done = { ...signed, signature: encode(signed.signature) };
  if (options.out === '-' && !context.json)
    return context.data(hexBytes('signature', done.signature));
  if (options.out !== undefined && options.out !== '-') {
    const { writeOutput } = await loadOutputFile();
    await writeOutput(context, options.out, hexBytes('signature', done.signature), {
      mode: 0o666,
      umask: true,
      hint: 'check the path and run the command again; it will return the same signature',
    });
  }
  const nameOf = await namesOrIds(context, client);
  context.result(
    done,
    (s) =>
      fields([
        ['signature', s.signature],
        ['public key', s.publicKey],
        ['suite', s.suite],
        ...(s.path === undefined || s.path === 'm' ? [] : [['path', s.path] as const]),
        s.digest === undefined
          ? ['message hash', s.messageHash]
          : ['digest', `${s.digest} (hash: ${s.hash})`],
        ['signers', s.signers.map(nameOf).join(', ')],
        ['address', s.address ?? 'none (credentials are not published)'],
        [
          'created',
          s.cached
            ? 'earlier (cached result of an identical request)'
            : `now, in ${Math.round(s.elapsedMs)}ms`,
        ],
      ]),
    ({ signature }) => [signature],
  );
}

/** Returns undefined for a token that may sign with the key, but not read it. */
async function suiteOf(client: ControlClient, key: string): Promise<string | undefined> {
  try {
    return (await client.viewOfKey(key)).suite;
  } catch (thrown) {
    if (toBzzzError(thrown).code === 'UNAUTHORISED') return undefined;
    throw thrown;
  }
}

/**
 * Returns a function that converts the key's raw signatures to DER, both in hex.
 * @throws NOT_SUPPORTED unless the key is an ECDSA key.
 */
async function derEncoder(client: ControlClient, key: string): Promise<(raw: string) => string> {
  const { suite } = await client.viewOfKey(key);
  checkDerSuite(key, suite);
  // Import lazily, so that other commands start faster.
  const { signatureToDer } = await import('../../../threshold/suites/ecdsa-encoding.ts');
  return (raw) => Buffer.from(signatureToDer(Buffer.from(raw, 'hex'))).toString('hex');
}

interface VerifyOptions extends CheckOptions {
  readonly key?: string;
}

/**
 * Whether the file has another tool's format: it contains a text header such as `-----BEGIN`, or
 * starts with a binary OpenPGP signature packet.
 */
function isToolFormat(file: Uint8Array): boolean {
  if (isRawSize(file.length)) return false;
  const isPacket =
    [0x88, 0x89, 0xc2].includes(file[0] ?? 0) && file.length > SIGNATURE_BYTES.ed25519;
  return isPacket || /-----BEGIN |untrusted comment: /.test(armourText(file));
}

const tooLarge = (what: string): BzzzError =>
  new BzzzError('TOO_LARGE', `${what} is not a signature`, {
    why: 'the file is too large',
    hint: 'specify the file written by `sign --out`',
  });

/** Returns a raw signature, or the whole file if it has another tool's format. */
async function signatureOf(options: VerifyOptions): Promise<Uint8Array> {
  const given = [options.signature, options.signatureFile].filter((s) => s !== undefined);
  if (given.length !== 1) {
    throw new BzzzError('BAD_USAGE', 'exactly one signature is required', {
      hint: 'use --signature HEX or --signature-file FILE',
    });
  }
  if (options.signature !== undefined) {
    const hint = 'use --signature-file FILE for a file written by `sign --out`';
    return hexBytes('--signature', options.signature, hint);
  }
  const path = options.signatureFile ?? '';
  const bytes = options.signatureBytes ?? new Uint8Array();
  if (isToolFormat(bytes)) return bytes;
  // Imported here, because its libraries would slow down the start of every command.
  const { readBareValue } = await import('../../../formats/files/bare-value.ts');
  const bare = readBareValue(armourText(bytes), 'signature')?.bytes;
  const signature = bare !== undefined && bare.length >= SIGNATURE_BYTES.ed25519 ? bare : bytes;
  if (signature.length > 512) throw tooLarge(path);
  return signature;
}

/** Client options for looking up a key by name, which needs a daemon. */
const KEY_LOOKUP = {
  waitForStart: true,
  startHint:
    'start `bzzz daemon` to look up the key by name, or specify a public key with --key FILE',
} as const;

const isAddress = (text: string | undefined): boolean => /^ucxl:/i.test(text ?? '');
/** A record is a libp2p envelope, which starts with its author's Ed25519 public key. */
const isRecord = (file: Uint8Array): boolean =>
  Buffer.from(file.subarray(0, 6)).toString('hex') === '0a2408011220';

/** Finds the signature, which may be at an address or in a saved record, and verifies it. */
async function verify(
  context: Context,
  key: string | undefined,
  dash: string | undefined,
  options: VerifyOptions,
): Promise<number> {
  const { signature, signatureFile, ...rest } = options;
  const address = [key, dash, signature].find(isAddress);
  if (address !== undefined) {
    if ((options.key ?? signatureFile) !== undefined || (signature ?? address) !== address) {
      throw new BzzzError(
        'BAD_USAGE',
        'an address cannot be used with --key or another signature',
        {
          hint: 'omit that option, or save the record with `bzzz get ADDRESS --out FILE` and use --signature-file FILE',
        },
      );
    }
    const { verifyAddress } = await import('./verify-result.ts');
    return verifyAddress(
      context,
      address,
      [key, dash].map((one) => (one === address ? undefined : one)),
      options,
    );
  }
  if (signatureFile === undefined || signature !== undefined || (key ?? options.key) === undefined)
    return verifySignature(context, key, dash, options);
  const signatureBytes = await readInput(signatureFile, VERIFY_FILE_BYTES, tooLarge);
  if (!isRecord(signatureBytes))
    return verifySignature(context, key, dash, { ...options, signatureBytes });
  const { expectedPath, savedSignature } = await import('./verify-result.ts');
  const saved = savedSignature(signatureBytes);
  // A key file already has the derived key.
  const path = options.key === undefined ? expectedPath(context, saved, options) : undefined;
  return verifySignature(context, key, dash, { ...saved, path, ...rest });
}

async function verifySignature(
  context: Context,
  key: string | undefined,
  dash: string | undefined,
  options: VerifyOptions,
): Promise<number> {
  if (options.key !== undefined) {
    const { verifyFile } = await import('./verify-file.ts');
    return verifyFile(context, options.key, [key, dash], options, () => signatureOf(options));
  }
  if (key === undefined) {
    throw new BzzzError('BAD_USAGE', "missing required argument 'key'", {
      hint: 'specify a key name, or a public key with --key FILE',
    });
  }
  const given = await signatureOf(options);
  if (isToolFormat(given)) {
    const { verifyNamed } = await import('./verify-file.ts');
    const client = await context.client(KEY_LOOKUP);
    const known = await client.invoke('GET /v1/keys/{name}', { path: { name: key } });
    return verifyNamed(context, known, given, dash, options);
  }
  refuseSshOptions(options);
  const signature = Buffer.from(given).toString('hex');
  const octets = await readMessage(options, dash, context.io.stdin, LIMITS.largeMessageBytes);
  const client = await context.client(KEY_LOOKUP);
  const request =
    octets.length > LIMITS.signMessageBytes
      ? verifyLarge(
          await client.invoke('GET /v1/keys/{name}', { path: { name: key } }),
          octets,
          given,
          options,
        )
      : client.invoke('POST /v1/keys/{name}/verify', {
          path: { name: key },
          query: { signature, hash: options.hash, path: options.path },
          octets,
        });
  const done = await whileSlow(context, request, () => 'waiting for the daemon...');
  const why = done.valid || context.json ? '' : await likelyCause(client, key, given);
  const at = (options.path ?? 'm') === 'm' ? '' : ` at path ${options.path}`;
  context.result(done, ({ valid }) =>
    valid
      ? `valid: key ${key}${at} signed this message\n`
      : `NOT valid for key ${key}${at} and this message${why}\n`,
  );
  return done.valid ? 0 : 1;
}

/**
 * Verifies locally a message that is too large to send to the daemon.
 * @throws TOO_LARGE unless the key is Ed25519.
 */
async function verifyLarge(
  key: KeyView,
  message: Uint8Array,
  signature: Uint8Array,
  options: OptionFields,
): Promise<VerifyResponse> {
  if (key.suite !== 'ed25519') throw tooLargeToSign(LIMITS.signMessageBytes)('the message');
  const { verifyEd25519: signs } = await import('../../../formats/files/plain-check.ts');
  const { parseOptions } = await import('../../../mpc/policy/request-options.ts');
  const { deriveKey } = await import('../../../threshold/derivation/derive.ts');
  const groupKey = Buffer.from(key.publicKey, 'hex');
  const { publicKey } = deriveKey({ ...key, groupKey }, parseOptions(key, options).path);
  return { valid: signs(publicKey, message, signature) };
}

/** Explains why a signature may be invalid for the key, or returns `''` if nothing stands out. */
async function likelyCause(
  client: ControlClient,
  key: string,
  signature: Uint8Array,
): Promise<string> {
  const { length } = signature;
  const { suite } = await client.viewOfKey(key);
  if (isDecryptionSuite(suite)) return '';
  const right = SIGNATURE_BYTES[suite];
  if (isEcdsaSuite(suite) && (length === right || isDer(signature, length)))
    return '; use the same --hash and --path as for signing';
  return length === right ? '' : `: expected a signature of ${right} bytes, got ${length}`;
}

export const addMessage = (command: Command): Command =>
  command
    .argument('[-]', 'Read the message from stdin')
    .option('--file <file>', 'Read the message from a file')
    .option('--message <text>', 'Message as text')
    .option('--hex <hex>', 'Message as hex-encoded bytes, or - to read the hex from stdin')
    .option(
      '--hash <hash>',
      'Hash for an ECDSA key: sha256 (default), keccak256, or none for a 32-byte digest',
      oneOf('--hash', ECDSA_HASHES),
    )
    .option('--path <path>', 'Use the key derived at a path such as m/0/7');

export const addFormats = (command: Command): Command =>
  command
    .option(
      '--format <format>',
      `Signature format: ${SIGN_FORMATS.join(', ')}`,
      oneOf('--format', SIGN_FORMATS),
      'raw',
    )
    .option(
      '--out <file>',
      'Write the signature to a file, or - for stdout (binary for raw and der)',
    )
    .option('--verbatim', 'Sign a message that looks like a misencoded Ethereum message')
    .option('--namespace <name>', 'Signature namespace for the ssh format (default: file)')
    .option(
      '--comment <text>',
      'Comment in the signature file; signed for minisign, unsigned for signify and openpgp',
    )
    .option('--clearsign', 'Write the text and its signature to one file (openpgp format only)')
    .option('--ttl <duration>', 'Lifetime of the token; sets iat and exp (jws format only)')
    .option('--alg <name>', 'Algorithm name in the token header, such as EdDSA (jws format only)');

export function addSigning(program: Command, act: Act): void {
  const signing = program
    .command('sign')
    .description('Sign a message or file with a threshold key')
    .examples(
      'bzzz sign release --message hello',
      'bzzz sign release --file app.tar.gz --out app.sig',
      'bzzz sign release --file app.tar.gz --format minisign',
      'bzzz sign release - --quiet',
      'bzzz sign tokens --file claims.json --format jws --ttl 15m --alg EdDSA',
      'bzzz sign treasury --file tx.bin --hash keccak256 --path m/0/7',
    );
  addFormats(addMessage(signing.argument('<key>', 'Key name or ID')))
    .option('--shown <file>', 'Attach the content whose hash is in the message, for review')
    .option('--share <file>', 'Sign with a delegated key share from this file')
    .option('--fresh', 'Create a new signature even if a cached one exists')
    .option('--meta <text>', 'Unsigned note for approvers and policy programs')
    .addHelpText(
      'after',
      `
Except for raw, new signature files have mode 0644. The command asks before it overwrites
anything but a signature. In a script it fails instead.
Without --out, the signature of a message from stdin is printed.
The command signs one message. For a list, use the library or POST /v1/batch:
see docs/how-to/build-an-application.md#sign-many-messages.`,
    )
    .action(
      act<SignOptions>((context, options, [name = '', dash]) => sign(context, name, dash, options)),
    );
  const verifying = program
    .command('verify')
    .description('Verify a signature (exit code 1 if it is invalid)')
    .examples(
      'bzzz verify release --file app.tar.gz --signature-file app.sig',
      'bzzz verify ucxl://mpc:sign@lab:REQUEST/result --message hello',
      'bzzz verify --key release.pub --file app.tar.gz --signature-file app.tar.gz.minisig',
    );
  addMessage(verifying.argument('[key]', "Key name or ID, or a result's address"))
    .option('--signature <hex>', "Signature in hex, or a result's address")
    .option('--signature-file <file>', "Read the signature, or a result's record, from a file")
    .option(
      '--key <file>',
      'Verify with this public key file instead of a key name; no daemon is needed',
    )
    .option('--namespace <name>', 'Expected namespace of an ssh signature (default: file)')
    .option('--principal <name>', 'Expected signer, if --key is an allowed_signers file')
    .addHelpText(
      'after',
      `
The exit code is 0 for a valid signature and 1 for an invalid one. It is 2 if an input is
corrupt (BAD_USAGE), or if bzzz cannot decide (NOT_SUPPORTED) and you need the original tool.
Omit --file if the signature file contains the message. Unlike the key and signature files, the
signed file is not normalized.

Supported keys and signatures, also with surrounding text:
  OpenPGP version 4  Armored blocks or a binary keyring; detached or cleartext-signed
  minisign, signify  Key files or RW... lines; prehashed, legacy, detached or embedded
  SSH                .pub lines or allowed_signers; the output of \`ssh-keygen -Y sign\`
                     The key can be Ed25519 or P-256.
  Raw Ed25519        PEM, hex or base64; binary, hex or base64
                     The output of \`bzzz key show\` and \`bzzz sign\` also works.
  ECDSA              PEM; DER or raw
Not supported: RSA, DSA, Ed448, FIDO and OpenPGP ECDSA keys, SSH certificates, \`signify -z\`,
\`gpg --sign\` messages, keyboxes and designated revokers. Subkeys of an unsupported key are
not supported either, and a cleartext-signed message must have no unsigned text around it.

Every key in the key file is trusted, in any mix of formats. In allowed_signers, the options
namespaces, valid-after, valid-before and cert-authority are enforced, and a file that lists
several signers needs --principal. Only the first minisign,
signify or SSH signature in a file is checked. Keys in comments, such as lines that start
with #, are ignored.

One valid OpenPGP signature is enough if the others are from unknown, expired, revoked or
unsupported keys. A signature made before its key expired, was superseded or was retired is
valid, with a warning. Any other revocation invalidates all signatures. A signature dated in
the future is invalid, and SHA-1 is not supported. If a key's expiration date was extended,
append an earlier export of the key to the key file to verify older signatures.

Copies of an OpenPGP key are merged, and a revocation applies wherever it appears in the key
file. A corrupt block invalidates the whole file. A key must be valid by the rules of both sqv
and gpgv, so bzzz can reject a signature that one of them accepts.`,
    )
    .action(
      act<VerifyOptions>((context, options, [name, dash]) => verify(context, name, dash, options)),
    );
}
