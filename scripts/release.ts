// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds every artifact of a release, with an SBOM and checksums.
 *
 * Usage: `release.ts [--out FOLDER] [--source-url URL] [--way compile|pack]`; the default folder is
 * `dist/release-VERSION`. It needs x86-64 Debian or Ubuntu, and the tools that `docs/internals/packaging.md` lists.
 *
 * Executables for Linux always come from the packer, like the one that CI tests. `--way` is for the
 * other systems: `compile` requires their executables, and `pack` leaves them out. By default, only
 * those are left out for which `deno compile` fails.
 *
 * @module
 */

import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { VERSION } from "../lib/base/version.ts";
import {
  bundleProgram,
  parseWay,
  probe,
  writeBundled,
  writeClient,
  type WriteOptions,
} from "./compile.ts";
import { packageDeb } from "./package_deb.ts";
import { packageImage } from "./package_image.ts";
import { packageNpm } from "./package_npm.ts";
import { packageRpm } from "./package_rpm.ts";
import { sha256 } from "./release/oci.ts";
import { ARCHITECTURES, CLIENT_TARGETS, findLibraries } from "./release/platforms.ts";
import { writeSbom } from "./release/sbom.ts";
import { runScript, runTool } from "./release/tool.ts";
import { withSourceUrl } from "./release/source_url.ts";
import { listFiles, ROOT } from "./tree.ts";

/** Fails before the slow steps if a tool is missing, or if old files would join the release. */
async function prepare(out: string): Promise<void> {
  if (Deno.build.target !== "x86_64-unknown-linux-gnu") {
    throw new Error(`A release must be built on x86-64 Linux: got ${Deno.build.target}`);
  }
  ARCHITECTURES.forEach(findLibraries);
  for (const tool of ["dpkg-deb", "rpmbuild", "npm"]) await runTool(tool, ["--version"]);
  await runTool("helm", ["version"]);
  await Deno.mkdir(out, { recursive: true });
  if (listFiles(out).length > 0) {
    throw new Error(`"${out}" is not empty: remove it, or choose another folder with --out`);
  }
}

async function main(): Promise<void> {
  const text = { type: "string" } as const;
  const { values } = parseArgs({
    args: Deno.args,
    options: { out: text, "source-url": text, way: text },
  });
  const out = resolve(values.out ?? join(ROOT, `dist/release-${VERSION}`));
  const way = parseWay(values.way);
  await prepare(out);
  const url = values["source-url"];
  if (url === undefined) console.warn("warning: do not publish a release without --source-url");
  using _ = url === undefined ? undefined : withSourceUrl(join(ROOT, "lib/base/version.ts"), url);
  await writeArtifacts(out, way);
}

async function writeArtifacts(out: string, way: WriteOptions["way"]): Promise<void> {
  const executable = (architecture: string) => join(out, `batuta-${VERSION}-linux-${architecture}`);
  const bundled = await bundleProgram(join(ROOT, "main.ts"));
  for (const architecture of ARCHITECTURES) {
    const options = { out: executable(architecture), architecture };
    console.log(`${options.out}: made by ${await writeBundled(bundled, options)}`);
    console.log(await packageImage(out, executable(architecture), architecture));
  }
  for (const [name, target] of Object.entries(CLIENT_TARGETS)) {
    const file = join(out, `batuta-${VERSION}-${name}`);
    await writeClient(bundled, target, { out: file, way, report: console.log });
  }
  const native = executable("amd64");
  console.log(await probe(native, ["version"]));
  for (const unit of [undefined, "keeper", "soul"] as const) {
    console.log(await packageDeb(out, unit, native));
  }
  console.log(await packageRpm(out, native));
  console.log(await packageNpm(out));
  // Helm gives its archive the same name as npm does, so it is written elsewhere first.
  const charts = join(out, "charts");
  await runTool("helm", ["package", join(ROOT, "deploy/helm/batuta"), "--destination", charts]);
  await Deno.rename(
    join(charts, `batuta-${VERSION}.tgz`),
    join(out, `batuta-chart-${VERSION}.tgz`),
  );
  await Deno.remove(charts);
  await Deno.writeTextFile(join(out, `batuta-${VERSION}.cdx.json`), await writeSbom());
  const sums = listFiles(out)
    .map((name) => `${sha256(Deno.readFileSync(join(out, name)))}  ${name}\n`).join("");
  await Deno.writeTextFile(join(out, "SHA256SUMS"), sums);
  console.log(`${out}:\n${sums}`);
}

if (import.meta.main) await runScript(main);
