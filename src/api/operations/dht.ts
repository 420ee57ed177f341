/**
 * Operations that inspect the DHT: its routing table, and the replicas of an address.
 * @module
 */
import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { addressOf } from '../../node/records/content.ts';
import { contact, replicas } from '../../schemas/dht-schemas.ts';
import * as s from '../../schemas/schemas.ts';
import { contactsOf } from '../../status/routing-table.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import { operation, type RouteTable } from '../core/operation.ts';

const listContacts = operation({
  summary: "List this host's Kademlia routing table",
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(contact),
  run: ({ node }) => contactsOf(node),
});

const findReplicas = operation({
  summary: 'Ask every member for its replica of an address, without repairing or caching anything',
  scope: 'read',
  budget: API_BUDGETS.scan,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  query: z.strictObject({ address: s.address }),
  response: replicas,
  isExpensive: true,
  run: ({ node: { records, roster } }, { query, signal }) => {
    const target = parseConcrete(addressOf(query.address, roster.view.clusterName));
    return records.replicas.find(records.resolver.expand(target), signal);
  },
});

export const dhtRoutes = {
  'GET /v1/dht/peers': { operation: listContacts },
  'GET /v1/dht/find': { operation: findReplicas },
} satisfies RouteTable;
