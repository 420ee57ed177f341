/**
 * Routes that change or end an existing key, or stop it on this host.
 * @module
 */

import { checkOwner } from '../auth/scope.ts';
import { forgotten, key, resolution } from '../mpc/api/documents.ts';
import * as s from '../mpc/api/requests.ts';
import { peerOf } from '../net/members/reference.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

export const keyLifeRoutes: readonly Route[] = [
  route('POST /v1/keys/:name/refresh', {
    scope: 'operate',
    act: 'key.refresh',
    doc: 'Makes new shares for the same holders; the key stays the same',
    body: s.refreshRequest,
    response: key,
    handle: ({ services, params, body, signal }) =>
      services.asMember().changeKey({ key: params.name ?? '', ...body }, signal),
  }),
  route('POST /v1/keys/:name/reshare', {
    scope: 'owner',
    act: 'key.reshare',
    doc: 'Changes the holders and the threshold; the key stays the same',
    body: s.reshareRequest,
    response: key,
    handle: ({ services, params, body, signal }) => {
      const participants = body.participants.map((who) => peerOf(services, who));
      const wish = { key: params.name ?? '', ...body, participants };
      return services.asMember().changeKey(wish, signal);
    },
  }),
  route('POST /v1/keys/:name/rules', {
    scope: 'owner',
    act: 'key.rules',
    doc: 'Changes requesters, policy and limits, once operators of holders agree',
    body: s.rulesRequest,
    response: key,
    handle: ({ services, params, body, signal }) => {
      const { requesters } = body;
      const asked = requesters?.map((who) => peerOf(services, who));
      const wish = { key: params.name ?? '', ...body, requesters: asked ?? requesters };
      return services.asMember().changeRules(wish, signal);
    },
  }),
  route('POST /v1/keys/:name/stop', {
    scope: 'operate',
    act: 'key.stop',
    doc: 'Stops using the key on this host until it is started again',
    response: key,
    handle: ({ services, params }) => services.party.stopKey(params.name ?? ''),
  }),
  route('POST /v1/keys/:name/start', {
    scope: 'operate',
    act: 'key.start',
    doc: 'Uses a stopped key on this host again; only the owner may undo more than a `key stop`',
    response: key,
    handle: ({ services, params: { name = '' }, granted }) =>
      services.party.startKey(name, (why) => checkOwner(granted, `starting key ${name}`, why)),
  }),
  route('POST /v1/keys/:name/repair', {
    scope: 'operate',
    act: 'key.repair',
    doc: 'Rebuilds the share that a holder has lost',
    body: s.repairRequest,
    response: key,
    handle: ({ services, params, body, signal }) => {
      const wish = { key: params.name ?? '', ...body, peer: peerOf(services, body.peer) };
      return services.asMember().repairKey(wish, signal);
    },
  }),
  route('POST /v1/keys/:name/retire', {
    scope: 'owner',
    act: 'key.retire',
    doc: 'Stops the key here and asks its holders to end it; `wipe` destroys the share here',
    body: s.retireRequest,
    response: key,
    handle: ({ services, params, body }) =>
      services.asMember().retireKey({ key: params.name ?? '', ...body }),
  }),
  route('POST /v1/keys/:name/resolve', {
    scope: 'owner',
    act: 'key.resolve',
    doc: "Consents to the changes that give every holder one host's configuration of the key",
    body: s.resolveRequest,
    response: resolution,
    handle: ({ services, params, body }) =>
      services.asMember().resolveKey({
        ...body,
        key: params.name ?? '',
        with: peerOf(services, body.with),
        from: body.from && peerOf(services, body.from),
      }),
  }),
  route('POST /v1/keys/:name/trust', {
    scope: 'owner',
    act: 'key.trust',
    doc: "Replaces this host's state of the key with the state of a peer that has this hash",
    body: s.trustRequest,
    response: key,
    handle: ({ services, params, body }) =>
      services.asMember().trustKey({ ...body, key: params.name ?? '' }),
  }),
  route('POST /v1/keys/forget', {
    scope: 'owner',
    act: 'key.forget',
    doc: 'Deletes a key, or the keys of one creator, unless they are held here, and blocks their return',
    body: s.forgetRequest,
    response: forgotten,
    handle: ({ services, body }) => {
      const creator = body.creator === undefined ? {} : { creator: peerOf(services, body.creator) };
      return services.party.forgetKeys({ ...body, ...creator });
    },
  }),
];
