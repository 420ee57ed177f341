/**
 * Checks that peer messages are forward compatible. Hosts in one cluster may run different
 * versions, so each peer message must use `wireObject`, which ignores unknown fields. Any other
 * object schema must be listed here with a reason.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const src = resolve(import.meta.dirname, '../../src');

/**
 * Exempt folders, files or single schemas (`file name`), grouped by reason. New peer messages
 * should use `wireObject` instead. A schema named `rowSchema` describes a row on the host's own
 * disk and is always exempt.
 */
const STRICT: Readonly<Record<string, readonly string[]>> = {
  'gives rights, or is hashed again after parsing: two versions must read the same': [
    'src/access/list.ts',
    'src/access/verifier.ts',
    'src/dht/blocks/keep-statement.ts',
    'src/election/machine/vote.ts',
    'src/election/record/certificate.ts',
    'src/election/wire.ts acceptedSchema',
    'src/mpc/join-token.ts',
    'src/mpc/certificate/',
    'src/mpc/keys/',
    'src/mpc/legacy/retirement.ts',
    'src/mpc/proposal.ts',
    'src/mpc/signing-option-schemas.ts',
    'src/mpc/key-config.ts',
    'src/roster/entry.ts',
    'src/roster/genesis.ts',
    'src/roster/join-wire.ts proofSchema',
    'src/roster/invitation-token.ts',
  ],
  'is an unsigned frame, so a relay could add fields at the author’s expense': [
    'src/mpc/protocols/sign/machine/messages.ts packedResult',
    'src/ucxl/records.ts',
  ],
  'is content, named by its hash: one content has one list': ['src/dht/blocks/list.ts'],
  'counts as its results against the capacity, so other fields would take space for free': [
    'src/node/records/pack-format.ts',
  ],
  'is a backup: a host that skipped a part of it would lose that part': [
    'src/backup/abstention.ts',
    'src/backup/contents.ts',
    'src/backup/legacy/format-v1.ts',
    'src/backup/legacy/format-v2.ts',
    'src/backup/host-state.ts',
    'src/backup/legacy/key.ts',
    'src/backup/snapshot/files.ts itemSchema',
  ],
  'comes from an ACME client': [
    'src/ca/acme/certificate.ts',
    'src/ca/acme/jws.ts',
    'src/ca/acme/order.ts',
    'src/ca/acme/resources.ts',
  ],
  'comes from an identity provider': ['src/auth/oidc/'],
  'stays on the disk of its host': [
    'src/access/replication/store.ts',
    'src/ucxl/versions/store/histories.ts',
    'src/ucxl/versions/store/legacy.ts',
    'src/roster/endorsements.ts approvalsCodec',
    'src/roster/invitation-approvals.ts',
    'src/dht/blocks/store.ts',
    'src/election/evidence.ts',
    'src/election/term-fence.ts',
    'src/election/history.ts',
    'src/election/jobs/records.ts',
    'src/election/store.ts',
    'src/mpc/protocols/dkg/attestation.ts',
    'src/mpc/restoration/rows.ts',
    'src/mpc/sessions/refusals.ts',
    'src/mpc/sessions/store.ts',
    'src/auth/token-store.ts',
    'src/audit/archive.ts',
    'src/audit/audit-log.ts',
    'src/audit/kept-rows.ts',
    'src/net/peering/discovery.ts',
    'src/roster/invitation-store.ts',
    'src/roster/store.ts',
    'src/storage/host-keys.ts',
    'src/storage/migrations/',
    'src/storage/pending-setup.ts',
    'src/ucxl/versions/quorum/sync-state.ts',
    'src/ucxl/versions/store/address-index.ts',
    'src/ucxl/versions/store/request-index.ts',
    'src/ucxl/versions/store/content-store.ts',
    'src/ucxl/versions/erase/purges.ts',
    'src/ucxl/versions/erase/stored-history.ts',
    'src/ucxl/versions/store/store.ts',
  ],
  'is between a host and its own clients': [
    'src/base/backend-metrics.ts',
    'src/client/',
    'src/cli/',
    'src/audit/cluster/',
    'src/frontends/transit/',
    'src/dht/health.ts',
    'src/election/jobs/types.ts jobViewSchema',
    'src/mpc/api/',
    'src/audit/chain.ts',
    'src/audit/schemas.ts',
    'src/audit/row.ts',
    'src/audit/score.ts',
    'src/audit/violations.ts',
    'src/api/',
    'src/frontends/http/',
    'src/schemas/',
    'src/ca/api-schemas.ts',
    'src/base/api-input.ts',
  ],
};

/**
 * Returns `file name` for each schema in a file that does not use `wireObject`. The name is that of
 * the enclosing top-level declaration.
 */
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

/**
 * Whether a schema is covered by an exemption, which is a path prefix, a file or a single schema.
 */
const isExempt = (schema: string, exemption: string): boolean =>
  schema === exemption ||
  schema.startsWith(exemption.endsWith('.ts') ? `${exemption} ` : exemption);

it('uses wireObject for all peer messages except those listed with a reason', () => {
  const listed = Object.values(STRICT).flat();
  const others = found.filter((schema) => !listed.some((exemption) => isExempt(schema, exemption)));
  expect(others, 'use wireObject of src/base/codec.ts, or name a reason here').toEqual([]);
});

it('lists only schemas that exist', () => {
  const files = Object.values(STRICT)
    .flat()
    .filter((exemption) => exemption.includes('.ts'));
  expect(files.filter((exemption) => !found.some((schema) => isExempt(schema, exemption)))).toEqual(
    [],
  );
});
