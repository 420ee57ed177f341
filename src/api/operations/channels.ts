/**
 * Operations on application channels: publishing a message, and streaming a channel's messages.
 * @module
 */

import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { channelEvents, checkChannelName } from '../../base/channel-message.ts';
import { checkMember } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';
import { checkReadable } from '../core/user-access.ts';

/** `checkChannelName` has the better error. This limit keeps long names out of the audit log. */
const channel = z.string().max(256);
const hosts = (description: string) => z.array(z.string()).meta({ description });

/**
 * The address that a token must be allowed to write in order to publish. It lets `write:ADDRESS`
 * restrict a token to some channels. Nothing is stored there.
 */
function addressOf(name: string): string {
  checkChannelName(name);
  return `ucxl://shared:channel@bzzz:publish/${name}`;
}

const publish = operation({
  summary: 'Publish a message to the current subscribers of a channel on all hosts',
  scope: 'write',
  budget: API_BUDGETS.work,
  retry: 'if-unsent',
  trust: { oneHost: 'files' },
  target: (_, { body }) => ({ address: addressOf(body.channel) }),
  audit: 'channel.publish',
  whileStalled: true,
  body: z.strictObject({ channel, message: z.string() }),
  response: z.strictObject({
    channel: z.string(),
    recipients: hosts('The other hosts to which the message was sent'),
    unreachable: hosts('The hosts that are disconnected or congested'),
    warnings: z.array(z.string()),
  }),
  run: async ({ node }, { body }) => {
    checkMember(node);
    const { channels, names } = node.network;
    const published = await channels.publish(body.channel, body.message);
    const missed = published.unreachable.map((peer) => names.reference(peer)).join(', ');
    const warnings = missed === '' ? [] : [`not sent to ${missed}: disconnected or congested`];
    return { channel: body.channel, ...published, warnings };
  },
});

/** Streams a channel's messages from now on. */
export const subscribeToChannel = operation({
  scope: 'read',
  users: {
    with: 'path',
    check: (context, { grant, query }) => checkReadable(context, grant, addressOf(query.channel)),
  },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'files' },
  auditRead: 'channel.subscribe',
  query: z.strictObject({ channel }),
  run: ({ node }, { query, signal }) => {
    checkMember(node);
    return channelEvents(node.network.channels.subscribe(query.channel, signal));
  },
});

export const channelRoutes = {
  'POST /v1/channels/publish': { operation: publish },
} satisfies RouteTable;
