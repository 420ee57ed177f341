/**
 * The client library's entry point for Node. It connects over Unix sockets, HTTP or TLS, and keeps
 * queued writes in files.
 * @module
 */

import type { Connector } from '../types.ts';
import { connectCluster } from './connect-cluster.ts';
import type { ConnectOptions } from './connect-options.ts';
import type { TokenWarning } from './token-warnings.ts';

export type * from '../types.ts';
export type { ConnectOptions, TokenWarning };

/**
 * Creates a client, which connects on first use.
 * @throws BAD_REQUEST if an endpoint or token is malformed; BAD_CONFIG if a login file is.
 */
export const connect = (options: ConnectOptions = {}): Connector => connectCluster(options);
