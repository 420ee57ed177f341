/**
 * Definitions of the settings for programs that use the client library, which the setting names
 * call the "connector". The daemon ignores them. Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { defineSetting, H, optional, S } from './setting.ts';
import * as is from './values.ts';

const clientOnly = { clientOnly: true } as const;

export const CONNECTOR = {
  useRealConnector: defineSetting(
    'connector.enabled',
    'RUSTLE_USE_REAL_CONNECTOR',
    is.bool,
    true,
    'the client connector talks to daemons; if false, its backend is mock',
    { flag: '--connector-enabled', ...clientOnly },
  ),
  connectorBackend: defineSetting<Backend | undefined>(
    'connector.backend',
    'RUSTLE_CONNECTOR_BACKEND',
    optional(is.backend),
    undefined,
    'backend of the client connector: mock, real or hybrid',
    { flag: '--connector-backend', defaultText: 'hybrid', ...clientOnly },
  ),
  connectorEndpoints: defineSetting(
    'connector.endpoints',
    'RUSTLE_BZZZ_ENDPOINTS',
    is.listOf(is.endpoint, 32),
    [],
    'daemons that the client connector uses',
    {
      flag: '--connector-endpoints',
      defaultText: 'those in the tokens, else this host',
      ...clientOnly,
    },
  ),
  connectorTokenFile: defineSetting<string | undefined>(
    'connector.token_file',
    'RUSTLE_TOKEN_FILE',
    optional(is.path),
    undefined,
    'file with the tokens of the client connector, one a line, mode 0600',
    { flag: '--connector-token-file', ...clientOnly },
  ),
  connectorFallback: defineSetting(
    'connector.fallback.enabled',
    'RUSTLE_FALLBACK_ENABLED',
    is.bool,
    true,
    'the client connector goes on while no daemon answers (hybrid)',
    { flag: '--connector-fallback', ...clientOnly },
  ),
  connectorTimeout: defineSetting(
    'connector.fallback.timeout_ms',
    'RUSTLE_TIMEOUT_MS',
    is.duration(1, H),
    5 * S,
    'how long the client connector tries one read or write',
    { flag: '--connector-timeout', defaultText: '5000', ...clientOnly },
  ),
  connectorRetryAttempts: defineSetting(
    'connector.retry_attempts',
    'RUSTLE_RETRY_ATTEMPTS',
    is.integer(0, 100),
    3,
    'how often the client connector asks all daemons again',
    { flag: '--connector-retry-attempts', ...clientOnly },
  ),
} as const;
