/**
 * A host's checks of a request to sign with a managed CA. Every holder makes them against its own
 * state. The result tells signing which of the usual checks remain (mpc/policy/authority.ts).
 * @module
 */
import { loginNameOf } from '../../access/types.ts';
import { equalBytes } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';
import { limitText } from '../../base/size-text.ts';
import { TokenBuckets } from '../../base/token-buckets.ts';
import type { AuthorityRequest, Basis, Clearance } from '../../mpc/policy/authority.ts';
import type { CaState } from '../state/ca-state.ts';
import type { Requester } from '../state/revocation-quota.ts';
import { isDue, listTimeProblem, nextList, type RevocationState } from '../state/revocations.ts';
import { keyHashOf } from '../state/revoked-keys.ts';
import { type Attribution, CA_LIMITS, caRefusal, type ListContent, type Serial } from '../types.ts';
import { type Claim, claimCodec } from './messages.ts';
import type { CaDeps } from './ports.ts';
import type { Replication } from './replication.ts';

type ListClaim = Extract<Claim, { kind: 'list' }>;

/** A list that a merge has taken past the limit can still be renewed. @throws REFUSED_BY_POLICY. */
function checkListSize(before: number, after: number): void {
  const limit = CA_LIMITS.listEntries;
  if (after > Math.max(before, limit))
    throw caRefusal('ca-quota', `the revocation list can have at most ${limit} entries`);
}

export class Reviewer {
  readonly #state: CaState;
  readonly #replication: Replication;
  readonly #deps: CaDeps;
  readonly #maintenance = new TokenBuckets(LIMITS.rateBuckets);

  constructor(state: CaState, replication: Replication, deps: CaDeps) {
    this.#state = state;
    this.#replication = replication;
    this.#deps = deps;
  }

