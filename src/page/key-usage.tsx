/**
 * Web UI component that shows what still depends on a key.
 * @module
 */
import type { JSX } from 'preact';
import { useCluster } from './cluster.tsx';
import { Details } from './details.tsx';
import { Loaded } from './loaded.tsx';
import { ON_DEMAND, useQuery } from './use-query.tsx';

/** Loads the report once, because every host searches its audit log for it. */
export function KeyUsage(props: {
  /** The key's ID, or the ID of a session that proposes its retirement. */
  readonly of: { readonly keyId: string } | { readonly sessionId: string };
}): JSX.Element {
  const { of } = props;
  const { connector } = useCluster();
  const usage = useQuery(
    'keyId' in of ? of.keyId : of.sessionId,
    async () => {
      const { keyId = '' } =
        'keyId' in of
          ? of
          : await connector.call('GET /v1/sessions/{id}', { path: { id: of.sessionId } });
      return connector.call('GET /v1/keys/{name}/usage', { path: { name: keyId } });
    },
    ON_DEMAND,
  );
  return <Loaded query={usage}>{({ details }) => <Details rows={details} />}</Loaded>;
}
