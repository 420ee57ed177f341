/**
 * The command `edit`: a person changes what stands at an address, and takes nothing away that
 * others write meanwhile.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { BzzzError, toBzzzError } from '../../../../base/errors.ts';
import { shellWord } from '../../../../base/shell-word.ts';
import { SEALED_TYPE } from '../../../../ucxl/sealed/type.ts';
import type { ControlClient } from '../../../control/client.ts';
import type { HistoryDocument, PutDocument, ResolveDocument } from '../../../control/schemas.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import { Editor, type Merged, type Side } from '../../terminal/editor.ts';
import { type Naming, namesOrIds } from '../../terminal/naming.ts';
import { gathered, partsAt, withPin } from './contents.ts';
import { putForSame, putText } from './putting.ts';
import { writeQuery } from './versions.ts';

/** A version that no other one was built on. */
interface Open {
  readonly version: number;
  readonly pin: string | null;
  readonly author: string | null;
  readonly type: string;
}

/** What stands at an address: more than one version where two were written at once. */
interface Page extends Merged {
  readonly open: readonly Open[];
}

/** How long to wait for a version that the voters know and this host does not. */
const NEWS_MS = 10_000;
const LOOK_MS = 200;
/** Versions among which that is looked for on which all open ones were built. */
const ROWS = 1_000;

class Editing {
  readonly #context: Context;
  readonly #client: ControlClient;
  readonly #editor: Editor;
  readonly #address: string;
  readonly #called: Naming;
  /** Pins of all contents that were decrypted. Only their common readers may read the result. */
  readonly #sealed = new Set<string>();

  constructor(
    context: Context,
    client: ControlClient,
    editor: Editor,
    address: string,
    called: Naming,
  ) {
    this.#context = context;
    this.#client = client;
    this.#editor = editor;
    this.#address = address;
    this.#called = called;
  }

