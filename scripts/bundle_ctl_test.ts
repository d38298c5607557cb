// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import process from "node:process";
import type * as SignIn from "../proto/gen/batuta/sign_in_pb.ts";
import { bundleLazily, withLazyBuiltins } from "./bundle_ctl.ts";
import { type Edge, type EdgeKind, readEdges } from "./module_graph.ts";
import { ROOT } from "./tree.ts";

const MAIN = "cli/ctl/main.ts";
const DECLARATIONS = "cli/ctl/command.ts";

/** The modules and packages that loading `roots` loads through imports of these kinds. */
function loadedBy(
  edges: readonly Edge[],
  kinds: readonly EdgeKind[],
  ...roots: string[]
): string[] {
  const imports = Map.groupBy(edges.filter(({ kind }) => kinds.includes(kind)), ({ from }) => from);
  const loaded = new Set(roots);
  for (const module of loaded) for (const { to } of imports.get(module) ?? []) loaded.add(to);
  return [...loaded];
}

Deno.test("the start of ctl imports no heavy modules", async (t) => {
  const edges = await readEdges([MAIN], ROOT);
  const findHeavy = (heavy: RegExp, ...roots: string[]): string[] =>
    loadedBy(edges, ["value"], MAIN, DECLARATIONS, ...roots).filter((each) => heavy.test(each));

  await t.step("help, completing a command and a cached token need no client", () => {
    const heavy =
      /^(?:lib\/(?:rpc|cosi)|proto|access|resources\/templates|talos)\/|^npm:(?!.*commander)/;
    // The options of cluster settings need this small parser, and its reader of quantities.
    deepStrictEqual(
      findHeavy(heavy, "cli/ctl/kubeconfig/token_cache.ts", "cli/ctl/completion.ts"),
      [
        "lib/cosi/state/label_selector.ts",
        "lib/cosi/state/label_query.ts",
      ],
    );
  });

  await t.step("listing needs no catalogue, templates or further packages", () => {
    const heavy =
      /^(?:resources\/templates|talos)\/|^resources\/catalogue|^npm:(?!.*(?:commander|protobuf|ipaddr))/;
    const lists = ["cluster/list.ts", "machine/list.ts", "resource/get.ts"];
    deepStrictEqual(findHeavy(heavy, ...lists.map((each) => `cli/ctl/${each}`)), []);
  });

  await t.step("the signer of a login needs no OpenPGP", () => {
    deepStrictEqual(findHeavy(/openpgp/, "cli/ctl/connect.ts", "access/signature/signer.ts"), []);
  });

  await t.step("no module uses import.meta, which is empty in the bundle", () => {
    const sources = loadedBy(edges, ["value", "dynamic"], MAIN).filter((each) =>
      !each.includes(":")
    );
    ok(sources.includes("cli/ctl/connect.ts"));
    const usesMeta = (file: string): boolean =>
      Deno.readTextFileSync(`${ROOT}/${file}`).includes("import.meta");
    deepStrictEqual(sources.filter(usesMeta), []);
  });
});

Deno.test("the bundle of the help has no subcommand", async () => {
  const main = "cli/overview_main.ts";
  const loaded = loadedBy(await readEdges([main], ROOT), ["value", "dynamic"], main);
  ok(loaded.includes("cli/overview.ts"));
  deepStrictEqual(
    loaded.filter((each) => !/^(?:cli|lib\/base)\/\w+\.[jt]s$|^node:|commander/.test(each)),
    [],
  );
});

Deno.test("a bundled descriptor is decoded on its first use", async () => {
  const module: { exports?: typeof SignIn } = {};
  new Function("module", await bundleLazily(`${ROOT}/proto/gen/batuta/sign_in_pb.ts`))(module);
  const isDecoded = (): boolean => "contents" in Object(module.exports?.file_batuta_sign_in);
  ok(!isDecoded());
  deepStrictEqual(module.exports?.AwaitKeyRequestSchema.fields[0]?.jsonName, "publicKeyId");
  ok(isDecoded());
});

Deno.test("a lazy module loads when it is used, also as a namespace and through createRequire", async () => {
  const body = `
    const unused = require("node:no_such_module");
    const namespace = Object.create(Object.getPrototypeOf(require("node:net")));
    const os = require("node:module").createRequire(undefined)("os");
    const has = ["isIP", "other"].map((name) => name in namespace);
    require("node:process").batutaTest = [namespace.isIP("::1"), os.EOL, require("path").sep, has];`;
  await import(`data:text/javascript,${encodeURIComponent(withLazyBuiltins(body))}`);
  deepStrictEqual(Reflect.get(process, "batutaTest"), [6, "\n", "/", [true, false]]);
  Reflect.deleteProperty(process, "batutaTest");
});