  async review(request: AuthorityRequest): Promise<Clearance> {
    const claim = request.claim && claimCodec.decode(request.claim);
    if (claim?.kind === 'list') return this.#list(request, claim);
    const { key, format, chain } = this.#state;
    const { message, via, by = '' } = request;
    const now = this.#deps.clock.wallMs();
    const limit = CA_LIMITS.certificateBytes;
    if (message.length > limit)
      throw caRefusal('ca', `CA ${key.name} signs certificates of at most ${limitText(limit)}`);
    const own = format.x509?.ownMessage(message, chain, now);
    if (own !== undefined) return this.#own(request, own);
    const leaf = format.readLeaf(message);
    if (leaf === undefined)
      throw caRefusal('ca', `key ${key.name} is a managed CA, and cannot sign this message`);
    if (this.#state.isRootSerial(leaf.serial))
      throw caRefusal('ca', `serial number ${leaf.serial} is reserved for a root certificate`);
    const listener = claim?.kind === 'listener' ? format.x509 : undefined;
    const problem = listener
      ? listener.listenerProblem(message, now)
      : format.leafProblem(message, loginNameOf(by));
    if (problem !== undefined)
      throw caRefusal('ca', `CA ${key.name} cannot sign this certificate: ${problem}`);
    const clear = (basis: Basis, source: Attribution['source'], caller: string): Clearance =>
      this.#leaf(message, leaf.serial, basis, { source, via, by: caller });
    if (listener) return clear({ kind: 'maintenance' }, 'listener', '');
    if (claim?.kind !== 'acme') {
      // The serving host skips this check: it may not know that the revocation was routine, and
      // its refusal would fail the request.
      if (via !== this.#deps.self) await this.#checkKey(message);
      return clear({ kind: 'manual' }, 'manual', by);
    }
    const account = await this.#deps.reviewOrder(request, claim.jws);
    await this.#checkKey(message);
    return clear({ kind: 'acme', account }, 'acme', account);
  }

  /** Checks serials to revoke, and counts the unknown ones. @throws REFUSED_BY_POLICY. */
  admitSerials(requester: Requester, serials: readonly Serial[]): void {
    const { inventory, lists, revocationTotals, unknownSerials } = this.#state;
    const { entries } = lists.state;
    const added = [...new Set(serials)].filter((serial) => !entries.has(serial));
    const root = added.find((serial) => this.#state.isRootSerial(serial));
    if (root) throw caRefusal('ca', `serial number ${root} belongs to the CA's own root`);
    checkListSize(entries.size, entries.size + added.length);
    revocationTotals.check(requester, serials);
    const unknown = added.filter((serial) => inventory.bySerial(serial).length === 0);
    unknownSerials.charge(requester, unknown);
  }

  /** No rule, user or rate limit of the key restricts these messages. @throws REFUSED_BY_POLICY. */
  #chargeMaintenance(via: string, what: string): void {
    const now = this.#deps.clock.now();
    if (this.#maintenance.take(`${via} ${what}`, CA_LIMITS.maintenanceRate, now) > 0)
      throw caRefusal('ca-quota', `host ${via} has recently asked for too many ${what}`);
  }

  /** Many clients renew with the same key, which would undo its revocation. */
  async #checkKey(message: Uint8Array): Promise<void> {
    const revoked = await this.#state.revokedKeys.all();
    const key = revoked.size > 0 ? this.#state.format.x509?.subjectKey(message) : undefined;
    const serial = key && revoked.get(keyHashOf(key));
    if (serial !== undefined)
      throw caRefusal('ca-revoked-key', `the public key belongs to revoked certificate ${serial}`);
  }

  #leaf(message: Uint8Array, serial: Serial, basis: Basis, attribution: Attribution): Clearance {
    const { format, inventory, lists } = this.#state;
    const checkNotRevoked = (): void => {
      if (lists.state.entries.has(serial))
        throw caRefusal('ca', `serial number ${serial} is revoked`);
    };
    checkNotRevoked();
    return {
      basis,
      record: async () => {
        checkNotRevoked();
        if (basis.kind === 'acme') await this.#checkKey(message);
        if (basis.kind === 'maintenance' && inventory.bySerial(serial).length === 0)
          this.#chargeMaintenance(attribution.via, 'listener certificates');
        await inventory.reserve(message, attribution);
      },
      signed: async (signature) => {
        const certificate = format.encodeCertificate(message, signature);
        const certificates = [{ ...attribution, certificate }];
        const isNew = (await inventory.add(certificates)) > 0;
        if (!isNew || attribution.via !== this.#deps.self) return;
        const copied = this.#replication.pushCertificates(certificates);
        // An ACME client downloads its certificate later, and this host may fail before then.
        if (attribution.source === 'acme') await copied;
      },
    };
  }

  #own({ message, via }: AuthorityRequest, kind: 'root' | 'request'): Clearance {
    let isCharged = false;
    return {
      basis: { kind: 'maintenance' },
      record: async () => {
        if (!isCharged)
          this.#chargeMaintenance(via, kind === 'root' ? 'roots' : 'signing requests');
        isCharged = true;
      },
      signed: async (signature) => {
        if (kind !== 'root') return;
        const chain = [this.#state.format.encodeCertificate(message, signature)];
        await this.#state.addChain(chain);
        if (via === this.#deps.self) await this.#replication.push({ op: 'add-chain', chain });
      },
    };
  }

  async #list(request: AuthorityRequest, claim: ListClaim): Promise<Clearance> {
    const { format, lists, revocationTotals, revokedKeys } = this.#state;
    const { serials } = claim;
    const problem = listTimeProblem(claim.from, this.#deps.clock.wallMs());
    if (problem !== undefined) throw caRefusal('ca-outdated', `the revocation list ${problem}`);
    const invalid = serials.find((serial) => !format.isSerial(serial));
    if (invalid !== undefined) throw caRefusal('ca', `invalid serial number ${invalid}`);
    // Asking all peers keeps a faulty proposer from using a holder that missed a revocation.
    if (request.via !== this.#deps.self) await this.#replication.pullLists(request.via);
    const content = this.#rebuild(request, claim, lists.state);
    return {
      basis: serials.length > 0 ? { kind: 'revocation', serials } : { kind: 'maintenance' },
      record: async () => {
        this.admitSerials(request, serials);
        await revocationTotals.charge(request, serials);
        await lists.contribute((state) => this.#rebuild(request, claim, state));
        if (!claim.isRoutine) return revokedKeys.unmark(serials);
        const added = serials.filter((serial) => content.entries.get(serial) === claim.from);
        await revokedKeys.markRoutine(added, claim.from);
      },
      signed: async (signature) => {
        await lists.add(format.encodeList(content, signature));
      },
    };
  }

  #rebuild(
    { message }: AuthorityRequest,
    { from, serials }: ListClaim,
    state: RevocationState,
  ): ListContent {
    const { key, format, isWaiting, isAdopting } = this.#state;
    if (isAdopting) throw caRefusal('ca-adoption', `the adoption of CA ${key.name} is unfinished`);
    if (isWaiting) {
      const reason = `a holder of CA ${key.name} was restored, and may lack recent revocations`;
      throw caRefusal('ca-restored', reason);
    }
    const { newest, entries } = state;
    // A holder that was not needed as a signer may review a list after it has received the result.
    if (newest?.from === from && equalBytes(format.listMessage(newest), message)) return newest;
    const content = nextList(state, key, from, serials);
    if (from <= (newest?.from ?? 0))
      throw caRefusal('ca-outdated', 'a newer revocation list exists');
    if (!equalBytes(format.listMessage(content), message))
      throw caRefusal('ca-outdated', "the revocation list differs from this host's revocations");
    if (serials.length === 0 && !isDue(state, this.#deps.clock.wallMs()))
      throw caRefusal('ca-outdated', 'the revocation list is not due for renewal');
    checkListSize(entries.size, content.entries.size);
    return content;
  }
}
