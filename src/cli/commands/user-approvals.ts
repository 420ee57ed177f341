/**
 * The `session` commands for requests that need approval by users. `top` lists them too. This file is
 * loaded only for a user who is logged in.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import {
  approveRequest,
  checkApprovable,
  checkFullId,
  denyRequest,
  findRequest,
  type Listing,
  listRequests,
  missingRequest,
  type Pending,
} from '../../client/approver/requests.ts';
import { type Review, reviewRequest } from '../../client/approver/review.ts';
import type { Login } from '../../client/node/login.ts';
import { PENDING_ID_DIGITS } from '../../mpc/api/approval-schemas.ts';
import type { Detail } from '../../mpc/review/detail.ts';
import { reviewedSession, type ShownSession, sessionOf } from '../approver/session-view.ts';
import { allHosts, warnSkipped } from '../terminal/all-hosts.ts';
import type { Context } from '../terminal/context.ts';
import { type NameLookup, nameLookup } from '../terminal/host-names.ts';
import { readInput, tooLargeToSign } from '../terminal/input.ts';
import { visible } from '../terminal/text.ts';
import { type ApproveOptions, askToApprove, writeMessage } from './approval.ts';
import { detailsText } from './texts/details-text.ts';
import { sessionText, signingText } from './texts/sessions-text.ts';

export class UserApprovals {
  readonly nameOf: NameLookup;
  readonly #context: Context;
  readonly #login: Login;
  /** `top` lists repeatedly. An ID determines its message, and hosts audit each read of one. */
  readonly #reviews = new Map<string, Review>();

  constructor(context: Context, login: Login) {
    this.#context = context;
    this.#login = login;
    const nameOf = nameLookup(login.link.hosts, true);
    this.nameOf = (peerId) => visible(nameOf(peerId));
  }

  /**
   * Returns the requests of all hosts, and the names of the hosts that failed.
   * @param details receives the decoded messages of those that wait for this user.
   * @param onSkipped by default, prints a warning.
   * @throws the error of a host, if all fail.
   */
  async list(
    details: Map<string, readonly Detail[]>,
    onSkipped = (host: string, error: unknown): void => warnSkipped(this.#context, host, error),
  ): Promise<{ readonly sessions: ShownSession[]; readonly skipped: string[] }> {
    const context = this.#context;
    const { requests, failures } = await this.#listing();
    for (const { name, error } of failures) onSkipped(name, error);
    const skipped = failures.map(({ name }) => name);
    const { user } = await this.#login.signer();
    const sessions: ShownSession[] = [];
    for (const id of this.#reviews.keys())
      if (!requests.some(({ view }) => view.id === id && view.state === 'waiting'))
        this.#reviews.delete(id);
    for (const pending of requests) {
      const { view, host } = pending;
      if (skipped.includes(host.name)) continue;
      try {
        const isForUser = view.waitingFor.includes(user) && !context.quiet;
        const review = isForUser ? await this.#review(pending) : undefined;
        sessions.push(review ? reviewedSession(review) : sessionOf(pending));
        if (review) details.set(view.id, review.details);
      } catch (thrown) {
        context.signal.throwIfAborted();
        onSkipped(host.name, thrown);
        skipped.push(host.name);
      }
    }
    return { sessions, skipped };
  }

  /**
   * @returns undefined if the ID may be that of an ordinary session. A request's full ID never is,
   * or else a host could show a harmless session under it.
   */
  async find(id: string): Promise<Pending | undefined> {
    if (id.length > PENDING_ID_DIGITS) return undefined;
    return id.length === PENDING_ID_DIGITS ? this.get(id) : findRequest(await this.#listing(), id);
  }

  /** @throws NOT_FOUND, or the error of a host that may have the request. */
  async get(id: string): Promise<Pending> {
    const listing = await this.#listing(id);
    const found = findRequest(listing, id);
    if (found === undefined) throw missingRequest(listing, id);
    return found;
  }

  async show(pending: Pending, out: string | undefined): Promise<void> {
    const review = pending.view.state === 'waiting' ? await reviewRequest(pending) : undefined;
    if (out !== undefined) {
      if (review?.message === undefined) {
        throw new BzzzError('NOT_FOUND', `request ${pending.view.id} has no message to save`, {
          why: 'only pending signing requests of up to 1 MiB have one',
          hint: 'run the command without --out',
        });
      }
      await writeMessage(this.#context, out, review.message, review.shown);
    }
    this.#print(review ? reviewedSession(review) : sessionOf(pending), review?.details);
  }

  async approve(pending: Pending, id: string, options: ApproveOptions): Promise<void> {
    const context = this.#context;
    const { yes, file, reason = '' } = options;
    const isPrompted = yes === undefined && context.interactive && !context.json;
    if (!isPrompted) checkFullId(pending, id);
    const max = LIMITS.largeMessageBytes;
    const copy = file === undefined ? undefined : await readInput(file, max, tooLargeToSign(max));
    const review = await reviewRequest(pending, copy);
    checkApprovable(review);
    if (isPrompted) {
      const session = reviewedSession(review);
      const summary = signingText(session.approval, this.nameOf);
      context.io.err.write(`${summary}${detailsText(review.details, context.columns)}\n`);
      await askToApprove(context, session);
    }
    const approved = await approveRequest(review, (until) => this.#login.signer(until), reason);
    this.#print(sessionOf(approved), isPrompted ? [] : review.details);
  }

  async deny(pending: Pending, id: string, reason: string): Promise<void> {
    checkFullId(pending, id);
    this.#print(sessionOf(await denyRequest(pending, reason)));
  }

  async #review(pending: Pending): Promise<Review> {
    const review = this.#reviews.get(pending.view.id) ?? (await reviewRequest(pending));
    this.#reviews.set(pending.view.id, review);
    return { ...review, view: pending.view };
  }

  /** @throws the error of a host, if all fail. */
  async #listing(id?: string): Promise<Listing> {
    const hosts = await allHosts(this.#context);
    const listing = await listRequests(
      this.#login.link.clusterId,
      hosts,
      ({ view }) => view.id === id,
    );
    if (listing.failures.length === hosts.length) throw listing.failures[0]?.error;
    return listing;
  }

  #print(session: ShownSession, details: readonly Detail[] = []): void {
    this.#context.result(session, () => sessionText(this.#context, session, this.nameOf, details));
  }
}
