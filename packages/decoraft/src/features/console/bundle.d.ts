/** Written by `build.mjs`. See `Page`. */
export const html: string;
export const compressed: Uint8Array;
export const policy: string;
