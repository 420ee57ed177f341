/**
 * The reference tables of `bzzz help`, such as the list of error codes. Most are built from the
 * tables that the program itself uses. This file is loaded only for such a topic.
 * @module
 */
import { ERRORS } from '../../base/errors.ts';
import type { Setting } from '../../base/setting.ts';
import { WARNING_CAUSES } from '../../base/warning-causes.ts';
import { isNote, SEVERITIES, WARNING_IDS, WARNINGS } from '../../base/warning-ids.ts';
import { SETTING_LIST } from '../../config/config.ts';
import { AUDIT_ACTIONS } from './help-audit-actions.ts';
import type { HelpRow, HelpTable } from './help-groups.ts';
import { JSON_OUTPUT } from './help-json.ts';
import { SESSION_EVENTS } from './help-session-events.ts';

const sentence = (text: string): string =>
  text === '' ? '' : `${text.replace(/^(?!bzzz)./, (first) => first.toUpperCase())}.`;

const joined = (...parts: readonly (string | false)[]): string => parts.filter(Boolean).join(' ');

const REFUSAL_RULES: readonly HelpRow[] = [
  ['requester', 'The request violates `--requester`.'],
  ['purpose', 'The request violates `--purpose`.'],
  ['size', 'The request violates `--max-message`.'],
  ['rate', 'The request violates `--max-rate`.'],
  ['form', 'No signing rule allows the message.'],
  ['total', 'The payment would exceed a total in the rules of the key or the user.'],
  ['stanzas', 'An age file has more stanzas than `--max-rate` allows in a minute.'],
  ['unconverted', 'The key has `--policy approve` or `--named-tokens`, and must be converted.'],
  ['approvals', 'The approvers did not allow the request.'],
  ['program', 'The policy program did not allow the request.'],
  ['no-program', 'The key requires a policy program, and the holder has none.'],
  [
    'approver',
    'A token of this name has approved the replacement, or a guarded key lacks valid approvals.',
  ],
  [
    'user, user-rule',
    "The user is unknown, has expired or lacks the permission, or the user's rules do not allow the message.",
  ],
  ['guard, evidence', "A guarded key's evidence is missing or invalid."],
  ['list', 'A host has no access list, or a different one.'],
  ['ca', 'A managed CA does not sign this message or serial number.'],
  [
    'ca-outdated',
    'Another revocation list came first, or the clocks differ. The proposer retries.',
  ],
  ['ca-quota', 'A quota of the CA is exhausted.'],
  ['ca-total-quota', 'The quota of revocations is exhausted.'],
  [
    'ca-restored',
    'A restored or new holder signs no list until it has synchronized, or until `bzzz resume`.',
  ],
  ['ca-adoption', 'The CA signs no list until `bzzz cert adopt` has uploaded its files.'],
  ['ca-revoked-key', 'The request is for the key of a revoked certificate.'],
  ['ca-unvalidated', 'The holder has not validated the ACME order.'],
  ['party, role', 'The host is not a holder, or its role does not allow the operation.'],
  ['ephemeral', 'The key would have too few persistent holders, and lacks `--ephemeral`.'],
  ['age', 'The shares are older than `BZZZ_KEY_MAX_AGE`.'],
  ['stopped, retired', 'The key is stopped on this host, or retired.'],
  ['consent', 'A key change lacks the required consents.'],
  ['majority', 'A reshare does not include more than half of the current holders.'],
  ['pass', 'The key is protected, and the host must be unlocked with its recovery key.'],
  ['recovery', "The host's owner has not consented to the recovery."],
  ['clock', "The new epoch differs from the host's clock by more than an hour."],
  ['owner', 'The proposed key violates the rules for owned keys.'],
  ['import', 'The key was not imported on this host with the same options.'],
];

