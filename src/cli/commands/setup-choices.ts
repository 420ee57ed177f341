/**
 * Reads the files in the options `--admin` and `--recovery` of `init` and `join`, and waits until the
 * daemon has applied them.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import type { RecoveryListView } from '../../schemas/recovery-schemas.ts';
import type { InitRequest } from '../../schemas/schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin } from '../terminal/input.ts';
import { readRecoveryListFile } from '../terminal/recovery-list-file.ts';
import { readFingerprints, usage } from './users/options.ts';

export interface ChoiceOptions {
  readonly admin?: readonly string[];
  readonly recovery?: string;
}

export type Choices = Pick<InitRequest, 'admins' | 'recovery'>;

/**
 * A name that is given twice gets the keys of both files.
 * @param argument the command's argument, which may also be `-`.
 */
export async function readChoices(
  context: Context,
  { admin = [], recovery }: ChoiceOptions,
  argument?: string,
): Promise<Choices> {
  const pairs = admin.map((text) => {
    const [, name, file] = /^([^=\s]+)=(.+)$/s.exec(text) ?? [];
    if (name !== undefined && file !== undefined) return { name, file };
    const hint = 'write NAME=FILE with an SSH public key, such as ada=ada.pub';
    throw usage(`invalid value ${quoted(text)} for --admin`, hint);
  });
  checkOneStdin([...pairs.map(({ file }) => file), recovery, argument]);
  const keys = new Map<string, string[]>();
  for (const { name, file } of pairs) {
    const added = await readFingerprints(context, '--admin', file);
    keys.set(name, [...(keys.get(name) ?? []), ...added]);
  }
  return {
    ...(keys.size > 0 && { admins: [...keys].map(([name, sshKeys]) => ({ name, sshKeys })) }),
    ...(recovery !== undefined && {
      recovery: await readRecoveryListFile(recovery, context),
    }),
  };
}

/** Warns if this host has joined ahead of its turn. The skipped host would refuse the cluster. */
export function orderWarnings(
  lines: NonNullable<InitRequest['recovery']>,
  { hosts, waiting = [] }: Pick<RecoveryListView, 'hosts' | 'waiting'>,
): readonly string[] {
  const skipped = lines
    .slice(0, 2)
    .find((line) => waiting.some(({ recipient }) => recipient === line.recipient));
  if (skipped === undefined || hosts.length !== 2) return [];
  return [
    `your recovery list expects ${skipped.host} among the first two hosts, but it has not joined; move its line to the end before it joins`,
  ];
}

const TIMEOUT_MS = 30_000;
const POLL_MS = 100;

/** Hardening is the last step that a new cluster takes. @throws TIMEOUT. */
export async function waitUntilHardened(daemon: ControlClient, signal: AbortSignal): Promise<void> {
  const end = performance.now() + TIMEOUT_MS;
  while (!(await daemon.invoke('GET /v1/roster')).hardened) {
    if (performance.now() > end) {
      throw new BzzzError('TIMEOUT', 'the cluster was created, but is not hardened yet', {
        why: 'the daemon hardens it once it has started, and issues no invitation before that',
        hint: 'run `bzzz status` to see what the daemon is waiting for',
      });
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}
