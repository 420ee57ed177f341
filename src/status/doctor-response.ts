/**
 * Builds the daemon's response to `bzzz doctor`: it collects facts about the host and the node, and
 * runs the diagnostic rules on them.
 * @module
 */

import type { Logger } from '../base/ports.ts';
import type { Config } from '../config/config.ts';
import type { MemberFacts, NodeFacts, Note } from '../net/diagnostics/types.ts';
import { SYSTEM } from '../node/control-socket/find-socket.ts';
import type { DiagnosisResponse } from '../schemas/schemas.ts';
import { dataDirPaths } from '../storage/datadir.ts';
import { plainHostKeys } from '../storage/host-keys.ts';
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
  const findings = diagnose({ host, ...(nodeFacts === undefined ? {} : { node: nodeFacts }) });
  if (nodeFacts === undefined) return { findings, ways: [] };
  const notes = [...notesOf(nodeFacts), ...(await identityNotes(config))];
  return { findings, notes, ways: nodeFacts.members.map(reachabilityOf) };
}

/** Suggests encrypting the host's keys if a passphrase already protects its shares. */
async function identityNotes({ keyPassphraseFile, dataDir }: Config): Promise<readonly Note[]> {
  if (keyPassphraseFile === undefined) return [];
  // An unreadable file must not hide the other findings.
  const names = await plainHostKeys(dataDirPaths(dataDir)).catch(() => []);
  if (names.length === 0) return [];
  return [
    {
      id: 'plain-identity',
      text: `the passphrase does not protect ${names.join(' and ')}, so a copy of this disk can impersonate this host`,
      remedy: 'stop the daemon and run `bzzz key passphrase --identity`',
    },
  ];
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
