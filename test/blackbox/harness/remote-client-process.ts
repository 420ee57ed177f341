/** The process of a `RemoteClient`. Its arguments are the library's file and a login file. */
import { readFileSync } from 'node:fs';
import type { Order, Reply } from './remote-client.ts';

const [library, loginFile] = process.argv.slice(2);
const { connect } = await import(library!);
// The backend `real` reports a failed write instead of queuing it.
const client = connect({
  tokens: [readFileSync(loginFile!, 'utf8')],
  backend: 'real',
  onWarning() {},
});

async function perform({ id, method, args }: Order): Promise<Reply> {
  try {
    const result = await client[method](...args);
    return { id, value: { ...result, bytes: result.text?.() } };
  } catch (thrown) {
    const { code = 'INTERNAL', message, why = '' } = thrown as Error & Record<string, string>;
    const { details = {} } = thrown as { details?: Record<string, unknown> };
    return { id, code, error: `${message}; ${why}`, details };
  }
}

process.on('disconnect', () => process.exit());
process.on('message', async (order: Order) => process.send!(await perform(order)));
process.send!('ready');
