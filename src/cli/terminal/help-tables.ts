/**
 * The reference tables of `bzzz help`, such as the list of error codes. They are built from the
 * tables that the program itself uses, and loaded only for such a topic.
 * @module
 */
import { ERRORS } from '../../base/errors.ts';
import type { Setting } from '../../base/setting.ts';
import { WARNING_CAUSES } from '../../base/warning-causes.ts';
import { isNote, SEVERITIES, WARNING_IDS, WARNINGS } from '../../base/warning-ids.ts';
import { SETTING_LIST } from '../../config/config.ts';

type Row = readonly [term: string, text: string];

export interface HelpTable {
  readonly sections: readonly (readonly [heading: string, rows: readonly Row[]])[];
  readonly notes: readonly string[];
}

const sentence = (text: string): string =>
  text === '' ? '' : `${text.replace(/^(?!bzzz)./, (first) => first.toUpperCase())}.`;

const joined = (...parts: readonly (string | false)[]): string => parts.filter(Boolean).join(' ');

function errors(): HelpTable {
  const byExit = Map.groupBy(Object.entries(ERRORS), ([, { exit }]) => exit);
  return {
    sections: [...byExit].map(([exit, codes]) => [
      `Exit code ${exit}`,
      codes
        .map(
          ([code, { http, means, hint }]): Row => [
            code,
            joined(`HTTP ${http}.`, sentence(means), sentence(hint)),
          ],
        )
        .sort(),
    ]),
    notes: [
      "If an error's own `try:` line differs from this list, follow that line.",
      'See docs/reference/errors.md.',
    ],
  };
}

const FINDING_HEADINGS = { error: 'Errors', warning: 'Warnings', note: 'Notes' } as const;

const findings = (): HelpTable => ({
  sections: SEVERITIES.map((severity) => [
    FINDING_HEADINGS[severity],
    WARNING_IDS.filter((id) => WARNINGS[id].severity === severity).map((id) => [
      isNote(id) || WARNINGS[id].ignorable ? `[${id}]` : id,
      WARNING_CAUSES[id],
    ]),
  ]),
  notes: [
    '`bzzz doctor` prints a fix with each finding. The setting node.ignore_warnings accepts the IDs',
    'in brackets. See docs/reference/doctor-findings.md.',
  ],
});

const settingRow = ({ yaml, env, doc, defaultText, live, shared }: Setting<unknown>): Row => [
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
    ({ name, help, labels }): Row => [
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

export const HELP_TABLES = { settings, errors, findings, prometheus } as const;
