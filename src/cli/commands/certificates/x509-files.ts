/**
 * Reads and writes the files of the `cert` commands. ca/x509/pem.ts decodes their content.
 * @module
 */

import { readFile, stat } from 'node:fs/promises';
import type { BzzzError } from '../../../base/errors.ts';
import { limitText } from '../../../base/size-text.ts';
import {
  decodeCertificates,
  invalidFile,
  type Kind,
  LABELS,
  pemText,
  readSigned,
  type SignedCertificate,
} from '../../../ca/x509/pem.ts';
import { armourText, type Block, readArmour } from '../../../formats/files/armour.ts';
import type { Context } from '../../terminal/context.ts';
import { readFileOrStdin } from '../../terminal/input.ts';
import { requireSafeOverwrite, writeOutput } from '../../terminal/output-file.ts';
import { fields, visible } from '../../terminal/text.ts';

export const MAX_FILE_BYTES = 4 * 1_048_576;

/** Reads a file, or stdin for `-`. */
export function readBytes({ io }: Context, path: string, kind: Kind): Promise<Uint8Array> {
  const tooLarge = (what: string): BzzzError =>
    invalidFile(what, kind, `it is larger than ${limitText(MAX_FILE_BYTES)}`);
  return readFileOrStdin(path, io.stdin, MAX_FILE_BYTES, tooLarge);
}

export const readCertificates = async (
  context: Context,
  path: string,
): Promise<readonly SignedCertificate[]> =>
  decodeCertificates(await readBytes(context, path, 'certificate'), path);

/** Facts about a new object, by their names in the JSON output. */
export type Summary = Readonly<Record<string, string | number | readonly string[]>> & {
  readonly warnings?: readonly string[];
};

export function printSummary(context: Context, file: string | undefined, summary: Summary): void {
  const { warnings = [], ...facts } = summary;
  context.warn(warnings);
  const rows = Object.entries(facts).map(([name, value]): [string, string] => [
    name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`),
    [value].flat().join(', ') || 'none',
  ]);
  context.result(
    { ...summary, file },
    () => fields(rows) + (file === undefined ? '' : `written to ${visible(file)}\n`),
    () => (file === undefined ? [] : [file]),
  );
}

/**
 * Checks the destination before anything is signed, and returns the function that writes to it.
 * @param out a path. Undefined and `-` select stdout.
 * @param isOlderVersion whether an existing file of this kind may be replaced, given the signed part
 * of its first object.
 * @param keepsOthers whether to keep the file's other objects, unless they are older versions too.
 */
export async function openOutput(
  context: Context,
  out: string | undefined,
  kind: Kind,
  isOlderVersion: (body: Uint8Array) => boolean = () => true,
  keepsOthers = false,
): Promise<(text: string, summary: Summary) => Promise<void>> {
  if (out === undefined || out === '-') {
    return async (text, summary) => {
      context.warn(summary.warnings ?? []);
      if (context.json) context.result({ ...summary, text }, () => '');
      else context.data(text);
    };
  }
  // Look at all blocks, because servers often keep their private key after the certificate.
  const blocks = await existingBlocks(out);
  const first = readSigned(blocks[0]?.bytes);
  const isOfKind = blocks.every(({ label }) => label === LABELS[kind]);
  await requireSafeOverwrite(
    context,
    out,
    () => isOfKind && first !== undefined && isOlderVersion(first.body),
    isOfKind && first !== undefined
      ? {
          why: `the file contains an unrelated ${kind}, such as one with a different subject or key`,
        }
      : {},
  );
  const others = (keepsOthers && isOfKind && first && isOlderVersion(first.body) ? blocks : [])
    .map(({ bytes }) => readSigned(bytes))
    .flatMap((one) => (one && !isOlderVersion(one.body) ? pemText(kind, one.encoded) : []));
  return async (text, summary) => {
    const hint = 'check the path given to --out';
    await writeOutput(context, out, Buffer.from(text + others.join('')), { hint });
    printSummary(context, out, summary);
  };
}

/** Returns the PEM blocks of a file. There are none if it is missing, unreadable or huge. */
async function existingBlocks(path: string): Promise<readonly Block[]> {
  try {
    const info = await stat(path);
    if (!info.isFile() || info.size > MAX_FILE_BYTES) return [];
    return readArmour(armourText(await readFile(path))).blocks;
  } catch {
    return []; // the later write reports any problem with the path
  }
}
