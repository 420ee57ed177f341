/**
 * Decision records: JSON documents that say what was decided and why, and that link to what the
 * decision rests on. docs/decisions.md describes them.
 *
 * The host that writes one checks it. Other hosts may have written anything, so a reader must
 * expect documents of this type that are none.
 * @module
 */
import { z } from 'zod';
import { text } from '../../base/api-schemas.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { expectedValueText } from '../../base/schema-errors.ts';
import { type Source, splitBySize } from '../content.ts';
import { parseConcrete } from '../parse.ts';
import { LINK_TYPES } from './names.ts';

/** Longest word that lists show. */
const WORD = 128;

/** An address as a document has it, where `self` stands for the document's author. */
const address = z.string().check(({ value, issues }) => {
  try {
    parseConcrete(value);
  } catch (thrown) {
    issues.push({ code: 'custom', input: value, message: `an address: ${errorText(thrown)}` });
  }
});

const schema = z.looseObject({
  id: text(WORD),
  kind: text(WORD),
  status: text(WORD),
  reasons: z.array(z.string()),
  links: z.array(z.looseObject({ to: address, type: z.enum(LINK_TYPES) })),
  refs: z.array(z.string()),
});

/** Fields that a document has beside these are its author's. */
export type Decision = Readonly<z.output<typeof schema>>;

const HINT = 'docs/decisions.md has an example';

/** @throws BAD_REQUEST that names the first wrong field; TOO_LARGE above 32 KiB. */
export function parseDecision(bytes: Uint8Array): Decision {
  if (bytes.length > LIMITS.contentBytes) throw tooLargeForDecision();
  const result = schema.safeParse(jsonOf(bytes));
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const part = issue?.path.join('.') ?? '';
  const wants = issue === undefined ? '' : expectedValueText(issue);
  const what = part === '' ? 'the decision is no object' : `${part} of the decision is wrong`;
  throw new BzzzError('BAD_REQUEST', what, {
    // Not `field`, which is one of the request: `links.0.type` would be taken for `put --type`.
    why: `expected ${wants}`,
    hint: HINT,
    details: { part, wants },
  });
}

/** For documents of other hosts. */
export function readDecision(bytes: Uint8Array): Decision | undefined {
  try {
    return parseDecision(bytes);
  } catch {
    // Its author is free to write what is no decision.
    return undefined;
  }
}

/** Reads a decision that is about to be stored. @throws as `parseDecision`, and what it throws. */
export async function checkDecision(source: Source): Promise<Uint8Array> {
  const content = await splitBySize(source);
  if (content.form === 'large') throw tooLargeForDecision();
  parseDecision(content.bytes);
  return content.bytes;
}

const tooLargeForDecision = (): BzzzError =>
  new BzzzError('TOO_LARGE', `a decision has at most ${LIMITS.contentBytes} bytes`, {
    hint: 'put what is large at an address of its own, and name that in refs',
  });

function jsonOf(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (thrown) {
    throw new BzzzError('BAD_REQUEST', 'the decision is not JSON', {
      why: errorText(thrown),
      hint: HINT,
    });
  }
}
