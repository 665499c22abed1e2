export const ERASURE_SERVICE = 'decoraft.erasure';
