/**
 * The answer of the daemon to `bzzz doctor`.
 * @module
 */
import type { Logger } from '../base/ports.ts';
import type { Config } from '../config/config.ts';
import type { MemberFacts, NodeFacts } from '../net/diagnostics/types.ts';
import { SYSTEM } from '../node/control-socket/find-socket.ts';
import type { DiagnosisDocument } from '../node/schemas/schemas.ts';
import { diagnose } from './doctor/diagnose.ts';
import { hostFacts } from './doctor/host-facts.ts';

/** @param node tells of the node; absent while the host belongs to no cluster. */
export async function diagnosisOf(
  config: Config,
  log: Logger,
  node?: () => Promise<NodeFacts>,
): Promise<DiagnosisDocument> {
  const isService = config.dataDir === SYSTEM.dataDir;
  const [host, known] = await Promise.all([
    hostFacts({ config, isService, isRunning: true, log }),
    node?.(),
  ]);
  const findings = diagnose({ host, ...(known === undefined ? {} : { node: known }) });
  return { findings, ways: (known?.members ?? []).map(wayOf) };
}

const wayOf = (member: MemberFacts): DiagnosisDocument['ways'][number] => ({
  peerId: member.peerId,
  name: member.name,
  connected: member.isConnected,
  detour: member.isDetour,
  rttMs: member.rttMs,
  there: member.there?.reach ?? null,
  back: member.back?.reach ?? null,
});
