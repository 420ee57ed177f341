/**
 * The permitted subtrees of a root's name constraints (RFC 5280 §4.2.1.10), as text: a domain such
 * as `lab`, which includes all names below it, an IP address, `email:ada@lab` or `uri:lab`.
 * @module
 */
import { isHostName } from './host-name.ts';
import { isIpAddress, type NAME_TAGS } from './x509-names.ts';

export interface Subtree {
  readonly kind: keyof typeof NAME_TAGS;
  readonly base: string;
}

const isDomain = (text: string): boolean =>
  isHostName(text) && !text.includes('*') && text === text.toLowerCase();

/** Returns undefined for invalid text. */
export function parseSubtree(text: string): Subtree | undefined {
  if (isIpAddress(text)) return { kind: 'ip', base: text };
  if (isDomain(text)) return { kind: 'dns', base: text };
  if (text.startsWith('uri:') && isDomain(text.slice(4)))
    return { kind: 'uri', base: text.slice(4) };
  const [, base, domain = ''] = /^email:([\w+-]+(?:\.[\w+-]+)*@(.*))$/.exec(text) ?? [];
  return base !== undefined && isDomain(domain) ? { kind: 'email', base } : undefined;
}

/** Whether one of the subtrees includes this one. */
export const isPermitted = (subtrees: readonly string[], text: string): boolean =>
  subtrees.some(
    (one) => one === text || (isDomain(one) && isDomain(text) && text.endsWith(`.${one}`)),
  );

/**
 * Returns the smallest subtree with all the names that a value of the `dns` limit allows. The result
 * may be invalid, as for a URI without a host. It is undefined if constraints do not apply to them.
 */
export function subtreeOf(name: string): string | undefined {
  const [, local, domain = ''] = /^email(?::|Address=)(.*)@(.*)$/i.exec(name) ?? [];
  if (local !== undefined) return `email:${local}@${domain.toLowerCase()}`;
  if (/^uri:/i.test(name)) {
    const uri = name.slice(4);
    return `uri:${URL.canParse(uri) ? new URL(uri).hostname.toLowerCase() : ''}`;
  }
  return isIpAddress(name) || isHostName(name)
    ? name.replace(/^\*\./, '').toLowerCase()
    : undefined;
}
