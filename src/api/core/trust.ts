/**
 * How a logged-in client can trust the response to an operation. Its serving host is arbitrary, and
 * may be compromised.
 * @module
 */

/** The reasons for trusting one host. docs/reference/client-trust.md prints them. */
export const ONE_HOST_REASONS = {
  signature:
    "The result is signed by a key, so anyone who has the exported public key detects a false one. Clients [verify](#signatures-and-results) the signature and `publicKey` of `POST /v1/sign` themselves. Other fields are only the host's claims.",
  plaintext:
    'The serving host computes the plaintext or its key, and the client has nothing to compare it with. A false key fails to decrypt its file, but a false `tdh2` plaintext goes unnoticed.',
  statements:
    'These carry statements that users or a CA have signed. The `user`, `access`, `session` and `cert` commands verify them, and ask several hosts. A program that calls these routes must do the same.',
  listing:
    'Honest hosts may list different entries. Commands that rely on an entry confirm it with a second host, and a program should read a CA by its name.',
  files:
    'Any member may write shared files and publish messages, so a second host would prove nothing about their content. Sign content that must be authentic.',
  batch:
    'A batch only carries other requests, whose responses need the same checks as outside a batch. The library and the API agent apply them.',
  action:
    'The request asks the host to act with its own rights, and returns nothing that others rely on. The host may only pretend to do so, so check an effect that matters, such as that of a refresh job, on another host.',
  ownState: 'The response describes the serving host, or its view of the cluster.',
  otherProtocol:
    'The client speaks a standard protocol to one host, and verifies what that protocol lets it verify.',
  owner: "Only the host's owner can call these, through the local socket.",
} as const;

/**
 * - `verified`: the client checks the response against a signature.
 * - `confirmed`: two hosts must agree.
 * - `oneHost`: the client believes the serving host.
 *
 * After `npm run generate`, the first two need a check in client/checks/checks.ts to compile.
 */
export type Trust = 'verified' | 'confirmed' | { readonly oneHost: keyof typeof ONE_HOST_REASONS };

export const trustName = (trust: Trust): string => (typeof trust === 'string' ? trust : 'one-host');
