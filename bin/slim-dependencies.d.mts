/** Type declarations for slim-dependencies.mjs. */
import type { Plugin } from 'rolldown';

export function slimDependencies(): Plugin;
