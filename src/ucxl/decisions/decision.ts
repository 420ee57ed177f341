/**
 * Parses and validates decision records: JSON documents that state a decision and its reasons, and
 * link to the decisions that it builds on. docs/reference/ucxl-api.md describes the format.
 *
 * A host validates the decisions that it writes. Other hosts can label any bytes with the media
 * type of a decision, so readers must tolerate invalid documents.
 * @module
 */

import { z } from 'zod';
import { text } from '../../base/api-schemas.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { parseJsonBytes } from '../../base/json-text.ts';
import { LIMITS } from '../../base/limits.ts';
import { expectedValueText } from '../../base/schema-errors.ts';
import { limitText } from '../../base/size-text.ts';
import { type Source, splitBySize } from '../content.ts';
import { parseConcrete } from '../parse.ts';
import { LINK_TYPES } from './names.ts';

/** The maximum length of the fields that listings show. */
const MAX_LABEL_BYTES = 128;

/**
 * The UCXL address that a link points to. In `ucxl://self:...`, `self` means the document's author.
 */
const address = z.string().check(({ value, issues }) => {
  try {
    parseConcrete(value);
  } catch (thrown) {
    const { details, why } = toBzzzError(thrown);
    const message = `a valid address (${details.allowed}; ${why})`;
    issues.push({ code: 'custom', input: value, message });
  }
});

const schema = z.looseObject({
  id: text(MAX_LABEL_BYTES),
  kind: text(MAX_LABEL_BYTES),
  status: text(MAX_LABEL_BYTES),
  reasons: z.array(z.string()),
  links: z.array(z.looseObject({ to: address, type: z.enum(LINK_TYPES) })),
  refs: z.array(z.string()),
});

/** A document may have additional fields, which its author defines. */
export type Decision = Readonly<z.output<typeof schema>>;

const HINT = 'see docs/reference/ucxl-api.md for an example';

/** @throws BAD_REQUEST, naming the first invalid field; TOO_LARGE above 32 KiB. */
export function parseDecision(bytes: Uint8Array): Decision {
  if (bytes.length > LIMITS.contentBytes) throw tooLargeForDecision();
  const result = schema.safeParse(jsonOf(bytes));
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const part = issue?.path.join('.') ?? '';
  const wants = issue === undefined ? '' : expectedValueText(issue);
  const message =
    part === ''
      ? 'a decision record must be a JSON object'
      : `invalid field "${part}" in decision record`;
  throw new BzzzError('BAD_REQUEST', message, {
    // The details use `part`, because `field` is reserved for fields of the API request. The CLI
    // would report `field: 'links.0.type'` as an invalid `--type` option of `bzzz put`.
    why: `expected ${wants}`,
    hint: HINT,
    details: { part, wants },
  });
}

/** Parses a document from another host. Returns undefined if it is invalid. */
export function readDecision(bytes: Uint8Array): Decision | undefined {
  try {
    return parseDecision(bytes);
  } catch {
    // Other hosts may store invalid documents.
    return undefined;
  }
}

/**
 * Reads and validates a decision before it is stored.
 * @throws the errors of `parseDecision` and of the source.
 */
export async function checkDecision(source: Source): Promise<Uint8Array> {
  const content = await splitBySize(source);
  if (content.form === 'large') throw tooLargeForDecision();
  parseDecision(content.bytes);
  return content.bytes;
}

const tooLargeForDecision = (): BzzzError =>
  new BzzzError(
    'TOO_LARGE',
    `decision record exceeds the limit of ${limitText(LIMITS.contentBytes)}`,
    { hint: 'store large data at a separate address, and list that address in "refs"' },
  );

const jsonOf = (bytes: Uint8Array): unknown => parseJsonBytes(bytes, 'the decision record', HINT);
