/** Generated from /openapi.json by `npm run generate client-types`. @module */
import type { Session, Suite } from './shared.ts';

export interface SessionsRoutes {
  'GET /v1/sessions/gatherings': {
    result: {
      name: string;
      suite: Suite;
      threshold: number;
      reason: string;
      need: number;
      have: number;
      joined: string[];
      token: string;
      expiresAt: string;
    }[];
  };
  'POST /v1/sessions/join': {
    body: { token: string };
    result: {
      name: string;
      suite: Suite;
      threshold: number;
      proposer: string;
      need: number;
      have: number;
    };
  };
  'GET /v1/sessions': { result: Session[] };
  'GET /v1/sessions/{id}': { path: { id: string }; result: Session };
  'POST /v1/sessions/{id}/cancel': { path: { id: string }; result: Session };
  'POST /v1/sessions/{id}/approve': {
    path: { id: string };
    query: { reason?: string };
    result: Session;
  };
  'POST /v1/sessions/{id}/deny': {
    path: { id: string };
    body: { reason?: string };
    result: Session;
  };
}
