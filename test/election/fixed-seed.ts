/** Fixes the seed of property tests in the coverage run. The ordinary run uses a fresh seed. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: 1 });
