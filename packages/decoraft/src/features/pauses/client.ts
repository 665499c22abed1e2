export { PauseServiceClient } from './generated/pause-service.client.js';

export const PAUSE_SERVICE = 'decoraft.pauses';
