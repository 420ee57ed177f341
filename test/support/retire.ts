/** The last step of replacing a key in the guides. */
import { type TestNode, until } from './cluster.ts';
import { type } from './doc-shell.ts';

/**
 * Retires a key with the threshold 2, and waits until both hosts know.
 * @returns the output of `key retire`.
 */
export async function retire(key: string, proposer: TestNode, approver: TestNode): Promise<string> {
  const printed = await type(proposer, `bzzz key retire ${key}`);
  await type(approver, `bzzz key retire ${key}`);
  for (const node of [proposer, approver]) {
    await until(`key ${key} is retired on ${node.name}`, async () => {
      const view = await node.get<{ status: string; waitingFor?: unknown }>(`/v1/keys/${key}`);
      return view.status === 'retired' && view.waitingFor === undefined;
    });
  }
  return printed;
}
