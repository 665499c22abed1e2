declare module 'fs-native-extensions' {
  /** Locks the whole file until it is closed. Returns false if another open file holds a conflicting lock. */
  export function tryLock(fd: number, options: { readonly shared: boolean }): boolean;
}
