// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the third-party software in the release artifacts as a CycloneDX document. @module */

import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { VERSION } from "../../lib/base/version.ts";
import { OPTIONAL_ADDONS } from "../bundle.ts";
import { ROOT } from "../tree.ts";
import { ARCHITECTURES, libraryPackages } from "./platforms.ts";
import { runTool, withTempDir } from "./tool.ts";

/** A CycloneDX component. */
interface Component {
  readonly type: "application" | "library";
  readonly name: string;
  readonly version: string;
  readonly purl: string;
  readonly licenses?: readonly { readonly expression: string }[];
  readonly description?: string;
}

/** The entry points of everything in the executable, with their bundler options. */
const ENTRY_POINTS = {
  "main.ts": OPTIONAL_ADDONS.map((name) => `--external=${name}`),
  "ui/app/main.tsx": ["--platform=browser"],
  "ui/manual/main.tsx": ["--platform=browser"],
  "ui/headlamp/main.tsx": ["--platform=browser", "--external=react"],
};

function npmComponent(name: string, version: string, license: unknown): Component {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  const licenses = typeof license === "string" ? { licenses: [{ expression: license }] } : {};
  return { type: "library", name, version, purl, ...licenses };
}

/** Finds the npm package of a file in Deno's cache, where the path is `NAME/VERSION/FILE`. */
function findPackage(file: string): Component | undefined {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder)) {
    const manifest = join(folder, "package.json");
    if (!existsSync(manifest)) continue;
    const { name, version, license } = JSON.parse(Deno.readTextFileSync(manifest));
    // Packages also have manifests in subfolders, for example to set the module type.
    if (folder.includes(`/${name}/${version}`)) return npmComponent(name, version, license);
  }
}

/** Bundles a module, and returns the npm packages that its source map shows in the output. */
export function listBundledPackages(
  module: string,
  flags: readonly string[],
): Promise<Component[]> {
  return withTempDir(async (folder) => {
    const args = ["bundle", "--quiet", "--sourcemap=external", `--outdir=${folder}`, ...flags];
    await runTool(Deno.execPath(), [...args, module], { cwd: ROOT });
    const maps = [...Deno.readDirSync(folder)].filter(({ name }) => name.endsWith(".map"));
    const files = maps.flatMap(({ name }): string[] =>
      JSON.parse(Deno.readTextFileSync(join(folder, name))).sources
    );
    return unique(files.flatMap((file) => findPackage(resolve(folder, file)) ?? []));
  });
}

function unique(components: readonly Component[]): Component[] {
  return [...new Map(components.map((component) => [component.purl, component])).values()]
    .sort((a, b) => a.purl < b.purl ? -1 : 1);
}

/** The Debian packages whose libraries are in the container images. */
async function listImageLibraries(): Promise<Component[]> {
  const vendor = /^ID="?(\w+)/m.exec(await Deno.readTextFile("/etc/os-release"))?.[1] ?? "debian";
  const format = "--showformat=${Package} ${Version} ${Architecture}\\n";
  const packages = ARCHITECTURES.flatMap(libraryPackages);
  const lines = await runTool("dpkg-query", ["--show", format, ...packages]);
  return lines.trim().split("\n").map((line) => {
    const [name = "", version = "", architecture] = line.split(" ");
    const purl = `pkg:deb/${vendor}/${name}@${encodeURIComponent(version)}?arch=${architecture}`;
    return { type: "library", name, version, purl, description: "Only in a container image" };
  });
}

/** Returns the SBOM as JSON. It has no timestamp, so that equal builds give equal documents. */
export async function writeSbom(): Promise<string> {
  const components: Component[] = [
    { ...npmComponent("deno", Deno.version.deno, "MIT"), type: "application" },
    ...await listImageLibraries(),
  ];
  for (const [module, flags] of Object.entries(ENTRY_POINTS)) {
    components.push(...await listBundledPackages(module, flags));
  }
  const licenses = [{ expression: "AGPL-3.0-or-later" }];
  const document = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component: { type: "application", name: "batuta", version: VERSION, licenses } },
    components: unique(components),
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}
