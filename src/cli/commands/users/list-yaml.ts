/**
 * The access list as YAML, for `access export`, `access apply` and `access init --from`. The reader
 * walks the syntax tree, so that errors have a position and a claim such as `007` stays text.
 * @module
 */

import { isAlias, isMap, isNode, isScalar, isSeq, stringify } from 'yaml';
import { oidcCredential, requiredClaims } from '../../../access/claims.ts';
import { parsePermission, permissionSyntax } from '../../../access/permissions.ts';
import { type AccessList, type Credential, LOGIN_NAME, type User } from '../../../access/types.ts';
import type { KeyId } from '../../../base/brands.ts';
import { joinNames } from '../../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { quoted, splitInvisible } from '../../../base/escape.ts';
import { isoTime } from '../../../base/iso-time.ts';
import { rulesOf } from '../../../client/admin/differences.ts';
import { documentOf } from '../../../config/yaml-file.ts';
import { sshFingerprints } from '../../terminal/ssh-key-file.ts';
import { checkDraft, type Draft } from './draft.ts';

/** Leaves room for comments and whole public keys. */
const YAML_CHARACTERS = 1_048_576;

export interface ListFile {
  readonly clusterId: string | undefined;
  /** The serial of the list that was exported, or 0 if the file does not say. */
  readonly serial: number;
  readonly draft: Draft;
}

export const listDocument = ({ clusterId, serial, quorum, keys, users }: AccessList) => ({
  cluster: clusterId,
  serial,
  quorum,
  ...(keys.length > 0 && { keys: Object.fromEntries(keys) }),
  users: users.map((user) => ({
    name: user.name,
    ...(user.admin && { admin: true }),
    credentials: user.credentials.map((one) =>
      one.type === 'ssh'
        ? one.fingerprint
        : {
            issuer: one.issuer,
            client: one.client,
            claims: Object.fromEntries(requiredClaims(one)),
          },
    ),
    ...(user.may.length > 0 && { may: user.may }),
    ...(user.allow.length > 0 && { allow: rulesOf(user) }),
    ...(user.expires !== undefined && { expires: isoTime(user.expires) }),
  })),
});

export function formatYaml(list: AccessList): string {
  const document = listDocument(list);
  const hasInvisible = splitInvisible(JSON.stringify(document)).length > 1;
  // Escapes work only between double quotes.
  const style = hasInvisible ? 'QUOTE_DOUBLE' : 'PLAIN';
  const options = { lineWidth: 0, aliasDuplicateObjects: false, defaultStringType: style } as const;
  const yaml = stringify(document, options);
  const text = hasInvisible ? yaml.replaceAll(/[^\n -~]/gu, yamlEscape) : yaml;
  return `# Edit this file, and run \`bzzz access apply FILE\`. Leave "cluster" and "serial" as they are.\n${text}`;
}

const yamlEscape = (character: string): string =>
  `\\U${(character.codePointAt(0) ?? 0).toString(16).padStart(8, '0')}`;

const invalid = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

/** Parses `KEY=RULE`. @throws BAD_REQUEST. */
export function parseAllow(text: string): User['allow'][number] {
  const [, key, rule] = /^([\w.-]+)\s*=\s*(\S.*)$/.exec(text.trim()) ?? [];
  if (key !== undefined && rule !== undefined) return [key, rule];
  throw invalid(`invalid rule ${quoted(text)}`, 'write KEY=RULE, such as tls=x509:dns=wiki.lab');
}

/** @throws BAD_REQUEST. */
export function checkPermission(text: string): string {
  if (parsePermission(text, 'user') !== undefined) return text;
  throw invalid(`invalid permission ${quoted(text)}`, `use ${permissionSyntax('user')}`);
}

