/**
 * Validates the configuration of a managed CA. The proposer does so for the sake of a clear error,
 * and every holder does so again.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { isHostName } from '../../formats/host-name.ts';
import { readName } from '../../formats/x509-parts.ts';
import { isPermitted, parseSubtree } from '../../formats/x509-subtrees.ts';
import type { SuiteName } from '../../threshold/suite-names.ts';
import type { CaConfig, FormatRule, KeyConfig, X509CaConfig } from '../types.ts';
import type { AuthorityPort } from './authority.ts';
import { lifetimeOf, valuesOf } from './formats/limit.ts';
import { ruleText } from './formats/rule-text.ts';
import { isAcmeRule } from './formats/x509-limits.ts';

type Config = Pick<KeyConfig, 'ca' | 'allow' | 'guard' | 'policy'>;

const invalid = (message: string, hint: string): BzzzError =>
  new BzzzError('BAD_REQUEST', message, { hint });

export const caUrlOf = (ca: CaConfig | undefined): string | undefined =>
  ca?.kind === 'x509' ? ca.url : undefined;

/** Whether a change leaves a managed CA as it is, apart from its URL. */
const keepsCa = (before: Pick<Config, 'ca'>, after: Pick<Config, 'ca'>): boolean =>
  before.ca === undefined ||
  equalBytes(encode({ ...before.ca, url: '' }), encode({ ...after.ca, url: '' }));

/**
 * @param before the key's current configuration, unless the key is new.
 * @throws BAD_REQUEST.
 */
export function validateCa(suite: SuiteName, config: Config, before?: Config): void {
  const { ca, allow = [] } = config;
  if (before && !keepsCa(before, config))
    throw invalid('only the URL of a managed CA can change', 'create another CA');
  for (const rule of allow.filter(isAcmeRule)) validateAcme(rule, config);
  if (ca === undefined) return;
  if (suite !== 'ed25519' && suite !== 'ecdsa-p256')
    throw invalid(`${suite} keys cannot be managed CAs`, 'use an ecdsa-p256 or ed25519 key');
  const form = ca.kind === 'ssh' ? 'ssh-cert' : 'x509';
  const example = `use rules such as ${form}:${ca.kind === 'ssh' ? 'principal=deploy,max=8h' : 'dns=*.lab,wildcard=no,max=90d,purpose=server'}`;
  if (allow.length === 0) throw invalid('a managed CA needs signing rules', example);
  for (const rule of allow) {
    if (rule.form !== form)
      throw invalid(`this CA can have only ${form} rules, not ${ruleText(rule)}`, example);
    if (lifetimeOf(rule) === Infinity)
      throw invalid(`rule ${ruleText(rule)} of a managed CA needs max=DURATION`, example);
  }
  if (ca.kind === 'ssh') return;
  if (!readName(ca.subject)?.length)
    throw invalid("the CA's subject is empty or malformed", 'specify an X.509 name in DER');
  if (ca.url !== undefined && !isOrigin(ca.url)) {
    const hint = 'use https://NAME or https://NAME:PORT, with a lowercase DNS name and no path';
    throw invalid(`invalid CA URL ${JSON.stringify(ca.url)}`, hint);
  }
  validateConstraints(ca, before);
}

function validateConstraints({ nameConstraints, root, url }: X509CaConfig, before?: Config): void {
  if (nameConstraints === undefined) return;
  if (root !== undefined || (before && before.ca === undefined))
    throw invalid(
      'only a new root CA can have name constraints',
      'create one with `bzzz cert init`',
    );
  const wrong = nameConstraints.find((text) => parseSubtree(text) === undefined);
  if (wrong !== undefined) {
    const hint = 'specify a lowercase domain, an IP address, email:ADDRESS or uri:HOST';
    throw invalid(`invalid name constraint ${JSON.stringify(wrong)}`, hint);
  }
  if (url === undefined || isPermitted(nameConstraints, new URL(url).hostname)) return;
  throw invalid(
    `the CA's name constraints do not allow its URL ${url}`,
    `use a name within ${nameConstraints.join(', ')}`,
  );
}

/** A CA whose state the hosts do not keep could never sign again. @throws TOO_LARGE. */
export function checkCaCapacity(creator: PeerId, authority: AuthorityPort | undefined): void {
  if (authority?.hasCapacity(creator) !== false) return;
  throw new BzzzError('TOO_LARGE', `${creator} or the cluster has too many managed CAs`, {
    hint: 'use an existing CA, or try another host',
  });
}

function isOrigin(url: string): boolean {
  if (!url.startsWith('https://') || url.includes('*') || !URL.canParse(url)) return false;
  const { origin, hostname, port } = new URL(url);
  return origin === url && port !== '0' && isHostName(hostname);
}

function validateAcme(rule: FormatRule, { ca, guard, policy }: Config): void {
  if (caUrlOf(ca) === undefined) {
    const hint = 'pass --url to `bzzz cert init` or `bzzz cert adopt`';
    throw invalid('the limit acme needs a managed X.509 CA with a URL', hint);
  }
  if (valuesOf(rule, 'dns').length === 0)
    throw invalid(`rule ${ruleText(rule)} must list its names`, 'add dns=NAME to the rule');
  if (guard?.approvals || policy === 'approve') {
    const hint = 'specify --policy auto without --approvals, or use a separate CA for ACME';
    throw invalid('a key that requires approval cannot serve ACME', hint);
  }
}
