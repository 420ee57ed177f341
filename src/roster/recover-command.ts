/**
 * Formats the command `bzzz roster recover` for messages. The command line imports this file at
 * startup, so it must not load any library.
 * @module
 */

export interface RecoverArguments {
  readonly voters: readonly string[];
  readonly fromEpoch?: number | 'EPOCH' | undefined;
  readonly without?: readonly string[] | undefined;
  readonly readmit?: readonly string[] | undefined;
}

export function recoverCommand({ voters, fromEpoch, without, readmit }: RecoverArguments): string {
  const list = (flag: string, hosts: readonly string[] = []): string =>
    hosts.length === 0 ? '' : ` ${flag} ${hosts.join(',')}`;
  const epoch = fromEpoch === undefined ? '' : ` --from-epoch ${fromEpoch}`;
  return `bzzz roster recover --voters ${voters.join(',')}${epoch}${list('--without', without)}${list('--readmit', readmit)}`;
}
