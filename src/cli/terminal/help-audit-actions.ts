/**
 * `bzzz help audit-actions`: the actions of the audit log's entries.
 * @module
 */
import type { HelpTable } from './help-groups.ts';

export const AUDIT_ACTIONS: HelpTable = {
  sections: [
    [
      'Actions',
      [
        [
          'key.sign',
          'On the requester: a signing request, with the summary (`what`), and `cached` if the signature existed',
        ],
        [
          'key.signed',
          'On each signer, or for a user each holder that receives it: a signature, with the requester, purpose, message hash, `what`, and any `hash` and `path`',
        ],
        ['key.contributed', "This host's signature share, with the signed content"],
        [
          'key.decrypt, key.decrypt-age',
          'On the requester: a decryption request, with its `requestId` and `label`',
        ],
        [
          'key.decrypted',
          'The same on each holder that answered or refused, with the `count` of ciphertexts or stanzas',
        ],
        ['key.encrypt, key.verify', 'Failures and refusals only'],
        [
          'key.revoke-certificates',
          'A request to revoke certificates, with the first `serials`, their `count` and any routine `reason`',
        ],
        ['ca.renew-list', 'Such a request without serials'],
        ['ca.merge-list', 'A revocation list from a client that this host lacked'],
        [
          'ca.init, ca.adopt, ca.chain, ca.import',
          'A request to create a managed CA or adopt a key, with its rules, or to upload its own or earlier certificates',
        ],
        [
          'session.approved, session.denied',
          'A decision of a user or another host, on the requesting host. The call itself is `session.approve` or `session.deny`.',
        ],
        [
          'replacement.*',
          'The `start`, `approve` or `deny` of a host replacement. Each key also gets `key.change` entries.',
        ],
        ['access.init', 'The owner installed an access list'],
        ['access.catch-up', '`bzzz resume` applied lists from a history file.'],
        ['access.resume', '`bzzz resume` reactivated the access list.'],
        ['ca.resume', "`bzzz resume` let the host sign a CA's revocation lists again."],
        [
          'access.changed',
          'The host adopted an access list, with its `serial`, `signedBy`, and the `added`, `changed` and `removed` users. A restored host records all its lists again.',
        ],
        [
          'user.added, user.changed, user.removed',
          'One user of that change, with the new credentials and permissions',
        ],
        [
          'user.login',
          "A successful login, with its `credential`. After a user's third in ten minutes, one more entry counts the rest.",
        ],
        [
          'peer.violation',
          'A protocol violation by another host. Repeats are summarized every ten minutes, and `bzzz peers --json` has the totals.',
        ],
        ['party.faulty', 'Other hosts have proof that this host violated a threshold protocol.'],
        ['party.reported', 'Another host named this host as the culprit of a session.'],
        ['author.forked', 'A host signed conflicting versions of a file.'],
        ['disk.older', "A host's disk was rolled back."],
        ['identity.copied', "Two daemons use one host's identity."],
        ['join.refused', "The cluster refused this host's request to join."],
        ['dead_letter', 'A record was rejected, with its `name` and the number of `attempts`.'],
        ['node.started, node.stopped', 'A start without a preceding stop indicates a crash.'],
        [
          'audit.archive, audit.dropped, audit.lost',
          'Entries were archived, deleted from a full log, or could not be written.',
        ],
      ],
    ],
  ],
  notes: [
    'The other actions record the corresponding commands and their results: key.*, session.*, roster.*,',
    'invitation.*, leader.*, backend.*, config.*, job.*, record.*, lock.*, recovery.*, setup.*,',
    'snapshot.*, token.*, channel.*, notify.test, node.resume, node.shutdown.',
    'See docs/reference/audit-events.md.',
  ],
};
