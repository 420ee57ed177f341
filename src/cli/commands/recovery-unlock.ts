/**
 * The `recovery unlock` command. It issues a pass and opens this host's seals in this process, so
 * that the daemon never sees the recovery key.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { OWN_KEY_ONLY } from '../../base/hints.ts';
import { sourceName } from '../../base/pipes-shell.ts';
import { encodeSuppliedShare } from '../../mpc/keys/supplied-share.ts';
import { issuePass } from '../../mpc/protection/pass.ts';
import type { RecoveryKey } from '../../mpc/protection/recovery-key.ts';
import { openOwnSeal, sealSetCodec, verifySealSet } from '../../mpc/redundancy/seal-set.ts';
import type { RecoveryListView } from '../../schemas/recovery-schemas.ts';
import { systemRandom } from '../../system/system.ts';
import { reveal } from '../../threshold/secret.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { readIdentities } from '../terminal/recovery-key-file.ts';
import { fields } from '../terminal/text.ts';

interface Unlocking {
  readonly client: ControlClient;
  readonly key: RecoveryKey;
  readonly clusterId: ClusterId;
  readonly host: PeerId;
  readonly timeoutMs: number;
}

type ShareState = 'intact' | 'repaired' | 'supplied' | 'no-seal' | 'failed';

interface KeyResult {
  readonly name: string;
  readonly state: ShareState;
  readonly error?: string;
}

const LABELS: Readonly<Partial<Record<ShareState, string>>> = {
  repaired: 'share restored',
  supplied: 'older share opened',
  failed: 'failed',
};

export async function unlock(context: Context, file: string): Promise<void> {
  using cleanup = new DisposableStack();
  const [first, second] = await readIdentities(context, [file], cleanup, { isHost: true });
  if (first === undefined || second !== undefined) {
    throw new BzzzError('BAD_USAGE', `${sourceName(file)} has several recovery keys`, {
      hint: 'give a host only its own recovery key',
    });
  }
  const { key } = first;
  const client = await context.client({ waitForStart: true });
  const list = await listOnceAdmitted(context, client, key);
  checkOwnKey(list, key, sourceName(file));
  const [clusterId, host] = [list.clusterId as ClusterId, list.self as PeerId];
  const timeoutMs = context.sessionTimeouts().client;
  const issued = issuePass(key, { clusterId, host, nowMs: Date.now() }, systemRandom);
  using secret = issued.oneTimeSecret;
  const body = {
    pass: issued.pass.toBase64(),
    oneTimeSecret: Buffer.from(reveal(secret)).toString('hex'),
  };
  const unlocked = await client.invoke('POST /v1/recovery/unlock', { body, timeoutMs });
  const keys: KeyResult[] = [];
  let firstError: unknown;
  for (const { keyId, name } of unlocked.keys) {
    try {
      const state = await installSealedShares(keyId, { client, key, clusterId, host, timeoutMs });
      keys.push({ name, state });
    } catch (thrown) {
      if (context.signal.aborted) throw thrown;
      // One bad seal must not block the other keys.
      firstError ??= thrown;
      keys.push({ name, state: 'failed', error: toBzzzError(thrown).message });
    }
  }
  context.result({ ...unlocked, keys }, ({ unlockedUntil }) =>
    fields([['unlocked until', unlockedUntil], ...keys.flatMap(rowOf)]),
  );
  if (firstError !== undefined) throw firstError;
}

const ADMISSION = { timeoutMs: 15_000, pollMs: 200 } as const;

/**
 * A new host learns of its admission and applies its list a moment after `roster replace --no-wait`
 * has returned, and this command comes next.
 * @throws NOT_FOUND if the host is still not a member.
 */
async function listOnceAdmitted(
  context: Context,
  client: ControlClient,
  key: RecoveryKey,
): Promise<RecoveryListView> {
  const end = performance.now() + Math.min(ADMISSION.timeoutMs, context.timeoutMs ?? Infinity);
  for (;;) {
    const list = await client.invoke('GET /v1/recovery');
    const isWaiting = list.waiting?.some(({ recipient }) => recipient === key.recipient);
    if (!isWaiting || list.hosts.length > 0) return list;
    if (performance.now() > end) {
      throw new BzzzError('NOT_FOUND', 'no recovery key is listed for this host yet', {
        why: 'its list takes effect once the host is admitted',
        hint: 'run `bzzz status` for the approval that it needs, then repeat this command',
      });
    }
    await sleep(ADMISSION.pollMs, undefined, { signal: context.signal });
  }
}

function rowOf({ name, state, error }: KeyResult): readonly (readonly [string, string])[] {
  const label = LABELS[state];
  return label === undefined ? [] : [[label, error === undefined ? name : `${name}: ${error}`]];
}

function checkOwnKey({ hosts, self }: RecoveryListView, key: RecoveryKey, file: string): void {
  const own = hosts.find(({ peerId }) => peerId === self);
  if (own === undefined) {
    throw new BzzzError('NOT_FOUND', 'no recovery key is listed for this host', {
      hint: 'add this host to your own list, and run `bzzz recovery add hosts.txt` on every host',
    });
  }
  if (own.recipient === key.recipient) return;
  const other = hosts.find(({ recipient }) => recipient === key.recipient);
  throw new BzzzError('BAD_USAGE', `${file} is not the recovery key of this host`, {
    why: other ? `it belongs to ${other.name ?? other.peerId}` : 'it is not on the recovery list',
    hint: `${OWN_KEY_ONLY}; if its key is lost, list a new one with \`bzzz recovery set FILE\` on every host`,
  });
}

async function installSealedShares(keyId: string, unlocking: Unlocking): Promise<ShareState> {
  const { client, key, clusterId, host, timeoutMs } = unlocking;
  const call = { path: { name: keyId }, timeoutMs };
  const shares: string[] = [];
  let failure: unknown;
  for (const encoded of (await client.invoke('GET /v1/keys/{name}/seals', call)).sets) {
    const set = verifySealSet(sealSetCodec.decode(Buffer.from(encoded, 'base64')), { clusterId });
    // A bad seal of one link must not block the others, so it is reported afterwards.
    const opened = await openOwnSeal(set, host, key).catch((thrown: unknown) => {
      failure ??= thrown;
    });
    if (!opened) continue;
    using _owned = opened.share.signingShare;
    const { certificate, state } = opened.entry;
    shares.push(encodeSuppliedShare({ certificate, config: state.config, share: opened.share }));
  }
  const { state } =
    shares.length === 0
      ? ({ state: 'no-seal' } as const)
      : await client.invoke('POST /v1/keys/{name}/seals', { ...call, body: { shares } });
  if (failure !== undefined && state !== 'repaired') throw failure;
  return state;
}
