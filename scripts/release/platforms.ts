// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the Deno runtime and the system libraries for each supported architecture. @module */

import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { runTool, withTempDir } from "./tool.ts";

const PLATFORMS = {
  amd64: { triple: "x86_64-linux-gnu", npm: "x64", loader: "lib64/ld-linux-x86-64.so.2" },
  arm64: { triple: "aarch64-linux-gnu", npm: "arm64", loader: "lib/ld-linux-aarch64.so.1" },
} as const;

/** An architecture, as OCI and Debian name it. */
export type Architecture = keyof typeof PLATFORMS;

/** All supported architectures. */
export const ARCHITECTURES = Object.keys(PLATFORMS) as Architecture[];

/** The end of the name of each executable for macOS and Windows, with its `deno compile --target`. */
export const CLIENT_TARGETS = {
  "darwin-amd64": "x86_64-apple-darwin",
  "darwin-arm64": "aarch64-apple-darwin",
  "windows-amd64.exe": "x86_64-pc-windows-msvc",
} as const;

/** The architecture of this machine. */
export const NATIVE: Architecture = Deno.build.arch === "aarch64" ? "arm64" : "amd64";

/** The libraries that Deno links to, and those that glibc loads to resolve names. */
const LIBRARIES = [
  ...["libc.so.6", "libdl.so.2", "libgcc_s.so.1", "libm.so.6", "libpthread.so.0", "librt.so.1"],
  ...["libnss_dns.so.2", "libnss_files.so.2", "libresolv.so.2"],
];

/** The value of `deno compile --target`. */
export function targetOf(architecture: Architecture): string {
  return PLATFORMS[architecture].triple.replace("-", "-unknown-");
}

/** Reads the running `deno`, or downloads the same version for another architecture with npm. */
export function readRuntime(architecture: Architecture): Promise<Uint8Array> {
  if (Deno.build.os === "linux" && architecture === NATIVE) return Deno.readFile(Deno.execPath());
  return withTempDir(async (cwd) => {
    const name = `@deno/linux-${PLATFORMS[architecture].npm}-glibc@${Deno.version.deno}`;
    const archive = (await runTool("npm", ["pack", "--silent", name], { cwd })).trim();
    await runTool("tar", ["-xzf", archive, "package/deno"], { cwd });
    return await Deno.readFile(join(cwd, "package/deno"));
  });
}

/** The Debian packages that the libraries come from. */
export function libraryPackages(architecture: Architecture): string[] {
  if (architecture === NATIVE) return ["libc6", "libgcc-s1", "libsodium23"];
  return [`libc6-${architecture}-cross`, `libgcc-s1-${architecture}-cross`];
}

/** Maps the paths of the libraries and their licenses in an image to the files on this machine. */
export function findLibraries(architecture: Architecture): Map<string, string> {
  const { triple, loader } = PLATFORMS[architecture];
  const folder = architecture === NATIVE ? `/lib/${triple}` : `/usr/${triple}/lib`;
  const packages = libraryPackages(architecture);
  const files = new Map<string, string>([[loader, join(folder, basename(loader))]]);
  // Debian has no cross package of libsodium; without it, the tunnel uses the WebAssembly build.
  const names = architecture === NATIVE ? [...LIBRARIES, "libsodium.so.23"] : LIBRARIES;
  for (const name of names) files.set(`lib/${triple}/${name}`, join(folder, name));
  for (const name of packages) {
    files.set(`usr/share/doc/${name}/copyright`, `/usr/share/doc/${name}/copyright`);
  }
  const missing = [...files.values()].find((file) => !existsSync(file));
  if (missing === undefined) return files;
  throw new Error(
    `Cannot build the ${architecture} image: "${missing}" is missing. ` +
      `Build on Debian or Ubuntu, with the packages ${packages.join(", ")}`,
  );
}
