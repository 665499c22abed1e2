export { PauseServiceClient } from './generated/pause-service.client.js';

/** The name of the service: `new PauseServiceClient(admin, PAUSE_SERVICE)`. */
export const PAUSE_SERVICE = 'decoraft.pauses';
