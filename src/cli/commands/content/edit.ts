/**
 * The `edit` command, which opens the content at an address in an editor. It uses optimistic
 * concurrency control: every write is conditional on the versions that the user saw. If the
 * condition fails, the new versions are merged into the user's text and the write is retried.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { requireExactAddress } from '../../../base/write-address.ts';
import { asConflict, isOutcomeUnknown } from '../../../client/retry-policy.ts';
import type { HistoryEntryView, PutResponse } from '../../../schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import { isPlainPath } from '../../../ucxl/file-paths.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import { Editor } from '../../terminal/editor.ts';
import type { Command } from '../../terminal/examples.ts';
import { displayName, FILE_ARGUMENT, withPath } from '../../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds, userVia } from '../../terminal/host-names.ts';
import { oneOf } from '../../terminal/input.ts';
import { type Merged, mergeTexts } from '../../terminal/merge.ts';
import { directoryName, onlyDirectory, withFileArgument } from './directories.ts';
import { putKeepingReaders, putText } from './put.ts';
import { readVersion } from './read.ts';
import { isForkPoint, VersionGraph, type VersionRef } from './version-graph.ts';
import { ACK, type WriteFlags, writeQuery, writingClient } from './versions.ts';

/** The current state of an address. */
interface Snapshot extends Merged {
  /**
   * The heads: the versions that have no successor, newest first. More than one means a conflict.
   */
  readonly heads: readonly VersionRef[];
}

/**
 * After a write conflict, how long to wait for the conflicting version to be replicated to this
 * host.
 */
const CATCH_UP_MS = 10_000;
const POLL_MS = 200;
/** The page size for history requests. */
const HISTORY_PAGE = 200;
const EMPTY: Merged = { text: Buffer.alloc(0), hasConflicts: false };

class EditSession {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #editor: Editor;
  readonly #address: string;
  readonly #nameOf: NameLookup;
  readonly #flags: WriteFlags;
  /**
   * The members that can decrypt all encrypted versions that were read. Only they may read the
   * edited text. Undefined until an encrypted version is read.
   */
  #readers: readonly PeerId[] | undefined;

  constructor(
    context: Context,
    client: ControlClient,
    editor: Editor,
    address: string,
    nameOf: NameLookup,
    flags: WriteFlags,
  ) {
    this.#context = context;
    this.#client = client;
    this.#editor = editor;
    this.#address = address;
    this.#nameOf = nameOf;
    this.#flags = flags;
  }

