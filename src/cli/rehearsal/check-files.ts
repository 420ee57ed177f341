/**
 * Reads all stored files back from a restored host.
 * @module
 */
import type { FilesSummary } from '../../backup/snapshot/files.ts';
import { exportFiles } from '../../backup/snapshot/files-export.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { Records } from '../../node/records/records.ts';
import type { KeyUnwrapper } from '../../ucxl/encrypted/keys.ts';
import { peekPreamble, readPreamble } from '../../ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import { parseSeries } from '../../ucxl/parse.ts';

export interface FilesReport extends Omit<FilesSummary, 'isStale' | 'failure'> {
  /** The addresses of the encrypted files that none of the restored hosts can decrypt. */
  readonly undecryptable: readonly string[];
}

/** An export reads every version and content, and checks their signatures and hashes. */
export async function checkFiles(
  records: Records,
  unwrappers: readonly KeyUnwrapper[],
): Promise<FilesReport> {
  const entries = exportFiles(records);
  let step = await entries.next();
  while (!step.done) step = await entries.next();
  const { isStale: _isStale, failure, ...summary } = step.value;
  if (failure !== undefined) {
    throw new BzzzError('DISK_FAILED', 'cannot read the restored files back', {
      why: failure,
      hint: 'check that $TMPDIR has free space, and try another snapshot',
    });
  }
  const { store } = records.files;
  const undecryptable: string[] = [];
  for await (const { id, at, pin, type } of store.feed(0)) {
    if (pin === null || type !== ENCRYPTED_TYPE) continue;
    if ((await store.latest(parseSeries(at)))?.id !== id) continue;
    if (!(await isDecryptable(records, at, unwrappers))) undecryptable.push(at);
  }
  return { ...summary, undecryptable };
}

async function isDecryptable(
  { reads, files }: Records,
  address: string,
  unwrappers: readonly KeyUnwrapper[],
): Promise<boolean> {
  const done = new AbortController();
  try {
    const opened = await reads.open(address, { localOnly: true, consistent: false });
    const bytes = await peekPreamble(new ChunkReader(opened.read(done.signal)));
    if (bytes === undefined) return false;
    const preamble = readPreamble(bytes);
    return unwrappers.some((host) => host.unwrap(files.clusterId, preamble)?.fill(0));
  } catch (thrown) {
    if (['NOT_FOUND', 'BAD_MESSAGE'].includes(toBzzzError(thrown).code)) return false;
    throw thrown;
  } finally {
    done.abort();
  }
}
