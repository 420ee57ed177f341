/**
 * Everything that `Context` needs to read the settings and to reach a daemon. It is loaded on first
 * use, so that help and other commands that do neither start without Node's HTTP client.
 * @module
 */

export { hasSavedLogin } from '../../base/home-shell.ts';
export { CLIENT_HEADER } from '../../base/token-text.ts';
export {
  endpointsFromEnv,
  hasTokens,
  hasTokenVariables,
  loginFromEnv,
  tokenFileFromEnv,
} from '../../client/node/token-variables.ts';
export { tokenWarnings } from '../../client/node/token-warnings.ts';
export { isGiven } from '../../config/config.ts';
export { loadConfig } from '../../config/load.ts';
export {
  dataDirOfSocket,
  findSocket,
  hasIdentity,
  isNodeNamed,
  SYSTEM,
} from '../../node/control-socket/find-socket.ts';
export { ControlClient } from './client.ts';
export { userHeaders } from './identity.ts';
