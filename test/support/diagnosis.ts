/** Runs `bzzz doctor` on the hosts of a virtual LAN. */
import type { DiagnosisResponse } from '../../src/schemas/schemas.ts';
import { run, type TestNode } from './cluster.ts';

export type Findings = DiagnosisResponse['findings'];

/** Timeout for the command, with a margin for a busy machine. */
const TIMEOUT_MS = 40_000;

/**
 * Runs `bzzz doctor` in a network namespace.
 * @param before a command prefix, such as `setpriv`.
 */
export async function runDoctor(
  node: Pick<TestNode, 'env' | 'program'>,
  namespace: string,
  env: NodeJS.ProcessEnv = {},
  before: readonly string[] = [],
): Promise<Findings> {
  const command = [...before, node.program, 'doctor', '--json'];
  const ran = await run('ip', ['netns', 'exec', namespace, ...command], {
    env: { ...node.env, ...env },
  });
  if (ran.elapsedMs > TIMEOUT_MS) throw new Error(`doctor took ${ran.elapsedMs} ms`);
  const { findings } = JSON.parse(ran.stdout) as DiagnosisResponse;
  if (ran.code !== (findings.length === 0 ? 0 : 1)) throw new Error(`${ran.code}: ${ran.stderr}`);
  return findings;
}