function errors(): HelpTable {
  const byExit = Map.groupBy(Object.entries(ERRORS), ([, { exit }]) => exit);
  const sections: HelpTable['sections'] = [...byExit].map(([exit, codes]) => [
    `Exit code ${exit}`,
    codes
      .map(
        ([code, { http, means, hint }]): HelpRow => [
          code,
          joined(`HTTP ${http}.`, sentence(means), sentence(hint)),
        ],
      )
      .sort(),
  ]);
  return {
    sections: [...sections, ['Values of details.rule in REFUSED_BY_POLICY', REFUSAL_RULES]],
    notes: [
      "If an error's own `try:` line differs from this list, follow that line.",
      'See docs/reference/errors.md.',
    ],
  };
}

const FINDING_HEADINGS = { error: 'Errors', warning: 'Warnings', note: 'Notes' } as const;

const CONNECTION_RESULTS: readonly HelpRow[] = [
  ['open (open)', 'A bzzz daemon responded.'],
  ['drops large packets (narrow)', 'The hosts or the path between them have different MTUs.'],
  ['daemon not responding (mute)', 'The daemon is hung or overloaded.'],
  ['not bzzz (foreign)', 'Another program responded.'],
  ['refused (refused)', 'Nothing is listening on the port.'],
  ['timed out (silent)', 'The machine is off, or a firewall is dropping packets.'],
  ['no route (no-route)', 'The address is unreachable.'],
  ['unknown host name (no-name)', 'Name resolution failed.'],
  ['relayed (detour: true)', 'The hosts use a relay.'],
  ['not tested (null)', 'No address is known, or the other host lacks the inbound test.'],
];

const findingSections = (): HelpTable['sections'] =>
  SEVERITIES.map((severity) => [
    FINDING_HEADINGS[severity],
    WARNING_IDS.filter((id) => WARNINGS[id].severity === severity).map((id) => [
      isNote(id) || WARNINGS[id].ignorable ? `[${id}]` : id,
      WARNING_CAUSES[id],
    ]),
  ]);

const findings = (): HelpTable => ({
  sections: [
    ...findingSections(),
    ['Connection tests (and their values in JSON)', CONNECTION_RESULTS],
  ],
  notes: [
    '`bzzz doctor` prints a fix with each finding. The setting node.ignore_warnings accepts the IDs',
    'in brackets. See docs/reference/doctor-findings.md.',
  ],
});

const settingRow = ({ yaml, env, doc, defaultText, live, shared }: Setting<unknown>): HelpRow => [
  yaml,
  joined(
    `${env}: ${doc}.`,
    `Default: ${defaultText}.`,
    live && 'Needs no restart.',
    shared && 'Compared between hosts.',
  ),
];

function settings(): HelpTable {
  const all = SETTING_LIST.map(([, setting]) => setting);
  return {
    sections: [
      ['Daemon settings', all.filter(({ clientOnly }) => !clientOnly).map(settingRow)],
      ['Client library settings', all.filter(({ clientOnly }) => clientOnly).map(settingRow)],
    ],
    notes: [
      'Each row has the key in the configuration file and the environment variable.',
      'See docs/reference/settings.md.',
    ],
  };
}

/** @throws in the client package, which lacks the daemon's metrics. */
async function prometheus(): Promise<HelpTable> {
  const { allMetrics } = await import('../../status/metric-catalog.ts');
  const rows = allMetrics().map(
    ({ name, help, labels }): HelpRow => [
      labels.length === 0 ? name : `${name}{${labels.join(',')}}`,
      help,
    ],
  );
  return {
    sections: [['Metrics', rows]],
    notes: [
      '`GET /metrics` exports these metrics in the Prometheus text format. Their names are stable, and',
      'include the unit. Names that end in _total are counters, and the others are gauges. Ratios range',
      'from 0 to 1, and 1 means true. See docs/how-to/monitoring.md.',
    ],
  };
}

export const HELP_TABLES = {
  settings,
  errors,
  findings,
  prometheus,
  json: () => JSON_OUTPUT,
  'session-events': () => SESSION_EVENTS,
  'audit-actions': () => AUDIT_ACTIONS,
} as const;
