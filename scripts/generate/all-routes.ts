/** Every HTTP route, including those that do not respond with JSON. */
import { ROUTES } from '../../src/api/routes.ts';
import { compareText } from '../../src/base/bytes.ts';
import { BATCH_ENDPOINTS } from '../../src/frontends/http/batch-routes.ts';
import { RAW_ROUTES } from '../../src/frontends/http/raw-routes.ts';

/** Sorted by path, then by method. */
export const ALL_ROUTES = [...ROUTES, ...RAW_ROUTES, ...BATCH_ENDPOINTS].sort(
  (a, b) => compareText(a.path, b.path) || compareText(a.name, b.name),
);
