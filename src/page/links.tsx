/**
 * Links between the views of the web UI. None leads to a view that the caller cannot open.
 * @module
 */
import type { ComponentChildren, JSX } from 'preact';
import { useCluster } from './cluster.tsx';
import { href, type Route } from './route.ts';
import { Text } from './text.tsx';

/** A link to a view, or only its text if the caller cannot open the view. */
export function ViewLink(props: {
  readonly view: string;
  readonly id?: string;
  readonly query?: Route['query'];
  readonly children: ComponentChildren;
}): JSX.Element {
  const { view, id, query, children } = props;
  if (!useCluster().mayOpen(view, id)) return <span>{children}</span>;
  return <a href={href(view, id, query)}>{children}</a>;
}

/** A host's name. It is a link if the host is a member. */
export function HostLink({ peerId }: { readonly peerId: string }): JSX.Element {
  const { overview, nameOf } = useCluster();
  const name = <Text of={nameOf(peerId)} />;
  const isMember = overview.hosts.some((host) => host.peerId === peerId);
  return isMember ? <a href={href('hosts', peerId)}>{name}</a> : name;
}
