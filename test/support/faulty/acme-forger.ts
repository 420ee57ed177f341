/**
 * A holder that skips its own review of ACME orders. `POST /acme/forge` takes a finalize request and
 * a CSR, and proposes the order's certificate for that CSR, with the request as its claim.
 */
import { toBzzzError } from '../../../src/base/errors.ts';
import { baseUrlOf, certificateFor } from '../../../src/ca/acme/certificate.ts';
import { verifyRequest } from '../../../src/ca/acme/jws.ts';
import { orderOf } from '../../../src/ca/acme/order.ts';
import { jsonResponse } from '../../../src/ca/acme/problem.ts';
import { AcmeServer } from '../../../src/ca/acme/server.ts';
import { Authority } from '../../../src/ca/service/authority.ts';

let authority: Authority;
const { start } = Authority.prototype;
Authority.prototype.start = function () {
  authority = this;
  this.state.inventory.reserve = async () => {};
  start.call(this);
};

AcmeServer.prototype.reviewOrder = async () => 'forged';

const { handle } = AcmeServer.prototype;
AcmeServer.prototype.handle = async function (request) {
  if (request.path !== '/acme/forge') return handle.call(this, request);
  const { state } = authority;
  const jws = new Uint8Array(JSON.parse(Buffer.from(request.body).toString()).jws);
  const order = orderOf(state.key.keyId, verifyRequest(jws, baseUrlOf(state.key)));
  const message = certificateFor(state, order, request.body, Date.now());
  const options = { claim: { kind: 'acme', jws }, timeoutMs: 60_000 } as const;
  return authority.issue(message, options, request.signal).then(
    () => jsonResponse({ status: 'signed' }),
    (error) =>
      jsonResponse({ status: 'refused', detail: JSON.stringify(toBzzzError(error).toShape()) }),
  );
};
