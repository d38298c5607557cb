// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Bundles `ctl` so that a command loads only what it uses.
 *
 * An ordinary bundle imports every `node:` module of every command at its top, which takes
 * longer than most commands do.
 *
 * @module
 */

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { bundle, toScript } from "./bundle.ts";
import { withTempDir } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

const MAIN = fileURLToPath(new URL("../cli/ctl/main.ts", import.meta.url));
const GENERATED = new URL("../proto/gen/", import.meta.url).href;
const LAZY_DESCRIPTORS = new URL("../cli/ctl/lazy_descriptors.ts", import.meta.url).href;

/**
 * Turns a CommonJS bundle into a module whose `node:` modules load when a property is first used.
 * So a lazy module cannot itself be called or enumerated.
 *
 * The four modules that every command needs are imported, because `process.getBuiltinModule` costs
 * more than they do. Packages that call `createRequire` get the same `require`.
 */
export function withLazyBuiltins(commonJs: string): string {
  return `import buffer from"node:buffer";
import events from"node:events";
import path from"node:path";
import timers from"node:timers";
const modules = { buffer, events, path, timers, module: { createRequire: () => require } };
function require(id) {
  const load = () => process.getBuiltinModule(id);
  // The bundler copies the prototype of a module for "import * as".
  return modules[id.replace("node:", "")] ??= Object.create(new Proxy({}, {
    get: (_, key) => load()[key],
    has: (_, key) => key in load(),
    set: (_, key, value) => Reflect.set(load(), key, value),
  }));
}
(function (require) {
${commonJs}
})(require);
`;
}

/** The project's imports, with lazy descriptors. A file of its own must list the subpaths too. */
function importMap(): string {
  const { imports } = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  const subpaths = Object.entries<string>(imports)
    .map(([name, target]) => [`${name}/`, `${target.replace("npm:", "npm:/")}/`]);
  return JSON.stringify({
    imports: { ...imports, ...Object.fromEntries(subpaths) },
    scopes: { [GENERATED]: { "@bufbuild/protobuf/codegenv2": LAZY_DESCRIPTORS } },
  });
}

/** Bundles a module as CommonJS, with the descriptors that `ctl` has. */
export function bundleLazily(module: string): Promise<string> {
  return withTempDir(async (folder) => {
    const map = join(folder, "imports.json");
    await Deno.writeTextFile(map, importMap());
    const [commonJs = ""] = await bundle([module], ["--format=cjs", `--import-map=${map}`]);
    return commonJs;
  });
}

/** Returns the script that an executable runs for `ctl`, or for another short command. */
export async function bundleCtl(main = MAIN): Promise<string> {
  return toScript(withLazyBuiltins(await bundleLazily(main)));
}
