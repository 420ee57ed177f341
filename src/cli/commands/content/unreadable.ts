/**
 * Encrypted files that lose their last reader: `bzzz ls --unreadable`, `bzzz ls --only-for`, and the
 * lines that the prompts show before a host leaves.
 * @module
 */
import { counted, joinNames } from '../../../base/counted.ts';
import { toBzzzError } from '../../../base/errors.ts';
import { resolveCurrentOrFormer, shortNameOf } from '../../../roster/reference.ts';
import { DECRYPT_OFFLINE } from '../../../ucxl/encrypted/unreadable.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName, withPath } from '../../terminal/file-arguments.ts';
import { namesOrIds } from '../../terminal/host-names.ts';
import { table, visible } from '../../terminal/text.ts';

const INCOMPLETE = 'this host has not been able to check every encrypted file yet';

const fetchFiles = (client: ControlClient, hosts: readonly string[]) =>
  client.invoke('GET /v1/records/unreadable', { query: { without: hosts.join() || undefined } });

/** @param hosts lists the files that depend on these hosts, instead of those without a reader. */
export async function listUnreadable(context: Context, hosts: readonly string[]): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { members, removed } = await client.invoke('GET /v1/roster');
  const peers = hosts.map((host) => resolveCurrentOrFormer(members, removed, host));
  const { count, files, complete } = await fetchFiles(client, peers);
  const nameOf = await namesOrIds(context, client);
  const rows = files.map(({ address, readers }) => [
    readers.map(nameOf).sort().join(','),
    displayName(address),
  ]);
  context.result(
    { count, files: files.map(withPath), complete },
    () => (count === 0 ? '' : table(['READERS', 'PATH'], rows, Number.POSITIVE_INFINITY)),
    () => files.map(({ address }) => displayName(address)),
  );
  if (count > files.length) context.warn([`only ${files.length} of ${count} files are listed`]);
  if (!complete) context.warn([INCOMPLETE]);
  else if (count === 0) context.inform('no such files found');
}

/**
 * Describes the files that only these hosts can read, in complete lines. It reports a failure in the
 * text, because nothing may delay the removal of a stolen host.
 */
export async function lostFilesText(
  client: ControlClient,
  peers: readonly string[],
): Promise<string> {
  try {
    const { count, complete } = await fetchFiles(client, peers);
    if (count === 0 && complete) return '';
    const { members, removed } = await client.invoke('GET /v1/roster');
    const names = peers.map((peer) => visible(shortNameOf([...members, ...removed], peer)));
    const list = `\`bzzz ls --only-for ${names.join()}\``;
    if (count === 0)
      return `Files may lose their last reader: ${INCOMPLETE}. Check with ${list}.\n`;
    return (
      `${complete ? '' : 'At least '}${counted(count, 'file is', 'files are')} encrypted only for ${joinNames(names)}, and will have no reader. List them with ${list}.\n` +
      'If the host still runs, first read them there, and store them again with `bzzz put PATH --for HOST`.\n' +
      `Otherwise, ${DECRYPT_OFFLINE}.\n`
    );
  } catch (thrown) {
    const { code, message } = toBzzzError(thrown);
    if (code === 'INTERRUPTED') throw thrown;
    return `Cannot check for files that lose their last reader: ${visible(message)}.\n`;
  }
}
