/**
 * Definitions of the settings for programs that use the client library, which the setting names
 * call the "connector". The daemon ignores them. Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { defineSetting, H, optional, S } from '../base/setting.ts';
import * as is from './values.ts';

const clientOnly = { clientOnly: true } as const;

export const CONNECTOR = {
  useRealConnector: defineSetting(
    'connector.enabled',
    'RUSTLE_USE_REAL_CONNECTOR',
    is.bool,
    true,
    'Connect the client library to daemons (false selects the mock backend, and auto follows connector.backend)',
    { defaultWord: 'auto', flag: '--connector-enabled', ...clientOnly },
  ),
  connectorBackend: defineSetting<Backend | undefined>(
    'connector.backend',
    'RUSTLE_CONNECTOR_BACKEND',
    optional(is.backend),
    undefined,
    'Client library backend: mock, real or hybrid. auto is real, unless connector.enabled is false or connector.fallback.enabled is true',
    { defaultWord: 'auto', flag: '--connector-backend', ...clientOnly },
  ),
  connectorEndpoints: defineSetting(
    'connector.endpoints',
    'RUSTLE_BZZZ_ENDPOINTS',
    is.listOf(is.endpoint, 32),
    [],
    'Daemon addresses that the client library connects to. auto is those in the tokens, or the local daemon',
    {
      defaultWord: 'auto',
      flag: '--connector-endpoints',

      ...clientOnly,
    },
  ),
  connectorTokenFile: defineSetting<string | undefined>(
    'connector.token_file',
    'RUSTLE_TOKEN_FILE',
    optional(is.path),
    undefined,
    'File with API tokens for the client library (one per line, mode 0600)',
    { flag: '--connector-token-file', ...clientOnly },
  ),
  connectorFallback: defineSetting(
    'connector.fallback.enabled',
    'RUSTLE_FALLBACK_ENABLED',
    is.bool,
    false,
    'Keep the client library working offline when no daemon is reachable (true selects hybrid, and auto follows connector.backend)',
    { defaultWord: 'auto', flag: '--connector-fallback', ...clientOnly },
  ),
  connectorTimeout: defineSetting(
    'connector.fallback.timeout_ms',
    'RUSTLE_TIMEOUT_MS',
    is.duration(1, H),
    5 * S,
    'Client library timeout for each read or write',
    { flag: '--connector-timeout', defaultText: '5000', ...clientOnly },
  ),
  connectorRetryAttempts: defineSetting(
    'connector.retry_attempts',
    'RUSTLE_RETRY_ATTEMPTS',
    is.integer(0, 100),
    3,
    'Number of times that the client library retries the list of daemons',
    { flag: '--connector-retry-attempts', ...clientOnly },
  ),
} as const;
