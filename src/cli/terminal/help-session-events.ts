/**
 * `bzzz help session-events`: the kinds and fields of the events that src/mpc/runtime/reports.ts emits.
 * @module
 */
import type { HelpTable } from './help-groups.ts';

export const SESSION_EVENTS: HelpTable = {
  sections: [
    [
      'Kinds',
      [
        ['session.proposed', 'This host has learned of the session.'],
        ['session.joined', 'The host accepted the request and takes part.'],
        ['session.started', 'The host started the protocol. Signing sessions have no such event.'],
        [
          'session.stalled',
          'The session has made no progress on this host for 10 seconds. Fields: `idleMs`.',
        ],
        [
          'session.refused',
          'The host refused to take part. The others may still succeed. Fields: `code`, `message`.',
        ],
        [
          'session.completed',
          'The host has the new key, or at least one of the signatures. Fields: `signers`, `what`.',
        ],
        [
          'session.failed',
          'The session failed on the host. Fields: `code`, `message`, `culprits`, `silent`, `what`.',
        ],
        [
          'session.expired',
          'The deadline passed. Fields: `code`, `message`, `culprits`, `silent`, `what`.',
        ],
        [
          'session.cancelled',
          'The client disconnected, or an operator canceled the session. Fields: `code`, `message`, `culprits`, `silent`, `what`.',
        ],
      ],
    ],
    [
      'Common fields (the last five are the same on every host that knows the key)',
      [
        ['sessionId', 'The ID for `bzzz session show`'],
        [
          'host',
          "The peer ID of the event's subject, which for `session.proposed` is the initiator",
        ],
        ['author', 'The same, but absent if that is this host'],
        [
          'kind',
          '`sign`, `keygen`, `reshare` or `repair`. An import is a `keygen`, and a refresh is a `reshare`.',
        ],
        ['key', "The key's name. Absent if this host does not know the key yet."],
        ['keyId', "The key's ID. A `keygen` has it only in `session.completed`."],
        ['initiator', 'The peer ID of the host that received the request'],
        [
          'participants',
          'The peer IDs that may take part: for a signature, all holders. Empty if this host does not know the key.',
        ],
      ],
    ],
    [
      'Additional fields',
      [
        ['code, message', 'An error code and its text'],
        [
          'culprits, silent',
          'Optional. The hosts that provably violated the protocol, and those that did not respond.',
        ],
        ['idleMs', 'The time since the last progress'],
        [
          'items',
          'The number of requests that share the session. In every event of a signing session.',
        ],
        ['signers', 'The hosts whose shares made the signature. Only for signatures.'],
        [
          'what',
          "The message's format (`form`) and a one-line summary (`text`). Only in this host's own events, and only if it took part in a session with one request.",
        ],
      ],
    ],
    [
      'Other events, which have their own fields and are not gossiped',
      [
        [
          'session.gathering',
          'Key generation waits for hosts to join manually. `token` requires the scope `operate`. Fields: `name`, `token`, `reason`, `need`, `have`.',
        ],
        [
          'session.progress',
          'A step of the protocol, for debugging. The steps and their details can change in any release. Fields: `sessionId`, `event`, and details of the step.',
        ],
      ],
    ],
  ],
  notes: ['See docs/reference/session-events.md for the order of events.'],
};
