/**
 * Operations on the revocation lists of managed certificate authorities (CAs).
 * @module
 */
import { z } from 'zod';
import { decodeField } from '../../base/api-input.ts';
import { peerId } from '../../base/api-schemas.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { reasonField, revokeRequest, serialsField } from '../../schemas/ca-requests.ts';
import { checkMember, type NodeContext } from '../core/context.ts';
import { type Call, operation, type RouteTable } from '../core/operation.ts';
import { evidenceField, useEvidence } from './approvals.ts';
import { calledAuthority, caTarget, READS_CA } from './authorities.ts';

const TIMEOUT_MS = 60_000;

const listField = z.string().meta({ description: 'CRL in DER, or signed SSH list, in base64' });

const REVOKES = {
  scope: 'revoke',
  target: (context: NodeContext, call: Call) =>
    ({ ...caTarget(context, call), scope: 'revoke' }) as const,
  budget: API_BUDGETS.session,
} as const;

const revoke = operation({
  summary: 'Revoke certificates of a managed CA, and get its confirmed revocation list',
  description:
    '`certificates` are added to the inventory first. Without serials, it renews the list if ' +
    'that is due. It returns the confirmed `list` and its `number`, the `added` and `unknown` ' +
    'serials, and the members `lacking` the list. Lists and certificates are in base64. ' +
    'Serial numbers are lowercase hex without leading zero bytes for X.509, and decimal for ' +
    'SSH.',
  retry: 'joined',
  trust: 'verified',
  ...REVOKES,
  body: revokeRequest.extend({ evidence: evidenceField }),
  response: z.strictObject({
    list: listField,
    number: z.string(),
    added: z.array(z.string()).meta({ description: 'Serials that were not revoked before' }),
    unknown: z.array(z.string()).meta({ description: "Serials that this host's inventory lacks" }),
    lacking: z.array(peerId).meta({ description: 'Members that did not confirm the list' }),
  }),
  audit: {
    action: 'key.revoke-certificates',
    describe: (call, result) => ({
      ...(call?.body.serials.length === 0 && { action: 'ca.renew-list' }),
      details: {
        ...(call && { serials: call.body.serials, count: call.body.serials.length }),
        ...(call?.body.reason && { reason: call.body.reason }),
        ...(result && { number: result.number }),
      },
    }),
  },
  async run({ node }, call) {
    checkMember(node);
    const { body, signal } = call;
    const serials = [...new Set(body.serials)];
    if (serials.length === 0 && body.certificates.length > 0) {
      throw new BzzzError('BAD_REQUEST', 'the request has certificates, but no serials', {
        hint: 'list the serial numbers to revoke in `serials`',
      });
    }
    const authority = await calledAuthority(node, call);
    const { lists, inventory } = authority.state;
    await authority.importCertificate(
      ...body.certificates.map((one) => decodeField('certificates', one, 'base64')),
    );
    const added = serials.filter((serial) => !lists.state.entries.has(serial));
    // Without a new serial, nothing else would merge a list that the client has just imported.
    if (added.length === 0) await authority.renewList(signal);
    const { list, storedOn } = await useEvidence(node, call, body.evidence, ({ evidence }) => {
      const caller = {
        requestedBy: call.caller,
        operationId: call.operationId,
        ...(evidence && { evidence }),
        ...(body.meta && { meta: body.meta }),
      };
      const [isRoutine, timeoutMs] = [body.reason !== undefined, body.timeoutMs ?? TIMEOUT_MS];
      return authority.revoke({ serials, isRoutine, caller, timeoutMs }, signal);
    });
    return {
      list: list.encoded.toBase64(),
      number: String(list.number),
      added,
      unknown: serials.filter((serial) => inventory.bySerial(serial).length === 0),
      lacking: [...node.roster.view.members.keys()].filter((peer) => !storedOn.includes(peer)),
    };
  },
});

const getLists = operation({
  summary: "Get a managed CA's signed revocation lists on this host",
  description: 'Returns the `newest` list and any `unmerged` lists with further entries in base64.',
  ...READS_CA,
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'signature' },
  response: z.strictObject({
    newest: listField.nullable(),
    unmerged: z.array(listField).meta({ description: 'Lists with entries that the newest lacks' }),
  }),
  async run({ node }, call) {
    const { state } = await calledAuthority(node, call);
    const { lists, newest } = state.lists.state;
    return {
      newest: newest ? newest.encoded.toBase64() : null,
      unmerged: lists.filter((list) => list !== newest).map(({ encoded }) => encoded.toBase64()),
    };
  },
});

const addList = operation({
  summary: 'Merge a revocation list that a managed CA has signed',
  description:
    'Takes a signed `list` in base64, optionally with `serials` and their routine `reason`. ' +
    'The host signs no list above the number `floor` without those serials.',
  retry: 'always',
  trust: { oneHost: 'statements' },
  ...REVOKES,
  body: z.strictObject({ list: listField, serials: serialsField, reason: reasonField }),
  response: z.strictObject({
    isNew: z.boolean(),
    floor: z.string().nullable().meta({
      description:
        'This host signs no list above this number without all `serials`. Null if it cannot promise that.',
    }),
  }),
  isReplicated: true,
  audit: {
    action: 'ca.merge-list',
    describe: (_, result) => (result?.isNew === false ? undefined : {}),
  },
  async run({ node }, call) {
    const authority = await calledAuthority(node, call);
    const { state } = authority;
    const list = await state.lists.add(decodeField('list', call.body.list, 'base64'));
    if (call.body.serials.length > 0) state.lists.pin(list);
    const isNew = state.lists.state.lists.includes(list);
    // A client gives each list to every host, and usually all of them have it already.
    if (isNew) await authority.importList(list.encoded);
    const floor = await state.confirm(call.body.serials, call.body.reason !== undefined);
    return { isNew, floor: floor?.toString() ?? null };
  },
});

export const revocationRoutes = {
  'POST /v1/ca/:key/revoke': { operation: revoke },
  'GET /v1/ca/:key/lists': { operation: getLists },
  'POST /v1/ca/:key/lists': { operation: addList },
} satisfies RouteTable;
