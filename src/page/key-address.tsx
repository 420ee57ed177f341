/**
 * Web UI component that shows a wallet key's address, or that of a key derived from it.
 * @module
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { shellQuote } from '../base/shell-quote.ts';
import { BITCOIN_NETWORKS, type BitcoinNetwork } from '../formats/types.ts';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { useDebounced } from './debounce.tsx';
import { Card } from './layout.tsx';
import { Loaded } from './loaded.tsx';
import { Text } from './text.tsx';
import { useQuery } from './use-query.tsx';
import { useSourceName } from './verification.tsx';

export const ADDRESS_TITLES = {
  ethereum: 'Ethereum address',
  solana: 'Solana address',
  taproot: 'Taproot address',
} as const;

export type AddressFormat = keyof typeof ADDRESS_TITLES;

/** The daemon derives the address, because it refuses a path at which the key may not sign. */
export function KeyAddress(props: {
  readonly keyId: string;
  readonly name: string;
  /** Whether commands take the name for another key. */
  readonly isShadowed: boolean;
  readonly format: AddressFormat;
  /** Whether the rules let the key sign without a path. The daemon exports that address anyway. */
  readonly mayRootSign: boolean;
}): JSX.Element {
  const { keyId, name, isShadowed, format, mayRootSign } = props;
  const { connector } = useCluster();
  const host = useSourceName();
  const [typed, setTyped] = useState('');
  const [network, setNetwork] = useState<BitcoinNetwork>('mainnet');
  const path = useDebounced(typed.trim());
  const query = { format, ...(path !== '' && { path }), ...(network !== 'mainnet' && { network }) };
  const options = Object.entries(query).map(
    ([option, value]) => `--${option} ${shellQuote(value)}`,
  );
  const command = `bzzz key export ${shellQuote(isShadowed ? keyId : name)} ${options.join(' ')}`;
  const address = useQuery(`${keyId} ${command}`, () =>
    connector.call('GET /v1/keys/{name}/export', { path: { name: keyId }, query }),
  );
  return (
    <Card title={ADDRESS_TITLES[format]}>
      <div class="answer">
        <label>
          Derivation path (optional)
          <input
            type="text"
            placeholder="Such as m/0/7"
            maxLength={256}
            spellcheck={false}
            autocapitalize="off"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
        {format === 'taproot' && (
          <select
            aria-label="Network"
            value={network}
            onChange={(event) => setNetwork(event.currentTarget.value as BitcoinNetwork)}
          >
            {BITCOIN_NETWORKS.map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        )}
      </div>
      {/* The address of the previous path must not appear below the new one. */}
      <Loaded query={path === typed.trim() ? address : {}}>
        {({ text }) => (
          <>
            {!mayRootSign && (path === '' || path === 'm') && (
              <p class="notice">
                This address cannot pay, because the rules allow only derived keys. Enter a path.
              </p>
            )}
            {/* A second host would confirm the address of any key that a lying host names. */}
            {isShadowed && (
              <p class="notice">
                Another key has this name. Check that the ID in the command below is that of your
                key.
              </p>
            )}
            <Command text={text.trim()} label="address" />
            <p class="soft">
              As reported by <Text of={host} />. Before you send funds, compare it with{' '}
              <code class="selectable">
                <Text of={command} />
              </code>
              , with a login or on a second host.
            </p>
          </>
        )}
      </Loaded>
    </Card>
  );
}
