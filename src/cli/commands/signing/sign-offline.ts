/**
 * `bzzz offline sign`. The input options and signature formats are those of `bzzz sign`.
 * @module
 */
import { sha256, toHex } from '../../../base/bytes.ts';
import { LIMITS } from '../../../base/limits.ts';
import { parseOptions, prepareSigning } from '../../../mpc/policy/request-options.ts';
import { optionFields } from '../../../mpc/signing-options.ts';
import { systemRandom } from '../../../system/system.ts';
import { signatureToDer } from '../../../threshold/suites/ecdsa-encoding.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import { openKey } from '../../offline/open-key.ts';
import { prepareOfflineOutput } from '../../offline/output.ts';
import { signEcdsa, signFrost } from '../../offline/protocols.ts';
import type { SourceOptions } from '../../offline/sources.ts';
import type { Context } from '../../terminal/context.ts';
import { type MessageOptions, readMessage } from '../../terminal/input.ts';
import { fields } from '../../terminal/text.ts';
import { refuseNearMiss } from './near-miss.ts';
import { defaultOutOf, prepareSignatureFile } from './sign-file.ts';
import {
  checkDerSuite,
  checkOptions,
  type FileOptions,
  type PreparedSignature,
  type SignFormat,
} from './sign-options.ts';
import { prepareToken } from './sign-token.ts';

export interface OfflineSignOptions extends SourceOptions, MessageOptions, FileOptions {
  readonly format: SignFormat;
  readonly out?: string;
}

async function prepare(
  context: Context,
  dash: string | undefined,
  options: OfflineSignOptions,
): Promise<PreparedSignature> {
  const { format } = options;
  if (format === 'jws') return prepareToken(context, dash, options);
  if (format !== 'raw' && format !== 'der') {
    return prepareSignatureFile(context, dash, { ...options, format });
  }
  const message = await readMessage(options, dash, context.io.stdin, LIMITS.largeMessageBytes);
  return async ({ name, suite }, sign) => {
    await refuseNearMiss({ message }, options, async () => suite);
    if (format === 'raw') return Buffer.from(await sign(message));
    checkDerSuite(name, suite);
    return Buffer.from(signatureToDer(await sign(message)));
  };
}

export async function signOffline(
  context: Context,
  nameOrId: string,
  dash: string | undefined,
  options: OfflineSignOptions,
): Promise<void> {
  const { format } = options;
  checkOptions(format, options);
  const isBinary = format === 'raw' || format === 'der';
  const besideInput = isBinary || format === 'jws' ? undefined : defaultOutOf(format, options.file);
  const output = await prepareOfflineOutput(context, options.out ?? besideInput);
  const create = await prepare(context, dash, options);
  using quorum = await openKey(context, nameOrId, 'sign', options);
  const { key, files } = quorum;
  const { name, keyId, suite, epoch } = key;
  const chosen = parseOptions(key, options);
  const publicKey = toHex(suiteOf(suite).publicKeyBytes(key.groupKey));
  /** Describes the first signature. minisign needs a second one, for its comment. */
  let signed: object | undefined;
  const bytes = await create({ name, suite, publicKey }, async (message) => {
    const { derived, ecdsa: request } = prepareSigning(key, message, chosen);
    signed ??= {
      messageHash: toHex(sha256(message)),
      ...optionFields(chosen),
      publicKey: toHex(suiteOf(suite).publicKeyBytes(derived.publicKey)),
      ...(request && { digest: toHex(request.digest) }),
    };
    return request === undefined
      ? signFrost(quorum, derived, message, systemRandom)
      : signEcdsa(quorum, request, message, systemRandom);
  });
  const file = output.path ?? null;
  const isPrinted = !context.json && (!isBinary || options.out !== undefined);
  if (file === null && isPrinted) return void (await output.write([bytes]));
  if (file !== null) await output.write([bytes]);
  const hex = toHex(bytes);
  const content = isBinary ? { signature: hex } : file === null && { text: bytes.toString() };
  context.result(
    { key: name, keyId, suite, epoch, from: files, publicKey, ...signed, format, ...content, file },
    (result) =>
      fields([
        ...(isBinary ? [['signature', hex] as const] : []),
        ['public key', result.publicKey],
        ['suite', suite],
        ...(options.path === undefined ? [] : [['path', options.path] as const]),
        ['shares', `epoch ${epoch}, from ${files.join(', ')}`],
        ...(file === null ? [] : [['written to', file] as const]),
      ]),
    () => [isBinary || file === null ? hex : file],
  );
}
