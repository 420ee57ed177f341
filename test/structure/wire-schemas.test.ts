/**
 * Hosts of one cluster run different versions, so each schema of what they read from one another
 * is a `wireObject`, which skips fields that a newer version added. A schema that refuses them
 * stands in this list, with the reason.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const src = resolve(import.meta.dirname, '../../src');

/**
 * By reason: folders, files, or single schemas as `file name`. Whoever adds a message between hosts
 * uses `wireObject` and leaves this list alone. A schema called `rowSchema` is one of the host's own
 * disk and needs no place here.
 */
const STRICT: Readonly<Record<string, readonly string[]>> = {
  'gives rights, or is hashed again after parsing: two versions must read the same': [
    'src/dht/blocks/keep-statement.ts',
    'src/election/machine/vote.ts',
    'src/election/record/certificate.ts',
    'src/election/wire.ts acceptedSchema',
    'src/mpc/join-token.ts',
    'src/mpc/certificate/',
    'src/mpc/keys/',
    'src/mpc/proposal.ts',
    'src/mpc/key-config.ts',
    'src/roster/entry.ts',
    'src/roster/genesis.ts',
    'src/roster/join-wire.ts proofSchema',
    'src/roster/invitation-token.ts',
  ],
  'is a frame that nobody signed: whoever passes it on could add to it, at the author’s cost': [
    'src/mpc/protocols/sign/machine/messages.ts packedResult',
    'src/ucxl/records.ts',
  ],
  'is content, named by its hash: one content has one list': ['src/dht/blocks/list.ts'],
  'is a backup: a host that skipped a part of it would lose that part': ['src/node/backup'],
  'stays on the disk of its host': [
    'src/dht/blocks/store.ts',
    'src/election/evidence.ts',
    'src/election/term-fence.ts',
    'src/election/history.ts',
    'src/election/jobs/records.ts',
    'src/election/store.ts',
    'src/mpc/protocols/dkg/attestation.ts',
    'src/mpc/sessions/refusals.ts',
    'src/mpc/sessions/store.ts',
    'src/auth/token-book.ts',
    'src/audit/archive.ts',
    'src/audit/audit-log.ts',
    'src/net/peering/discovery.ts',
    'src/roster/invitation-book.ts',
    'src/roster/store.ts',
    'src/ucxl/versions/admission.ts',
    'src/ucxl/versions/contents.ts',
    'src/ucxl/versions/store.ts',
  ],
  'is between a host and its own clients': [
    'src/base/backend-metrics.ts',
    'src/client/',
    'src/cli/mcp/',
    'src/dht/health.ts',
    'src/election/jobs/types.ts jobShown',
    'src/mpc/api/',
    'src/audit/chain.ts',
    'src/audit/documents.ts',
    'src/audit/row.ts',
    'src/audit/score.ts',
    'src/audit/violations.ts',
    'src/api/',
    'src/frontends/http/',
    'src/node/schemas/',
  ],
};

/** `file name` of each schema that refuses or silently drops fields, by its outermost constant. */
function schemasOf(file: string): readonly string[] {
  const found = new Set<string>();
  let name = '';
  for (const line of readFileSync(join(src, file), 'utf8').split('\n')) {
    name = /^(?:export )?(?:const|function|class) (\w+)/.exec(line)?.[1] ?? name;
    if (/^(?!\s*(?:\*|\/\/)).*(?:\bz|^\s*)\.(?:strictObject|object|strict)\(/.test(line)) {
      found.add(`src/${file} ${name}`);
    }
  }
  return [...found];
}

const found = readdirSync(src, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts') && file !== 'base/codec.ts')
  .flatMap(schemasOf)
  .filter((schema) => !schema.endsWith(' rowSchema'));

/** A folder or the beginning of a path, a file, or one schema. */
const isAt = (schema: string, place: string): boolean =>
  schema === place || schema.startsWith(place.endsWith('.ts') ? `${place} ` : place);

it('reads what other hosts say with wireObject, but for what is listed with a reason', () => {
  const listed = Object.values(STRICT).flat();
  const others = found.filter((schema) => !listed.some((place) => isAt(schema, place)));
  expect(others, 'use wireObject of src/base/codec.ts, or name a reason here').toEqual([]);
});

it('lists no schema that is gone', () => {
  const files = Object.values(STRICT)
    .flat()
    .filter((place) => place.includes('.ts'));
  expect(files.filter((place) => !found.some((schema) => isAt(schema, place)))).toEqual([]);
});
