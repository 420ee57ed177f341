/**
 * Builds the daemon's response to `bzzz doctor`: it collects facts about the host and the node, and
 * runs the diagnostic rules on them.
 * @module
 */

import type { Logger } from '../base/ports.ts';
import type { Config } from '../config/config.ts';
import type { MemberFacts, NodeFacts } from '../net/diagnostics/types.ts';
import { SYSTEM } from '../node/control-socket/find-socket.ts';
import type { DiagnosisResponse } from '../schemas/schemas.ts';
import { diagnose } from './doctor/diagnose.ts';
import { hostFacts } from './doctor/host-facts.ts';
import { notesOf } from './doctor/notes.ts';

/** @param node collects the node's facts. Omit it while the host does not belong to a cluster. */
export async function diagnosisOf(
  config: Config,
  log: Logger,
  node?: () => Promise<NodeFacts>,
): Promise<DiagnosisResponse> {
  const isService = config.dataDir === SYSTEM.dataDir;
  const [host, nodeFacts] = await Promise.all([
    hostFacts({ config, isService, isRunning: true, log }),
    node?.(),
  ]);
  const findings = diagnose({ host, ...(nodeFacts && { node: nodeFacts }) }, config.ignoreWarnings);
  if (nodeFacts === undefined) return { findings, ways: [] };
  const notes = notesOf(nodeFacts, config.ignoreWarnings);
  return { findings, notes, ways: nodeFacts.members.map(reachabilityOf) };
}

const reachabilityOf = (member: MemberFacts): DiagnosisResponse['ways'][number] => ({
  peerId: member.peerId,
  name: member.name,
  connected: member.isConnected,
  detour: member.isDetour,
  rttMs: member.rttMs,
  there: member.there?.reach ?? null,
  back: member.back?.reach ?? null,
});