/** A time needs its zone, so that every host reads a file alike. */
function parseExpiry(text: string): number {
  const [, day] = /^(\d{4}-\d\d-\d\d)(?:[T ][\d:.]+(?:Z|[+-]\d\d:\d\d))?$/.exec(text) ?? [];
  const ms = Date.parse(text.replace(' ', 'T'));
  // `Date.parse` takes February 30 for a day in March.
  if (day !== undefined && ms >= 0 && isoTime(Date.parse(day)).startsWith(day)) return ms;
  throw invalid(
    `invalid time ${quoted(text)}`,
    'write a time such as 2027-01-31 or 2027-01-31T08:00:00Z',
  );
}

const matching =
  (pattern: RegExp, expected: string) =>
  (text: string): string => {
    if (pattern.test(text)) return text;
    throw invalid(`invalid value ${quoted(text)}`, `specify ${expected}`);
  };

const id = matching(/^[0-9a-f]{64}$/, 'a complete ID of 64 hexadecimal digits');
const integer = matching(/^\d{1,15}$/, 'a whole number');
const userName = matching(LOGIN_NAME, 'a name of up to 64 lowercase letters, digits and . _ @ -');
const flag = matching(/^(?:true|false|yes|no)$/i, 'true or false');

const EXAMPLE = 'compare the file with the output of `bzzz access export`';

const isAbsent = (node: unknown): boolean =>
  node === undefined || node === null || (isScalar(node) && node.value === null);

class Reader {
  readonly #text: string;
  readonly #file: string;

  constructor(text: string, file: string) {
    this.#text = text;
    this.#file = file;
  }

