// SPDX-License-Identifier: AGPL-3.0-or-later

import { CodedError } from "./errors.ts";

/** The file names to try: glibc, then musl for both CPU architectures. */
const NAMES = ["libc.so.6", "libc.musl-x86_64.so.1", "libc.musl-aarch64.so.1"];

/**
 * Opens the system's C library and binds the given functions.
 *
 * @throws CodedError `unsupported` if FFI is not permitted or no C library is found.
 */
export function openCLibrary<S extends Deno.ForeignLibraryInterface>(
  symbols: S,
): Deno.DynamicLibrary<S> {
  if (Deno.build.os !== "linux") {
    throw new CodedError(
      "unsupported",
      "Cannot call the C library: that needs Linux, and this host runs another operating system",
    );
  }
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") {
    throw new CodedError(
      "unsupported",
      "Cannot call the C library: the program runs without --allow-ffi",
    );
  }
  let cause: unknown;
  for (const name of NAMES) {
    try {
      return Deno.dlopen(name, symbols);
    } catch (error) {
      cause = error;
    }
  }
  throw new CodedError("unsupported", "Cannot open the C library (libc) of this host", { cause });
}
