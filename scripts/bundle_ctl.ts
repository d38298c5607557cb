// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Bundles `ctl` so that a command loads only what it uses.
 *
 * An ordinary bundle imports every `node:` module of every command at its top, and decodes whole
 * `.proto` files. Together that takes longer than the runtime's own start.
 *
 * @module
 */

import { bundle } from "./bundle.ts";

const CONFIG = new URL("../deno.json", import.meta.url);
const MAIN = new URL("../cli/ctl/main.ts", import.meta.url);
const DESCRIPTORS = new URL("../cli/ctl/packed/descriptors.ts", import.meta.url);
const GENERATED = new URL("../proto/gen/", import.meta.url);

/**
 * Turns a CommonJS bundle into a module whose `node:` modules load when a property is first used.
 * So a lazy module cannot itself be called or enumerated.
 *
 * The four modules that every command needs are imported, because `process.getBuiltinModule` costs
 * more than they do. Packages that call `createRequire` get the same `require`.
 */
export function withLazyBuiltins(commonJs: string): string {
  return `import buffer from "node:buffer";
import events from "node:events";
import path from "node:path";
import timers from "node:timers";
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

/** The project's imports, with lazy descriptors for the generated code. */
function importMap(): string {
  const config: { imports: Record<string, string> } = JSON.parse(Deno.readTextFileSync(CONFIG));
  // Unlike `deno.json`, a standard import map needs a second entry for the paths inside a package.
  const imports = Object.entries(config.imports).flatMap(([name, target]) => [
    [name, target],
    [`${name}/`, `${target.replace("npm:", "npm:/")}/`],
  ]);
  const scopes = { [GENERATED.href]: { "@bufbuild/protobuf/codegenv2": DESCRIPTORS.href } };
  return JSON.stringify({ imports: Object.fromEntries(imports), scopes });
}

/** Returns the program that a packed executable runs for `ctl`. */
export async function bundleCtl(): Promise<string> {
  const map = await Deno.makeTempFile({ suffix: ".json" });
  try {
    await Deno.writeTextFile(map, importMap());
    return withLazyBuiltins(await bundle(MAIN.href, ["--format=cjs", `--import-map=${map}`]));
  } finally {
    await Deno.remove(map);
  }
}
