// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the host's libsodium, which the host's package manager updates. @module */

/** The file names of libsodium 1.0.19 and later, and of 1.0.15 to 1.0.18. */
const NAMES: readonly string[] = ["libsodium.so.26", "libsodium.so.23"];

const INIT = { sodium_init: { parameters: [], result: "i32" } } as const;

/**
 * Binds functions of the first of these libraries that loads. Returns `undefined` if none does, or
 * if FFI is not permitted. The library stays open until the thread ends.
 */
export function bindLibsodium<S extends Deno.ForeignLibraryInterface>(
  symbols: S,
  names: readonly string[] = NAMES,
): Deno.DynamicLibrary<S> | undefined {
  // Other systems also search the working directory for a library.
  if (Deno.build.os !== "linux") return undefined;
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return undefined;
  for (const name of names) {
    try {
      const library = Deno.dlopen(name, symbols);
      if (Deno.dlopen(name, INIT).symbols.sodium_init() >= 0) return library;
      library.close();
    } catch {
      continue;
    }
  }
}
