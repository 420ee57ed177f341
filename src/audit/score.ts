/**
 * The security score of a node: 100 points, less what each weakness costs. Pure. The weights are on
 * the page docs/audit.md, and a test compares them.
 *
 * It is monotonic: a node that is better in one respect and equal in all others never has a lower
 * score.
 * @module
 */
import { z } from 'zod';
import { count, type ViewOf } from '../base/api-schemas.ts';
import { counted } from '../base/counted.ts';

export const scoreDocument = z.strictObject({
  score: z.int().min(0).max(100),
  /** What costs points, the most expensive first. */
  findings: z.array(
    z.strictObject({
      what: z.string(),
      points: count.meta({ description: 'what the score gains without it' }),
      text: z.string(),
      remedy: z.string(),
    }),
  ),
});
export type ScoreDocument = ViewOf<typeof scoreDocument>;

/** What a score depends on. Every field is a number that is better when it is lower. */
export interface Posture {
  /** Keys whose shares are older than BZZZ_KEY_REFRESH, or than a year without that setting. */
  readonly expiredKeys: number;
  readonly expiringKeys: number;
  /** Keys whose share here is lost or stale, or that have holders who were removed. */
  readonly brokenKeys: number;
  /** Refused control calls within a day. */
  readonly deniedCalls: number;
  /** Signatures that `bzzz verify` found false within a day. */
  readonly falseSignatures: number;
  /** Members with violations since the start of the daemon. */
  readonly offenders: number;
  /** 1 if shares here are encrypted under a key file, not a passphrase. */
  readonly keyFile: number;
  /** Keys whose share is not in the last backup. */
  readonly keysWithoutBackup: number;
  /** Members that run an earlier version than this host. */
  readonly oldMembers: number;
  /** Voters that are missing to tolerate the loss of one: 3 less their number. */
  readonly missingVoters: number;
  /** Acts that the audit log lost since the start, or dropped since its last archive. */
  readonly lostActs: number;
}

/** A weakness: each costs `each` points, all together at most `most`. */
interface Weight {
  readonly each: number;
  readonly most: number;
  readonly text: (n: number) => string;
  readonly remedy: string;
}

export const WEIGHTS: Readonly<Record<keyof Posture, Weight>> = {
  expiredKeys: {
    each: 10,
    most: 20,
    remedy: 'bzzz key refresh NAME',
    text: (n) => `the shares of ${counted(n, 'key')} are expired`,
  },
  expiringKeys: {
    each: 2,
    most: 4,
    remedy: 'bzzz key refresh NAME',
    text: (n) => `the shares of ${counted(n, 'key')} expire soon`,
  },
  brokenKeys: {
    each: 8,
    most: 16,
    remedy: '`bzzz status` names what each key needs',
    text: (n) => `${counted(n, 'key')} lost a share here, or a holder`,
  },
  deniedCalls: {
    each: 1,
    most: 5,
    remedy: 'bzzz audit --outcome refused --since 1d',
    text: (n) => `${counted(n, 'call')} of this host’s users were refused within a day`,
  },
  falseSignatures: {
    each: 1,
    most: 5,
    remedy: 'bzzz audit --action key.verify --since 1d',
    text: (n) => `${counted(n, 'signature')} that did not verify within a day`,
  },
  offenders: {
    each: 5,
    most: 10,
    remedy: 'bzzz audit --action peer.violation',
    text: (n) => `${counted(n, 'member')} broke the rules`,
  },
  keyFile: {
    each: 10,
    most: 10,
    remedy: 'BZZZ_KEY_PASSPHRASE_FILE; see docs/data.md',
    text: () => 'the shares are encrypted under a key file on the same disk, not a passphrase',
  },
  keysWithoutBackup: {
    each: 5,
    most: 10,
    remedy: 'bzzz backup FILE --passphrase-file FILE',
    text: (n) => `the shares of ${counted(n, 'key')} are in no backup`,
  },
  oldMembers: {
    each: 3,
    most: 6,
    remedy: 'update bzzz there; `bzzz peers --json` has the versions',
    text: (n) => `${counted(n, 'member runs', 'members run')} an earlier version`,
  },
  missingVoters: {
    each: 4,
    most: 8,
    remedy: 'invite more persistent hosts: `bzzz invite`',
    text: (n) => `${counted(n, 'voter is', 'voters are')} missing to survive the loss of one`,
  },
  lostActs: {
    each: 1,
    most: 6,
    remedy: 'make room on the disk; `bzzz audit archive --before TIME FILE`',
    text: (n) => `the audit log lacks ${counted(n, 'line')}`,
  },
};

/** @param posture whole numbers from 0 on. */
export function scoreOf(posture: Posture): ScoreDocument {
  const findings = (Object.keys(WEIGHTS) as (keyof Posture)[]).flatMap((what) => {
    const { each, most, text, remedy } = WEIGHTS[what];
    const n = posture[what];
    const points = Math.min(most, each * n);
    return points <= 0 ? [] : [{ what, points, text: text(n), remedy }];
  });
  findings.sort((a, b) => b.points - a.points);
  const lost = findings.reduce((sum, { points }) => sum + points, 0);
  return { score: 100 - lost, findings };
}