  list(root: unknown): ListFile {
    const get = this.#fields(root, ['users'], ['cluster', 'serial', 'quorum', 'keys']);
    const keys = this.#pairs(get('keys')).map(
      ({ name, value }) => [name, this.#value(value, id) as KeyId] as const,
    );
    return {
      clusterId: this.#optional(get('cluster'), id),
      serial: Number(this.#optional(get('serial'), integer) ?? 0),
      draft: {
        quorum: Number(this.#optional(get('quorum'), integer) ?? 1),
        keys,
        users: itemsOf(get('users')).map((node) => this.#user(node)),
      },
    };
  }

  #user(node: unknown): User {
    const get = this.#fields(node, ['name', 'credentials'], ['admin', 'may', 'allow', 'expires']);
    const expires = this.#optional(get('expires'), parseExpiry);
    const may = get('may');
    // A single value is read like `--may`. In a sequence, a comma can be part of a path.
    const split = (text: string): string[] => (isSeq(may) ? [text] : text.split(/\s*,\s*/));
    return {
      name: this.#value(get('name'), userName),
      admin: /^[ty]/i.test(this.#optional(get('admin'), flag) ?? ''),
      credentials: itemsOf(get('credentials')).flatMap((one) => this.#credentials(one)),
      may: itemsOf(may).flatMap((one) =>
        this.#value(one, (text) => split(text).map(checkPermission)),
      ),
      allow: itemsOf(get('allow')).map((one) => this.#value(one, parseAllow)),
      ...(expires !== undefined && { expires }),
    };
  }

  #credentials(node: unknown): readonly Credential[] {
    if (!isMap(node)) {
      const fingerprints = this.#value(node, (text) => sshFingerprints(text, 'the credential'));
      return fingerprints.map((fingerprint) => ({ type: 'ssh', fingerprint }));
    }
    const get = this.#fields(node, ['issuer', 'claims'], ['client']);
    const client = this.#optional(get('client'), String);
    const claims = this.#pairs(get('claims')).map(
      ({ name, value }) => [name, this.#value(value, String)] as const,
    );
    return [oidcCredential(this.#value(get('issuer'), String), client, claims)];
  }

  #fields<Name extends string>(
    node: unknown,
    required: readonly Name[],
    optional: readonly Name[],
  ): (name: Name) => unknown {
    const names: readonly string[] = [...required, ...optional];
    const pairs = this.#pairs(node);
    const unknown = pairs.find(({ name }) => !names.includes(name));
    if (unknown !== undefined) {
      const hint = `use only ${joinNames(names)} here, and check the indentation`;
      throw this.#at(unknown.key, invalid(`unknown field ${quoted(unknown.name)}`, hint));
    }
    const get = (name: Name): unknown => pairs.find((pair) => pair.name === name)?.value;
    const missing = required.find((name) => isAbsent(get(name)));
    if (missing === undefined) return get;
    throw this.#at(node, invalid(`the field "${missing}" is missing`, EXAMPLE));
  }

  #pairs(node: unknown): readonly { name: string; key: unknown; value: unknown }[] {
    if (isAbsent(node)) return [];
    if (!isMap(node)) throw this.#unexpected(node, 'fields of the form "name: value"');
    return node.items.map(({ key, value }) => ({ name: this.#value(key, String), key, value }));
  }

  #optional<T>(node: unknown, parse: (text: string) => T): T | undefined {
    // An empty `expires:` may come from an unset template variable, and must not mean "never".
    return node === undefined ? undefined : this.#value(node, parse);
  }

  #value<T>(node: unknown, parse: (text: string) => T): T {
    if (!isScalar(node) || node.value === null) throw this.#unexpected(node, 'a single value');
    const text = node.source ?? '';
    try {
      // YAML keeps a no-break space at the end of a value, where nobody can see it.
      return parse(node.type === 'PLAIN' ? text.trim() : text);
    } catch (thrown) {
      throw this.#at(node, toBzzzError(thrown));
    }
  }

  #unexpected(node: unknown, expected: string): BzzzError {
    if (isAlias(node))
      return this.#at(node, invalid('YAML aliases are not supported', 'repeat the value instead'));
    const hint = isMap(node) ? 'remove the space after the colon, or quote the value' : EXAMPLE;
    return this.#at(node, invalid(`expected ${expected}`, hint));
  }

  #at(node: unknown, { message, why, hint }: BzzzError): BzzzError {
    const offset = isNode(node) ? (node.range?.[0] ?? 0) : 0;
    const lines = this.#text.slice(0, offset).split('\n');
    const [line, column] = [lines.length, (lines.at(-1)?.length ?? 0) + 1];
    return new BzzzError(
      'BAD_REQUEST',
      `${this.#file}, line ${line}, column ${column}: ${message}`,
      {
        why: why ?? 'the file is not a valid access list, so nothing was changed',
        hint,
        details: { line, column },
      },
    );
  }
}

/** A single value stands for a sequence of one. */
function itemsOf(node: unknown): readonly unknown[] {
  if (isSeq(node)) return node.items;
  return isAbsent(node) ? [] : [node];
}

/** @throws BAD_REQUEST, TOO_LARGE. */
export async function parseListYaml(text: string, file: string): Promise<ListFile> {
  if (text.length > YAML_CHARACTERS) {
    throw new BzzzError('TOO_LARGE', `${file} is too large for an access list`, {
      why: `it has ${text.length} characters, and the limit is ${YAML_CHARACTERS}`,
      hint: 'check that this is the right file',
    });
  }
  const { contents } = await documentOf(file, text).catch((thrown: unknown) => {
    const { message, reason } = toBzzzError(thrown);
    throw new BzzzError('BAD_REQUEST', message, { why: reason, hint: EXAMPLE });
  });
  const parsed = new Reader(text, file).list(contents);
  checkDraft(parsed.draft);
  return parsed;
}

/** @throws BAD_REQUEST if the file names another cluster. */
export function checkCluster({ clusterId }: ListFile, expected: string): void {
  if (clusterId === undefined || clusterId === expected) return;
  throw new BzzzError('BAD_REQUEST', 'the file was exported from another cluster', {
    why: `it names cluster ${clusterId}, but this is ${expected}`,
    hint: 'to copy its users to this cluster, delete "cluster", "serial" and "keys" from the file',
  });
}