  /** @returns undefined if nothing was changed. */
  async run(): Promise<PutDocument | undefined> {
    let page = await this.#read();
    let text = await this.#editor.edit(page);
    for (;;) {
      if (page.open.length < 2 && text.equals(page.text)) return undefined;
      try {
        return await this.#put(page, text);
      } catch (thrown) {
        if (toBzzzError(thrown).code !== 'CONFLICT') throw thrown;
        const now = await this.#readOther(page, thrown);
        const theirs = { label: this.#labelOf(now.open), text: now.text };
        const both = await this.#editor.merge({ label: 'yours', text }, page.text, theirs);
        await this.#editor.keep(both.text);
        this.#context.chatter(`${theirs.label} came meanwhile: your text is merged with it`);
        page = { ...now, hasMarks: now.hasMarks || both.hasMarks };
        text = page.hasMarks ? await this.#editor.edit({ ...both, hasMarks: true }) : both.text;
      }
    }
  }

  async #put({ open }: Page, text: Buffer): Promise<PutDocument> {
    const [newest, ...others] = open;
    // Several open versions are merged by a write without a condition only.
    const condition = others.length > 0 ? {} : { ifVersion: `${newest?.version ?? 0}` };
    const type = newest?.type === SEALED_TYPE ? undefined : newest?.type;
    const query = { address: this.#address, type, ...writeQuery(condition) };
    const timeoutMs = this.#context.answerMs(text.length);
    const call = { query, timeoutMs };
    const done = await putForSame(this.#client, this.#address, text, call, this.#sealed);
    const seen = new Set(open.map(({ pin }) => pin));
    const isSeen =
      done.version === (newest?.version ?? 0) + 1 &&
      (done.merged ?? []).every(({ pin }) => seen.has(pin));
    if (!isSeen) this.#context.io.err.write(unseen(this.#address));
    return done;
  }

  async #read(): Promise<Page> {
    const open = await this.#open();
    const [newest, ...others] = await Promise.all(open.map((one) => this.#sideOf(one)));
    let merged: Merged = { text: newest?.text ?? Buffer.alloc(0), hasMarks: false };
    if (newest === undefined || others.length === 0) return { open, ...merged };
    const base = await this.#common(open);
    for (const other of others) {
      const { text, hasMarks } = merged;
      const next = await this.#editor.merge({ label: newest.label, text }, base, other);
      merged = { text: next.text, hasMarks: hasMarks || next.hasMarks };
    }
    this.#context.chatter(`merges ${this.#labelOf(open)}, which were written at once`);
    return { open, ...merged };
  }

  /** The page when it is another one than before. @throws the conflict if it stays. */
  async #readOther(before: Page, conflict: unknown): Promise<Page> {
    const nameOf = (open: readonly Open[]): string => JSON.stringify(open.map(({ pin }) => pin));
    const end = performance.now() + NEWS_MS;
    while (performance.now() < end) {
      if (nameOf(await this.#open()) !== nameOf(before.open)) return this.#read();
      await sleep(LOOK_MS);
    }
    throw conflict;
  }

  async #open(): Promise<readonly Open[]> {
    const query = { address: `${this.#address}?siblings` };
    const path = '/v1/records/resolve';
    try {
      const found = await this.#client.call<ResolveDocument>('GET', path, { query });
      const { version, pin, type, writer, siblings = [] } = found;
      return [{ version: version ?? 0, pin, type, author: writer }, ...siblings];
    } catch (thrown) {
      const { code } = toBzzzError(thrown);
      if (code === 'NOT_FOUND') return [];
      if (code === 'GONE') return this.#history({ limit: '1' });
      throw thrown;
    }
  }

  #history(part: Readonly<Record<string, string>>): Promise<HistoryDocument[]> {
    const query = { address: this.#address, ...part };
    return this.#client.call('GET', '/v1/records/history', { query });
  }

  /** The text on which all open versions were built: the last one whose number no other has. */
  async #common(open: readonly Open[]): Promise<Buffer> {
    const before = Math.min(...open.map(({ version }) => version));
    if (before < 2) return Buffer.alloc(0);
    const rows = await this.#history({ before: `${before}`, limit: `${ROWS}` });
    return this.#textOf(rows.findLast(({ siblings }) => siblings.length === 0));
  }

  async #sideOf(one: Open): Promise<Side> {
    return { label: this.#labelOf([one]), text: await this.#textOf(one) };
  }

  /** Decrypts only a version of the encrypted type, and only if it was written for this address. */
  async #textOf(version: Pick<Open, 'pin' | 'type'> | undefined): Promise<Buffer> {
    if (version === undefined || version.pin === null) return Buffer.alloc(0);
    const isSealed = version.type === SEALED_TYPE;
    if (isSealed) this.#sealed.add(version.pin);
    const query = { address: withPin(this.#address, version.pin) };
    return Buffer.concat(await gathered(partsAt(this.#client, query, !isSealed)));
  }

  #labelOf(open: readonly Open[]): string {
    const names = open.map(({ version, author }) => {
      return `version ${version}${author === null ? '' : ` by ${this.#called(author)}`}`;
    });
    return names.join(' and ');
  }
}

const unseen = (address: string): string => `warning: yours took the place of one that came just now
try: \`bzzz history ${shellWord(address)}\` lists all, and \`bzzz edit\` opens yours again
`;

async function edit(context: Context, given: string): Promise<void> {
  // The other commands start without the libraries behind these.
  const { series } = await import('../../../../ucxl/address.ts');
  const { parseConcrete } = await import('../../../../ucxl/parse.ts');
  const parsed = parseConcrete(given);
  const address = series(parsed);
  if (parsed.temporal.form !== 'latest') {
    throw new BzzzError('INVALID_ADDRESS', `${given} names a version`, {
      why: 'versions do not change: an edited text becomes the next one',
      hint: `leave that part away: ${address}`,
    });
  }
  const client = await context.client({ patient: true });
  const editor = await Editor.open(context.io, parsed.path.split('/').at(-1) || 'page');
  const called = await namesOrIds(context, client);
  const done = await new Editing(context, client, editor, address, called).run().catch((thrown) => {
    throw kept(thrown, editor);
  });
  await editor.close();
  if (done === undefined) context.chatter('nothing was changed');
  else
    context.result(
      done,
      (p) => putText(p, called),
      ({ pin }) => [pin],
    );
}

/** Nobody types a page twice because a command failed. */
function kept(thrown: unknown, { file }: Editor): BzzzError {
  const { code, message, why, hint, details, cause } = toBzzzError(thrown);
  const reason = why === undefined ? {} : { why };
  // The voters' own advice speaks of an option of `put`.
  const advice =
    code === 'NO_QUORUM' ? 'start more voters, or `bzzz put` the file without them' : hint;
  const options = { ...reason, hint: `${advice}; your text is in ${file}`, details, cause };
  return new BzzzError(code, message, options);
}

/** Defines the command. */
export function addEditing(program: Command, act: Act): void {
  program
    .command('edit')
    .description('change what stands at an address in your editor, merged with what others write')
    .argument('<address>')
    .action(act((context, _o, [address = '']) => edit(context, address)));
}
