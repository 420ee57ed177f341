/**
 * Loaded into a daemon so that, once the file named by COMPROMISED exists, it forks the roster. It must
 * be the leader of three voters. Each other voter signs, and then receives, its own copy of the entry with
 * which this host leaves.
 */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerId } from '../../../src/base/brands.ts';
import { createSigner } from '../../../src/base/envelope.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { ElectionActor } from '../../../src/election/actor.ts';
import { nextEpoch } from '../../../src/election/machine/rules.ts';
import type { Message } from '../../../src/election/machine/types.ts';
import { ELECTION_TOPIC, encodeMessage } from '../../../src/election/wire.ts';
import { Node } from '../../../src/node/node.ts';
import { signEndorsement } from '../../../src/roster/endorsement.ts';
import { assembleEntry, type EntryBody, signBody } from '../../../src/roster/entry.ts';

const signatures = new Map<PeerId, Uint8Array>();
const { feed } = ElectionActor.prototype;
ElectionActor.prototype.feed = function (input) {
  if (input.type === 'message' && input.message.type === 'propose-reply' && input.message.signature)
    signatures.set(input.from, input.message.signature);
  return feed.call(this, input);
};

async function fork({ roster, network, leadership }: Node, signer: Signer): Promise<void> {
  while (!existsSync(process.env.COMPROMISED ?? '')) await sleep(100, undefined, { ref: false });
  const { clusterId, head: prev, epoch, voters } = roster.view;
  const { term } = leadership.election;
  const change = { kind: 'remove', peer: roster.self, reason: 'left' } as const;
  const endorsements = [signEndorsement(clusterId, signer, { prev, change })];
  const others = voters.filter((peer) => peer !== roster.self);
  const bodyFor = (peer: PeerId): EntryBody => ({
    v: 1,
    epoch: nextEpoch(epoch),
    term,
    prev,
    change,
    endorsements,
    time: others.indexOf(peer),
  });
  const send = (peer: PeerId, message: Message) =>
    network.direct.note(peer, ELECTION_TOPIC, encodeMessage(message));
  signatures.clear();
  for (const peer of others) send(peer, { type: 'propose', term, body: bodyFor(peer) });
  while (signatures.size < others.length) await sleep(20);
  // Sign first: a voter that had its entry early would pass it to the other.
  const entries = [...signatures].map(([peer, signature]) => {
    const body = bodyFor(peer);
    const own = signBody(clusterId, signer, body, term);
    return { peer, entry: assembleEntry(clusterId, body, term, [signature, own]).bytes };
  });
  for (const { peer, entry } of entries) send(peer, { type: 'entry', term, entry });
}

const { open } = Node;
Node.open = async (files, deps) => {
  const node = await open.call(Node, files, deps);
  void fork(node, createSigner(files.key));
  return node;
};
