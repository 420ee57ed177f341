/**
 * The operation behind `bzzz notify test`.
 * @module
 */
import { z } from 'zod';
import { API_BUDGETS } from '../../base/budgets.ts';
import { sendTestNotification } from '../../status/notify/notifier.ts';
import { operation, type RouteTable } from '../core/operation.ts';

const testWebhook = operation({
  summary: "Send a test notification to this host's webhook, and wait for the response",
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: { action: 'notify.test' },
  whileStalled: true,
  response: z.strictObject({ id: z.string(), format: z.string(), status: z.int() }),
  run: ({ node }, { signal }) => sendTestNotification(node, signal),
});

export const notificationRoutes = {
  'POST /v1/notifications/test': { operation: testWebhook },
} satisfies RouteTable;
