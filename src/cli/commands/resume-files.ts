/**
 * Applies the files of `bzzz resume`: histories of the access list, and CAs' revocation lists. A
 * list's signature identifies its CA. Nothing changes unless every file is recognized.
 * @module
 */

import { HISTORY_FILE_BYTES, isHistory } from '../../access/history-file.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { decodeText } from '../../base/file-text.ts';
import { limitText } from '../../base/size-text.ts';
import type { AuthorityView } from '../../ca/api-schemas.ts';
import { decodeList, formatOf } from '../../ca/key/format.ts';
import { readList } from '../../ca/state/revocations.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin, readFileOrStdin } from '../terminal/input.ts';
import { keyOfView } from './certificates/managed.ts';
import { applyHistories } from './resume-history.ts';

const hint =
  'specify the output of `bzzz access export --history`, a CRL, or a signed SSH list (not the KRL that sshd reads)';

const tooLarge = (file: string): BzzzError =>
  new BzzzError('TOO_LARGE', `${file} is larger than ${limitText(HISTORY_FILE_BYTES)}`, { hint });

function listIn(file: string, bytes: Uint8Array, text: string): Uint8Array {
  const kind = text.includes('-----BEGIN SSH SIGNATURE-----') ? 'ssh' : 'x509';
  try {
    return decodeList(kind, bytes, file);
  } catch (thrown) {
    throw new BzzzError('BAD_REQUEST', `${file} has the wrong format`, {
      why: errorText(thrown),
      hint,
    });
  }
}

function signersOf(
  file: string,
  list: Uint8Array,
  all: readonly AuthorityView[],
): readonly AuthorityView[] {
  const signers = all.filter((view) => readList(formatOf(keyOfView(view)), list) !== undefined);
  if (signers.length > 0) return signers;
  throw new BzzzError(
    'BAD_REQUEST',
    `${file} was not signed by any of this cluster's managed CAs`,
    {
      why: 'it belongs to another CA, or was modified; nothing was changed',
      hint: 'omit the file, or use another copy',
    },
  );
}

/** @returns the numbers of access lists and of revocation lists that were new to this host. */
export async function applyFiles(
  context: Context,
  client: ControlClient,
  files: readonly string[],
): Promise<{ readonly applied: number; readonly merged: number }> {
  checkOneStdin(files);
  const histories = new Map<string, string>();
  const lists: { readonly key: string; readonly list: string }[] = [];
  for (const file of files) {
    const bytes = await readFileOrStdin(file, context.io.stdin, HISTORY_FILE_BYTES, tooLarge);
    // A CRL can be binary.
    const text = decodeText(bytes) ?? '';
    if (isHistory(text)) histories.set(file, text);
    else {
      const list = listIn(file, bytes, text);
      for (const { keyId } of signersOf(file, list, await client.invoke('GET /v1/ca')))
        lists.push({ key: keyId, list: list.toBase64() });
    }
  }
  const report = (line: string): void => {
    if (!context.json && !context.quiet) context.io.err.write(`${line}\n`);
  };
  const applied = histories.size > 0 ? await applyHistories(client, histories) : 0;
  if (histories.size > 0) report(`applied ${counted(applied, 'later version')} of the access list`);
  let merged = 0;
  for (const { key, list } of lists) {
    const { isNew } = await client.invoke('POST /v1/ca/{key}/lists', {
      path: { key },
      body: { list },
    });
    if (isNew) merged++;
  }
  if (lists.length > 0) report(`merged ${counted(merged, 'later revocation list')}`);
  return { applied, merged };
}
