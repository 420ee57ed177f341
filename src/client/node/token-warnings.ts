/**
 * Turns a daemon's notices about an expiring API token into warnings. The daemon repeats its notice
 * in every response, so each is passed on only once a day.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import {
  parseTokenNotice,
  TOKEN_NOTICE_HEADER,
  type TokenNotice,
} from '../../base/token-notice.ts';

export interface TokenWarning extends TokenNotice {
  /** The address of the host that issued the token, or the cluster's name for a login. */
  readonly host: string;
  /** One sentence with the remedy, for a log. */
  readonly message: string;
}

/** Receives the headers of each response from the host with this address. */
export type HeaderObserver = (host: string, headers: Readonly<Record<string, unknown>>) => void;

const REPEAT_MS = 86_400_000;
const MAX_REMEMBERED = 64;

const messageOf = ({ status, name, expiresAt }: TokenNotice, host: string): string =>
  status === 'rotated'
    ? `the API token ${name} for ${host} was rotated, and this secret stops working at ${expiresAt}; switch to the new secret`
    : `the API token ${name} for ${host} expires at ${expiresAt}; run \`bzzz token rotate ${name}\` on that host`;

type Warn = (warning: TokenWarning) => void;

export function warnDaily(warn: Warn): Warn {
  const warnedAt = new BoundedMap<string, number>(MAX_REMEMBERED);
  return (warning) => {
    // The wall clock also advances while a laptop sleeps.
    if (Date.now() - (warnedAt.get(warning.message) ?? 0) < REPEAT_MS) return;
    warnedAt.set(warning.message, Date.now());
    try {
      warn(warning);
    } catch {
      // A faulty hook must not fail a request that the daemon has already carried out.
    }
  };
}

export function tokenWarnings(warn: Warn): HeaderObserver {
  const warnOnce = warnDaily(warn);
  return (host, { [TOKEN_NOTICE_HEADER]: header }) => {
    const notice = typeof header === 'string' ? parseTokenNotice(header) : undefined;
    if (notice !== undefined) warnOnce({ ...notice, host, message: messageOf(notice, host) });
  };
}
