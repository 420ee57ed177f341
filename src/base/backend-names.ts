/**
 * The names of the backends that a component, such as the record store, can switch between
 * (switch.ts). They are in their own file so that the command line can import them without starting
 * more slowly.
 * @module
 */

export const BACKENDS = ['mock', 'real', 'hybrid'] as const;

/**
 * `mock` is the embedded local backend, `real` is the network, and `hybrid` is the network with a
 * fallback to the local backend.
 */
export type Backend = (typeof BACKENDS)[number];

/** Aliases that settings and commands also accept. */
export const BACKEND_SYNONYMS = { local: 'mock', dht: 'real' } as const;

/** Returns the alias of a backend for display, or `name` unchanged if it has none. */
export const backendAlias = (name: string): string =>
  Object.entries(BACKEND_SYNONYMS).find(([, documented]) => documented === name)?.[0] ?? name;

/** Returns a component's name for people. `mpc` is short for multi-party computation. */
export const componentName = (component: string): string =>
  component === 'mpc' ? 'mpc (signing)' : component;