  /** @returns undefined if nothing was changed. */
  async run(): Promise<PutResponse | undefined> {
    let page = await this.#read();
    let text = await this.#editor.edit(page);
    for (;;) {
      if (page.heads.length < 2 && text.equals(page.text)) return undefined;
      try {
        return await this.#put(page, text);
      } catch (thrown) {
        const error = asConflict(toBzzzError(thrown));
        const { code, details } = error;
        const isNowEncrypted = code === 'REFUSED_BY_POLICY' && details.pin !== undefined;
        if (code !== 'CONFLICT' && !(this.#client.login && isNowEncrypted)) throw thrown;
        const now = await this.#readChanged(page, error);
        const theirs = { label: this.#labelOf(now.heads), text: now.text };
        const both = mergeTexts({ label: 'yours', text }, page.text, theirs);
        await this.#editor.save(both.text);
        this.#context.inform(
          `merged your changes with ${theirs.label}, written while you were editing`,
        );
        page = { ...now, hasConflicts: now.hasConflicts || both.hasConflicts };
        text = page.hasConflicts
          ? await this.#editor.edit({ ...both, hasConflicts: true })
          : both.text;
      }
    }
  }

  #put({ heads }: Snapshot, text: Buffer): Promise<PutResponse> {
    const { type, ttlMs } = heads.find(({ pin }) => pin !== null) ?? {};
    const query = {
      address: this.#address,
      type: type === ENCRYPTED_TYPE ? undefined : type,
      ttlMs,
      ...writeQuery(this.#flags),
      ifVersion: heads.length < 2 ? `${heads[0]?.version ?? 0}` : undefined,
      // The hashes tell apart concurrent versions with the same number.
      replaces: heads.length > 0 ? listOf(heads) : undefined,
    };
    const call = { query, timeoutMs: this.#context.callTimeoutMs(text.length) };
    return putKeepingReaders(this.#client, this.#address, text, call, this.#readers);
  }

  async #read(): Promise<Snapshot> {
    const heads = await this.#heads();
    const graph = new VersionGraph(heads.length < 2 ? [] : await this.#historySinceFork(heads));
    const merged = await this.#merge(heads, graph, new Map());
    if (heads.length > 1) {
      this.#context.inform(`merging conflicting changes from ${this.#labelOf(heads)}`);
    }
    return { heads, ...merged };
  }

  /**
   * Recursive three-way merge, as in git. The base is the latest common ancestor. If there are
   * several, they are first merged into one base. An earlier ancestor would be a bad base: a revert
   * to its text would look like no change, and be lost.
   * @param bases caches the texts of merge bases, keyed by {@link listOf}.
   */
  async #merge(
    versions: readonly VersionRef[],
    graph: VersionGraph,
    bases: Map<string, Buffer>,
  ): Promise<Merged> {
    let merged = EMPTY;
    for (const [i, next] of versions.entries()) {
      const theirs = { label: this.#labelOf([next]), text: await this.#textOf(next) };
      if (i === 0) {
        merged = { text: theirs.text, hasConflicts: false };
        continue;
      }
      const done = versions.slice(0, i);
      const ancestors = graph.mergeBases(done, next);
      if (ancestors.length === 0 && graph.isTruncated)
        this.#context.warn(['the common ancestor was dropped, so all differences are conflicts']);
      const base =
        bases.get(listOf(ancestors)) ??
        (await this.#merge(ancestors, graph, bases).catch(emptyIfDropped)).text;
      bases.set(listOf(ancestors), base);
      const ours = { label: this.#labelOf(done), text: merged.text };
      const both = mergeTexts(ours, base, theirs);
      merged = { text: both.text, hasConflicts: merged.hasConflicts || both.hasConflicts };
    }
    return merged;
  }

  /**
   * Waits until this host's heads differ from `before`, and rereads them. Rethrows `conflict` on
   * timeout.
   */
  async #readChanged(before: Snapshot, conflict: unknown): Promise<Snapshot> {
    const end = performance.now() + CATCH_UP_MS;
    while (performance.now() < end) {
      if (listOf(await this.#heads()) !== listOf(before.heads)) return this.#read();
      await sleep(POLL_MS);
    }
    throw conflict;
  }

  async #heads(): Promise<readonly VersionRef[]> {
    const query = { address: `${this.#address}?siblings` };
    try {
      const found = await this.#client.invoke('GET /v1/records/resolve', { query });
      const { version, pin, type, ttlMs, writer, by, siblings = [] } = found;
      return [{ version: version ?? 0, pin, type, ttlMs, author: writer, by }, ...siblings];
    } catch (thrown) {
      const { code, details } = toBzzzError(thrown);
      if (code === 'NOT_FOUND' && details.version === undefined) return [];
      if (code !== 'GONE') throw thrown;
      const siblings = (details.siblings ?? []) as readonly VersionRef[];
      return [...(await this.#history(1)), ...siblings];
    }
  }

  #history(limit: number, before?: number): Promise<readonly HistoryEntryView[]> {
    const query = { address: this.#address, limit, before };
    return this.#client.invoke('GET /v1/records/history', { query });
  }

  /** Fetches the history back to a common ancestor of all heads, or to the oldest kept version. */
  async #historySinceFork(heads: readonly VersionRef[]): Promise<readonly HistoryEntryView[]> {
    const lowest = Math.min(...heads.map(({ version }) => version));
    const history: HistoryEntryView[] = [];
    if (lowest < 2) return history;
    for (;;) {
      const page = await this.#history(HISTORY_PAGE, history[0]?.version);
      history.unshift(...page);
      const isEnough = page.some((entry) => isForkPoint(entry, lowest));
      if (isEnough || page.length < HISTORY_PAGE) return history;
    }
  }

  #textOf(version: VersionRef): Promise<Buffer> {
    return readVersion(this.#client, this.#address, version, (readers) => {
      this.#readers = (this.#readers ?? readers).filter((one) => readers.includes(one));
    });
  }

  #labelOf(versions: readonly VersionRef[]): string {
    const names = versions.map(({ version, pin, author, by: user }) => {
      const by = author === null ? '' : ` by ${userVia(user, this.#nameOf(author))}`;
      return `version ${version}${by}${pin === null ? ' (removed)' : ''}`;
    });
    return names.join(' and ');
  }
}

/** Formats versions for the `replaces` query parameter. */
const listOf = (versions: readonly VersionRef[]): string =>
  versions.map(({ version, pin }) => `${version}:${pin ?? ''}`).join(',');

/**
 * Returns an empty merge base if the real one was deleted to save space. Any two different texts
 * then conflict as a whole.
 */
function emptyIfDropped(thrown: unknown): Merged {
  if (toBzzzError(thrown).code !== 'GONE') throw thrown;
  return EMPTY;
}

async function edit(context: Context, file: string, flags: WriteFlags): Promise<void> {
  const client = await writingClient(context, flags);
  const given = await withFileArgument(client, file, async (address) => address);
  // Like `put`, this only warns about a file at the path of a directory.
  const directory = isPlainPath(file) ? await onlyDirectory(client, file) : undefined;
  if (directory !== undefined && !context.quiet) {
    context.warn([
      `${directoryName(directory)} is a directory; saving creates a file with the same path`,
    ]);
  }
  // Import lazily, so that other commands do not load these libraries.
  const { series } = await import('../../../ucxl/address.ts');
  const { parseConcrete } = await import('../../../ucxl/parse.ts');
  const { requireBare } = await import('../../../ucxl/select.ts');
  requireExactAddress(given);
  const parsed = parseConcrete(given);
  const address = series(parsed);
  if (parsed.temporal.form !== 'latest') {
    throw new BzzzError(
      'INVALID_ADDRESS',
      `cannot edit ${given}: the address selects a specific version`,
      {
        why: 'versions are immutable, and an edit always creates a new version',
        hint: `remove the version from the address: ${address}`,
      },
    );
  }
  requireBare(parsed, []);
  const nameOf = await namesOrIds(context, client);
  const name = parsed.path === '' ? undefined : displayName(address).split('/').at(-1);
  const editor = await Editor.open(context.io, name ?? 'page');
  const done = await new EditSession(context, client, editor, address, nameOf, flags)
    .run()
    .catch(async (thrown) => {
      const saved = await editor.abandon();
      throw saved === undefined ? thrown : withFileHint(thrown, saved);
    });
  await editor.close();
  if (done === undefined) context.inform('no changes to save');
  else
    context.result(
      withPath(done),
      (p) => putText(p, nameOf),
      ({ pin }) => [pin],
    );
}

/** Adds the path of the unsaved text to the hint of an error. */
function withFileHint(thrown: unknown, file: string): BzzzError {
  const error = toBzzzError(thrown);
  const { code, message, why, hint, details, cause } = error;
  const outcome = isOutcomeUnknown(error)
    ? 'the write may have been applied, so check the file first; '
    : '';
  const reason = why === undefined ? {} : { why };
  // An edit is a conditional write, which needs the voters whatever its --ack.
  const advice =
    code === 'NO_QUORUM' && details.version === undefined
      ? 'bring more voters online, or store the file with `bzzz put --ack local`, which needs no quorum'
      : hint;
  const options = {
    ...reason,
    hint: `${advice}; ${outcome}your changes are saved in ${file}`,
    details,
    cause,
  };
  return new BzzzError(code, message, options);
}

export function addEditing(program: Command, act: Act): void {
  program
    .command('edit')
    .description('Edit a file in your editor and merge concurrent changes')
    .examples('bzzz edit handbook/page.md')
    .argument('<path>', FILE_ARGUMENT)
    // A wrong level must fail before the user has typed any text.
    .option(...ACK, oneOf('--ack', ['local', 'one', 'quorum']))
    .action(act<WriteFlags>((context, flags, [path = '']) => edit(context, path, flags)));
}
