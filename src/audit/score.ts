/**
 * Computes a node's security score: 100 points minus a penalty for each weakness.
 *
 * The score is monotonic: improving one input never lowers it.
 * @module
 */

import { z } from 'zod';
import { count, type ViewOf } from '../base/api-schemas.ts';
import { counted } from '../base/counted.ts';
import { PASSPHRASE_HELP, SET_PASSPHRASE } from '../base/hints.ts';

export const scoreResponse = z.strictObject({
  score: z.int().min(0).max(100),
  /** The weaknesses found, largest penalty first. */
  findings: z.array(
    z.strictObject({
      what: z.string(),
      points: count.meta({ description: 'Points gained by fixing this finding' }),
      text: z.string(),
      remedy: z.string(),
    }),
  ),
});
export type ScoreResponse = ViewOf<typeof scoreResponse>;

/** The inputs to the score. Lower is better for every field. */
export interface Posture {
  /** Keys whose shares are older than BZZZ_KEY_REFRESH, or than a year if that is unset. */
  readonly expiredKeys: number;
  readonly expiringKeys: number;
  /** Keys whose local share is lost or outdated, or with a share holder that left the cluster. */
  readonly brokenKeys: number;
  /** API calls refused in the last day. */
  readonly deniedCalls: number;
  /** Signatures that failed `bzzz verify` in the last day. */
  readonly falseSignatures: number;
  /** Members with protocol violations since the daemon started. */
  readonly offenders: number;
  /** 1 if the local shares are encrypted with a key file instead of a passphrase, otherwise 0. */
  readonly keyFile: number;
  /** Keys whose share is in no snapshot. */
  readonly keysWithoutBackup: number;
  /** Members that run an older release than this host. */
  readonly oldMembers: number;
  /**
   * How many voters (members that elect the leader) are missing to reach 3, the minimum that
   * tolerates the loss of one.
   */
  readonly missingVoters: number;
  /**
   * Events missing from the audit log, counted since the daemon started. An event is missing if it
   * could not be written, or if it was deleted because the log was full. Archiving the log resets
   * the count of deleted events.
   */
  readonly lostActs: number;
}

/** The penalty for a weakness: `each` points per occurrence, up to `max` in total. */
interface Weight {
  readonly each: number;
  readonly max: number;
  readonly text: (n: number) => string;
  readonly remedy: string;
}

const REPLACE_SHARES =
  'run `bzzz key refresh NAME` or, for a key with a delegate or temporary holder, `bzzz key reshare NAME --threshold T --participants HOST,...`';

export const WEIGHTS: Readonly<Record<keyof Posture, Weight>> = {
  expiredKeys: {
    each: 10,
    max: 20,
    remedy: REPLACE_SHARES,
    text: (n) => `the shares of ${counted(n, 'key')} have expired`,
  },
  expiringKeys: {
    each: 2,
    max: 4,
    remedy: REPLACE_SHARES,
    text: (n) => `the shares of ${counted(n, 'key')} will expire soon`,
  },
  brokenKeys: {
    each: 8,
    max: 16,
    remedy: 'run `bzzz status` to see how to fix each key',
    text: (n) =>
      `${counted(n, 'key has', 'keys have')} a lost or outdated share on this host, or a removed holder`,
  },
  deniedCalls: {
    each: 1,
    max: 5,
    remedy: 'bzzz audit --outcome refused --since 1d',
    text: (n) =>
      `${counted(n, 'API request was', 'API requests were')} denied in the last 24 hours`,
  },
  falseSignatures: {
    each: 1,
    max: 5,
    remedy: 'bzzz audit --action key.verify --since 1d',
    text: (n) => `${counted(n, 'signature')} failed verification in the last 24 hours`,
  },
  offenders: {
    each: 5,
    max: 10,
    remedy: 'bzzz audit --action peer.violation',
    text: (n) => `${counted(n, 'host')} violated the protocol`,
  },
  keyFile: {
    each: 10,
    max: 10,
    remedy: `${SET_PASSPHRASE}; ${PASSPHRASE_HELP}`,
    text: () =>
      'the key shares are protected by a key file on the same disk instead of a passphrase',
  },
  keysWithoutBackup: {
    each: 5,
    max: 10,
    remedy: 'run `bzzz snapshot save FILE`, which needs recovery keys (`bzzz recovery --help`)',
    text: (n) => `the shares of ${counted(n, 'key')} are in no snapshot`,
  },
  oldMembers: {
    each: 3,
    max: 6,
    remedy: 'upgrade bzzz on those hosts (see `bzzz peers --json` for their versions)',
    text: (n) => `${counted(n, 'host runs', 'hosts run')} an older version`,
  },
  missingVoters: {
    each: 4,
    max: 8,
    remedy: 'add persistent hosts with `bzzz invite`',
    text: (n) => `the cluster needs ${counted(n, 'more voter')} to tolerate the failure of a voter`,
  },
  lostActs: {
    each: 1,
    max: 6,
    remedy: 'free up disk space, or run `bzzz audit archive --before TIME FILE`',
    text: (n) => `the audit log is missing ${counted(n, 'entry', 'entries')}`,
  },
};

/** @param posture non-negative integers. */
export function scoreOf(posture: Posture): ScoreResponse {
  const findings = (Object.keys(WEIGHTS) as (keyof Posture)[]).flatMap((what) => {
    const { each, max, text, remedy } = WEIGHTS[what];
    const n = posture[what];
    const points = Math.min(max, each * n);
    return points <= 0 ? [] : [{ what, points, text: text(n), remedy }];
  });
  findings.sort((a, b) => b.points - a.points);
  const lost = findings.reduce((sum, { points }) => sum + points, 0);
  return { score: 100 - lost, findings };
}
