/**
 * Manual enrollment of participants in a distributed key generation. If peer discovery cannot find
 * enough participants, `key create` prints a join token, and operators pass it to `session join` on
 * other hosts.
 * @module
 */
import { counted } from '../../base/counted.ts';
import type { EnrollmentView } from '../../mpc/api/responses.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';
import { namesOrIds, nameWithId } from './host-names.ts';
import { fields } from './text.ts';
import { whileWaiting } from './while-waiting.ts';

/**
 * Writes to stderr even without a terminal, because the command cannot finish until an operator
 * acts.
 */
function printInstructions(
  context: Context,
  { name, reason, need, have, token }: EnrollmentView,
): void {
  const hosts = counted(need - have, 'more host');
  context.io.err.write(
    `key ${name} is waiting for holders (${have} of ${need} found): ${reason}\n` +
      `run this command on ${hosts} before the request times out:\nbzzz session join ${token}\n`,
  );
}

/**
 * Waits for a key creation request. If it needs more participants, prints the instructions once.
 */
export const whileEnrolling = <T>(
  context: Context,
  client: ControlClient,
  name: string,
  request: Promise<T>,
): Promise<T> =>
  whileWaiting(context, `key ${name}`, request, async (over) => {
    const all = await client.invoke('GET /v1/sessions/gatherings');
    const mine = all.find((enrollment) => enrollment.name === name);
    if (mine === undefined || over.aborted) return false;
    printInstructions(context, mine);
    return true;
  });

/** Implements `session join TOKEN`. */
export async function joinSession(context: Context, token: string): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const joined = await client.invoke('POST /v1/sessions/join', {
    body: { token },
    timeoutMs: context.callTimeoutMs(0),
  });
  const nameOf = await namesOrIds(context, client);
  context.result(joined, (j) =>
    fields([
      ['joined', `key ${j.name}, ${j.suite}, ${j.threshold} of ${j.need}`],
      ['created by', nameWithId(nameOf, j.proposer)],
      ['holders joined', `${j.have} of ${j.need}`],
      ['next', `bzzz key show ${j.name}`],
    ]),
  );
}
